//! Keeps the tables from the roles `anon` and `authenticated`, which anybody has through a Supabase project's public key.
//!
//! Supabase grants them every new table, and the released migrations add the policy `all_read`. A node withdraws both from
//! the tables that this server has created, in the transaction that creates them or at its next start. Any other access is
//! the operator's to revoke, and the node refuses the database until then. This is no migration, because released nodes
//! refuse a database with a newer one.

use tokio_postgres::{Client, Error, Row};
use tracing::{debug, info};

use super::requirements::TABLES;
use super::value::SqlValue;

/// Selects the statements that close the tables `$1`: for each, whether a node may run it, and whether a public role has
/// access without it. The policy `service_writes` marks a table that this server has created. Conditions of policies
/// cannot be evaluated here, so every policy that applies to a role counts as access.
pub(super) const INSPECT: &str = "with roles as (select oid, rolbypassrls from pg_roles where rolname in ('anon', 'authenticated')), \
    policies as (select polrelid, polname = 'service_writes' as is_mark, \
            polname = 'all_read' and polcmd = 'r' and polroles = '{0}' and pg_get_expr(polqual, polrelid) = 'true' as is_all_read, \
            array(select r.oid from roles r, unnest(polroles) g where g = 0 or pg_has_role(r.oid, g, 'usage')) as roles \
        from pg_policy where polpermissive), \
    tables as (select c.oid, c.relnamespace, c.relowner, c.relacl, c.relrowsecurity, \
            format('%I.%I', n.nspname, c.relname) as name, pg_has_role(c.relowner, 'usage') as is_owned, \
            n.nspname = 'serverv2' or exists (select from policies where polrelid = c.oid and is_mark) as is_created, \
            exists (select from policies where polrelid = c.oid and roles <> '{}' and not is_mark and not is_all_read) as is_customised \
        from pg_class c join pg_namespace n on n.oid = c.relnamespace \
        where n.nspname || '.' || c.relname = any($1) or c.relname = any($1) and pg_table_is_visible(c.oid)), \
    grants as (select t.name, case a.grantee when 0 then 'public' else a.grantee::regrole::text end as grantee, \
            t.is_owned and t.is_created and not t.is_customised and a.grantor = t.relowner \
                and a.grantee in (select oid from roles) as is_own \
        from tables t, roles r, \
            lateral (select t.relacl union all select attacl from pg_attribute where attrelid = t.oid) acls (acl), aclexplode(acl) a \
        where a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE') \
            and (a.grantee = 0 or pg_has_role(r.oid, a.grantee, 'usage')) and has_schema_privilege(r.oid, t.relnamespace, 'usage') \
            and (not t.relrowsecurity or r.rolbypassrls or exists (select from policies where polrelid = t.oid and r.oid = any(roles)))) \
    select format('revoke all on %s from %s;', name, string_agg(distinct grantee, ', ' order by grantee)), is_own, true \
        from grants group by name, is_own \
    union all select format('drop policy all_read on %s;', name), is_owned, false \
        from tables join policies on polrelid = oid where is_created and is_all_read \
    order by 1";

/// Timeout for locking a table to drop its policy. The queries of other nodes wait for as long.
const SET_LOCK_TIMEOUT: &str = "set local lock_timeout = '200ms'";

/// A statement that closes a table.
pub(super) struct Repair {
    pub(super) sql: String,
    /// Whether it only undoes what this server has caused, and this user may run it.
    pub(super) is_own: bool,
    /// Whether a public role has access without it.
    pub(super) is_required: bool,
}

/// Returns the parameter of [`INSPECT`].
pub(super) fn tables() -> SqlValue<'static> {
    TABLES.map(|(name, _)| name.to_owned()).to_vec().into()
}

/// Reads the rows of [`INSPECT`].
pub(super) fn repairs(rows: &[Row]) -> Result<Vec<Repair>, Error> {
    let read = |row: &Row| {
        Ok(Repair { sql: row.try_get(0)?, is_own: row.try_get(1)?, is_required: row.try_get(2)? })
    };
    rows.iter().map(read).collect()
}

/// Returns the SQL that the owner of the tables has to run before a node uses the database, if any.
pub(super) fn left_to_owner(repairs: &[Repair]) -> Option<String> {
    let left = || repairs.iter().filter(|it| !it.is_own);
    let sql = left().map(|it| &*it.sql).collect::<Vec<_>>().join(" ");
    left().any(|it| it.is_required).then_some(sql)
}

pub(super) async fn inspect(client: &Client) -> Result<Vec<Repair>, Error> {
    repairs(&client.query_typed(INSPECT, &[tables().typed()]).await?)
}

/// Runs the statements that a node may. The caller's transaction must hold the lock for migrations.
pub(super) async fn close_own(client: &Client) -> Result<(), Error> {
    for Repair { sql, is_required, .. } in inspect(client).await?.iter().filter(|it| it.is_own) {
        if *is_required {
            client.batch_execute(sql).await?;
            info!(%sql, "closed a table to the database's public key");
            continue;
        }
        // A policy opens nothing without a grant, so one on a busy table can wait for the next start.
        let attempt = format!(
            "savepoint repair; {SET_LOCK_TIMEOUT}; {sql} set local lock_timeout to default; release repair"
        );
        if let Err(error) = client.batch_execute(&attempt).await {
            debug!(%sql, %error, "cannot drop a policy now");
            client.batch_execute("rollback to repair").await?;
        }
    }
    Ok(())
}
