//! The way from a deploying command to its cluster: URLs with `DEPLOY_SECRET`, or else the control socket. It repeats
//! each request until it is answered, and gives every failure its exit code.

use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use clap::{Arg, ArgAction, ArgMatches, Command};
use hyper::Method;
use serde::de::DeserializeOwned;
use serverv2_base::system::output::{escape_controls, print_error};
use serverv2_config::{self as config, Sources};
use serverv2_node::control::client::ControlError;
use serverv2_node::deploy::{
    self, CallError, Gaps, PackStore, Remote, Request, Round, StorePackError, Survey,
};
use tokio::time::{Instant, sleep};
use url::{Host, Url};

use crate::cli::args::switch;
use crate::cli::operate::{self, Target};
use crate::cli::{BAD_SETTINGS, CONFIG, FAILED};

const URL: &str = "DEPLOY_URL";
const SECRET: &str = "DEPLOY_SECRET";
const ALLOW_HTTP: &str = "ALLOW_HTTP";
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// The number of requests that can time out before the command does, so that a hung node leaves time for the others.
const ATTEMPTS_MIN: u32 = 3;
const EXIT_CODES: &str = "Exit codes:
  0  Done, or there was nothing to do.
  1  A pack or a change was refused. No game has changed.
  2  The command line or DEPLOY_SECRET is invalid.
  3  The URL or the secret was not accepted. No game has changed.
  4  The cluster was not available in time. No game has changed: repeat the command.
  5  All changes were made, or none: repeat the command.";

/// Why a command has failed, as its exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(in crate::cli) enum Exit {
    Refused = FAILED,
    Usage = BAD_SETTINGS,
    Denied = 3,
    Unavailable = 4,
    Unknown = 5,
}

/// The failure of a command.
#[derive(Debug)]
pub(in crate::cli) struct Failure {
    exit: Exit,
    pub(in crate::cli) message: String,
    /// Whether an upload has to start again.
    pub(super) is_displaced: bool,
}

impl Exit {
    pub(in crate::cli) fn because(self, message: impl Into<String>) -> Failure {
        Failure { exit: self, message: message.into(), is_displaced: false }
    }
}

impl From<StorePackError> for Failure {
    fn from(error: StorePackError) -> Self {
        Exit::Refused.because(error.to_string())
    }
}

/// Adds the flags that select the cluster.
pub(in crate::cli) fn with_link(command: Command) -> Command {
    let url = Arg::new(URL).long("url").value_name("URL").action(ArgAction::Append).help(
        "The cluster's address for players. Repeat the flag, or use commas, to name several nodes. The secret is read \
         from DEPLOY_SECRET or DEPLOY_SECRET_FILE.\n[env: DEPLOY_URL] [default: the node in the data directory]",
    );
    let allow = switch(ALLOW_HTTP, "allow-http", "Send the secret unencrypted to another host.");
    let timeout =
        |it: Arg| it.default_value("60").help("How long to keep trying without progress.");
    operate::with_target(command.args([url, allow]))
        .mut_arg(operate::TIMEOUT, timeout)
        .after_long_help(EXIT_CODES)
}

/// Runs a command that has the flags of [`with_link`].
pub(in crate::cli) fn run(
    name: &str,
    flags: &ArgMatches,
    command: impl AsyncFnOnce(&Link<'_>) -> Result<(), Failure>,
) -> ExitCode {
    operate::run(name, flags, async |target: &Target| {
        let done = match remote(flags, target.timeout / ATTEMPTS_MIN) {
            Ok(remote) => command(&Link { remote, ..Link::local(target, flags) }).await,
            Err(reason) => Err(Exit::Usage.because(reason)),
        };
        let Err(Failure { exit, message, .. }) = done else { return ExitCode::SUCCESS };
        let _ = operate::failed(name, flags, &escape_controls(&message, |it| it == '\n'));
        ExitCode::from(exit as u8)
    })
}

fn remote(flags: &ArgMatches, timeout: Duration) -> Result<Option<Remote>, String> {
    let given: Vec<String> = match flags.get_many::<String>(URL) {
        Some(given) => given.cloned().collect(),
        // A named data directory outranks the environment.
        None if flags.contains_id(operate::DATA_DIR) => Vec::new(),
        None => std::env::var(URL).into_iter().filter(|it| !it.trim().is_empty()).collect(),
    };
    if given.is_empty() {
        return Ok(None);
    }
    let urls = given.iter().flat_map(|it| it.split(','));
    let urls = urls.map(|it| checked_url(it.trim(), flags.get_flag(ALLOW_HTTP)));
    let urls = urls.collect::<Result<_, _>>()?;
    let sources = Sources {
        flags: Default::default(),
        env: &|name| std::env::var_os(name),
        file: flags.get_one(CONFIG).cloned(),
    };
    let (settings, _) = config::load_only(&[SECRET], &sources).map_err(|it| it.to_string())?;
    let [secret, _] = settings.auth.deploy_secrets;
    let secret = secret.ok_or("set DEPLOY_SECRET or DEPLOY_SECRET_FILE, as on the nodes")?;
    Ok(Some(Remote::new(urls, secret, timeout)))
}

fn checked_url(text: &str, allows_http: bool) -> Result<String, String> {
    let is_plain = |url: &Url| {
        matches!(url.scheme(), "http" | "https")
            && !url.authority().contains('@')
            && url.query().or_else(|| url.fragment()).is_none()
    };
    // The text is not repeated, because it may have a password.
    let form = "a URL must be like https://game.example, without a user, a query or a fragment";
    let url = Url::parse(text).ok().filter(is_plain).ok_or(form)?;
    let is_loopback = match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        name => name == Some(Host::Domain("localhost")),
    };
    if url.scheme() == "http" && !is_loopback && !allows_http {
        return Err(format!(
            "{url} would receive the secret unencrypted: use https, or pass --allow-http on a network that you trust"
        ));
    }
    Ok(url.into())
}

