//! Classifies Redis errors by their consequences for the command and for the connection.

use redis::{ErrorKind, RedisError, ServerError};

/// Error codes of a server that currently rejects all writes: its memory or disk is full, it is a replica, it has too
/// few replicas, or the cluster is down.
const TAKES_NO_WRITES: [&str; 6] =
    ["OOM", "MISCONF", "READONLY", "NOREPLICAS", "MASTERDOWN", "CLUSTERDOWN"];
/// Error codes that require using another server, because this one is a replica or part of a cluster.
const ELSEWHERE: [&str; 5] = ["READONLY", "MASTERDOWN", "MOVED", "ASK", "CLUSTERDOWN"];
/// The subset of those codes that only cluster servers return.
const OF_CLUSTER: [&str; 3] = ["MOVED", "ASK", "CLUSTERDOWN"];
/// Error codes of a server that is not ready yet or no longer accepts this client.
const GONE: [&str; 3] = ["LOADING", "NOAUTH", "WRONGPASS"];
/// Message of a server at its client limit. It has no error code, and the server then closes the connection.
const FULL: &str = "max number of clients reached";
/// Start of the error message for a permission error inside a script.
const FORBIDDEN_IN_SCRIPT: &str = "The user executing the script can't";

/// Classification of a Redis error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Meaning {
    /// The connection is no longer usable.
    pub(super) gone: bool,
    /// The server's role has changed. Reconnecting to the same address may reach the right one.
    pub(super) elsewhere: bool,
    /// The server is part of a Redis Cluster.
    pub(super) of_cluster: bool,
    /// The server rejects all writes.
    pub(super) takes_no_writes: bool,
    /// The user lacks permission for the command.
    pub(super) forbidden: bool,
}

impl Meaning {
    pub(super) fn of(error: &RedisError) -> Self {
        if !is_answer(error) {
            return Self { gone: true, ..Self::default() };
        }
        let mut meaning = Self::default();
        // A pipeline error has one code per command.
        for (_, error) in error.clone().into_server_errors().iter().flat_map(|errors| errors.iter())
        {
            let is = |codes: &[&str]| codes.iter().any(|code| says(error, code));
            let details = error.details().unwrap_or_default();
            meaning.gone |= is(&GONE) || details.starts_with(FULL);
            meaning.elsewhere |= is(&ELSEWHERE);
            meaning.of_cluster |= is(&OF_CLUSTER);
            meaning.takes_no_writes |= is(&TAKES_NO_WRITES);
            meaning.forbidden |= is(&["NOPERM"]) || details.starts_with(FORBIDDEN_IN_SCRIPT);
        }
        meaning
    }
}

/// Returns whether the error is a reply from the server rather than a connection failure.
pub(super) fn is_answer(error: &RedisError) -> bool {
    let said = matches!(
        error.kind(),
        ErrorKind::Server(_) | ErrorKind::UnexpectedReturnType | ErrorKind::Extension
    );
    said && !error.is_unrecoverable_error()
}

/// Returns whether the error has this code. Before Redis 7, an error raised inside a script is embedded in the text of
/// an `ERR`.
fn says(error: &ServerError, code: &str) -> bool {
    let within = || {
        let mut words = error.details().unwrap_or_default().split_whitespace();
        words.any(|word| word.strip_prefix('-') == Some(code))
    };
    error.code() == code || (error.code() == "ERR" && within())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(code: &str, detail: &str) -> Meaning {
        Meaning::of(&redis::make_extension_error(code.to_owned(), Some(detail.to_owned())))
    }

    #[test]
    fn a_server_that_is_full_is_told_from_one_that_refuses_a_mistake() {
        assert!(said("OOM", "").takes_no_writes && said("MISCONF", "").takes_no_writes);
        assert!(!said("OOM", "").elsewhere, "reconnecting does not help a server that is out of memory");
        assert_eq!(said("WRONGTYPE", "READONLY is only a word"), Meaning::default());
        let in_script =
            "The user executing the script can't run this command or subcommand script: 4df0";
        for forbidden in [said("NOPERM", ""), said("ERR", in_script)] {
            assert_eq!(forbidden, Meaning { forbidden: true, ..Meaning::default() });
        }
    }

    #[test]
    fn a_replica_is_known_by_its_words_also_where_a_script_heard_them() {
        let replica = Meaning { elsewhere: true, takes_no_writes: true, ..Meaning::default() };
        assert_eq!(said("READONLY", "You can't write against a read only replica."), replica);
        let old = "Error running script (call to f_1): @user_script:9: -READONLY You can't write against a read \
                   only replica.";
        assert_eq!(said("ERR", old), replica);
        assert!(said("MOVED", "7 10.0.0.1:6379").of_cluster);
    }

    #[test]
    fn who_serves_nobody_is_as_good_as_gone() {
        let broken = std::io::Error::from(std::io::ErrorKind::BrokenPipe);
        assert!(Meaning::of(&broken.into()).gone);
        assert!(said("LOADING", "Redis is loading the dataset in memory").gone);
        assert!(said("NOAUTH", "Authentication required.").gone);
        assert!(said("ERR", "max number of clients reached").gone);
    }
}
