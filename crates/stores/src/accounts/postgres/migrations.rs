//! Schema migrations: create missing tables and adopt existing ones. All nodes may start at once; one of them migrates
//! under an advisory lock, in a single transaction so that any kind of connection pooler works. A node that finds the
//! schema up to date needs no `CREATE` privilege.

use std::time::Duration;

use sha2::{Digest, Sha384};
use tokio::time::timeout;
use tokio_postgres::Client;

use super::error::QueryError;
use super::exposure;
use super::pool::PgPool;
use super::value::SqlValue;

/// The migrations. Their SQL must never change.
const MIGRATIONS: [(i64, &str, &str); 3] = [
    (1, "tables", include_str!("migrations/0001_tables.sql")),
    (2, "functions", include_str!("migrations/0002_functions.sql")),
    (3, "ratings", include_str!("migrations/0003_ratings.sql")),
];
/// Number of the newest migration.
pub const SCHEMA_VERSION: u32 = MIGRATIONS.len() as u32;
/// SQL that creates the table of applied migrations. It is in our own schema, because an adopted database has its own
/// migrations table.
const CREATE_MIGRATIONS_TABLE: &str = "create schema if not exists serverv2; \
    create table if not exists serverv2.migrations ( \
        version bigint primary key, \
        description text not null, \
        installed_on timestamptz not null default now(), \
        success boolean not null, \
        checksum bytea not null, \
        execution_time bigint not null \
    )";
/// Timeout for waiting for another node's migration and then running this node's.
const MIGRATE_TIMEOUT: Duration = Duration::from_secs(120);
/// Multiplied by the checksum of the database's name, this gives the advisory lock key. Older nodes use the same key.
const LOCK_KEY_FACTOR: i64 = 0x3d32_ad9e;

/// Error that prevents the database from being used.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// The database is unreachable or refuses the connection.
    #[error("cannot connect to the database: {message}{}", advice_suffix(.advice))]
    Connect {
        /// The underlying error message.
        message: String,
        /// Advice for the operator, or `None` if the error may be transient.
        advice: Option<&'static str>,
    },
    /// This is not the database that stores this cluster's players.
    #[error("{}", crate::accounts::OTHER_DATABASE)]
    WrongDatabase,
    /// The cluster with this id holds the database.
    #[error(
        "the database belongs to another cluster, {0}, which was running first or has replaced this one. To try out a backup, \
         start with --rehearsal. To stop that cluster for good and take its place, set DATABASE_TAKEOVER={0}"
    )]
    InUse(String),
    /// This cluster is new, and the one with this id has used the database.
    #[error(
        "the database belongs to another cluster, {0}, and this node has none of that cluster's data: check DATA_DIR and its \
         volume. If the data is lost, restore a backup. To replace that cluster without a backup, set DATABASE_TAKEOVER={0}"
    )]
    Used(String),
    /// A public role has access to the tables, until their owner runs this SQL.
    #[error(
        "anybody with the database's public key can reach its tables, through the role anon or authenticated. Give other \
         servers the service key. Run this SQL as the owner of the tables: {0}"
    )]
    Public(String),
    /// The node stopped during a takeover.
    #[error("the node stopped before it had taken over the database: see the error above")]
    Stopped,
    /// An older process of this node uses the database.
    #[error(
        "this data directory is a copy of a node that is running. To try out its data, take a backup and start that with --rehearsal"
    )]
    CopiedDirectory,
    /// The tables cannot be created or adopted.
    #[error("cannot create the tables in the database: {message}{}", advice_suffix(.advice))]
    Tables {
        /// The underlying error message.
        message: String,
        /// Advice for the operator, or `None` if the error may be transient.
        advice: Option<&'static str>,
    },
}

const DEFAULT_ADVICE: &str = "check DATABASE_URL and the privileges of its user";
const CREATE_PRIVILEGE_ADVICE: &str = "run the first start as a user who may create schemas and tables; after that, read and write privileges are enough";

fn advice_suffix(advice: &Option<&'static str>) -> String {
    advice.map(|advice| format!(" ({advice})")).unwrap_or_default()
}

