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

use parking_lot::Mutex;
use serverv2_base::text::secret::{Secret, hide};
use serverv2_machine::Rejection;
use serverv2_raft::OngoingCondition;
use tokio_postgres::Error;
use tokio_postgres::error::SqlState;
use tracing::{error, info, warn};

use super::tls::PgTlsError;
use crate::accounts::StoreError;

/// The passwords that have been sent: at most one for each host in the settings. A proxy may quote them in any error.
static PASSWORDS: Mutex<Vec<Secret>> = Mutex::new(Vec::new());

/// Hides a password in the descriptions of all later errors.
pub(super) fn hide_password(password: &Secret) {
    let mut passwords = PASSWORDS.lock();
    if !passwords.contains(password) {
        passwords.push(password.clone());
    }
}

/// Error of a database operation.
#[derive(Debug)]
pub(crate) enum QueryError {
    /// The request was rejected.
    Rejected(Rejection),
    /// Connecting failed.
    Connect(Error),
    /// None of several servers could be used. Holds the error of each, and advice unless one of them may recover.
    Hosts(String, Option<&'static str>),
    /// The required TLS connection could not be established.
    Tls(PgTlsError),
    /// The database or the connection failed before anything was committed.
    Sql(Error),
    /// The response to a commit was lost.
    CommitUnknown(Error),
    /// No commit was sent, because too many earlier ones have not returned.
    CommitsStalled,
    /// The operation timed out.
    Timeout,
    /// This node may not write: another cluster holds the database, or this is a rehearsal.
    Fenced,
    /// A stored result or protection cannot be decoded.
    Unreadable,
}

impl From<Rejection> for QueryError {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl From<Error> for QueryError {
    fn from(error: Error) -> Self {
        Self::Sql(error)
    }
}

/// Classification of an error by how it can be resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ErrorClass {
    Transient,
    /// The operator must act. Holds the advice for them.
    Operator(&'static str),
    Bug,
}

impl QueryError {
    /// Classifies a failed commit: a rejected one had no effect, but one whose response was lost may have succeeded.
    pub(crate) fn from_commit_error(error: Error) -> Self {
        let is_rejected = error.code().is_some_and(|code| !is_connection_sqlstate(code.code()));
        if is_rejected { Self::Sql(error) } else { Self::CommitUnknown(error) }
    }

    /// Returns whether a later retry may succeed.
    pub(crate) fn is_transient(&self) -> bool {
        self.classify() == ErrorClass::Transient
    }

    fn classify(&self) -> ErrorClass {
        match self {
            Self::Rejected(_) => ErrorClass::Bug,
            Self::Fenced | Self::Timeout | Self::CommitUnknown(_) | Self::CommitsStalled => {
                ErrorClass::Transient
            }
            Self::Unreadable => {
                ErrorClass::Operator("use the newest version that has written to this database")
            }
            Self::Hosts(_, advice) => advice.map_or(ErrorClass::Transient, ErrorClass::Operator),
            Self::Tls(problem) => classify_tls(problem),
            Self::Connect(error) | Self::Sql(error) => {
                let is_connecting = matches!(self, Self::Connect(..));
                if let Some(error) = error.as_db_error() {
                    return classify(error.code().code(), error.message(), is_connecting);
                }
                let source = error.source();
                if let Some(problem) = source.and_then(|it| it.downcast_ref::<PgTlsError>()) {
                    return classify_tls(problem);
                }
                match error.is_closed() || source.is_some_and(|source| source.is::<io::Error>()) {
                    true => ErrorClass::Transient,
                    false if is_connecting => ErrorClass::Operator("check DATABASE_URL"),
                    false => ErrorClass::Bug,
                }
            }
        }
    }

    /// Returns whether an immediate retry is safe and may succeed.
    pub(crate) fn is_retryable(&self) -> bool {
        match self {
            Self::CommitUnknown(_) => true,
            Self::Sql(error) => {
                let is_conflict = error.code().is_some_and(|code| code.code().starts_with("40"));
                is_conflict || self.is_connection_error()
            }
            Self::Rejected(_)
            | Self::Connect(..)
            | Self::Hosts(..)
            | Self::Tls(_)
            | Self::CommitsStalled
            | Self::Timeout
            | Self::Fenced
            | Self::Unreadable => false,
        }
    }

