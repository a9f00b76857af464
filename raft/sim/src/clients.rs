//! Simulated clients, which submit generated commands in the roles of players, replicas, operators and a backend.
//! Requests without a reply are retried with the same id through any node, as are some that did get a reply.

use std::rc::Rc;
use std::time::Duration;

use serverv2_generator::{DAY_MS, Generator, Random, usual_sender};
use serverv2_machine::limits::CORRESPONDENCE_LINGER_MS;
use serverv2_machine::{Command, KeyScope, LogTime, ScopedKey, TokenId};
use serverv2_raft_simulated::{Cluster, CommandOutcome, ProposeError, simulation};
use tokio::time::{sleep, timeout};

use crate::shared::Shared;
use crate::trace::note;

/// Maximum number of attempts for a request that gets no reply.
const TRIES_MAX: u32 = 8;
/// Timeout for a linearizable read.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// A simulated client, with one request at a time.
pub(crate) struct SimClient {
    pub(crate) number: u64,
    pub(crate) nodes: u64,
    pub(crate) generator: Rc<Generator>,
    pub(crate) random: Random,
    pub(crate) shared: Shared,
}

/// Returns whether a client may submit this command.
fn is_for_clients(command: &Command) -> bool {
    // The nodes announce themselves and mark each other dead. None may be forgotten while it is a member.
    !matches!(command, Command::NodeUp(_) | Command::NodeGone(_) | Command::ForgetNode(_))
}

impl SimClient {
    /// Submits commands until the end of the run.
    pub(crate) async fn run(self) {
        for request in (0_u64..).take_while(|_| !self.shared.is_over()) {
            self.think(20).await;
            let node = self.any_node();
            let Some((node, command, at)) = self.draw(node).await else { continue };
            // A scope keeps only its newest keys, and a request may arrive late.
            let scope = KeyScope::Address(format!("10.0.{}.{}", self.number, request / 32).into());
            let key = format!("c{}-{request}", self.number).parse().expect("the key is valid");
            let key = ScopedKey { scope, key };
            if self.generator.takes_days() {
                // Once days of log time have passed, a retry would be a new request.
                submit(&self.shared, node, &key, &command).await;
                simulation::skip_log_time(match self.random.below(50) {
                    0 => DAY_MS + self.random.number() % DAY_MS,
                    1..10 => CORRESPONDENCE_LINGER_MS,
                    _ => 0,
                });
            } else if self.submit_with_retry(node, &key, &command).await
                && let Command::RevokeToken(revoke) = command
            {
                self.check_revoked(revoke.token, at.plus_ms(revoke.remaining_ms)).await;
            }
        }
    }

    /// Draws a command for the state of a node, which may be behind. Also returns its sender, and the log time of that state.
    async fn draw(&self, node: u64) -> Option<(u64, Command, LogTime)> {
        let (generator, random) = (self.generator.clone(), Random::new(self.random.number()));
        let draw = async move |cluster: Cluster| {
            let read = cluster.read(|machine, records| {
                // Faults end most battles early, so their inputs get a larger share.
                let play =
                    generator.draw_play(&random, machine, records).filter(|_| random.one_in(2));
                let command = play.unwrap_or_else(|| generator.draw(&random, machine, records));
                let sender = usual_sender(&command, machine).filter(|_| !random.one_in(8));
                (sender.map_or(node, |it| it.0), command, machine.last_at())
            });
            read.value
        };
        self.shared.run_on(node, draw).await.filter(|(_, command, _)| is_for_clients(command))
    }

    /// Retries a command through random nodes until it gets a reply. Returns whether it was accepted.
    async fn submit_with_retry(&self, mut node: u64, key: &ScopedKey, command: &Command) -> bool {
        let through = |node| submit(&self.shared, node, key, command);
        for _ in 0..TRIES_MAX {
            let result = match self.random.one_in(8) {
                true => futures::join!(through(node), through(self.any_node())).0,
                false => through(node).await,
            };
            node = self.any_node();
            match result {
                Some(Ok(response)) => {
                    if response.outcome.is_ok() && self.random.one_in(7) {
                        // Retry anyway, like a client whose reply was lost.
                        through(node).await;
                    }
                    return response.outcome.is_ok();
                }
                Some(Err(ProposeError::Rejected(_) | ProposeError::TooLarge)) => break,
                _ => self.think(150).await,
            }
        }
        false
    }

    /// Checks that no node treats a token as valid after its revocation was acknowledged.
    async fn check_revoked(&self, token: TokenId, expiry: LogTime) {
        for node in 1..=self.nodes {
            let check = self.shared.run_on(node, move |cluster| async move {
                let read = cluster.read_linearizable(|machine, records| {
                    machine.is_revoked(records, token) || machine.last_at() >= expiry
                });
                timeout(READ_TIMEOUT, read).await
            });
            if let Some(Ok(Ok(read))) = check.await
                && !read.value
            {
                let message = format!("n{node} accepts revoked token {token} at {}", read.index);
                self.shared.checker(|checker| checker.report_violation(message));
            }
        }
    }

    async fn think(&self, up_to_ms: u64) {
        sleep(Duration::from_millis(1 + self.random.number() % up_to_ms)).await;
    }

    fn any_node(&self) -> u64 {
        1 + self.random.number() % self.nodes
    }
}

/// Submits a command through one node. If the outcome is unknown, the node resubmits the same request once.
async fn submit(
    shared: &Shared,
    node: u64,
    key: &ScopedKey,
    command: &Command,
) -> Option<Result<CommandOutcome, ProposeError>> {
    note!("{} is sent to n{node}: {command}", key.key.as_str());
    let (to_submit, client_key) = (command.clone(), key.clone());
    let as_new = shared.repeats_as_new();
    let submitted = shared.run_on(node, move |cluster| async move {
        let client_key = (!as_new).then_some(client_key);
        let request = cluster.next_request();
        match cluster.submit(request, to_submit.clone(), client_key.clone()).await {
            Err(ProposeError::Unknown) => cluster.submit(request, to_submit, client_key).await,
            result => result,
        }
    });
    let result = submitted.await;
    match &result {
        None => note!("{} got no reply: n{node} is down", key.key.as_str()),
        Some(Err(error)) => note!("{} got no reply: {error}", key.key.as_str()),
        Some(Ok(response)) => {
            match &response.outcome {
                Ok(reply) => {
                    note!("{} got a reply at {}: {reply}", key.key.as_str(), response.index);
                }
                Err(rejection) => {
                    note!("{} is rejected at {}: {rejection}", key.key.as_str(), response.index);
                }
            }
            // Without its client key, the request cannot be found in the Raft log.
            if !as_new {
                shared.checker(|checker| checker.acknowledged(key, response));
            }
        }
    }
    result
}
