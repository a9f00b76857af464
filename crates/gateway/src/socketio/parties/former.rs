//! Remembers who was in a private room that has closed or that they have left, because their client may still request
//! it.

use std::collections::{HashSet, VecDeque};

use parking_lot::Mutex;
use serverv2_machine::{PartyChanged, PartyCode, PartyNews, PlayerId};

/// Maximum number of memberships remembered. The oldest is evicted first.
const PLACES_MAX: usize = 100_000;

/// Former members of private rooms. Every node records all of them, from its last start on.
#[derive(Default)]
pub(crate) struct FormerParties(Mutex<Places>);

#[derive(Default)]
struct Places {
    known: HashSet<(PlayerId, PartyCode)>,
    order: VecDeque<(PlayerId, PartyCode)>,
}

impl FormerParties {
    /// Records the members who left in this change.
    pub(crate) fn follow(&self, changed: &PartyChanged) {
        let party = &changed.party;
        for news in &changed.news {
            match news {
                PartyNews::Left(player) | PartyNews::Kicked { player, .. } => {
                    self.note(*player, &party.code);
                }
                PartyNews::Closed => {
                    party
                        .members()
                        .for_each(|member| self.note(member.session.player, &party.code));
                }
                _ => {}
            }
        }
    }

    fn note(&self, player: PlayerId, code: &PartyCode) {
        let mut places = self.0.lock();
        let place = (player, code.clone());
        if places.known.insert(place.clone()) {
            places.order.push_back(place);
        }
        if places.order.len() > PLACES_MAX
            && let Some(oldest) = places.order.pop_front()
        {
            places.known.remove(&oldest);
        }
    }

    /// Returns whether this player was in the private room with this code.
    pub(crate) fn was_in(&self, player: PlayerId, code: &PartyCode) -> bool {
        self.0.lock().known.contains(&(player, code.clone()))
    }
}