/// A way to a cluster.
pub(in crate::cli) struct Link<'a> {
    target: &'a Target,
    remote: Option<Remote>,
    /// Whether standard error may have notes for people.
    pub(super) is_talkative: bool,
}

impl<'a> Link<'a> {
    /// Uses the control socket.
    pub(in crate::cli) fn local(target: &'a Target, flags: &ArgMatches) -> Self {
        Self { target, remote: None, is_talkative: !operate::is_json(flags) }
    }

    /// Prints a warning.
    pub(in crate::cli) fn warn(&self, text: &str) {
        print_error(&format!("warning: {}", escape_controls(text, |it| it == '\n')));
    }

    /// Sends a request until it is answered, refused for good, or the timeout has passed.
    pub(in crate::cli) async fn call<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<T, Failure> {
        let is_switch = matches!(request, Request::Switch(_) | Request::Activate(..));
        let (body, started) = (Bytes::from(deploy::encode(&request)), Instant::now());
        let (mut may_have_switched, mut noted) = (false, Vec::new());
        loop {
            let error = match self.send(body.clone()).await {
                Ok(answer) => {
                    let exit = if is_switch { Exit::Unknown } else { Exit::Refused };
                    let text = "cannot read the node's answer: use the version that the nodes run";
                    return deploy::decode(&answer).ok_or_else(|| exit.because(text));
                }
                Err(error) => error,
            };
            let (exit, code, is_passing) = match &error {
                CallError::Refused(it) if it.retryable => (Exit::Unavailable, &*it.code, true),
                CallError::Refused(it) => (Exit::Refused, &*it.code, false),
                CallError::Denied(_) => (Exit::Denied, "", false),
                // Behind a control socket, there is no other node to try.
                CallError::Lost(_) => {
                    (Exit::Unavailable, deploy::UNAVAILABLE, self.remote.is_some())
                }
            };
            may_have_switched |= is_switch && code == deploy::UNAVAILABLE;
            let message = error.to_string();
            if !is_passing || started.elapsed() >= self.target.timeout {
                let is_displaced = code == deploy::DISPLACED;
                return Err(match may_have_switched {
                    true => Exit::Unknown.because(format!(
                        "{message}. All changes were made, or none: repeat the command"
                    )),
                    false => Failure { exit, message, is_displaced },
                });
            }
            if self.is_talkative && !noted.contains(&message) {
                self.warn(&format!("{message}; retrying"));
                noted.push(message);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn send(&self, body: Bytes) -> Result<Bytes, CallError> {
        if let Some(remote) = &self.remote {
            return remote.send(body).await;
        }
        let sent = async {
            let mut node = self.target.node().await?;
            node.send(Method::POST, "/v1/deploy", body, self.target.timeout).await
        };
        sent.await.map_err(|error| match error {
            ControlError::Rejected(error) => CallError::Refused(error),
            ControlError::NotRunning(_) => {
                CallError::Lost(format!("{error}. To reach another host, pass --url"))
            }
            ControlError::PermissionDenied(_) | ControlError::Ambiguous(..) => {
                CallError::Denied(error.to_string())
            }
            other => CallError::Lost(other.to_string()),
        })
    }
}

impl PackStore for Link<'_> {
    type Error = Failure;

    async fn survey(&self, survey: Survey) -> Result<Option<Gaps>, Failure> {
        self.call(Request::Survey(survey)).await
    }

    async fn store(&self, round: Round) -> Result<(), Failure> {
        self.call(Request::Store(round)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_needs_loopback_or_consent() {
        for (url, [by_default, with_consent]) in [
            ("https://game.example/prefix/", [true, true]),
            ("http://localhost:8102", [true, true]),
            ("http://127.0.0.2", [true, true]),
            ("http://[::1]:8102", [true, true]),
            ("http://game.example", [false, true]),
            ("http://localhost.game.example", [false, true]),
            ("http://192.0.2.1", [false, true]),
            ("http://localhost@game.example", [false, false]),
            ("https://game.example/?a", [false, false]),
            ("game.example:8102", [false, false]),
            ("", [false, false]),
        ] {
            let accepted = [false, true].map(|consent| checked_url(url, consent).is_ok());
            assert_eq!(accepted, [by_default, with_consent], "{url}");
        }
    }
}
