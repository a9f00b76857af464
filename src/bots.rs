//! Bots run by a node (`BOTS`), as opponents for players who would otherwise wait alone, for example in development or
//! at night.
//!
//! A bot is an ordinary client. It connects to the node's own port, and the state machine does not know that it is a
//! bot. A node only sends bots to its own players, so that several nodes do not send one to the same player. A bot
//! joins that player's queue, and stays in it only while they wait.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rand::Rng as _;
use serde_json::{Value as Json, json};
use serverv2_base::events::{Event, Push};
use serverv2_base::system::random;
use serverv2_battle::team::{self, admission};
use serverv2_machine::{RuleSetChoice, RuleSetId, SessionKey, TicketView, WaitReason, WallTime};
use serverv2_node::rest::App;
use tokio::time::{sleep, timeout};
use tracing::{debug, info};

use crate::client::{ClientError, Socket, list, rest, rest_as, strongest_choice};

/// Interval between polls of the queue.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Delay after a bot has failed to queue, before another is sent to that queue.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Range of a bot's delay before each choice, in milliseconds.
const THINK_TIME_MS: std::ops::Range<u64> = 400..1_500;
/// Percentage of choices in which a bot picks the strongest option, or a form instead of a listed choice.
const BEST_CHOICE_PERCENT: u32 = 70;
/// Maximum number of choices that a bot submits for one prompt. The opponent's choice can make a value invalid.
const ATTEMPTS_MAX: usize = 3;
/// Bot names, assigned in turn.
const NAMES: [&str; 12] =
    ["Mira", "Taro", "Lin", "Noa", "Ivo", "Suri", "Kai", "Ada", "Juno", "Remy", "Yuki", "Odo"];

/// A bot's account, reused for all its battles.
#[derive(Clone)]
struct BotAccount {
    id: String,
    name: String,
    /// The account's tokens, if guests need them.
    tokens: Option<BotTokens>,
}

#[derive(Clone)]
struct BotTokens {
    access: String,
    refresh: String,
}

impl BotTokens {
    /// Reads the tokens from an `AuthResult`.
    fn read(auth: &Json) -> Option<Self> {
        let text = |key: &str| auth[key].as_str().map(str::to_owned);
        Some(Self { access: text("accessToken")?, refresh: text("refreshToken")? })
    }
}

impl BotAccount {
    fn access_token(&self) -> Option<&str> {
        self.tokens.as_ref().map(|tokens| tokens.access.as_str())
    }
}

/// Accounts of idle bots, and the number of accounts that may still be created.
struct BotPool {
    accounts: Vec<BotAccount>,
    uncreated: usize,
}

struct Bots {
    app: Weak<App>,
    /// URL at which this node can reach itself.
    url: String,
    idle: Mutex<BotPool>,
    /// Queues in which one of this node's bots is waiting, with at most one entry per bot.
    active_queues: Mutex<BTreeSet<Option<RuleSetId>>>,
}

/// Starts the task that sends bots to waiting players. It exits with the node.
pub(crate) fn start(app: &Arc<App>, url: String) {
    let uncreated = app.settings.pages.bots;
    if uncreated == 0 {
        return;
    }
    info!(
        bots = uncreated,
        after_s = app.settings.pages.bots_after.as_secs_f64(),
        "bots are enabled for players who wait alone"
    );
    let idle = Mutex::new(BotPool { accounts: Vec::new(), uncreated });
    let bots =
        Arc::new(Bots { app: Arc::downgrade(app), url, idle, active_queues: Mutex::default() });
    tokio::spawn(async move {
        while let Some(app) = bots.app.upgrade() {
            let waiting = find_waiting_player(&app, &bots.active_queues.lock());
            drop(app);
            if let Some(waiting) = waiting
                && let Some(account) = bots.take().await
            {
                bots.active_queues.lock().insert(waiting.queue.clone());
                tokio::spawn(bots.clone().run_bot(account, waiting));
            } else {
                sleep(POLL_INTERVAL).await;
            }
        }
    });
}

/// A player who is waiting alone in their queue.
struct WaitingPlayer {
    session: SessionKey,
    /// Queue position, which identifies the ticket.
    position: u64,
    /// The queue, or `None` while the cluster has a single shared one.
    queue: Option<RuleSetId>,
    /// The rule set that the player's client requested.
    choice: RuleSetChoice,
    /// The player's team, as stored in the Raft log.
    team: Arc<str>,
}

