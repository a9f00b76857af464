//! The two kinds of account storage. Clients must see the same behaviour with both.

use crate::harness::Server;
use crate::harness::postgres::Database;
use crate::harness::process::Options;

/// The account storage of a test's servers.
pub(crate) enum AccountStorage {
    /// The cluster's own records.
    Embedded,
    /// A PostgreSQL database.
    Postgres(Database),
}

impl AccountStorage {
    /// Configures these options to use this storage.
    pub(crate) fn configure(&self, options: Options) -> Options {
        match self {
            Self::Embedded => options,
            Self::Postgres(database) => database.configure(options),
        }
    }

    /// Returns the value of `DATABASE_URL`.
    pub(crate) fn url(&self) -> Option<String> {
        match self {
            Self::Embedded => None,
            Self::Postgres(database) => Some(database.url.clone()),
        }
    }

    /// Starts a server with this storage and default settings.
    pub(crate) async fn start(&self) -> Server {
        self.configure(Options::default()).start().await
    }
}

/// Generates one test per storage for each named function, which takes an [`AccountStorage`].
macro_rules! for_each_account_storage {
    ($($name:ident)*) => {
        mod embedded {
            $(
                #[tokio::test]
                async fn $name() {
                    super::$name($crate::account_storage::AccountStorage::Embedded).await;
                }
            )*
        }

        mod postgres {
            $(
                #[tokio::test]
                async fn $name() {
                    let database = $crate::harness::postgres::Database::fresh().await;
                    super::$name($crate::account_storage::AccountStorage::Postgres(database)).await;
                }
            )*
        }
    };
}
pub(crate) use for_each_account_storage;
