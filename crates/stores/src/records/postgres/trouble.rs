//! Classification of database errors. The caller gets a rejection, a temporary failure or an internal error.
//!
//! | Kind of error | Response | At startup | Logged |
//! |---|---|---|---|
//! | transient | 503, can be retried | waits | when it starts and ends |
//! | the operator must fix it | 503 if there is no connection, otherwise 500 | exits | with advice |
//! | any other, which is a server bug | 500 | exits | with the error message |

use std::error::Error as _;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use serverv2_machine::Rejection;
use serverv2_raft::Lasting;
use tokio_postgres::Error;
use tokio_postgres::error::SqlState;
use tracing::{error, info, warn};

use super::tls::TlsProblem;
use crate::records::RecordsError;

/// Error of a database operation.
#[derive(Debug)]
pub(crate) enum Trouble {
    /// The request was rejected.
    Refused(Rejection),
    /// Connecting failed.
    Connect(Error),
    /// The required TLS connection could not be established.
    Tls(TlsProblem),
    /// The database or the connection failed before anything was committed.
    Sql(Error),
    /// The response to a commit was lost.
    Unsure(Error),
    /// The operation timed out.
    Late,
}

impl From<Rejection> for Trouble {
    fn from(rejection: Rejection) -> Self {
        Self::Refused(rejection)
    }
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Self {
        Self::Sql(error)
    }
}

/// Classification of an error by how it can be resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Nature {
    Passing,
    /// The operator must act. Holds the advice for them.
    Owner(&'static str),
    Ours,
}

impl Trouble {
    /// Classifies a failed commit: a rejected one had no effect, but one whose response was lost may have succeeded.
    pub(crate) fn of_commit(error: Error) -> Self {
        let is_refused = error.code().is_some_and(|code| !is_about_connection(code.code()));
        if is_refused { Self::Sql(error) } else { Self::Unsure(error) }
    }

    /// Returns whether a later retry may succeed.
    pub(crate) fn is_passing(&self) -> bool {
        self.nature() == Nature::Passing
    }

    fn nature(&self) -> Nature {
        match self {
            Self::Refused(_) => Nature::Ours,
            Self::Late | Self::Unsure(_) => Nature::Passing,
            Self::Tls(problem) => nature_of_tls(problem),
            Self::Connect(error) | Self::Sql(error) => {
                let is_connecting = matches!(self, Self::Connect(_));
                if let Some(error) = error.as_db_error() {
                    return nature(error.code().code(), error.message(), is_connecting);
                }
                let source = error.source();
                if let Some(problem) = source.and_then(|it| it.downcast_ref::<TlsProblem>()) {
                    return nature_of_tls(problem);
                }
                match error.is_closed() || source.is_some_and(|source| source.is::<io::Error>()) {
                    true => Nature::Passing,
                    false if is_connecting => Nature::Owner("check DATABASE_URL"),
                    false => Nature::Ours,
                }
            }
        }
    }

    /// Returns whether an immediate retry is safe and may succeed.
    pub(crate) fn is_worth_another_try(&self) -> bool {
        match self {
            Self::Unsure(_) => true,
            Self::Sql(error) => {
                let lost = error.code().is_some_and(|code| code.code().starts_with("40"));
                lost || self.is_of_connection()
            }
            Self::Refused(_) | Self::Connect(_) | Self::Tls(_) | Self::Late => false,
        }
    }

    /// Returns whether the connection failed, so that other connections to the same server are suspect too.
    pub(crate) fn is_of_connection(&self) -> bool {
        let (Self::Sql(error) | Self::Unsure(error)) = self else { return false };
        match error.code() {
            Some(code) => is_about_connection(code.code()),
            None => self.is_passing(),
        }
    }

    /// Returns whether the database user lacks a privilege.
    pub(crate) fn is_of_rights(&self) -> bool {
        matches!(self, Self::Sql(error) if error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE))
    }

    /// Returns advice if the operator must act.
    pub(crate) fn advice(&self) -> Option<&'static str> {
        match self.nature() {
            Nature::Owner(advice) => Some(advice),
            Nature::Passing | Nature::Ours => None,
        }
    }

    /// Describes the error. Omits the database's detail text, which contains row values.
    pub(crate) fn told(&self) -> String {
        match self {
            Self::Refused(rejection) => rejection.to_string(),
            Self::Late => "timed out".into(),
            Self::Tls(problem) => problem.to_string(),
            Self::Connect(error) | Self::Sql(error) | Self::Unsure(error) => told(error),
        }
    }
}