/// Finds the player on this node who has waited longest, provided that they have waited long enough, have no eligible
/// opponent, and no bot is already joining their queue.
fn find_waiting_player(
    app: &App,
    active_queues: &BTreeSet<Option<RuleSetId>>,
) -> Option<WaitingPlayer> {
    let after = u64::try_from(app.settings.pages.bots_after.as_millis()).unwrap_or(u64::MAX);
    let (me, now) = (app.cluster.node(), WallTime(random::wall_ms()));
    let found = app.cluster.read(|machine, records| {
        let queue = |ticket: &TicketView<'_>| ticket.queue.map(|(queue, _)| queue.rule_set.clone());
        let is_alone = |session| {
            let reason = machine.wait_status(records, session).map(|wait| wait.reason);
            matches!(reason, None | Some(WaitReason::Alone | WaitReason::NoEligibleOpponent))
        };
        let ticket = machine.queue().find(|ticket| {
            now.0.saturating_sub(ticket.wall.0) >= after
                && !ticket.suspended
                && machine.live_seat_of(ticket.session).is_none()
                && machine.session(ticket.session).is_some_and(|held| held.node == me)
                && !active_queues.contains(&queue(ticket))
                && is_alone(ticket.session)
        })?;
        Some(WaitingPlayer {
            session: ticket.session.clone(),
            position: ticket.position,
            queue: queue(&ticket),
            choice: machine.rule_set_choice(ticket.session),
            team: ticket.team.clone(),
        })
    });
    found.value
}

impl WaitingPlayer {
    /// Builds the bot's queue payload. It copies the player's team and request format, so that it passes the same
    /// checks.
    fn payload(&self, bot: &BotAccount) -> Json {
        let mut team = admission::stored_team(&self.team);
        if team::is_pet_list(&team) {
            let ids = team.as_array_mut().into_iter().flatten().filter_map(|pet| pet.get_mut("id"));
            ids.for_each(|id| *id = json!(random::nano_id()));
        }
        let schema = json!({"id": bot.id, "name": bot.name, "team": team});
        match self.choice {
            RuleSetChoice::Legacy => schema,
            _ => json!({"playerSchema": schema, "ruleSetId": self.queue}),
        }
    }
}

impl Bots {
    /// Queues a bot, and plays the battle if it is matched.
    async fn run_bot(self: Arc<Self>, account: BotAccount, waiting: WaitingPlayer) {
        let session = random::nano_id().to_string();
        let paired = self.queue(&account, &session, &waiting).await;
        if let Err(error) = &paired {
            debug!(%error, player.id = account.id, "a bot failed to queue");
            sleep(RETRY_PAUSE).await;
        }
        self.active_queues.lock().remove(&waiting.queue);
        if let Ok(Some(socket)) = paired
            && let Err(error) = self.play(socket, &account.id, &session).await
        {
            debug!(%error, player.id = account.id, "a bot's battle was interrupted");
        }
        self.idle.lock().accounts.push(account);
    }

