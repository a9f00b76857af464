//! Checks that the database has the tables and privileges that this node needs, and writes the SQL for what it lacks.
//!
//! `serverv2.battle_seats` and `serverv2.battle_results` are created here and not by a migration, because released nodes
//! refuse a database with a newer migration, and a node can serve without them.

use std::sync::Arc;

use serverv2_raft::log_limited;
use tokio::time::timeout;
use tracing::debug;

use super::QUERY_TIMEOUT;
use super::error::QueryError;
use super::pool::{PgPool, PgTransaction};

const SEATS: &str = "serverv2.battle_seats";
const RESULTS: &str = "serverv2.battle_results";
const MIGRATIONS: &str = "serverv2.migrations";
const READ_WRITE: &str = "select, insert, update, delete";

/// The tables, and the privileges that are needed on each.
pub(super) const TABLES: [(&str, &str); 12] = [
    (MIGRATIONS, "select"),
    ("serverv2.identity", "select"),
    ("players", READ_WRITE),
    ("player_stats", READ_WRITE),
    ("player_elo_ratings", READ_WRITE),
    ("battle_records", READ_WRITE),
    ("email_verification_codes", READ_WRITE),
    ("serverv2.code_tries", READ_WRITE),
    ("serverv2.code_windows", READ_WRITE),
    ("serverv2.requests", READ_WRITE),
    (SEATS, READ_WRITE),
    (RESULTS, READ_WRITE),
];

const CREATE_SEATS: [&str; 2] = [
    "create table if not exists serverv2.battle_seats (\
         battle_id text not null references battle_records (id) on delete cascade, \
         seat integer not null, player_id text not null, player_name text not null, \
         place integer, result text, primary key (battle_id, seat))",
    "create index if not exists battle_seats_by_player on serverv2.battle_seats (player_id)",
];

const CREATE_RESULTS: [&str; 3] = [
    "create table if not exists serverv2.battle_results (\
         battle_id text primary key, room_id text not null, ended_at timestamptz not null, \
         players text[] not null, result jsonb not null, record bytea not null, epoch text not null)",
    "create index if not exists battle_results_by_end on serverv2.battle_results (ended_at, battle_id)",
    "create index if not exists battle_results_by_player on serverv2.battle_results using gin (players)",
];

/// Selects the roles that nodes may use. They all read these two tables as soon as they exist.
const NODE_ROLES: &str = "select string_agg(name, ', ' order by name) from (select quote_ident(current_user) as name \
    union select case a.grantee when 0 then 'public' else a.grantee::regrole::text end \
    from pg_class c join pg_namespace n on n.oid = c.relnamespace, \
        aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) a \
    where n.nspname = 'serverv2' and c.relname = 'requests' and a.privilege_type = 'INSERT') roles";

/// Selects for each table whether it exists, and the statements that give this user access. It joins the catalogue,
/// because looking up a table by name requires privileges on its schema.
const INSPECT: &str = "select w.name, c.oid is not null, array_remove(array[ \
        case when not has_schema_privilege(n.oid, 'usage') \
            then format('grant usage on schema %I to %I', n.nspname, current_user) end, \
        (select 'grant ' || string_agg(p, ', ') || format(' on %I.%I to %I', n.nspname, c.relname, current_user) \
            from unnest(string_to_array(w.privileges, ', ')) p \
            where not has_table_privilege(c.oid, p) having count(*) > 0), \
        case when row_security_active(c.oid) and not exists ( \
                select from pg_policy, unnest(polroles) r where polrelid = c.oid and polpermissive \
                and (polcmd <> 'r' or w.privileges = 'select') and (r = 0 or pg_has_role(r, 'usage'))) \
            then format('create policy %I on %I.%I to %I using (true)', \
                'serverv2_' || current_user, n.nspname, c.relname, current_user) end \
    ], null) \
    from unnest($1::text[], $2::text[]) with ordinality as w (name, privileges, at) \
    left join pg_class c on c.oid = coalesce(case when w.name not like '%.%' then to_regclass(w.name)::oid end, ( \
        select t.oid from pg_class t join pg_namespace s on s.oid = t.relnamespace \
        where t.relname = replace(w.name, 'serverv2.', '')::name \
        and s.nspname || '.' || t.relname in (w.name, 'public.' || w.name))) \
    left join pg_namespace n on n.oid = c.relnamespace order by w.at";

/// Creates the tables of seats and results if this user may, and then does the same as [`check`].
pub(crate) async fn complete(pool: &Arc<PgPool>) -> Option<Vec<String>> {
    for table in [SEATS, RESULTS] {
        if let Ok(Err(error)) = timeout(QUERY_TIMEOUT, create(pool, table)).await {
            debug!(table, error = error.describe(), "cannot create a table");
        }
    }
    check(pool).await
}

/// Logs and returns the statements that the owner of the tables has to run, or `None` if the database does not answer.
pub(super) async fn check(pool: &Arc<PgPool>) -> Option<Vec<String>> {
    let missing = timeout(QUERY_TIMEOUT, missing_statements(pool)).await.ok()?;
    let missing =
        missing.inspect_err(|it| debug!(error = it.describe(), "cannot check the tables")).ok()?;
    if !missing.is_empty() {
        let sql = missing.join(" ");
        log_limited!(warn, sql; %sql, "the database lacks tables or privileges: run this SQL as the owner of its tables");
    }
    Some(missing)
}

async fn create(pool: &Arc<PgPool>, table: &str) -> Result<(), QueryError> {
    let mut tx = pool.begin().await?;
    tx.run("select pg_advisory_xact_lock(hashtext('serverv2.battle_seats')) is null", &[]).await?;
    if !tx.has_table(table.trim_start_matches("serverv2.")).await? {
        for sql in create_statements(&mut tx, table).await? {
            tx.run(&sql, &[]).await?;
        }
    }
    tx.commit().await
}

async fn create_statements(tx: &mut PgTransaction, table: &str) -> Result<Vec<String>, QueryError> {
    let roles =
        tx.row(NODE_ROLES, &[]).await?.map(|row| row.try_get::<_, String>(0)).transpose()?;
    let grant = roles.map(|roles| format!("grant {READ_WRITE} on {table} to {roles}"));
    let create: &[&str] = if table == SEATS { &CREATE_SEATS } else { &CREATE_RESULTS };
    Ok(create.iter().copied().map(String::from).chain(grant).collect())
}

async fn missing_statements(pool: &Arc<PgPool>) -> Result<Vec<String>, QueryError> {
    let (names, privileges): (Vec<String>, Vec<String>) =
        TABLES.into_iter().map(|(name, needed)| (name.to_owned(), needed.to_owned())).unzip();
    let (mut tx, mut missing) = (pool.begin().await?, Vec::new());
    for row in tx.rows(INSPECT, &[names.into(), privileges.into()]).await? {
        let statements: Vec<String> = match (row.try_get::<_, &str>(0)?, row.try_get(1)?) {
            (_, true) => row.try_get(2)?,
            // The first start creates everything.
            (MIGRATIONS, false) => break,
            (table @ (SEATS | RESULTS), false) => create_statements(&mut tx, table).await?,
            (name, false) => {
                vec![format!(
                    "/* restore the table {name}, or add its schema to the search_path */"
                )]
            }
        };
        for statement in statements.into_iter().map(|it| it + ";") {
            if !missing.contains(&statement) {
                missing.push(statement);
            }
        }
    }
    tx.end_read_only();
    Ok(missing)
}
