//! The events of a game's namespace. None is acknowledged, and a socket's next event waits for the one before.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::value::RawValue;
use serverv2_gateway::socketio::visitors::{Events, Visitor};
use serverv2_service::matches::{
    Caller, Claim, MatchAction, MatchBody, MatchError, MatchEvent, MatchId, MatchInfo, MatchSocket,
    MatchWatch, NewMatch,
};
use serverv2_service::sockets::DisconnectReason;
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, timeout_at};

use crate::game::{CREDENTIALS, Game, PRESENCE, RESYNC, SEATS_DEFAULT};
use crate::json::Js;
use crate::registry::Boardgames;
use crate::wire::{object, players};

/// The number of refused actions that a socket remembers.
const REFUSED_MAX: usize = 16;
/// The delay of the `sync` that answers a repeated one, which doubles up to the maximum.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));

/// The arguments of an event, after its name.
type Arguments<'a> = [Js<'a>; 4];

/// A client of a game.
struct Client {
    all: Arc<Boardgames>,
    visitor: Arc<Visitor>,
    /// The match of its last `sync`.
    watched: Option<(Arc<Socket>, MatchWatch)>,
    /// The hashes of its latest refused actions.
    refused: VecDeque<[u8; 32]>,
    /// The time at which a repeated one is answered.
    sync_due: Option<Instant>,
    /// The delay of the next such answer.
    sync_delay: Duration,
}

/// The task of one socket.
pub(crate) async fn run(all: Arc<Boardgames>, visitor: Arc<Visitor>, mut events: Events) {
    let (refused, sync_delay) = (VecDeque::new(), BACKOFF.0);
    let mut client = Client { all, visitor, watched: None, refused, sync_due: None, sync_delay };
    loop {
        // It outlives the timeout, because it may hold an event that waits for a rate limit.
        let mut next = pin!(events.next());
        let in_time = match client.sync_due {
            Some(due) => timeout_at(due, next.as_mut()).await,
            None => Ok(next.as_mut().await),
        };
        let event = if let Ok(event) = in_time {
            event
        } else {
            Box::pin(client.sync_late()).await;
            next.await
        };
        let Some(event) = event else { return };
        // The client repeats nothing by itself, but it reconnects and then syncs.
        if let Err(MatchError::Unavailable) = Box::pin(client.handle(event.text())).await {
            return client.visitor.disconnect(DisconnectReason::Isolated);
        }
    }
}

impl Client {
    async fn handle(&mut self, text: &str) -> Result<(), MatchError> {
        let games = self.all.known_games();
        let game = games.iter().find(|it| it.name == self.visitor.namespace());
        let game = game.ok_or(MatchError::Unavailable)?;
        let mut values =
            serde_json::from_str::<Vec<&RawValue>>(text).unwrap_or_default().into_iter();
        let name = Js(values.next()).string();
        let arguments = std::array::from_fn(|_| Js(values.next()));
        drop(values);
        match name.as_deref() {
            Some("sync") => self.sync(game, arguments).await,
            Some("update") => self.update(game, arguments, text).await,
            Some("chat") if game.version >= CREDENTIALS => self.chat(game, arguments).await,
            _ => Ok(()),
        }
    }

    async fn sync(&mut self, game: &Arc<Game>, arguments: Arguments<'_>) -> Result<(), MatchError> {
        self.sync_due = None;
        // Kept until the end, so that the seat stays connected.
        let before = self.watched.take();
        before.iter().for_each(|(socket, _)| socket.is_replaced.store(true, Ordering::Relaxed));
        let is_trusted = game.version < CREDENTIALS;
        let [sent_id, player, credentials, seats] = match arguments {
            [id, player, seats, _] if is_trusted => [id, player, Js(None), seats],
            all => all,
        };
        let (service, id) = (&self.all.service, sent_id.display());
        let sent_id = sent_id.0.ok_or(MatchError::Unknown)?.to_owned();
        let (visitor, is_replaced) = (self.visitor.clone(), AtomicBool::new(false));
        let socket = Arc::new(Socket { visitor, game: game.clone(), id: sent_id, is_replaced });
        let from = self.visitor.address;
        let watch = |seat: Option<u8>| {
            let claim = seat.map(|seat| Claim { seat, credentials: credentials.string(), from });
            service.watch_match(game.key(&id), claim, is_trusted, socket.clone())
        };
        if self.all.is_dev {
            self.remove_outdated(game, &id).await;
        }
        let mut watched = watch(player.seat()).await;
        if matches!(watched, Err(MatchError::Unknown)) {
            let new = game.new_match((seats.integer(), SEATS_DEFAULT), None, true);
            // Both come from the lobby, so the match is gone.
            if credentials.is_truthy() || service.is_drawn(&new.id, &id) {
                return Err(MatchError::Unknown);
            }
            if !self.all.may_create(from) {
                self.visitor.disconnect(DisconnectReason::Flood);
                return Ok(());
            }
            let new = NewMatch { id: MatchId::Given(id.clone()), is_open: true, ..new };
            service.create_match(new, Caller { from, retry: None }).await?;
            watched = watch(player.seat()).await;
        }
        if matches!(watched, Err(MatchError::SeatUnknown)) {
            watched = watch(None).await;
        }
        self.watched = Some((socket, watched?));
        Ok(())
    }

