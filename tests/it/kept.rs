//! The two kinds of account storage. Clients must see the same behaviour with both.

use crate::harness::Server;
use crate::harness::postgres::Database;
use crate::harness::process::Options;

/// The account storage of a test's servers.
pub(crate) enum Kept {
    /// The cluster's own records.
    InTheCluster,
    /// A PostgreSQL database.
    InPostgres(Database),
}

impl Kept {
    /// Configures these options to use this storage.
    pub(crate) fn by(&self, options: Options) -> Options {
        match self {
            Self::InTheCluster => options,
            Self::InPostgres(database) => database.used_by(options),
        }
    }

    /// Starts a server with this storage and default settings.
    pub(crate) async fn start(&self) -> Server {
        self.by(Options::default()).start().await
    }
}

/// Generates one test per storage for each named function, which takes a [`Kept`].
macro_rules! wherever_players_are_kept {
    ($($name:ident)*) => {
        mod embedded {
            $(
                #[tokio::test]
                async fn $name() {
                    super::$name($crate::kept::Kept::InTheCluster).await;
                }
            )*
        }

        mod postgres {
            $(
                #[tokio::test]
                async fn $name() {
                    let database = $crate::harness::postgres::Database::fresh().await;
                    super::$name($crate::kept::Kept::InPostgres(database)).await;
                }
            )*
        }
    };
}
pub(crate) use wherever_players_are_kept;
