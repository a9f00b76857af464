//! Applies a list of erasures that were made elsewhere, and finds the records that name the listed players.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serverv2_machine::{ErasedId, ErasureStep, ErasuresView, MentionKind, PlayerId};
use serverv2_stores::accounts::StoreError;

use super::{BATTLE_END_TIMEOUT, ErasePlayerError, delete, propose};
use crate::Service;

/// File in the data directory with the list that a restored node has yet to apply.
const RESTORED_LIST: &str = "erasures-to-apply";
/// Number of records read at a time. Applying entries is blocked during a read.
const SCAN_PAGE: usize = 256;
/// Number of hashes or keys in one proposal.
const PROPOSAL_ITEMS: usize = 500;

type Hashes = Arc<BTreeSet<ErasedId>>;

/// Parses a list with one hash or player id per line. Ignores empty lines and those that start with `#`.
pub fn parse_erasures(text: &str) -> Result<Vec<ErasedId>, String> {
    let lines = text.lines().map(str::trim).enumerate();
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let parse = |(index, line): (usize, &str)| {
        line.parse::<ErasedId>().map_err(|error| format!("line {}: {error}", index + 1))
    };
    lines.map(parse).collect()
}

/// Stores a list in a restored data directory. The node applies it before it serves clients.
pub fn apply_erasures_at_start(dir: &Path, list: &[ErasedId]) -> io::Result<()> {
    let text: String = list.iter().map(|id| id.to_string() + "\n").collect();
    let mut file = std::fs::File::create(dir.join(RESTORED_LIST))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::File::open(dir)?.sync_all()
}

/// Applies the list that a restore has left in the data directory, if any.
pub(super) async fn apply_restored(service: &Service) -> Result<(), String> {
    let path = service.settings.data_dir.join(RESTORED_LIST);
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        text => text.map_err(|error| failed(&error))?,
    };
    let list = parse_erasures(&text).map_err(|error| failed(&error))?;
    let players = apply(service, list).await.map_err(|error| failed(&error))?;
    // A running battle has to end first, and its report would name the player.
    for player in &players {
        let pending =
            service.cluster.read(|_, records| ErasuresView::new(records).pending_of(*player));
        if pending.value.is_some_and(|pending| pending.deleted.is_none()) {
            delete(service, *player, BATTLE_END_TIMEOUT).await.map_err(|error| failed(&error))?;
        }
    }
    tracing::info!(players = players.len(), "applied the list of erasures");
    std::fs::remove_file(&path).map_err(|error| failed(&error))
}

/// Erases the players who have a tombstone in the database but are not in the cluster's list of erasures. This happens
/// after an older backup is restored.
pub(super) async fn apply_tombstones(service: &Service) -> Result<(), ErasePlayerError> {
    let Some(database) = &service.reports.database else { return Ok(()) };
    let is_unknown = |id: &ErasedId| {
        !service.cluster.read(|_, records| ErasuresView::new(records).contains(*id)).value
    };
    let (mut unknown, mut after) = (Vec::new(), String::new());
    loop {
        let mut page = database.tombstones(&after).await?;
        let hashes = page.iter().filter_map(|hash| hash.parse::<ErasedId>().ok());
        unknown.extend(hashes.filter(is_unknown));
        let Some(last) = page.pop() else { break };
        after = last;
    }
    if !unknown.is_empty() {
        apply(service, unknown).await?;
    }
    Ok(())
}