    /// Returns whether the connection failed, so that other connections to the same server are suspect too.
    pub(crate) fn is_connection_error(&self) -> bool {
        let (Self::Sql(error) | Self::CommitUnknown(error)) = self else { return false };
        match error.code() {
            Some(code) => is_connection_sqlstate(code.code()),
            None => self.is_transient(),
        }
    }

    /// Returns whether the database user lacks a privilege.
    pub(crate) fn is_permission_denied(&self) -> bool {
        matches!(self, Self::Sql(error) if error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE))
    }

    /// Returns advice if the operator must act.
    pub(crate) fn advice(&self) -> Option<&'static str> {
        match self.classify() {
            ErrorClass::Operator(advice) => Some(advice),
            ErrorClass::Transient | ErrorClass::Bug => None,
        }
    }

    /// Describes the error. Omits the database's detail text, which contains row values.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Rejected(rejection) => rejection.to_string(),
            Self::Timeout => "timed out".into(),
            Self::CommitsStalled => {
                "commits do not return: is its synchronous standby away?".into()
            }
            Self::Fenced => "this cluster does not hold the database".into(),
            Self::Unreadable => "a stored result or protection cannot be decoded".into(),
            Self::Hosts(errors, _) => errors.clone(),
            Self::Tls(problem) => problem.to_string(),
            Self::Connect(error) | Self::Sql(error) | Self::CommitUnknown(error) => {
                hide(&describe(error), PASSWORDS.lock().iter().map(Secret::reveal))
            }
        }
    }
}

