//! Resolves an operator's reference to exactly one player. Every route that takes a player uses this module.
//!
//! Players choose their names, so a name can look like an id, or be another player's id. A reference is therefore
//! looked up as both, and neither takes precedence. `id:` or `name:` in front of it selects one of the two, so that
//! every player can be specified, whatever their name. Names must match exactly, including letter case.

use std::time::Duration;

use serverv2_base::system::random::wall_ms;
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::{BansView, Player, PlayerId, Records, SecretId, WallTime, linked_player};
use tokio::time::timeout;

use crate::app::App;
use crate::operator::{Mention, OperatorError};

/// Maximum number of candidates listed in the error for an ambiguous reference.
const CANDIDATES_SHOWN: usize = 10;
/// Timeout for catching up with the leader. After it, this node's state is used, so that queries work without a quorum.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// The possible meanings of a reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) struct Reference<'a> {
    pub(in crate::operator) id: Option<PlayerId>,
    pub(in crate::operator) name: Option<&'a str>,
}

impl<'a> Reference<'a> {
    pub(in crate::operator) fn parse(text: &'a str) -> Self {
        match text.split_once(':') {
            Some(("id", id)) => Self { id: id.parse().ok(), name: None },
            Some(("name", name)) => Self { id: None, name: Some(name) },
            _ => Self { id: text.parse().ok(), name: Some(text) },
        }
    }
}

/// A player, whose account may no longer exist.
pub(in crate::operator) struct Resolved {
    pub(in crate::operator) id: PlayerId,
    account: Option<Player>,
}

impl Resolved {
    /// Returns the name, if there is an account, and the id.
    pub(in crate::operator) fn mention(&self) -> Mention {
        self.account.as_ref().map_or_else(|| Mention::plain(self.id.to_string()), mention)
    }
}

/// Returns a player's name and id, for messages.
pub(in crate::operator) fn mention(player: &Player) -> Mention {
    let shown = format!("{} ({})", player.name.escape_debug(), player.id);
    Mention { shown, logged: format!("player {}", player.id) }
}

/// Returns the player with this secret id, which they may read out to an operator, or else the id itself.
fn public_id(app: &App, id: PlayerId) -> PlayerId {
    let secret = id.as_str().parse::<SecretId>().ok();
    secret.and_then(|it| app.cluster.read(|_, records| it.player(records)).value).unwrap_or(id)
}

/// Returns the players of whom a search term may be the id or the external id.
pub(super) fn identified_by(app: &App, term: &str) -> impl Iterator<Item = PlayerId> + use<> {
    let id = Reference::parse(term).id.map(|id| public_id(app, id));
    let external_id = term.strip_prefix("external:").unwrap_or(term);
    id.into_iter().chain(app.cluster.read(|_, it| linked_player(it, external_id)).value)
}

/// Resolves a reference to an account.
pub(in crate::operator) async fn account(app: &App, text: &str) -> Result<Player, OperatorError> {
    player(app, text, |_| false).await?.account.ok_or_else(|| unknown(text))
}

/// Resolves a reference to an account, or to an id without an account for which `allow_without_account` returns true.
pub(in crate::operator) async fn player(
    app: &App,
    text: &str,
    allow_without_account: impl Fn(PlayerId) -> bool,
) -> Result<Resolved, OperatorError> {
    catch_up(app).await;
    let linked = text.strip_prefix("external:").and_then(|external_id| {
        let banned = |records: &dyn Records| {
            Some(BansView::new(records).for_external_id(external_id, WallTime(wall_ms()))?.0)
        };
        app.cluster.read(|_, it| linked_player(it, external_id).or_else(|| banned(it))).value
    });
    let Reference { id, name } =
        linked.map_or_else(|| Reference::parse(text), |id| Reference { id: Some(id), name: None });
    let id = id.map(|id| public_id(app, id));
    let mut found = Vec::new();
    if let Some(id) = id {
        let account = app.accounts.player(id).await?;
        if account.is_some() || allow_without_account(id) {
            found.push(Resolved { id, account });
        }
    }
    if let Some(name) = name {
        for named in app.reports.store.named(name, CANDIDATES_SHOWN + 1).await? {
            if Some(named) != id
                && let Some(account) = app.accounts.player(named).await?
                && *account.name == *name
            {
                found.push(Resolved { id: named, account: Some(account) });
            }
        }
    }
    if found.len() > 1 {
        return Err(ambiguous(app, name.unwrap_or(text), &found));
    }
    found.pop().ok_or_else(|| unknown(text))
}

/// Waits briefly until this node has applied everything that any node has acknowledged.
pub(in crate::operator) async fn catch_up(app: &App) {
    let _ = timeout(CATCH_UP_TIMEOUT, app.cluster.read_linearizable(|_, _| ())).await;
}

/// Returns whether the player has a session on any node.
pub(in crate::operator) fn is_connected(app: &App, player: PlayerId) -> bool {
    app.cluster.read(|machine, _| machine.sessions_of(player).next().is_some()).value
}

fn unknown(text: &str) -> OperatorError {
    let message = match Reference::parse(text).name {
        Some(name) => format!(
            "no player has the id or name {name:?}. A name must match in full, including letter case: search with \
             `serverv2 player list --search TEXT`"
        ),
        None => format!("no player has the id {:?}", text.strip_prefix("id:").unwrap_or(text)),
    };
    OperatorError::not_found("PLAYER_UNKNOWN", message)
}

fn ambiguous(app: &App, text: &str, found: &[Resolved]) -> OperatorError {
    let describe = |candidate: &Resolved| {
        let Some(account) = &candidate.account else {
            return format!("{}, which has no account", candidate.id);
        };
        let state = if is_connected(app, account.id) { "online" } else { "offline" };
        format!("{}, created {}, {state}", mention(account).shown, iso_timestamp(account.created))
    };
    let listed: Vec<String> = found.iter().take(CANDIDATES_SHOWN).map(describe).collect();
    let more = if found.len() > CANDIDATES_SHOWN { "; and more" } else { "" };
    let message = format!(
        "several players have the id or name {text:?}, so nothing was done. Specify one by id, with --id: {}{more}",
        listed.join("; ")
    );
    OperatorError::new("PLAYER_AMBIGUOUS", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_prefix_selects_the_meaning() {
        let id = "xX_DarkLord_Slayer_Xx".parse().ok();
        assert!(id.is_some());
        for (text, id, name) in [
            ("xX_DarkLord_Slayer_Xx", id, Some("xX_DarkLord_Slayer_Xx")),
            ("id:xX_DarkLord_Slayer_Xx", id, None),
            ("name:id:xX_DarkLord_Slayer_Xx", None, Some("id:xX_DarkLord_Slayer_Xx")),
            ("id:Ann", None, None),
            ("clan:Ann", None, Some("clan:Ann")),
        ] {
            assert_eq!(Reference::parse(text), Reference { id, name }, "{text}");
        }
    }
}
