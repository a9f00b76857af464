//! Stored ratings and rating history, and their updates after a battle.

use serde::{Deserialize, Serialize};

use super::calculation;
use super::leaderboard;
use crate::battles::outcome::{Outcome, Score, Standing};
use crate::clock::WallTime;
use crate::codec::{self, Added};
use crate::ids::{PlayerId, RoomId, RuleSetId};
use crate::levels::TABLES_LEVEL;
use crate::limits::RATING_HISTORY_MAX;
use crate::queues::RatingSystem;
use crate::records::{self, Counter, KeyKind, KeyValue, Order, Records};
use crate::seats::{Seat, Seats};
use crate::starts::seating::Sides;

/// Format version of a stored rating and of a stored battle.
pub(super) const ROW_FORMAT: u8 = 1;

/// A player's rating in one rule set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rating {
    /// The displayed rating.
    pub value: u32,
    /// The highest rating reached.
    pub highest: u32,
    /// Battles won.
    pub wins: u32,
    /// Battles lost.
    pub losses: u32,
    /// Battles drawn.
    pub draws: u32,
    /// Wall time of creation, for display.
    pub created: WallTime,
    /// Wall time of the last update.
    pub updated: WallTime,
    /// The deviation and volatility, if the rating system is Glicko-2.
    pub spread: Option<GlickoState>,
}

/// Glicko-2 state of a rating.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlickoState {
    /// The unrounded rating, in thousandths.
    pub exact: u32,
    /// The rating deviation, in thousandths.
    pub deviation: u32,
    /// The volatility, in millionths.
    pub volatility: u32,
}

/// A battle that changed a rating.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RatedBattle {
    /// The room that held the battle.
    pub room: RoomId,
    /// The opponent, or the best placed of several.
    pub opponent: PlayerId,
    /// The player's result.
    pub score: Score,
    /// The rating before the battle.
    pub before: u32,
    /// The rating after the battle.
    pub after: u32,
    /// Wall time at which the battle ended.
    pub at: WallTime,
    /// Whether strangers may not learn the battle's id.
    pub is_unlisted: Added<bool, TABLES_LEVEL>,
}

impl Rating {
    /// Creates the rating of a player who has not played yet.
    pub fn new(at: WallTime) -> Self {
        Self {
            value: calculation::RATING_START,
            highest: calculation::RATING_START,
            wins: 0,
            losses: 0,
            draws: 0,
            created: at,
            updated: at,
            spread: None,
        }
    }

    /// Returns the total number of battles.
    pub fn games(&self) -> u32 {
        self.wins.saturating_add(self.losses).saturating_add(self.draws)
    }

    /// Returns whether this is `earlier` after more battles. A rating that was created before it has another origin.
    pub fn continues(&self, earlier: &Self) -> bool {
        self.games() > earlier.games() && self.created >= earlier.created
    }

    /// Clamps a rating from any source to the valid range.
    pub(crate) fn bounded(&self) -> Self {
        let value = self.value.clamp(calculation::RATING_MIN, calculation::RATING_MAX);
        let highest = self.highest.clamp(value, calculation::RATING_MAX);
        let spread = self.spread.map(calculation::bounded);
        Self { value, highest, spread, ..self.clone() }
    }

    fn after_game(
        &self,
        value: u32,
        spread: Option<GlickoState>,
        score: Score,
        at: WallTime,
    ) -> Self {
        let mut after = Self { value, spread, highest: self.highest.max(value), ..self.clone() };
        let counter = match score {
            Score::Won => &mut after.wins,
            Score::Lost => &mut after.losses,
            Score::Drew => &mut after.draws,
        };
        *counter = counter.saturating_add(1);
        after.updated = after.updated.max(at);
        after
    }
}

/// A stored rating. It includes the rule set id because the key holds only its hash.
#[derive(Serialize, Deserialize)]
pub(super) struct RatingRow {
    pub(super) rule_set: RuleSetId,
    pub(super) rating: Rating,
}

pub(super) fn rating_key(player: PlayerId, set_key: [u8; 8]) -> Vec<u8> {
    KeyKind::RATING.key(&[player.as_str().as_bytes(), &set_key])
}

pub(super) fn game_key(player: PlayerId, set_key: [u8; 8], number: u32) -> Vec<u8> {
    KeyKind::RATED_BATTLE.key(&[player.as_str().as_bytes(), &set_key, &number.to_be_bytes()])
}

