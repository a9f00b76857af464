//! Classifies Redis errors by their consequences for the command and for the connection.

use redis::{ErrorKind, RedisError, ServerError};

/// Error codes of a server that currently rejects all writes: its memory or disk is full, it is a replica, it has too
/// few replicas, or the cluster is down.
const REJECTS_WRITES_CODES: [&str; 6] =
    ["OOM", "MISCONF", "READONLY", "NOREPLICAS", "MASTERDOWN", "CLUSTERDOWN"];
/// Error codes that require using another server, because this one is a replica or part of a cluster.
const WRONG_SERVER_CODES: [&str; 5] = ["READONLY", "MASTERDOWN", "MOVED", "ASK", "CLUSTERDOWN"];
/// The subset of those codes that only cluster servers return.
const CLUSTER_CODES: [&str; 3] = ["MOVED", "ASK", "CLUSTERDOWN"];
/// Error codes of a server that is not ready yet or no longer accepts this client.
const UNUSABLE_CODES: [&str; 3] = ["LOADING", "NOAUTH", "WRONGPASS"];
/// Start of the message of a server at its client limit. It has no error code, and the connection then closes.
const MAX_CLIENTS_MESSAGE: &str = "max number of clients";
/// Start of the error message for a permission error inside a script, in Redis 7.0 and in Valkey.
const FORBIDDEN_IN_SCRIPT: [&str; 2] =
    ["The user executing the script can't", "ACL failure in script"];

/// Classification of a Redis error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RedisErrorClass {
    /// The connection is no longer usable.
    pub(super) connection_lost: bool,
    /// The server's role has changed. Reconnecting to the same address may reach the right one.
    pub(super) wrong_server: bool,
    /// The server is part of a Redis Cluster.
    pub(super) is_cluster: bool,
    /// The server rejects all writes.
    pub(super) rejects_writes: bool,
    /// The user lacks permission for the command.
    pub(super) forbidden: bool,
}

impl RedisErrorClass {
    pub(super) fn classify(error: &RedisError) -> Self {
        if !is_server_reply(error) {
            return Self { connection_lost: true, ..Self::default() };
        }
        let mut class = Self::default();
        // A pipeline error has one code per command.
        for (_, error) in error.clone().into_server_errors().iter().flat_map(|errors| errors.iter())
        {
            let has_any = |codes: &[&str]| codes.iter().any(|code| has_code(error, code));
            let details = error.details().unwrap_or_default();
            class.connection_lost |=
                has_any(&UNUSABLE_CODES) || details.starts_with(MAX_CLIENTS_MESSAGE);
            class.wrong_server |= has_any(&WRONG_SERVER_CODES);
            class.is_cluster |= has_any(&CLUSTER_CODES);
            class.rejects_writes |= has_any(&REJECTS_WRITES_CODES);
            class.forbidden |= has_any(&["NOPERM"])
                || FORBIDDEN_IN_SCRIPT.iter().any(|start| details.starts_with(*start));
        }
        class
    }
}

/// Returns whether the error is a reply from the server rather than a connection failure.
pub(super) fn is_server_reply(error: &RedisError) -> bool {
    let is_reply = matches!(
        error.kind(),
        ErrorKind::Server(_) | ErrorKind::UnexpectedReturnType | ErrorKind::Extension
    );
    is_reply && !error.is_unrecoverable_error()
}

/// Returns whether the error has this code. Before Redis 7, an error raised inside a script is embedded in the text of
/// an `ERR`.
fn has_code(error: &ServerError, code: &str) -> bool {
    let embedded = || {
        let mut words = error.details().unwrap_or_default().split_whitespace();
        words.any(|word| word.strip_prefix('-') == Some(code))
    };
    error.code() == code || (error.code() == "ERR" && embedded())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classify(code: &str, detail: &str) -> RedisErrorClass {
        RedisErrorClass::classify(&redis::make_extension_error(
            code.to_owned(),
            Some(detail.to_owned()),
        ))
    }

    #[test]
    fn full_server_is_distinguished_from_bad_commands() {
        assert!(classify("OOM", "").rejects_writes && classify("MISCONF", "").rejects_writes);
        assert!(
            !classify("OOM", "").wrong_server,
            "reconnecting does not help a server that is out of memory"
        );
        assert_eq!(classify("WRONGTYPE", "READONLY is only a word"), RedisErrorClass::default());
        let in_script =
            "The user executing the script can't run this command or subcommand script: 4df0";
        let in_valkey =
            "ACL failure in script: User game has no permissions to run the 'hset' command";
        for forbidden in
            [classify("NOPERM", ""), classify("ERR", in_script), classify("ERR", in_valkey)]
        {
            assert_eq!(
                forbidden,
                RedisErrorClass { forbidden: true, ..RedisErrorClass::default() }
            );
        }
    }

    #[test]
    fn replica_is_detected_also_inside_script_errors() {
        let replica = RedisErrorClass {
            wrong_server: true,
            rejects_writes: true,
            ..RedisErrorClass::default()
        };
        assert_eq!(classify("READONLY", "You can't write against a read only replica."), replica);
        let old = "Error running script (call to f_1): @user_script:9: -READONLY You can't write against a read \
                   only replica.";
        assert_eq!(classify("ERR", old), replica);
        assert!(classify("MOVED", "7 10.0.0.1:6379").is_cluster);
    }

    #[test]
    fn unusable_server_counts_as_lost_connection() {
        let broken = std::io::Error::from(std::io::ErrorKind::BrokenPipe);
        assert!(RedisErrorClass::classify(&broken.into()).connection_lost);
        assert!(classify("LOADING", "Redis is loading the dataset in memory").connection_lost);
        assert!(classify("NOAUTH", "Authentication required.").connection_lost);
        assert!(classify("ERR", "max number of clients reached").connection_lost);
    }
}