    /// Waits until this player's ticket has left its queue.
    async fn wait_until_dequeued(&self, waiting: &WaitingPlayer) {
        let is_queued = |app: Arc<App>| {
            let found = app.cluster.read(|machine, _| {
                machine.ticket(&waiting.session).is_some_and(|ticket| {
                    let queue = ticket.queue.map(|(queue, _)| &queue.rule_set);
                    ticket.position == waiting.position
                        && !ticket.suspended
                        && queue == waiting.queue.as_ref()
                })
            });
            found.value
        };
        while self.app.upgrade().is_some_and(is_queued) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Takes an idle bot's account, creating one if needed. Returns `None` if all bots are busy.
    async fn take(&self) -> Option<BotAccount> {
        let reused = self.idle.lock().accounts.pop();
        if let Some(account) = reused {
            if let Some(account) = self.refresh(account).await {
                return Some(account);
            }
            self.idle.lock().uncreated += 1;
        }
        let number = {
            let mut idle = self.idle.lock();
            idle.uncreated = idle.uncreated.checked_sub(1)?;
            idle.uncreated
        };
        match self.create_account(number).await {
            Ok(account) => Some(account),
            Err(error) => {
                debug!(%error, "failed to create a bot account");
                self.idle.lock().uncreated += 1;
                None
            }
        }
    }

    /// Renews an account's tokens, which may have expired while the bot was idle. Returns `None` if its login is no
    /// longer valid.
    async fn refresh(&self, mut account: BotAccount) -> Option<BotAccount> {
        let Some(tokens) = &account.tokens else { return Some(account) };
        let body = json!({"refreshToken": tokens.refresh});
        match rest("POST", &format!("{}/api/v1/auth/refresh", self.url), &body).await {
            Ok(auth) => account.tokens = BotTokens::read(&auth),
            Err(error) if error.reason.contains("REFRESH_TOKEN_INVALID") => return None,
            Err(error) => debug!(%error, "failed to refresh a bot's tokens"),
        }
        Some(account)
    }

    async fn create_account(&self, number: usize) -> Result<BotAccount, ClientError> {
        let url = &self.url;
        let guest = rest("POST", &format!("{url}/api/v1/auth/create-guest"), &json!({})).await?;
        let account = BotAccount {
            id: guest["playerId"].as_str().unwrap_or_default().to_owned(),
            name: format!("{} (bot)", NAMES[number % NAMES.len()]),
            tokens: BotTokens::read(&guest["auth"]),
        };
        let rename = json!({"playerId": account.id, "name": account.name});
        let route = format!("{url}/api/v1/auth/update-player-name");
        if let Err(error) = rest_as(account.access_token(), "PUT", &route, &rename).await {
            debug!(%error, "failed to rename a bot; it keeps its guest name");
        }
        Ok(account)
    }

    /// Keeps the bot queued for as long as the player waits. With rating-based pairing, it may take time until their
    /// windows overlap. Returns the socket once the bot is matched.
    async fn queue(
        &self,
        account: &BotAccount,
        session: &str,
        waiting: &WaitingPlayer,
    ) -> Result<Option<Socket>, ClientError> {
        let mut socket =
            Socket::connect(&self.url, (&account.id, session), account.access_token()).await?;
        socket
            .emit_with_ack(Event::JoinMatchmaking.name(), Some(&waiting.payload(account)))
            .await?;
        tokio::select! {
            paired = paired(&mut socket) => return paired.map(|()| Some(socket)),
            () = self.wait_until_dequeued(waiting) => {}
        }
        socket.emit_with_ack(Event::CancelMatchmaking.name(), None).await?;
        // A match made before the cancellation was announced before its ack, so check for one.
        match timeout(POLL_INTERVAL, paired(&mut socket)).await {
            Ok(paired) => paired.map(|()| Some(socket)),
            Err(_) => Ok(None),
        }
    }
}

async fn paired(socket: &mut Socket) -> Result<(), ClientError> {
    while let Some((event, _)) = socket.next_event().await {
        if event == Push::MatchSuccess.name() {
            return Ok(());
        }
    }
    Err(ClientError { operation: "wait for a match", reason: "the connection was lost".to_owned() })
}

impl Bots {
    /// Plays until the room or the connection is closed.
    async fn play(&self, mut socket: Socket, id: &str, session: &str) -> Result<(), ClientError> {
        socket.emit_with_ack(Event::Ready.name(), None).await?;
        while let Some((event, message)) = socket.next_event().await {
            if event == Push::RoomClosed.name() {
                break;
            }
            let data = &message["data"];
            let is_prompted = event == Push::BattleEvent.name()
                && matches!(
                    message["type"].as_str(),
                    Some("TURN_ACTION" | "FORCED_SWITCH" | "FAINT_SWITCH")
                )
                && (data["player"] == id || list(&data["player"]).any(|player| player == id));
            if is_prompted {
                let think_ms = rand::rng().random_range(THINK_TIME_MS);
                sleep(Duration::from_millis(think_ms)).await;
                self.choose(&mut socket, id, session).await?;
            }
        }
        Ok(())
    }

    async fn choose(
        &self,
        socket: &mut Socket,
        id: &str,
        session: &str,
    ) -> Result<(), ClientError> {
        for _ in 0..ATTEMPTS_MAX {
            let state = socket.emit_with_ack(Event::GetState.name(), None).await?;
            let choices = socket.emit_with_ack(Event::GetAvailableSelection.name(), None).await?;
            let has_form = list(&choices).any(is_form);
            let mut choice = listed_choice(&choices, &state);
            if has_form && (choice.is_none() || picks_best()) {
                choice = self.form_value(id, session).await.or(choice);
            }
            if let Some(choice) = &choice {
                match socket.emit_with_ack(Event::SubmitPlayerSelection.name(), Some(choice)).await
                {
                    Ok(_) => break,
                    // The turn may have timed out first.
                    Err(error) => debug!(%error, "a bot's choice was rejected"),
                }
            }
            if !has_form {
                break;
            }
        }
        Ok(())
    }

    /// Asks the battle's replica for a valid value, because only the rules can tell which values are.
    async fn form_value(&self, id: &str, session: &str) -> Option<Json> {
        let session = SessionKey { player: id.parse().ok()?, session: session.parse().ok()? };
        let gateway = self.app.upgrade()?.gateway.clone();
        let draw = rand::rng().random_range(0..u32::MAX);
        gateway.random_form_value(&session, draw).await
    }
}

fn is_form(offer: &Json) -> bool {
    offer.get("$form").is_some()
}

fn picks_best() -> bool {
    rand::rng().random_ratio(BEST_CHOICE_PERCENT, 100)
}

/// Picks one of the listed choices, but never a surrender.
fn listed_choice(choices: &Json, state: &Json) -> Option<Json> {
    let others: Vec<&Json> =
        list(choices).filter(|choice| choice["type"] != "surrender" && !is_form(choice)).collect();
    let random = || others.get(rand::rng().random_range(0..others.len().max(1))).copied();
    // In an unknown game, the bot chooses at random.
    let knows_game = others.iter().any(|choice| choice["type"] == "use-skill");
    let strongest = strongest_choice(choices, state).filter(|_| knows_game && picks_best());
    strongest.or_else(random).cloned()
}