impl DatabaseError {
    /// Returns whether a later retry may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::WrongDatabase
            | Self::InUse(_)
            | Self::Used(_)
            | Self::Public(_)
            | Self::Stopped
            | Self::CopiedDirectory => false,
            Self::Connect { advice, .. } | Self::Tables { advice, .. } => advice.is_none(),
        }
    }

    pub(super) fn connect(error: &QueryError) -> Self {
        Self::Connect { message: error.describe(), advice: Self::advice(error) }
    }

    pub(super) fn tables(error: &QueryError) -> Self {
        Self::Tables { message: error.describe(), advice: Self::advice(error) }
    }

    fn advice(error: &QueryError) -> Option<&'static str> {
        (!error.is_transient()).then(|| error.advice().unwrap_or(DEFAULT_ADVICE))
    }

    fn permanent_tables_error(message: impl Into<String>) -> Self {
        Self::Tables { message: message.into(), advice: Some(DEFAULT_ADVICE) }
    }
}

/// Runs pending migrations and returns the database's ID. If `expected` is set, a database with a different ID or with
/// none is left untouched. One that is open to the public is not migrated.
pub(super) async fn prepare(
    pool: &PgPool,
    expected: Option<[u8; 16]>,
) -> Result<[u8; 16], DatabaseError> {
    let connection = pool.connector().connect().await.map_err(|it| DatabaseError::connect(&it))?;
    let work = async {
        let client = &connection.client;
        let tables_error = |error| DatabaseError::tables(&QueryError::Sql(error));
        // After waiting for another node, this transaction must see that node's changes, whatever the default isolation
        // level is.
        let begin = match pool.epoch() {
            Some(_) => "begin isolation level read committed",
            None => "begin read only",
        };
        client.batch_execute(begin).await.map_err(tables_error)?;
        if expected.is_some() && database_id(client).await? != expected {
            return Err(DatabaseError::WrongDatabase);
        }
        let mut open = close_to_public(client, pool).await?;
        if open.is_none() && !pending_migrations(client).await?.is_empty() {
            migrate(client).await?;
            open = close_to_public(client, pool).await?;
        }
        let id = database_id(client).await?;
        client.batch_execute("commit").await.map_err(tables_error)?;
        open.map_or(Ok(id), |sql| Err(DatabaseError::Public(sql)))
    };
    let id = timeout(MIGRATE_TIMEOUT, work).await.unwrap_or_else(|_| {
        Err(DatabaseError::Tables { message: "timed out".into(), advice: None })
    })?;
    id.ok_or_else(|| DatabaseError::permanent_tables_error("serverv2.identity contains no ID"))
}

/// Closes the tables that this server has created, and returns the SQL for those that stay open to the public.
async fn close_to_public(client: &Client, pool: &PgPool) -> Result<Option<String>, DatabaseError> {
    let tables_error = |error| DatabaseError::tables(&QueryError::Sql(error));
    let repairs = exposure::inspect(client).await.map_err(tables_error)?;
    if pool.epoch().is_some() && repairs.iter().any(|it| it.is_own) {
        lock(client).await?;
        exposure::close_own(client).await.map_err(tables_error)?;
    }
    Ok(exposure::left_to_owner(&repairs))
}

/// Waits until no other node changes the schema, and keeps them from it for the rest of the transaction.
async fn lock(client: &Client) -> Result<(), DatabaseError> {
    let name: Option<String> = scalar(client, "select current_database()::text", &[]).await?;
    let lock = LOCK_KEY_FACTOR * i64::from(crc32fast::hash(name.unwrap_or_default().as_bytes()));
    let sql = "select pg_advisory_xact_lock($1) is null";
    scalar::<bool>(client, sql, &[lock.into()]).await.map(drop)
}

