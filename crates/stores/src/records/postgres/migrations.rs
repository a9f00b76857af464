//! The tables: made where they are missing, adopted where they are there. All nodes may start at once: one of
//! them does it, under an advisory lock, in one transaction, so that poolers of any kind let it through.
//! Whoever finds all done needs no right to make anything.

use std::time::Duration;

use sha2::{Digest, Sha384};
use tokio::time::timeout;
use tokio_postgres::Client;

use super::connect::Connector;
use super::trouble::Trouble;
use super::value::Value;

/// The steps, whose texts never change.
const STEPS: [(i64, &str, &str); 3] = [
    (1, "tables", include_str!("migrations/0001_tables.sql")),
    (2, "functions", include_str!("migrations/0002_functions.sql")),
    (3, "ratings", include_str!("migrations/0003_ratings.sql")),
];
/// Number of the newest step.
pub const SCHEMA_VERSION: u32 = STEPS.len() as u32;
/// Which steps were made, in a schema that is ours alone: an adopted database has one of its own.
const VERSIONS: &str = "create schema if not exists serverv2; \
    create table if not exists serverv2.migrations ( \
        version bigint primary key, \
        description text not null, \
        installed_on timestamptz not null default now(), \
        success boolean not null, \
        checksum bytea not null, \
        execution_time bigint not null \
    )";
/// Time for a connection to be there.
const CONNECT_PATIENCE: Duration = Duration::from_secs(5);
/// Time for another node to make the tables, and for this one to.
const MIGRATE_PATIENCE: Duration = Duration::from_secs(120);
/// The lock's number times the checksum of the database's name is what older nodes wait for, too.
const LOCK: i64 = 0x3d32_ad9e;

/// Why the database can't be used.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// It is not reached, or it refuses the connection.
    #[error("can't connect to the database: {what}{}", advised(.advice))]
    Connect {
        /// In its words.
        what: String,
        /// What its owner must do; `None` if it may pass by itself.
        advice: Option<&'static str>,
    },
    /// It is not the one in which this cluster keeps its players.
    #[error("{}", crate::records::OTHER_DATABASE)]
    Other,
    /// Its tables can't be made or adopted.
    #[error("can't make the tables in the database: {what}{}", advised(.advice))]
    Tables {
        /// In its words.
        what: String,
        /// What its owner must do; `None` if it may pass by itself.
        advice: Option<&'static str>,
    },
}

const ADVICE: &str = "check DATABASE_URL, and what its user may do";
const MAY_NOT_MAKE: &str = "let the first start be made by a user who may create schemas and tables; from \
    then on one is enough who may read and write them";

fn advised(advice: &Option<&'static str>) -> String {
    advice.map(|advice| format!(" ({advice})")).unwrap_or_default()
}

impl DatabaseError {
    /// Whether waiting may help.
    pub fn may_pass(&self) -> bool {
        match self {
            Self::Other => false,
            Self::Connect { advice, .. } | Self::Tables { advice, .. } => advice.is_none(),
        }
    }

    fn connect(trouble: &Trouble) -> Self {
        Self::Connect { what: trouble.told(), advice: Self::advice(trouble) }
    }

    fn tables(trouble: &Trouble) -> Self {
        Self::Tables { what: trouble.told(), advice: Self::advice(trouble) }
    }

    fn advice(trouble: &Trouble) -> Option<&'static str> {
        (!trouble.is_passing()).then(|| trouble.advice().unwrap_or(ADVICE))
    }

    fn final_tables(what: impl Into<String>) -> Self {
        Self::Tables { what: what.into(), advice: Some(ADVICE) }
    }
}

/// Sees to the tables; gives the database's id. With an `expected` id nothing is touched in a database of
/// another one, or of none.
pub(super) async fn prepare(
    connector: &Connector,
    expected: Option<[u8; 16]>,
) -> Result<[u8; 16], DatabaseError> {
    let connected = timeout(CONNECT_PATIENCE, connector.connect()).await;
    let link = connected.unwrap_or(Err(Trouble::Late)).map_err(|it| DatabaseError::connect(&it))?;
    let work = async {
        let client = &link.client;
        let tables = |error| DatabaseError::tables(&Trouble::Sql(error));
        // Who has waited for another node must see what that one has made, whatever the database's own default is.
        let begin = "begin isolation level read committed";
        client.batch_execute(begin).await.map_err(tables)?;
        if expected.is_some() && named(client).await? != expected {
            return Err(DatabaseError::Other);
        }
        if !missing(client).await?.is_empty() {
            make(client).await?;
        }
        let id = named(client).await?;
        client.batch_execute("commit").await.map_err(tables)?;
        Ok(id)
    };
    let id = timeout(MIGRATE_PATIENCE, work).await.unwrap_or_else(|_| {
        Err(DatabaseError::Tables { what: "it took too long".into(), advice: None })
    })?;
    id.ok_or_else(|| DatabaseError::final_tables("serverv2.identity holds no id"))
}

