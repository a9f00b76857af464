//! Who was in a private room that is gone, or that he has left: his page may still ask for it.

use std::collections::{HashSet, VecDeque};

use parking_lot::Mutex;
use serverv2_machine::{PartyChanged, PartyCode, PartyNews, PlayerId};

/// Places that are remembered; the oldest is forgotten.
const PLACES_MAX: usize = 100_000;

/// See the module's text. Each node hears it all, since its last start.
#[derive(Default)]
pub(crate) struct FormerParties(Mutex<Places>);

#[derive(Default)]
struct Places {
    known: HashSet<(PlayerId, PartyCode)>,
    order: VecDeque<(PlayerId, PartyCode)>,
}

impl FormerParties {
    /// Something has happened in a party.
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

    /// Whether this player was in the party that had this code.
    pub(crate) fn was_in(&self, player: PlayerId, code: &PartyCode) -> bool {
        self.0.lock().known.contains(&(player, code.clone()))
    }
}