async fn scalar<T: for<'a> tokio_postgres::types::FromSql<'a>>(
    client: &Client,
    sql: &str,
    values: &[SqlValue<'_>],
) -> Result<Option<T>, DatabaseError> {
    let values: Vec<_> = values.iter().map(SqlValue::typed).collect();
    let row = client.query_typed_opt(sql, &values).await;
    let value = row.and_then(|row| row.map(|row| row.try_get(0)).transpose());
    value.map_err(|error| DatabaseError::tables(&QueryError::Sql(error)))
}

/// Returns the migrations that have not been applied yet.
async fn pending_migrations(
    client: &Client,
) -> Result<Vec<(i64, &'static str, &'static str)>, DatabaseError> {
    // Query the catalogue, because looking up a table by name requires privileges on its schema.
    let sql = "select exists (select from pg_class c join pg_namespace n on n.oid = c.relnamespace \
               where n.nspname = 'serverv2' and c.relname = 'migrations')";
    if scalar(client, sql, &[]).await? != Some(true) {
        return Ok(MIGRATIONS.to_vec());
    }
    let sql = "select max(version) from serverv2.migrations";
    let newest: Option<i64> = scalar::<Option<i64>>(client, sql, &[]).await?.flatten();
    if newest > MIGRATIONS.last().map(|(version, ..)| *version) {
        return Err(DatabaseError::permanent_tables_error(
            "they were migrated by a newer version of this program",
        ));
    }
    let mut pending_migrations = Vec::new();
    for step in MIGRATIONS {
        let sql = "select checksum from serverv2.migrations where version = $1 and success";
        match scalar::<Vec<u8>>(client, sql, &[step.0.into()]).await? {
            None => pending_migrations.push(step),
            Some(sum) if sum == Sha384::digest(step.2).as_slice() => {}
            Some(_) => {
                return Err(DatabaseError::permanent_tables_error(
                    "they were created by another program with different migrations",
                ));
            }
        }
    }
    Ok(pending_migrations)
}

/// Applies the pending migrations, unless another node does so first.
async fn migrate(client: &Client) -> Result<(), DatabaseError> {
    let tables_error = |error| {
        let error = QueryError::Sql(error);
        match DatabaseError::tables(&error) {
            DatabaseError::Tables { message, .. } if error.is_permission_denied() => {
                DatabaseError::Tables { message, advice: Some(CREATE_PRIVILEGE_ADVICE) }
            }
            other => other,
        }
    };
    lock(client).await?;
    let sql = "select to_regnamespace('serverv2') is not null";
    let schema_exists = scalar(client, sql, &[]).await? == Some(true);
    // `create schema if not exists` requires the privilege even if the schema exists.
    let from = if schema_exists {
        CREATE_MIGRATIONS_TABLE.find("create table").unwrap_or_default()
    } else {
        0
    };
    client.batch_execute(&CREATE_MIGRATIONS_TABLE[from..]).await.map_err(tables_error)?;
    for (version, description, sql) in pending_migrations(client).await? {
        client.batch_execute(sql).await.map_err(tables_error)?;
        let insert_sql = "insert into serverv2.migrations (version, description, success, checksum, execution_time) \
                    values ($1, $2, true, $3, -1)";
        let checksum = Sha384::digest(sql).to_vec();
        let values = [version.into(), description.into(), checksum.into()];
        let values: Vec<_> = values.iter().map(SqlValue::typed).collect();
        client.execute_typed(insert_sql, &values).await.map_err(tables_error)?;
    }
    Ok(())
}

/// Returns the database's ID if its tables have already been created or adopted.
async fn database_id(client: &Client) -> Result<Option<[u8; 16]>, DatabaseError> {
    let sql = "select exists (select from pg_class c join pg_namespace n on n.oid = c.relnamespace \
               where n.nspname = 'serverv2' and c.relname = 'identity')";
    if scalar(client, sql, &[]).await? != Some(true) {
        return Ok(None);
    }
    let id: Option<String> = scalar(client, "select id::text from serverv2.identity", &[]).await?;
    let number = |id: String| u128::from_str_radix(&id.replace('-', ""), 16).ok();
    Ok(id.and_then(number).map(u128::to_be_bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A database stores the checksums of its applied migrations, and a build with different ones refuses to use it.
    #[test]
    fn released_migrations_never_change() {
        let hex = |sql| Sha384::digest(sql).iter().map(|byte| format!("{byte:02x}")).collect();
        let sums: [(i64, String); 3] = MIGRATIONS.map(|(version, _, sql)| (version, hex(sql)));
        let released = [
            (
                1,
                "3a0719ee51354470d5ad613feacb00eb2fd42de73608126f9b036caef0dba5a2c30d15d89dd124738ab9722635c7116e",
            ),
            (
                2,
                "7ea5d67308014bac191fcace47d3ddf5653d4d5d7d4bdfb5bae8f62947d3cfe20eab63a4947b87201f3336d77e4c8fc4",
            ),
            (
                3,
                "5218bed84db9981ddd74c1fdeefe06d7faf8793399a3a99c1413943bf959ebb03ae823a82ffec8886022704bd599c7d4",
            ),
        ];
        assert_eq!(sums, released.map(|(version, sum)| (version, sum.to_owned())));
    }
}
