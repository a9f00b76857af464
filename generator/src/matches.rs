//! Draws the commands about matches of boardgame.io games.

use serverv2_machine::limits::*;
use serverv2_machine::*;

use crate::{DAY_MS, Draw};

/// The ids of all matches.
const MATCH_IDS: [&str; 3] = ["a", "b", "c"];

impl Draw<'_> {
    pub(crate) fn create_match(&self) -> Option<CreateMatch> {
        let game = self.pick(self.machine.games().filter(|it| it.pack.is_scripted()))?;
        Some(CreateMatch {
            game: game.id,
            id: self.of(MATCH_IDS).into(),
            serial: self.below(1_000) as u64,
            pack: self.or_wrong(game.pack, self.any_pack()),
            seats: self.size(self.of([1, 2, 3]), MATCH_SEATS_MAX.into()) as u8,
            setup_data: self.one_in(2).then(|| self.text(MATCH_TEXT_BYTES_MAX)),
            is_unlisted: self.one_in(2),
            keep_ms: self.or_wrong(self.of([DAY_MS, 30 * DAY_MS]), self.ms()),
            state: self.match_state(),
            kind: self.for_safeguards(|| self.of([MatchKind::Lobby, MatchKind::Open])),
            budget: self.for_safeguards(|| Some(self.match_budget())),
        })
    }

    /// Draws a value of the level with budgets, and sometimes leaves it out, as a node that has yet to apply the raise does.
    fn for_safeguards<T: Default>(&self, draw: impl FnOnce() -> T) -> Added<T, SAFEGUARDS_LEVEL> {
        let is_drawn = self.machine.level() >= SAFEGUARDS_LEVEL && !self.one_in(8);
        Added(if is_drawn { draw() } else { T::default() })
    }

    fn match_budget(&self) -> MatchBudget {
        let limit = || self.or_wrong(self.of([1 << 15, 1 << 22, 1 << 22, u64::MAX]), 0);
        let payer = self.of([None, Some(Payer([1; 8])), Some(Payer([2; 8]))]);
        MatchBudget { payer, address_bytes: limit(), game_bytes: limit(), cluster_bytes: limit() }
    }

    pub(crate) fn remove_matches(&self) -> Option<RemoveMatches> {
        let game = self.pick(self.machine.games())?;
        let key = || MatchKey::new(&game.id, self.of(MATCH_IDS));
        let keys = (0..self.size(2, MATCHES_REMOVED_MAX)).map(|_| key()).collect();
        Some(RemoveMatches { keys, idle_ms: self.of([0, self.ms()]), is_expiry: self.one_in(2) })
    }

    fn match_state(&self) -> MatchState {
        MatchState { bytes: self.blob(), gameover: self.one_in(8).then(|| "{}".into()) }
    }

    pub(crate) fn change_match(&self) -> Option<ChangeMatch> {
        let keys =
            self.machine.games().flat_map(|it| MATCH_IDS.map(|id| MatchKey::new(&it.id, id)));
        let row = self.pick(keys.filter_map(|key| MatchesView::new(self.records).get(key)))?;
        let seat = self.or_wrong(self.below(row.seats.len()), row.seats.len());
        let credential = Credential([self.below(6) as u8; 32]);
        let own = row.seats.get(seat).and_then(|it| it.credential);
        let by = SeatProof { seat: seat as u8, credential: self.of([own, own, Some(credential)]) };
        let (name, data) = (self.text(MATCH_TEXT_BYTES_MAX), self.one_in(2).then(|| "1".into()));
        let change = match self.below(16) {
            0..6 => {
                MatchChange::Join { seat: self.of([None, Some(by.seat)]), credential, name, data }
            }
            6..8 => MatchChange::Leave(by),
            8 => MatchChange::Update { by, name: self.of([None, Some(name)]), data },
            9 => MatchChange::PlayAgain(by, self.create_match()?.into()),
            10 => MatchChange::Chat(by, name),
            11 => self.or_wrong(
                MatchChange::Connected((self.below(256) as u128) << self.of([0, 96])),
                MatchChange::Remove,
            ),
            _ => {
                let moves = row.moves.saturating_sub(self.one_in(4).into());
                let after = MatchPosition { moves, ..row.position() };
                let log = Blob(vec![row.moves as u8; self.of([0, 100, 5_000])].into());
                MatchChange::Move { by, after, state: self.match_state(), log }
            }
        };
        Some(ChangeMatch {
            key: self.or_wrong(row.key(), MatchKey([0; 16])),
            change,
            budget: self.for_safeguards(|| Some(self.match_budget())),
            deal: self.for_safeguards(|| self.one_in(2).then(|| self.match_state())),
        })
    }
}