fn told(error: &Error) -> String {
    if let Some(error) = error.as_db_error() {
        let constraint = error.constraint().map(|name| format!(", constraint {name}"));
        let (code, constraint) = (error.code().code(), constraint.unwrap_or_default());
        return format!("{} (SQLSTATE {code}{constraint})", error.message());
    }
    match error.source() {
        Some(source) => format!("{error}: {source}"),
        None => error.to_string(),
    }
}

fn nature_of_tls(problem: &TlsProblem) -> Nature {
    match problem.is_passing {
        true => Nature::Passing,
        false => Nature::Owner("check sslmode and the certificate files in DATABASE_URL"),
    }
}

/// Returns whether this SQLSTATE means that the connection is lost or useless: the server is shutting down, starting up
/// or no longer accepts writes.
fn is_about_connection(code: &str) -> bool {
    code.starts_with("08")
        || ["25006", "25P03", "25P04", "57P01", "57P02", "57P03", "57P05"].contains(&code)
}

/// Classifies an error by SQLSTATE and, for poolers, which use few codes, by message.
fn nature(code: &str, message: &str, is_connecting: bool) -> Nature {
    let says = |words: &[&str]| words.iter().any(|word| message.contains(word));
    let class = code.get(..2).unwrap_or_default();
    match (class, code) {
        // PgBouncer uses this code for nearly every error.
        (_, "08P01") if says(&["startup parameter", "startup option"]) => Nature::Owner(
            "remove `options` from DATABASE_URL and PGOPTIONS, or set `ignore_startup_parameters = options` in \
             PgBouncer's settings",
        ),
        (_, "08P01") if says(&["no such database"]) => Nature::Owner(NO_DATABASE),
        (_, "08P01") if says(&["no such user", "authentication failed"]) => Nature::Owner(NO_USER),
        (_, "28P01") => Nature::Owner(NO_USER),
        ("28", _) => Nature::Owner(
            "the server does not allow this connection: check the user and sslmode in DATABASE_URL, and the \
             server's pg_hba.conf",
        ),
        (_, "3D000" | "57P04") => Nature::Owner(NO_DATABASE),
        (_, "42501") => Nature::Owner(
            "the user in DATABASE_URL lacks access rights: it must be able to read and write all game tables and \
             all tables in the schema serverv2",
        ),
        (_, "3F000" | "42P01" | "42703" | "42883") => Nature::Owner(
            "part of the game's schema is missing: restore it, or add its location to the search_path",
        ),
        (_, "22P05") => Nature::Owner(
            "the database cannot store all Unicode characters: create one with the encoding UTF8 and set it in \
             DATABASE_URL",
        ),
        // Supabase's pooler also uses one SQLSTATE for everything, and prefixes the message with its own code.
        (_, "XX000") if says(&["Tenant or user not found", "ENOTFOUND"]) => Nature::Owner(
            "Supabase's pooler does not recognise this project: copy the host and the user, `postgres.PROJECT`, \
             from the project's page",
        ),
        (_, "XX000") if is_connecting || message.starts_with("(E") => Nature::Passing,
        (_, "XX000") if says(&["max clients", "concurrently updated"]) => Nature::Passing,
        // Classes: connection error, transaction conflict, insufficient resources, operator intervention, system error.
        // Codes: read-only standby, two transaction timeouts, lock not available, object in use.
        ("08" | "40" | "53" | "57" | "58", _)
        | (_, "25006" | "25P03" | "25P04" | "55P03" | "55006") => Nature::Passing,
        _ => Nature::Ours,
    }
}

const NO_DATABASE: &str = "the database does not exist: create it, or set another one in DATABASE_URL";
const NO_USER: &str = "check the user and password in DATABASE_URL";