fn describe(error: &Error) -> String {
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

fn classify_tls(problem: &PgTlsError) -> ErrorClass {
    match problem.is_transient {
        true => ErrorClass::Transient,
        false => ErrorClass::Operator("check sslmode and the certificate files in DATABASE_URL"),
    }
}

/// Returns whether this SQLSTATE means that the connection is lost or useless: the server is shutting down, starting up
/// or no longer accepts writes.
fn is_connection_sqlstate(code: &str) -> bool {
    code.starts_with("08")
        || ["25006", "25P03", "25P04", "57P01", "57P02", "57P03", "57P05"].contains(&code)
}

/// Classifies an error by SQLSTATE and, for poolers, which use few codes, by message.
fn classify(code: &str, message: &str, is_connecting: bool) -> ErrorClass {
    let mentions = |words: &[&str]| words.iter().any(|word| message.contains(word));
    let class = code.get(..2).unwrap_or_default();
    match (class, code) {
        // PgBouncer uses this code for nearly every error.
        (_, "08P01") if mentions(&["startup parameter", "startup option"]) => ErrorClass::Operator(
            "remove `options` from DATABASE_URL and PGOPTIONS, or set `ignore_startup_parameters = options` in \
             PgBouncer's settings",
        ),
        (_, "08P01") if mentions(&["no such database"]) => ErrorClass::Operator(NO_DATABASE_ADVICE),
        (_, "08P01") if mentions(&["no such user", "authentication failed"]) => {
            ErrorClass::Operator(BAD_CREDENTIALS_ADVICE)
        }
        (_, "28P01") => ErrorClass::Operator(BAD_CREDENTIALS_ADVICE),
        ("28", _) => ErrorClass::Operator(
            "the server does not allow this connection: check the user and sslmode in DATABASE_URL, and the \
             server's pg_hba.conf",
        ),
        (_, "3D000" | "57P04") => ErrorClass::Operator(NO_DATABASE_ADVICE),
        (_, "42501") => ErrorClass::Operator(
            "the user in DATABASE_URL lacks access rights: it must be able to read and write all game tables and \
             all tables in the schema serverv2",
        ),
        (_, "3F000" | "42P01" | "42703" | "42883") => ErrorClass::Operator(
            "part of the game's schema is missing: restore it, or add its location to the search_path",
        ),
        (_, "22P05") => ErrorClass::Operator(
            "the database cannot store all Unicode characters: create one with the encoding UTF8 and set it in \
             DATABASE_URL",
        ),
        // Supabase's pooler also uses one SQLSTATE for everything, and prefixes the message with its own code.
        (_, "XX000") if mentions(&["Tenant or user not found", "ENOTFOUND"]) => {
            ErrorClass::Operator(
                "Supabase's pooler does not recognise this project: copy the host and the user, `postgres.PROJECT`, \
             from the project's page",
            )
        }
        (_, "XX000") if is_connecting || message.starts_with("(E") => ErrorClass::Transient,
        (_, "XX000") if mentions(&["max clients", "concurrently updated"]) => ErrorClass::Transient,
        // Classes: connection error, transaction conflict, insufficient resources, operator intervention, system error.
        // Codes: read-only standby, two transaction timeouts, lock not available, object in use.
        ("08" | "40" | "53" | "57" | "58", _)
        | (_, "25006" | "25P03" | "25P04" | "55P03" | "55006") => ErrorClass::Transient,
        _ => ErrorClass::Bug,
    }
}

const NO_DATABASE_ADVICE: &str =
    "the database does not exist: create it, or set another one in DATABASE_URL";
const BAD_CREDENTIALS_ADVICE: &str = "check the user and password in DATABASE_URL";

/// Returns whether connecting failed because the server is read-only.
pub(crate) fn is_read_only(error: &Error) -> bool {
    let source = error.source().and_then(|source| source.downcast_ref::<io::Error>());
    // The driver creates this error itself; an OS error would have an error number.
    source.is_some_and(|source| {
        source.kind() == io::ErrorKind::PermissionDenied && source.raw_os_error().is_none()
    })
}

/// Returns whether the error is a unique constraint violation.
pub(crate) fn is_unique_violation(error: &QueryError) -> bool {
    matches!(error, QueryError::Sql(error) if error.code() == Some(&SqlState::UNIQUE_VIOLATION))
}

/// Tracks whether the database is reachable. Logs changes of state instead of every failed request.
#[derive(Default)]
pub(crate) struct Reachability {
    last_failed: AtomicBool,
    unreachable: OngoingCondition,
    rejecting: OngoingCondition,
}

impl Reachability {
    /// Records the outcome of a query and converts it to the caller's result.
    pub(crate) fn record<T>(&self, outcome: Result<T, QueryError>) -> Result<T, StoreError> {
        let error = match outcome {
            Ok(value) => {
                self.mark_reachable();
                return Ok(value);
            }
            Err(QueryError::Rejected(rejection)) => {
                self.mark_reachable();
                return Err(StoreError::Rejected(rejection));
            }
            Err(QueryError::Fenced) => return Err(StoreError::NoDatabase),
            Err(error) => error,
        };
        let reason = error.describe();
        if error.is_transient() {
            self.last_failed.store(true, Ordering::Relaxed);
            if let Some(times) = self.unreachable.occurred(&reason) {
                warn!(why = reason, times, "the database is not responding");
            }
            return Err(StoreError::NoDatabase);
        }
        if let Some(times) = self.rejecting.occurred(&reason) {
            let advice = error.advice().unwrap_or("this is a bug in the server: please report it");
            error!(error = reason, advice, times, "the database rejected a valid request");
        }
        match error {
            QueryError::Connect(..) | QueryError::Hosts(..) | QueryError::Tls(_) => {
                self.last_failed.store(true, Ordering::Relaxed);
                Err(StoreError::NoDatabase)
            }
            _ => Err(StoreError::Failed),
        }
    }

    /// Returns whether the last query got no response.
    pub(crate) fn is_unreachable(&self) -> bool {
        self.last_failed.load(Ordering::Relaxed)
    }

    fn mark_reachable(&self) {
        self.last_failed.store(false, Ordering::Relaxed);
        if self.unreachable.resolve() {
            info!("the database is responding again");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_after_the_login_does_not_quote_the_password() {
        let error = || {
            QueryError::Sql("tiger_lily_42=1".parse::<tokio_postgres::Config>().unwrap_err())
                .describe()
        };
        assert!(error().contains("tiger_lily_42"), "{}", error());
        hide_password(&Secret::new("tiger_lily_42"));
        assert!(!error().contains("tiger_lily_42"), "{}", error());
    }

    #[test]
    fn errors_are_classified_as_transient_operator_or_bug() {
        let transient = [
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
        for (code, message) in transient {
            assert_eq!(classify(code, message, true), ErrorClass::Transient, "{code} {message}");
        }
        let for_operator = [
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
        for (code, message, expected) in for_operator {
            match classify(code, message, true) {
                ErrorClass::Operator(advice) => {
                    assert!(advice.contains(expected), "{code} {advice}");
                }
                other => panic!("{code} {message}: {other:?}"),
            }
        }
        for (code, message) in [("42601", "syntax error"), ("XX000", "cache lookup failed")] {
            assert_eq!(classify(code, message, false), ErrorClass::Bug, "{code} {message}");
        }
    }
}