pub(super) fn unsynced_key(player: PlayerId, set_key: [u8; 8]) -> Vec<u8> {
    KeyKind::UNSYNCED_RATING.key(&[player.as_str().as_bytes(), &set_key])
}

/// A rated battle that has ended.
pub(crate) struct EndedBattle<'a> {
    pub(crate) room: RoomId,
    pub(crate) rule_set: &'a RuleSetId,
    pub(crate) system: RatingSystem,
    pub(crate) players: Seats<PlayerId>,
    pub(crate) sides: &'a Sides,
    /// Whether an opponent counts with the best place of their side, so that nobody gains by outlasting a leaver whose side
    /// has won.
    pub(crate) rates_against_sides: bool,
    /// Whether each player has stayed, and so counts with that place too.
    pub(crate) has_stayed: Seats<bool>,
    pub(crate) is_unlisted: bool,
    pub(crate) outcome: Outcome,
    pub(crate) at: WallTime,
    /// Whether the new ratings must be written to an external database.
    pub(crate) has_external_database: bool,
}

impl EndedBattle<'_> {
    /// Returns whether all players have won or lost together, which says nothing about who is stronger.
    fn is_cooperative(&self) -> bool {
        let all =
            |score| self.outcome.standings().all(|(_, it)| it.score == score && it.place == 1);
        all(Score::Won) || all(Score::Lost)
    }

    /// Returns the standing of a seat's side.
    fn standing_of(&self, seat: Seat, own: Standing) -> Standing {
        let side = self
            .outcome
            .standings()
            .filter(|(it, _)| self.rates_against_sides && self.sides.are_partners(seat, *it));
        side.map(|(_, it)| it).min_by_key(|it| it.place).unwrap_or(own)
    }

    /// Returns an opponent's rating, moved so that it differs from the player's own as their sides' means do.
    fn as_opponent(&self, ratings: &Seats<Rating>, own: Seat, other: Seat) -> Rating {
        let offset = |seat: Seat| {
            let side = || ratings.entries().filter(|(it, _)| self.sides.are_partners(seat, *it));
            let sum: i64 = side().map(|(_, it)| i64::from(it.value)).sum();
            sum / side().map(|_| 1).sum::<i64>() - i64::from(ratings[seat].value)
        };
        let shift = i32::try_from(offset(other) - offset(own)).unwrap_or_default();
        let mut rating = ratings[other].clone();
        rating.value = rating.value.saturating_add_signed(shift);
        if let Some(spread) = &mut rating.spread {
            spread.exact = spread.exact.saturating_add_signed(shift.saturating_mul(1_000));
        }
        rating
    }
}

/// Writes ratings.
pub(crate) struct RatingsWriter<'a>(pub(crate) &'a mut dyn Records);

