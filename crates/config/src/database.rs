//! Settings for an external database.

use std::path::Path;

use super::{Secret, SettingError};
use crate::addresses::postgres::{self, PostgresTarget};

/// The external database that stores accounts instead of the cluster's own records, if any.
#[derive(Clone, Debug, Default)]
pub struct DatabaseSettings {
    /// The parsed PostgreSQL connection string.
    pub target: Option<PostgresTarget>,
    /// Value of `DATABASE_URL`.
    pub(super) url: Option<Secret>,
    /// Value of `SUPABASE_DB_URL`, an alias for `DATABASE_URL`.
    pub(super) supabase_url: Option<Secret>,
    /// Whether the Node server's `SUPABASE_URL`, the URL of an HTTP API, is set.
    pub(super) has_supabase_api_url: bool,
    /// Maximum number of database connections of this node.
    pub connections_max: u32,
    /// The id of the cluster from which this one takes the database for good.
    pub takeover: Option<u128>,
    /// Whether the node rehearses a restore, and so only reads the database.
    pub is_rehearsal: bool,
}

impl DatabaseSettings {
    /// Merges the two URL settings and parses the result into `target`.
    pub(super) fn resolve(&mut self, data_dir: &Path, problems: &mut Vec<SettingError>) {
        match (&self.url, self.supabase_url.take()) {
            (Some(url), Some(other)) if *url != other => problems.push(SettingError::text(
                "DATABASE_URL and SUPABASE_DB_URL are both set and differ: set only one of them".into(),
            )),
            (None, Some(other)) => self.url = Some(other),
            (None, None) if self.has_supabase_api_url => problems.push(SettingError::text(
                "SUPABASE_URL is set and DATABASE_URL is not: this server connects directly to the database, not \
                 to Supabase's HTTP API. Set DATABASE_URL (or SUPABASE_DB_URL) to the connection string: in the \
                 Supabase dashboard open the project, press \"Connect\", choose \"Direct connection\" or \"Session \
                 pooler\", copy the URI and replace [YOUR-PASSWORD] with the database password. To store players \
                 in the cluster's own records, unset SUPABASE_URL"
                    .into(),
            )),
            _ => {}
        }
        match self.url.as_ref().map(|url| postgres::parse_target(url.reveal())).transpose() {
            Ok(target) => {
                let data_dir = Some(data_dir.to_owned());
                self.target = target.map(|it| PostgresTarget { data_dir, ..it });
            }
            // The error describes the problem without revealing the URL.
            Err(problem) => problems.push(SettingError::text(format!(
                "DATABASE_URL is (hidden) and cannot be used: {problem}"
            ))),
        }
    }
}