/// Returns whether connecting failed because the server is read-only.
pub(crate) fn is_read_only(error: &Error) -> bool {
    let source = error.source().and_then(|source| source.downcast_ref::<io::Error>());
    // The driver creates this error itself; an OS error would have an error number.
    source.is_some_and(|source| {
        source.kind() == io::ErrorKind::PermissionDenied && source.raw_os_error().is_none()
    })
}

/// Returns whether the error is a unique constraint violation.
pub(crate) fn is_taken(trouble: &Trouble) -> bool {
    matches!(trouble, Trouble::Sql(error) if error.code() == Some(&SqlState::UNIQUE_VIOLATION))
}

/// Tracks whether the database is reachable. Logs changes of state instead of every failed request.
#[derive(Default)]
pub(crate) struct Reach {
    lost: AtomicBool,
    away: Lasting,
    refusing: Lasting,
}

impl Reach {
    /// Records the outcome of a query and converts it to the caller's result.
    pub(crate) fn judge<T>(&self, outcome: Result<T, Trouble>) -> Result<T, RecordsError> {
        let trouble = match outcome {
            Ok(value) => {
                self.is_there();
                return Ok(value);
            }
            Err(Trouble::Refused(rejection)) => {
                self.is_there();
                return Err(RecordsError::Rejected(rejection));
            }
            Err(trouble) => trouble,
        };
        let why = trouble.told();
        if trouble.is_passing() {
            self.lost.store(true, Ordering::Relaxed);
            if let Some(times) = self.away.met(&why) {
                warn!(why, times, "the database is not responding");
            }
            return Err(RecordsError::NoDatabase);
        }
        if let Some(times) = self.refusing.met(&why) {
            let advice =
                trouble.advice().unwrap_or("this is a bug in the server: please report it");
            error!(error = why, advice, times, "the database rejected a valid request");
        }
        match trouble {
            Trouble::Connect(_) | Trouble::Tls(_) => {
                self.lost.store(true, Ordering::Relaxed);
                Err(RecordsError::NoDatabase)
            }
            _ => Err(RecordsError::Failed),
        }
    }

    /// Returns whether the last query got no response.
    pub(crate) fn is_away(&self) -> bool {
        self.lost.load(Ordering::Relaxed)
    }

    fn is_there(&self) {
        self.lost.store(false, Ordering::Relaxed);
        if self.away.over() {
            info!("the database is responding again");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_passes_is_told_from_what_its_owner_must_mend() {
        let passing = [
            ("53300", "sorry, too many clients already"),
            ("57P01", "terminating connection due to administrator command"),
            ("57P03", "the database system is starting up"),
            ("57014", "canceling statement due to statement timeout"),
            ("25006", "cannot execute INSERT in a read-only transaction"),
            ("40P01", "deadlock detected"),
            ("53100", "could not extend file: No space left on device"),
            ("08P01", "query_wait_timeout"),
            ("08P01", "no more connections allowed (max_client_conn)"),
            ("XX000", "(EMAXCONNSESSION) max clients reached in session mode"),
            ("XX000", "Max client connections reached"),
        ];
        for (code, message) in passing {
            assert_eq!(nature(code, message, true), Nature::Passing, "{code} {message}");
        }
        let owners = [
            ("28P01", "password authentication failed for user \"ann\"", "password"),
            ("28000", "no pg_hba.conf entry for host", "pg_hba.conf"),
            ("3D000", "database \"game\" does not exist", "create it"),
            ("42501", "permission denied for table players", "right"),
            ("42P01", "relation \"players\" does not exist", "search_path"),
            ("08P01", "unsupported startup parameter: options", "ignore_startup_parameters"),
            ("08P01", "no such database: game", "create it"),
            ("22P05", "character has no equivalent in encoding \"LATIN1\"", "UTF8"),
            ("XX000", "Tenant or user not found", "postgres.PROJECT"),
        ];
        for (code, message, helps) in owners {
            match nature(code, message, true) {
                Nature::Owner(advice) => assert!(advice.contains(helps), "{code} {advice}"),
                other => panic!("{code} {message}: {other:?}"),
            }
        }
        for (code, message) in [("42601", "syntax error"), ("XX000", "cache lookup failed")] {
            assert_eq!(nature(code, message, false), Nature::Ours, "{code} {message}");
        }
    }
}
