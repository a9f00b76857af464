//! The games that this node serves. They and their namespaces follow the cluster's deployments and retirements.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_config::{AuthSettings, Mode, Settings};
use serverv2_gateway::socketio::Gateway;
use serverv2_gateway::socketio::visitors::{Events, Visitor, VisitorTask};
use serverv2_gateway::sockets::rate_limiter::RateSubject;
use serverv2_machine::PackRef;
use serverv2_raft::next_poll;
use serverv2_service::Service;
use serverv2_service::matches::MatchGame;
use serverv2_service::sockets::DisconnectReason;
use tracing::warn;

use crate::game::{Game, SOCKET_IO_4};

/// Interval between checks for retired games, and for whether this node may keep its sockets.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The games that are served, ordered by id, with the retired ones last.
pub(crate) type Games = Arc<[Arc<Game>]>;
type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The boardgame.io games of a node.
pub struct Boardgames {
    pub(crate) service: Arc<Service>,
    pub(crate) gateway: Arc<Gateway>,
    pub(crate) auth: AuthSettings,
    pub(crate) is_dev: bool,
    task: VisitorTask,
    /// The games from which `known` was made. Locked while they are read again.
    deployed: tokio::sync::Mutex<Vec<MatchGame>>,
    known: Mutex<Games>,
}

impl Boardgames {
    pub(crate) fn start(
        service: Arc<Service>,
        gateway: Arc<Gateway>,
        settings: &Settings,
        run: fn(Arc<Self>, Arc<Visitor>, Events) -> Task,
    ) -> Arc<Self> {
        Arc::new_cyclic(|this: &Weak<Self>| {
            let this = this.clone();
            let task: VisitorTask = Arc::new(move |visitor, events| match this.upgrade() {
                Some(all) => run(all, visitor, events),
                None => Box::pin(async {}),
            });
            let (deployed, known) = Default::default();
            let (auth, is_dev) = (settings.auth.clone(), settings.mode == Mode::Dev);
            Self { service, gateway, auth, is_dev, task, deployed, known }
        })
    }

    /// Returns the pack whose assets are the site. A retired game's gives way to another.
    pub async fn site(self: &Arc<Self>) -> Option<PackRef> {
        self.games().await.iter().find(|it| it.has_site).map(|it| it.pack.clone())
    }

    /// Returns the games as of the last call of [`Self::games`].
    pub(crate) fn known_games(&self) -> Games {
        self.known.lock().clone()
    }

    /// Returns the games as of this node's applied index, once their namespaces exist.
    pub(crate) async fn games(self: &Arc<Self>) -> Games {
        let mut last = self.deployed.lock().await;
        let deployed = self.service.match_games().await;
        if deployed.iter().map(|it| (&it.id, &it.pack)).eq(last.iter().map(|it| (&it.id, &it.pack)))
        {
            return self.known_games();
        }
        let mut games = Vec::<Arc<Game>>::new();
        for one in &deployed {
            match Game::parse(one) {
                Ok(game) if games.iter().all(|it| it.name != game.name) => games.push(game.into()),
                Ok(_) => {
                    warn!(game = %one.id, "a game is not served, because another has its name; give it another, or retire one");
                }
                Err(error) => {
                    warn!(game = %one.id, %error, "a game is not served, because its section `boardgame` is invalid; run its build again");
                }
            }
        }
        let games = Games::from(games);
        let before = std::mem::replace(&mut *self.known.lock(), games.clone());
        let takes_engine_io_3 = games.iter().any(|it| it.version < SOCKET_IO_4);
        let names = games.iter().map(|it| it.name.as_str());
        self.gateway.set_namespaces(names, takes_engine_io_3, &self.task);
        *last = deployed;
        if before.is_empty() && !games.is_empty() {
            tokio::spawn(watch(Arc::downgrade(self)));
        }
        games
    }

    /// Counts a new match of this address. Returns `false` above `RATE_LIMIT_MATCHES`.
    pub(crate) fn may_create(&self, address: Option<IpAddr>) -> bool {
        let per_minute = self.auth.rate_matches;
        address.filter(|_| per_minute > 0).is_none_or(|address| {
            let tokens = 60.0 / f64::from(per_minute);
            self.gateway.rate_limiter.check(RateSubject::Creator(address), tokens).is_served()
        })
    }
}

/// While games are served, notices their retirement, and disconnects their sockets from a node that stops or is cut off.
fn watch(all: Weak<Boardgames>) -> Task {
    Box::pin(async move {
        loop {
            next_poll(CHECK_INTERVAL).await;
            let Some(all) = all.upgrade() else { return };
            if all.service.is_stopping() {
                all.gateway.disconnect_visitors(DisconnectReason::Draining);
            } else if all.service.refuses_connections() {
                all.gateway.disconnect_visitors(DisconnectReason::Isolated);
            }
            if all.games().await.is_empty() {
                return;
            }
        }
    })
}