async fn scalar<T: for<'a> tokio_postgres::types::FromSql<'a>>(
    client: &Client,
    sql: &str,
    values: &[Value<'_>],
) -> Result<Option<T>, DatabaseError> {
    let values: Vec<_> = values.iter().map(Value::typed).collect();
    let row = client.query_typed_opt(sql, &values).await;
    let value = row.and_then(|row| row.map(|row| row.try_get(0)).transpose());
    value.map_err(|error| DatabaseError::tables(&Trouble::Sql(error)))
}

/// The steps that were not made yet.
async fn missing(client: &Client) -> Result<Vec<(i64, &'static str, &'static str)>, DatabaseError> {
    // Without the right to look into a schema its tables can't even be asked for.
    let sql = "select exists (select from pg_class c join pg_namespace n on n.oid = c.relnamespace \
               where n.nspname = 'serverv2' and c.relname = 'migrations')";
    if scalar(client, sql, &[]).await? != Some(true) {
        return Ok(STEPS.to_vec());
    }
    let sql = "select max(version) from serverv2.migrations";
    let newest: Option<i64> = scalar::<Option<i64>>(client, sql, &[]).await?.flatten();
    if newest > STEPS.last().map(|(version, ..)| *version) {
        return Err(DatabaseError::final_tables(
            "a newer version of this program has been at them",
        ));
    }
    let mut missing = Vec::new();
    for step in STEPS {
        let sql = "select checksum from serverv2.migrations where version = $1 and success";
        match scalar::<Vec<u8>>(client, sql, &[step.0.into()]).await? {
            None => missing.push(step),
            Some(sum) if sum == Sha384::digest(step.2).as_slice() => {}
            Some(_) => {
                return Err(DatabaseError::final_tables(
                    "another program has made them by other steps",
                ));
            }
        }
    }
    Ok(missing)
}

/// Makes what is missing, unless somebody else does meanwhile.
async fn make(client: &Client) -> Result<(), DatabaseError> {
    let tables = |error| {
        let trouble = Trouble::Sql(error);
        match DatabaseError::tables(&trouble) {
            DatabaseError::Tables { what, .. } if trouble.is_of_rights() => {
                DatabaseError::Tables { what, advice: Some(MAY_NOT_MAKE) }
            }
            other => other,
        }
    };
    let name: Option<String> = scalar(client, "select current_database()::text", &[]).await?;
    let lock = LOCK * i64::from(crc32fast::hash(name.unwrap_or_default().as_bytes()));
    let sql = "select pg_advisory_xact_lock($1) is null";
    scalar::<bool>(client, sql, &[lock.into()]).await?;
    let there = "select to_regnamespace('serverv2') is not null";
    let there = scalar(client, there, &[]).await? == Some(true);
    // Who may not make schemas is refused even where there is one.
    let from = if there { VERSIONS.find("create table").unwrap_or_default() } else { 0 };
    client.batch_execute(&VERSIONS[from..]).await.map_err(tables)?;
    for (version, description, sql) in missing(client).await? {
        client.batch_execute(sql).await.map_err(tables)?;
        let done = "insert into serverv2.migrations (version, description, success, checksum, execution_time) \
                    values ($1, $2, true, $3, -1)";
        let sum = Sha384::digest(sql).to_vec();
        let values = [version.into(), description.into(), sum.into()];
        let values: Vec<_> = values.iter().map(Value::typed).collect();
        client.execute_typed(done, &values).await.map_err(tables)?;
    }
    Ok(())
}

/// The database's id, if its tables were made or adopted before.
async fn named(client: &Client) -> Result<Option<[u8; 16]>, DatabaseError> {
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

    /// Databases remember the sums of the steps that made them, and refuse a program with others.
    #[test]
    fn a_step_that_was_released_never_changes() {
        let hex = |sql| Sha384::digest(sql).iter().map(|byte| format!("{byte:02x}")).collect();
        let sums: [(i64, String); 3] = STEPS.map(|(version, _, sql)| (version, hex(sql)));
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
