//! Player ratings, one per rule set.
//!
//! Ratings are updated in the same entry that ends a battle, so no result is lost or counted twice. They are stored in
//! the records even if accounts are in an external database. A database with rating tables is updated afterwards, from
//! a list of ratings that have not been written to it yet.
//!
//! The leaderboard is an index in rank order. The number of players with each rating is stored alongside it, so a rank
//! or a large offset is found without scanning the index.

mod calculation;
pub(crate) mod commands;
mod leaderboard;
mod rows;
mod view;

pub use self::calculation::{RATING_MAX, RATING_MIN, RATING_START};
pub(crate) use self::rows::{EndedBattle, RatingsWriter, read_rated_battle};
pub use self::rows::{GlickoState, RatedBattle, Rating};
pub use self::view::RatingsView;
