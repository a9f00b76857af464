//! What goes wrong with a database, and what the caller is told: a refusal, "not now", or a failure.
//!
//! | | the caller | a start | the log |
//! |---|---|---|---|
//! | passes by itself | 503, may come again | waits | when it begins and ends |
//! | its owner must mend it | 503 without a connection, else 500 | ends | what to do |
//! | anything else is a fault of ours | 500 | ends | what was said |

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

/// Why there is no answer.
#[derive(Debug)]
pub(crate) enum Trouble {
    /// Decided: no.
    Refused(Rejection),
    /// There is no connection.
    Connect(Error),
    /// There is none that is encrypted as it should be.
    Tls(TlsProblem),
    /// The database's own error, or that of the connection, before anything was committed.
    Sql(Error),
    /// The answer to a commit was lost.
    Unsure(Error),
    /// It took too long.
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

/// Who can do something about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Nature {
    Passing,
    /// The database's owner, to whom this helps.
    Owner(&'static str),
    Ours,
}

impl Trouble {
    /// A commit that was refused has not happened; one whose answer got lost may have.
    pub(crate) fn of_commit(error: Error) -> Self {
        let is_refused = error.code().is_some_and(|code| !is_about_connection(code.code()));
        if is_refused { Self::Sql(error) } else { Self::Unsure(error) }
    }

    /// Whether waiting may help.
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

    /// Whether nothing has happened, or the same again does no harm, and another try may go well at once.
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

    /// Whether the connection is to blame, and others that lead to the same server are no better.
    pub(crate) fn is_of_connection(&self) -> bool {
        let (Self::Sql(error) | Self::Unsure(error)) = self else { return false };
        match error.code() {
            Some(code) => is_about_connection(code.code()),
            None => self.is_passing(),
        }
    }

    /// Whether the user lacks a right.
    pub(crate) fn is_of_rights(&self) -> bool {
        matches!(self, Self::Sql(error) if error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE))
    }

    /// What to do, if its owner must do something.
    pub(crate) fn advice(&self) -> Option<&'static str> {
        match self.nature() {
            Nature::Owner(advice) => Some(advice),
            Nature::Passing | Nature::Ours => None,
        }
    }

    /// What has happened, without the values in it: details of the database name them.
    pub(crate) fn told(&self) -> String {
        match self {
            Self::Refused(rejection) => rejection.to_string(),
            Self::Late => "no answer in time".into(),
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
        false => Nature::Owner("check sslmode and the files of certificates in DATABASE_URL"),
    }
}

/// Whether a server says so that is going, coming, or no longer the one that takes writes: the connection is
/// lost, or of no use.
fn is_about_connection(code: &str) -> bool {
    code.starts_with("08")
        || ["25006", "25P03", "25P04", "57P01", "57P02", "57P03", "57P05"].contains(&code)
}

/// By SQLSTATE, and by the words of poolers, who have few codes.
fn nature(code: &str, message: &str, is_connecting: bool) -> Nature {
    let says = |words: &[&str]| words.iter().any(|word| message.contains(word));
    let class = code.get(..2).unwrap_or_default();
    match (class, code) {
        // PgBouncer says nearly everything by this one.
        (_, "08P01") if says(&["startup parameter", "startup option"]) => Nature::Owner(
            "leave `options` out of DATABASE_URL and PGOPTIONS, or set `ignore_startup_parameters = options` \
             in PgBouncer's settings",
        ),
        (_, "08P01") if says(&["no such database"]) => Nature::Owner(NO_DATABASE),
        (_, "08P01") if says(&["no such user", "authentication failed"]) => Nature::Owner(NO_USER),
        (_, "28P01") => Nature::Owner(NO_USER),
        ("28", _) => Nature::Owner(
            "the server lets nobody in like this: check user and sslmode in DATABASE_URL, and the server's \
             pg_hba.conf",
        ),
        (_, "3D000" | "57P04") => Nature::Owner(NO_DATABASE),
        (_, "42501") => Nature::Owner(
            "the user of DATABASE_URL lacks a right: it must read and write all tables of the game and of the \
             schema serverv2",
        ),
        (_, "3F000" | "42P01" | "42703" | "42883") => Nature::Owner(
            "something of the game's tables is gone: put it back, or let the search_path lead to it",
        ),
        (_, "22P05") => Nature::Owner(
            "the database can't hold all letters: make one with the encoding UTF8, and name it in DATABASE_URL",
        ),
        // Supabase's pooler has one code for everything, too, and puts its own in front of its words.
        (_, "XX000") if says(&["Tenant or user not found", "ENOTFOUND"]) => Nature::Owner(
            "Supabase's pooler knows no such project: take host and user, `postgres.PROJECT`, from its page",
        ),
        (_, "XX000") if is_connecting || message.starts_with("(E") => Nature::Passing,
        (_, "XX000") if says(&["max clients", "concurrently updated"]) => Nature::Passing,
        // No connection, a transaction that lost against another, no resources, somebody intervened, no disk;
        // a standby takes no writes until it is promoted, we were too slow, somebody else has it.
        ("08" | "40" | "53" | "57" | "58", _)
        | (_, "25006" | "25P03" | "25P04" | "55P03" | "55006") => Nature::Passing,
        _ => Nature::Ours,
    }
}

const NO_DATABASE: &str = "there is no such database: make it, or name another one in DATABASE_URL";
const NO_USER: &str = "check user and password in DATABASE_URL";

/// Whether a server has let us in that takes no writes.
pub(crate) fn is_read_only(error: &Error) -> bool {
    let source = error.source().and_then(|source| source.downcast_ref::<io::Error>());
    // The driver's own; one of the system has a number.
    source.is_some_and(|source| {
        source.kind() == io::ErrorKind::PermissionDenied && source.raw_os_error().is_none()
    })
}

/// Whether a row is there already that this one would be like.
pub(crate) fn is_taken(trouble: &Trouble) -> bool {
    matches!(trouble, Trouble::Sql(error) if error.code() == Some(&SqlState::UNIQUE_VIOLATION))
}

/// Whether the database answered lately: what changes is logged, not each request that suffers.
#[derive(Default)]
pub(crate) struct Reach {
    lost: AtomicBool,
    away: Lasting,
    refusing: Lasting,
}

impl Reach {
    /// What the caller is told.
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
                warn!(why, times, "the database does not answer");
            }
            return Err(RecordsError::NoDatabase);
        }
        if let Some(times) = self.refusing.met(&why) {
            let advice =
                trouble.advice().unwrap_or("this is a fault of the server: please report it");
            error!(error = why, advice, times, "the database refuses what should be possible");
        }
        match trouble {
            Trouble::Connect(_) | Trouble::Tls(_) => {
                self.lost.store(true, Ordering::Relaxed);
                Err(RecordsError::NoDatabase)
            }
            _ => Err(RecordsError::Failed),
        }
    }

    /// Whether the last question got no answer.
    pub(crate) fn is_away(&self) -> bool {
        self.lost.load(Ordering::Relaxed)
    }

    fn is_there(&self) {
        self.lost.store(false, Ordering::Relaxed);
        if self.away.over() {
            info!("the database answers again");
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
            ("3D000", "database \"game\" does not exist", "make it"),
            ("42501", "permission denied for table players", "right"),
            ("42P01", "relation \"players\" does not exist", "search_path"),
            ("08P01", "unsupported startup parameter: options", "ignore_startup_parameters"),
            ("08P01", "no such database: game", "make it"),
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