impl RatingsWriter<'_> {
    /// Updates the rating and history of each player who had an opponent. The outcome must have the players' seats.
    pub(crate) fn rate(&mut self, ended: &EndedBattle<'_>) {
        if ended.is_cooperative() {
            return;
        }
        if ended.players.count() > 2 {
            records::count(self.0, Counter::LargeRatedBattles, 1);
        }
        let set_key = leaderboard::rule_set_key(ended.rule_set);
        let existing = ended.players.each_ref().map(|player| self.get(*player, set_key));
        let before = existing.clone().map(|it| it.unwrap_or_else(|| Rating::new(ended.at)));
        for (seat, own) in ended.outcome.standings() {
            let others = || {
                ended
                    .outcome
                    .standings()
                    .filter(move |(other, _)| !ended.sides.are_partners(seat, *other))
            };
            let Some((best, _)) = others().min_by_key(|(_, other)| other.place) else { continue };
            let opponents = before.map_seats(|other| ended.as_opponent(&before, seat, other));
            let counted = if ended.has_stayed[seat] { ended.standing_of(seat, own) } else { own };
            let duels: Vec<_> = others()
                .map(|(at, it)| (&opponents[at], counted.against(ended.standing_of(at, it))))
                .collect();
            let (value, spread) =
                calculation::after_battle(ended.system, &before[seat], &duels, ended.at);
            let player = ended.players[seat];
            let after = before[seat].after_game(value, spread, own.score, ended.at);
            self.put(player, ended.rule_set, existing[seat].as_ref(), &after);
            let battle = RatedBattle {
                room: ended.room,
                opponent: ended.players[best],
                score: own.score,
                before: before[seat].value,
                after: value,
                at: ended.at,
                is_unlisted: Added(ended.is_unlisted),
            };
            self.add_game(
                (player, set_key),
                before[seat].games(),
                &battle,
                ended.has_external_database,
            );
        }
    }

    fn add_game(
        &mut self,
        (player, set_key): (PlayerId, [u8; 8]),
        number: u32,
        battle: &RatedBattle,
        has_external_database: bool,
    ) {
        self.0
            .set(game_key(player, set_key, number), Some(codec::encode(ROW_FORMAT, battle).into()));
        if let Some(old) = number.checked_sub(RATING_HISTORY_MAX) {
            self.0.set(game_key(player, set_key, old), None);
        }
        if has_external_database {
            self.0.set(unsynced_key(player, set_key), Some([1][..].into()));
        }
    }

    /// Adopts the rating that a player had after a battle of an earlier epoch, unless theirs counts it already.
    pub(crate) fn adopt_game(
        &mut self,
        (player, rule_set): (PlayerId, &RuleSetId),
        after: &Rating,
        battle: &RatedBattle,
        has_external_database: bool,
    ) {
        let set_key = leaderboard::rule_set_key(rule_set);
        if after.games() > self.get(player, set_key).map_or(0, |own| own.games()) {
            self.adopt_newer(player, rule_set, after);
            self.put(player, rule_set, self.get(player, set_key).as_ref(), &after.bounded());
            self.add_game((player, set_key), after.games() - 1, battle, has_external_database);
        }
    }

    /// Imports a rating from the external database, unless the player already has one here.
    pub(crate) fn import(&mut self, player: PlayerId, rule_set: &RuleSetId, rating: &Rating) {
        if self.get(player, leaderboard::rule_set_key(rule_set)).is_none() {
            self.put(player, rule_set, None, &rating.bounded());
        }
    }

    /// Imports a rating for a player who played here while the database was unreachable: the changes from those battles
    /// are applied on top of it. Idempotent, because the merged rating takes the earlier creation time.
    pub(crate) fn merge_imported(
        &mut self,
        player: PlayerId,
        rule_set: &RuleSetId,
        earlier: &Rating,
    ) {
        let set_key = leaderboard::rule_set_key(rule_set);
        let Some(local) = self.get(player, set_key).filter(|local| earlier.created < local.created)
        else {
            return;
        };
        let earlier = earlier.bounded();
        let rebase = |value: u32| {
            (value + earlier.value)
                .saturating_sub(calculation::RATING_START)
                .clamp(calculation::RATING_MIN, calculation::RATING_MAX)
        };
        let after = Rating {
            value: rebase(local.value),
            highest: earlier.highest.max(rebase(local.highest)),
            wins: earlier.wins.saturating_add(local.wins),
            losses: earlier.losses.saturating_add(local.losses),
            draws: earlier.draws.saturating_add(local.draws),
            created: earlier.created,
            updated: earlier.updated.max(local.updated),
            spread: earlier.spread,
        };
        self.renumber_games(player, set_key, &local, earlier.games(), rebase);
        self.put(player, rule_set, Some(&local), &after);
    }

    /// Replaces a restored rating with the external database's, if that continues it with later battles. The history lacks
    /// those battles.
    pub(crate) fn adopt_newer(&mut self, player: PlayerId, rule_set: &RuleSetId, stored: &Rating) {
        let set_key = leaderboard::rule_set_key(rule_set);
        let Some(local) = self.get(player, set_key).filter(|it| stored.continues(it)) else {
            return;
        };
        let first = |rating: &Rating| rating.games().saturating_sub(RATING_HISTORY_MAX);
        for number in first(&local)..first(stored).min(local.games()) {
            self.0.set(game_key(player, set_key, number), None);
        }
        let stored = stored.bounded();
        let spread = local.spread.map(|it| GlickoState { exact: stored.value * 1_000, ..it });
        let after = Rating { created: local.created, spread, ..stored };
        self.put(player, rule_set, Some(&local), &after);
    }

    /// Shifts a rating's stored history so that it follows `earlier` imported games.
    fn renumber_games(
        &mut self,
        player: PlayerId,
        set_key: [u8; 8],
        rating: &Rating,
        earlier: u32,
        rebase: impl Fn(u32) -> u32,
    ) {
        let retained = rating.games().saturating_sub(RATING_HISTORY_MAX)..rating.games();
        let mut games = Vec::new();
        for number in retained {
            let key = game_key(player, set_key, number);
            if let Some(value) = self.0.get(&key) {
                games.push((number, read_rated_battle(self.0, &value)));
                self.0.set(key, None);
            }
        }
        for (number, battle) in games {
            let battle = RatedBattle {
                before: rebase(battle.before),
                after: rebase(battle.after),
                ..battle
            };
            let key = game_key(player, set_key, number.saturating_add(earlier));
            self.0.set(key, Some(codec::encode(ROW_FORMAT, &battle).into()));
        }
    }

    /// Removes all of a player's ratings and history, and erases their id from their opponents' history.
    pub(crate) fn erase_player(&mut self, player: PlayerId) {
        let player_key = player.as_str().as_bytes();
        for (key, value) in self.collect_range(KeyKind::RATING.span(&[player_key])) {
            let RatingRow { rule_set, rating } = read_row(self.0, &value);
            let set_key = leaderboard::rule_set_key(&rule_set);
            for (key, value) in
                self.collect_range(KeyKind::RATED_BATTLE.span(&[player_key, &set_key]))
            {
                self.erase_from_opponent(player, set_key, &read_rated_battle(self.0, &value));
                self.0.set(key, None);
            }
            leaderboard::remove(self.0, player, set_key, &rating);
            self.0.set(unsynced_key(player, set_key), None);
            self.0.set(key, None);
        }
    }

    /// Erases the player's id from the opponent's entry for the same battle, if it is still stored.
    fn erase_from_opponent(&mut self, player: PlayerId, set_key: [u8; 8], battle: &RatedBattle) {
        let span = KeyKind::RATED_BATTLE.span(&[battle.opponent.as_str().as_bytes(), &set_key]);
        let is_same = |(_, value): &KeyValue| read_rated_battle(self.0, value).room == battle.room;
        let found = self.0.range(&span.0, &span.1, Order::Descending).find(is_same);
        if let Some((key, _)) = found {
            self.erase_opponent(&key, player);
        }
    }

    /// Anonymises the opponent in the battle with this key, if it is this player.
    pub(crate) fn erase_opponent(&mut self, key: &[u8], player: PlayerId) {
        let battle = self.0.get(key).map(|value| read_rated_battle(self.0, &value));
        if let Some(battle) = battle.filter(|battle| battle.opponent == player) {
            let battle = RatedBattle { opponent: PlayerId::PLACEHOLDERS[0], ..battle };
            self.0.set(key.to_vec(), Some(codec::encode(ROW_FORMAT, &battle).into()));
        }
    }

    fn collect_range(&self, (from, to): (Vec<u8>, Vec<u8>)) -> Vec<KeyValue> {
        self.0.range(&from, &to, Order::Ascending).collect()
    }

    /// Marks a rating as written to the database, unless it has changed since it had `games` games.
    pub(crate) fn mark_synced(&mut self, player: PlayerId, rule_set: &RuleSetId, games: u32) {
        let set_key = leaderboard::rule_set_key(rule_set);
        if self.get(player, set_key).is_none_or(|rating| rating.games() == games) {
            self.0.set(unsynced_key(player, set_key), None);
        }
    }

    fn get(&self, player: PlayerId, set_key: [u8; 8]) -> Option<Rating> {
        let value = self.0.get(&rating_key(player, set_key))?;
        Some(read_row(self.0, &value).rating)
    }

    fn put(
        &mut self,
        player: PlayerId,
        rule_set: &RuleSetId,
        before: Option<&Rating>,
        after: &Rating,
    ) {
        let set_key = leaderboard::rule_set_key(rule_set);
        leaderboard::update(self.0, player, set_key, before, after);
        let row = RatingRow { rule_set: rule_set.clone(), rating: after.clone() };
        self.0.set(rating_key(player, set_key), Some(codec::encode(ROW_FORMAT, &row).into()));
    }
}

pub(crate) fn read_rated_battle(records: &dyn Records, value: &[u8]) -> RatedBattle {
    codec::decode_record(ROW_FORMAT, value).unwrap_or_else(|error| records.unreadable(&error))
}

pub(super) fn read_row(records: &dyn Records, value: &[u8]) -> RatingRow {
    codec::decode_record(ROW_FORMAT, value).unwrap_or_else(|error| records.unreadable(&error))
}
