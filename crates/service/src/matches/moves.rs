//! Moves and chat. A move takes one call of the rules, which also computes the views for this node's sockets, and one command.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use serverv2_battle::scripted::matches::MatchStep;
use serverv2_machine::limits::{MATCH_TEXT_BYTES_MAX, MATCH_VALUE_BYTES_MAX};
use serverv2_machine::{
    Blob, MatchChange, MatchKey, MatchPart, MatchPosition, MatchRejection, MatchesView, Rejection,
    SeatProof,
};

use super::watchers::OpenMatch;
use super::{Claim, Match, MatchAction, MatchError, held};
use crate::Service;

/// Returns what changes whenever a refused move may become valid.
fn version_of(row: &Match) -> (MatchPosition, u32) {
    (row.position(), row.revision)
}

impl Service {
    /// Runs and commits a move. This node's sockets have it when this returns, unless they are still catching up.
    pub async fn play_move(
        &self,
        key: MatchKey,
        claim: &Claim,
        action: MatchAction,
    ) -> Result<(), MatchError> {
        let outcome = held(self.commit_move(key, claim, Arc::new(action))).await;
        let count = if outcome.is_ok() { &self.matches.moves } else { &self.matches.refused };
        count.fetch_add(1, Ordering::Relaxed);
        outcome
    }

    async fn commit_move(
        &self,
        key: MatchKey,
        claim: &Claim,
        action: Arc<MatchAction>,
    ) -> Result<(), MatchError> {
        let texts = [Some(&action.kind), action.name.as_ref(), action.args.as_ref()];
        if texts.into_iter().flatten().any(|it| it.len() > MATCH_VALUE_BYTES_MAX) {
            return Err(MatchRejection::TooLarge.into());
        }
        let (open, by, mut has_caught_up) = (self.matches.open.enter(key), claim.proof(), false);
        loop {
            let turn = open.turn.lock().await;
            let stored = self.cluster.read(|_, records| {
                let matches = MatchesView::new(records);
                matches.get(key).zip(matches.part(key, MatchPart::State))
            });
            let seen = stored.value.as_ref().map(|it| version_of(&it.0));
            let (row, step) = match self.run_move(&open, stored.value, by, &action).await {
                Ok(ran) => ran,
                // The client may have seen a move or a join that this node has yet to apply.
                Err(error) if !has_caught_up && self.cluster.has_peers() => {
                    drop(turn);
                    self.read_barrier().await?;
                    let now = self.cluster.read(|_, records| MatchesView::new(records).get(key));
                    if error != MatchError::Unavailable
                        && now.value.as_ref().map(version_of) == seen
                    {
                        return Err(error);
                    }
                    has_caught_up = true;
                    continue;
                }
                Err(error) => return Err(error),
            };
            let (after, log) = (row.position(), Blob(step.log.as_bytes().into()));
            let change = MatchChange::Move { by, after, state: step.state.clone(), log };
            match self.commit_to_match(self.paid(key, change, claim.from).into(), None).await {
                // Another node's move came first, and is applied here by now.
                Err(Rejection::StaleInput) => continue,
                outcome => outcome?,
            };
            // If a seat has changed hands while the move ran, the views are for the wrong sockets. The refresh shows it then.
            let now = self.cluster.read(|_, records| MatchesView::new(records).get(key)).value;
            if now.is_some_and(|it| it.revision == row.revision) {
                open.show_move(&row, &step);
            }
            return Ok(());
        }
    }

    async fn run_move(
        &self,
        open: &OpenMatch,
        stored: Option<(Match, Vec<u8>)>,
        by: SeatProof,
        action: &Arc<MatchAction>,
    ) -> Result<(Match, MatchStep), MatchError> {
        let (row, state) = stored.ok_or(MatchError::Unknown)?;
        row.authorise(by)?;
        let (viewers, action) = (open.viewers(&row, |_| true), action.clone());
        let step = self.call_match_rules(&row.pack, move |rules, seed| {
            rules.move_in_match(&state, (by.seat, &*action), viewers, seed)
        });
        let step = step.await?;
        Ok((row, step))
    }

    /// Sends a player's message, as JSON, to the match's sockets on all nodes.
    pub async fn chat_in_match(
        &self,
        key: MatchKey,
        claim: &Claim,
        message: String,
    ) -> Result<(), MatchError> {
        if message.len() > MATCH_TEXT_BYTES_MAX {
            return Err(MatchRejection::TooLarge.into());
        }
        let change = MatchChange::Chat(claim.proof(), message.into());
        self.change_match(self.paid(key, change, claim.from), None).await.map(drop)
    }
}