    /// Removes a match that a `sync` has created under earlier rules. A site without a lobby always names the same match, so
    /// its author would never see an edit.
    async fn remove_outdated(&self, game: &Game, id: &str) {
        let (service, key) = (&self.all.service, game.key(id));
        if let Ok(MatchInfo { row, setup_data: None, .. }) = service.find_match(key).await
            && (row.is_open() && row.pack != game.pack)
        {
            // After a failure, the next `sync` tries again.
            let _ = service.remove_match(key).await;
        }
    }

    async fn update(
        &mut self,
        game: &Arc<Game>,
        arguments: Arguments<'_>,
        text: &str,
    ) -> Result<(), MatchError> {
        let [action, state_id, sent_id, player] = arguments;
        let (action, id) = (action.fields(), sent_id.display());
        // Version 0.44 also sends an action that only concerns the client.
        if action.get("payload").is_nullish() {
            return Ok(());
        }
        let payload = action.get("payload").fields();
        let credentials = payload.get("credentials").string();
        let claim = Claim {
            seat: player.seat().unwrap_or(u8::MAX),
            credentials,
            from: self.visitor.address,
        };
        let action = MatchAction {
            kind: action.get("type").display(),
            name: payload.get("type").string(),
            args: payload.get("args").json(),
            state_id: state_id.integer().unwrap_or(-1),
        };
        let played = self.all.service.play_move(game.key(&id), &claim, action).await;
        let is_found = !matches!(played, Err(MatchError::Unknown | MatchError::Unavailable));
        // After a reconnect, this is the first time that such a client names its match.
        if is_found && game.version < RESYNC && self.watched.is_none() {
            return Box::pin(self.sync(game, [sent_id, player, Js(None), Js(None)])).await;
        }
        match (played, &self.watched) {
            (Err(MatchError::Unavailable), _) => Err(MatchError::Unavailable),
            (Ok(()), _) => {
                self.sync_delay = BACKOFF.0;
                Ok(())
            }
            // The client's board shows the move already.
            (Err(_), Some((socket, watch))) if Js(Some(&socket.id)).display() == id => {
                // A board that moves whenever its props change would answer each `sync` with the same move.
                let hash: [u8; 32] = Sha256::digest(text).into();
                if self.refused.contains(&hash) {
                    let due = Instant::now() + self.sync_delay;
                    self.sync_due.get_or_insert(due);
                    return Ok(());
                }
                self.sync_due = None;
                self.refused.truncate(REFUSED_MAX - 1);
                self.refused.push_front(hash);
                watch.sync().await
            }
            _ => Ok(()),
        }
    }

    /// Answers a repeated refusal.
    async fn sync_late(&mut self) {
        (self.sync_due, self.sync_delay) = (None, self.sync_delay.saturating_mul(2).min(BACKOFF.1));
        if let Some((_, watch)) = &self.watched
            && watch.sync().await == Err(MatchError::Unavailable)
        {
            self.visitor.disconnect(DisconnectReason::Isolated);
        }
    }

    async fn chat(&self, game: &Game, arguments: Arguments<'_>) -> Result<(), MatchError> {
        let [id, message, credentials, _] = arguments;
        let sender = message.fields().get("sender");
        let (Some(seat), Some(message)) =
            (sender.string().and_then(|_| sender.seat()), message.json())
        else {
            return Ok(());
        };
        let claim = Claim { seat, credentials: credentials.string(), from: self.visitor.address };
        self.all.service.chat_in_match(game.key(&id.display()), &claim, message).await
    }
}

/// Receives the events of one match for a client.
struct Socket {
    visitor: Arc<Visitor>,
    game: Arc<Game>,
    /// The match's id as the client has sent it, which may be a number.
    id: Box<RawValue>,
    is_replaced: AtomicBool,
}

/// An event's name, and its arguments after the match's id.
type Encoded = (&'static str, Vec<Box<RawValue>>);

impl MatchSocket for Socket {
    fn send(&self, event: &Arc<MatchEvent>) {
        let is_unknown =
            self.game.version < PRESENCE && matches!(event.body, MatchBody::Players(_));
        if is_unknown || self.is_replaced.load(Ordering::Relaxed) {
            return;
        }
        let encoded = event.encoded.get_or_init(|| Box::new(encode(&self.game, &event.body)));
        if let Some((name, rest)) = encoded.downcast_ref::<Encoded>() {
            let arguments = [&self.id].into_iter().chain(rest).map(|it| &**it);
            self.visitor.emit(name, &Vec::from_iter(arguments));
        }
    }
}

fn encode(game: &Game, body: &MatchBody) -> Encoded {
    let (name, arguments) = match body {
        MatchBody::Sync { state, log, initial_state, info } => {
            let fields = object(&[
                ("state", Some(state)),
                ("log", Some(log)),
                ("filteredMetadata", Some(&players(game, info))),
                ("initialState", Some(initial_state)),
            ]);
            ("sync", vec![fields])
        }
        MatchBody::Update { state, deltalog } => ("update", vec![state.clone(), deltalog.clone()]),
        MatchBody::Players(info) => ("matchData", vec![players(game, info)]),
        MatchBody::Chat(message) => ("chat", vec![message.to_string()]),
    };
    (name, arguments.into_iter().map(|it| RawValue::from_string(it).unwrap_or_default()).collect())
}