/// Adds these hashes to the list of erasures, and begins to erase those players who have data here. Returns those
/// players.
pub async fn apply(
    service: &Service,
    list: Vec<ErasedId>,
) -> Result<BTreeSet<PlayerId>, ErasePlayerError> {
    let wanted: Hashes = Arc::new(list.iter().copied().collect());
    let is_wanted = |player: &PlayerId| wanted.contains(&ErasedId::from(*player));
    let mut found = service.cluster.read(|machine, _| machine.mentioned_players()).value;
    found.retain(is_wanted);
    let kinds = [
        MentionKind::Account,
        MentionKind::Protection,
        MentionKind::Login,
        MentionKind::Visit,
        MentionKind::Rating,
        MentionKind::Block,
        MentionKind::RatedBattle,
        MentionKind::Report,
        MentionKind::Result,
    ];
    let mut games = BTreeMap::<PlayerId, Vec<Vec<u8>>>::new();
    for kind in kinds {
        for (player, key) in scan(service, kind, Arc::clone(&wanted)).await? {
            found.insert(player);
            if matches!(kind, MentionKind::RatedBattle) {
                games.entry(player).or_default().push(key);
            }
        }
    }
    found.retain(|player| !player.is_erased());
    // Lock these players out first, because the database may be down. Add the hashes to the list afterwards, because
    // `apply_tombstones` never retries a listed hash.
    for player in &found {
        begin(service, *player).await?;
    }
    // The leader finds games through a player's own ratings, which an earlier erasure may have deleted.
    for (player, keys) in &games {
        remove_mentions(service, *player, keys).await?;
    }
    for hashes in list.chunks(PROPOSAL_ITEMS) {
        propose(service, ErasureStep::List(hashes.to_vec())).await?;
    }
    let mut after = String::new();
    while let Some(database) = &service.reports.database {
        let mut page = database.player_ids(&after).await?;
        let players = page.iter().filter_map(|id| id.parse::<PlayerId>().ok());
        let players: Vec<_> = players.filter(|it| is_wanted(it) && !it.is_erased()).collect();
        for player in players {
            if found.insert(player) {
                begin(service, player).await?;
            }
        }
        let Some(last) = page.pop() else { break };
        after = last;
    }
    Ok(found)
}

/// Removes a player from the records of other players that have these keys.
pub(super) async fn remove_mentions(
    service: &Service,
    player: PlayerId,
    keys: &[Vec<u8>],
) -> Result<(), ErasePlayerError> {
    for keys in keys.chunks(PROPOSAL_ITEMS) {
        propose(service, ErasureStep::RemoveMentions(player, keys.to_vec())).await?;
    }
    Ok(())
}

async fn begin(service: &Service, player: PlayerId) -> Result<(), ErasePlayerError> {
    propose(service, ErasureStep::Begin(player)).await?;
    if let Err(error) = delete(service, player, Duration::ZERO).await {
        tracing::debug!(%error, "an erasure is left to the leader");
    }
    Ok(())
}

/// Returns the keys of all records of one kind that name a wanted player, each with that player.
pub(super) async fn scan(
    service: &Service,
    kind: MentionKind,
    wanted: Hashes,
) -> Result<Vec<(PlayerId, Vec<u8>)>, StoreError> {
    let cluster = service.cluster.clone();
    let scanning = tokio::task::spawn_blocking(move || {
        let (mut found, mut after) = (Vec::new(), None::<Vec<u8>>);
        loop {
            let from = after.take();
            let page = cluster
                .read(|_, records| ErasuresView::new(records).mentions(kind, from, SCAN_PAGE));
            for mention in page.value {
                let players = mention.players.into_iter();
                let players = players.filter(|player| wanted.contains(&ErasedId::from(*player)));
                found.extend(players.map(|player| (player, mention.key.clone())));
                after = Some(mention.key);
            }
            if after.is_none() {
                return found;
            }
        }
    });
    // The task fails only if the node stops.
    scanning.await.map_err(|_| StoreError::NoCluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_accepts_hashes_ids_and_comments_and_names_a_bad_line() {
        let id = "JfuCIYBO2GNPW3gyWodtF";
        let hash: ErasedId = id.parse().unwrap();
        assert_eq!(parse_erasures(&format!("# note\n\n{hash}\r\n {id}\n")), Ok(vec![hash, hash]));
        assert!(parse_erasures(&format!("{hash}\nAnn\n")).unwrap_err().starts_with("line 2"));
    }
}
