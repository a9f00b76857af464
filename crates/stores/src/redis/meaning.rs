//! What an error of a Redis comes to: for the command, and for the connection.

use redis::{ErrorKind, RedisError, ServerError};

/// With these words a server says that it takes no writes now, whatever they are: its memory is full, its disk is, it
/// is a replica, or it has too few of them; or the cluster has lost some of its keys.
const TAKES_NO_WRITES: [&str; 6] =
    ["OOM", "MISCONF", "READONLY", "NOREPLICAS", "MASTERDOWN", "CLUSTERDOWN"];
/// With these it says that another one has to be asked: it is a replica, or one of a cluster.
const ELSEWHERE: [&str; 5] = ["READONLY", "MASTERDOWN", "MOVED", "ASK", "CLUSTERDOWN"];
/// Among those, what only servers of a cluster say.
const OF_CLUSTER: [&str; 3] = ["MOVED", "ASK", "CLUSTERDOWN"];
/// With these it says that it serves nobody yet, or not this client any more.
const GONE: [&str; 3] = ["LOADING", "NOAUTH", "WRONGPASS"];
/// The same of one that has no code for it: it says so and closes the connection.
const FULL: &str = "max number of clients reached";
/// How a script is told that its user lacks a right.
const FORBIDDEN_IN_SCRIPT: &str = "The user executing the script can't";

/// See the module's text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Meaning {
    /// The connection is of no use any more.
    pub(super) gone: bool,
    /// It is not the server that it was: there may be a better one at the same address.
    pub(super) elsewhere: bool,
    /// It is one of a Redis Cluster.
    pub(super) of_cluster: bool,
    /// It refuses all writes.
    pub(super) takes_no_writes: bool,
    /// Its user may not do that.
    pub(super) forbidden: bool,
}

impl Meaning {
    pub(super) fn of(error: &RedisError) -> Self {
        if !is_answer(error) {
            return Self { gone: true, ..Self::default() };
        }
        let mut meaning = Self::default();
        // That of a pipeline has a code for each command.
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

/// Whether this is what the server said, rather than its silence.
pub(super) fn is_answer(error: &RedisError) -> bool {
    let said = matches!(
        error.kind(),
        ErrorKind::Server(_) | ErrorKind::UnexpectedReturnType | ErrorKind::Extension
    );
    said && !error.is_unrecoverable_error()
}

/// Servers before Redis 7 put what a command in a script was told into the middle of an error of their own.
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
        assert!(!said("OOM", "").elsewhere, "no other server has more memory");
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
