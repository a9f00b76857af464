//! Sends bots to this node's players who wait in a queue with too few others. A queue has no more bots than its
//! smallest battle needs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use serverv2_base::system::random;
use serverv2_battle::admission::{self, SubmittedTeam, TeamPurpose};
use serverv2_battle::arcadia::team::is_pet_list;
use serverv2_machine::{
    GameId, Machine, Records, RuleSetChoice, RuleSetId, SessionKey, TicketView, WaitReason,
};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{Bot, propose, socket_id};
use crate::Service;

/// Interval between searches for a waiting player.
const SEARCH_INTERVAL: Duration = Duration::from_millis(400);
/// Delay for a game after a bot has failed to queue in it.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The bots that this node has sent.
#[derive(Default)]
pub(super) struct QueueBots {
    /// A task returns the game in which its bot has failed to queue.
    tasks: JoinSet<Option<GameId>>,
    failed_at: BTreeMap<GameId, Instant>,
    /// Shared with the task whose bot has no ticket yet.
    joining: Arc<()>,
    searched_at: Option<Instant>,
}

/// What a bot copies from a waiting player, so that it passes the same checks.
struct Example {
    game: GameId,
    choice: RuleSetChoice,
    team: Arc<str>,
}

impl QueueBots {
    pub(super) fn send_to_waiting_player(&mut self, service: &Arc<Service>) {
        while let Some(ended) = self.tasks.try_join_next() {
            self.failed_at.extend(ended.ok().flatten().map(|game| (game, Instant::now())));
        }
        self.failed_at.retain(|_, at| at.elapsed() < RETRY_DELAY);
        if self.tasks.len() >= service.settings.pages.bots
            || Arc::strong_count(&self.joining) > 1
            || self.searched_at.is_some_and(|at| at.elapsed() < SEARCH_INTERVAL)
        {
            return;
        }
        self.searched_at = Some(Instant::now());
        let found = service
            .cluster
            .read(|machine, records| lone_player(service, machine, records, &self.failed_at));
        let Some(example) = found.value else { return };
        let (service, joining) = (service.clone(), self.joining.clone());
        self.tasks.spawn(async move {
            let game = example.game.clone();
            let bot = queue_bot(&service, example).await;
            drop((service, joining));
            let Some(bot) = bot else { return Some(game) };
            bot.run().await;
            None
        });
    }
}

fn queue_of<'a>(ticket: &TicketView<'a>) -> Option<&'a RuleSetId> {
    ticket.queue.map(|(queue, _)| &queue.rule_set)
}

fn is_waiting_player(machine: &Machine, ticket: &TicketView<'_>) -> bool {
    !ticket.session.player.is_bot()
        && !ticket.suspended
        && ticket.rematch.is_none()
        && machine.live_seat_of(ticket.session).is_none()
}

/// Returns whether a bot is in a queue in which a player waits. With rating-based pairing, it may take time until their
/// windows overlap.
pub(super) fn is_needed(machine: &Machine, bot: &SessionKey) -> bool {
    machine.ticket(bot).is_some_and(|own| {
        machine.queue().any(|it| queue_of(&it) == queue_of(&own) && is_waiting_player(machine, &it))
    })
}

/// Finds the player on this node who has waited longest, and long enough, without enough eligible opponents or bots.
fn lone_player(
    service: &Service,
    machine: &Machine,
    records: &dyn Records,
    skipped: &BTreeMap<GameId, Instant>,
) -> Option<Example> {
    let bots = machine.bot_sessions();
    let served: Vec<_> = bots.iter().filter_map(|bot| machine.ticket(bot)).collect();
    let (me, now) = (service.cluster.node(), random::wall_ms());
    let ticket = machine.queue().find(|ticket| {
        let reason = || machine.wait_status(records, ticket.session).map(|wait| wait.reason);
        let seating = ticket.queue.map(|(queue, _)| queue.seating.0.clone()).unwrap_or_default();
        let wait =
            service.settings.pages.bots_after.max(Duration::from_secs(seating.fill_after_s.into()));
        let bots = || served.iter().filter(|bot| queue_of(bot) == queue_of(ticket)).count();
        Duration::from_millis(now.saturating_sub(ticket.wall.0)) >= wait
            && is_waiting_player(machine, ticket)
            && machine.session(ticket.session).is_some_and(|held| held.node == me)
            && !skipped.contains_key(&machine.game_id(queue_of(ticket)))
            && bots() + 1 < seating.range.queue_min()
            && matches!(
                reason(),
                None | Some(
                    WaitReason::Alone
                        | WaitReason::NoEligibleOpponent
                        | WaitReason::TooFewPlayers { .. }
                )
            )
    })?;
    Some(Example {
        game: machine.game_id(queue_of(&ticket)),
        choice: machine.rule_set_choice(ticket.session),
        team: ticket.team.clone(),
    })
}

/// Returns a copy of a player's stored team for a bot.
pub(crate) fn team_like(stored: &str) -> serde_json::Value {
    let mut team = admission::stored_team(stored);
    if is_pet_list(&team) {
        let ids = team.as_array_mut().into_iter().flatten().filter_map(|pet| pet.get_mut("id"));
        ids.for_each(|id| *id = json!(random::nano_id()));
    }
    team
}

async fn queue_bot(service: &Arc<Service>, Example { game, choice, team }: Example) -> Option<Bot> {
    let active = service.active_pack(Some(game.as_str())).await.ok()?;
    let bot = service.hire_bot(&active).await?;
    let name = service.cluster.read(|it, records| it.display_name(records, &bot.session)).value;
    let candidate = SubmittedTeam::named(bot.session.player, &name, team_like(&team));
    let terms = active.resolve(choice).ok()?;
    let team = terms.admit(candidate, TeamPurpose::Battle).await.ok()?;
    let sender = (bot.session.clone(), socket_id());
    let join = service.join_checked(sender, &terms, team).await;
    propose(&service.cluster, join).await.map(|()| bot)
}
