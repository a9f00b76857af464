//! The demo's crash: the leader is killed while a player is connected to it, and is later restarted.

use std::time::{Duration, Instant};

use super::DemoError;
use super::cluster::{DemoCluster, NODES, eventually};
use super::player::DemoPlayer;
use super::transcript::Transcript;

/// Record of the leader's crash and the failover.
pub(super) struct Crash {
    /// The turn during which the leader was killed.
    pub(super) turn: u64,
    node: u64,
    term: u64,
    /// The leader's commit index before the crash.
    index: u64,
    /// Index and name of the player who was connected to the leader, and their acknowledged skill.
    victim: usize,
    name: &'static str,
    skill: Option<String>,
    is_checked: bool,
    successor: u64,
    new_term: u64,
    third_node: u64,
    other: &'static str,
    other_node: u64,
    /// Time from the kill until the disconnected player got a response through the third node.
    reconnect_time: Duration,
    /// Time from the kill until the other player's choice was acknowledged.
    choice_time: Duration,
}

/// Record of the killed node's restart.
pub(super) struct Restart {
    node: u64,
    turn: u64,
    index: u64,
    took: Duration,
}

/// Plays one turn and kills the leader in the middle of it. Returns `None`, without killing, if leadership has moved by
/// then.
pub(super) async fn crash(
    cluster: &mut DemoCluster,
    players: &mut [DemoPlayer; 2],
    transcript: &Transcript,
) -> Result<Option<Crash>, DemoError> {
    let node = cluster.leader(players[0].node).await?;
    let victim_index = match players.iter().position(|player| player.node == node) {
        Some(victim_index) => victim_index,
        None => {
            transcript.note(&format!("node {node} is now the leader: Ann reconnects to it"));
            players[0].move_to(cluster, node).await?;
            0
        }
    };
    let [ann, bob] = players;
    let (victim, other) = if victim_index == 0 { (ann, bob) } else { (bob, ann) };
    victim.choose().await?;
    let before = cluster.status(node).await?;
    if before.leader != Some(node) {
        other.choose().await?;
        return Ok(None);
    }
    let turn = victim.turn() + 1;
    let (name, other_name) = (victim.name, other.name);
    let third_node =
        NODES.into_iter().find(|it| ![node, other.node].contains(it)).unwrap_or_default();
    transcript.heading(&format!(
        "turn {turn}: {name}'s choice is acknowledged, {other_name}'s is pending: kill -9 node {node}, the \
         leader, to which {name} is connected"
    ));
    let killed = Instant::now();
    cluster.kill(node);
    victim.reconnect_after_loss(cluster, third_node).await?;
    let reconnect_time = killed.elapsed();
    transcript.heading(&format!(
        "{other_name}, whose connection to node {} was not interrupted, chooses",
        other.node
    ));
    other.choose().await?;
    let choice_time = killed.elapsed();
    let (successor, new_term) = eventually("new leader", async || {
        let status = cluster.status(third_node).await?;
        let new = status.leader.filter(|leader| *leader != node && status.term > before.term);
        Ok(new.map(|leader| (leader, status.term)))
    })
    .await?;
    Ok(Some(Crash {
        turn,
        node,
        term: before.term,
        index: before.committed_index,
        victim: victim_index,
        name,
        skill: victim.skills().0.map(str::to_owned),
        is_checked: false,
        successor,
        new_term,
        third_node,
        other: other_name,
        other_node: other.node,
        reconnect_time,
        choice_time,
    }))
}

/// Restarts the killed node and waits until it has applied everything that the others had committed.
pub(super) async fn restart(
    cluster: &mut DemoCluster,
    crash: &Crash,
    turn: u64,
    transcript: &Transcript,
) -> Result<Restart, DemoError> {
    let node = crash.node;
    transcript.heading(&format!("node {node} is restarted with its data directory"));
    let started = Instant::now();
    cluster.restart(node).await?;
    let index = cluster.status(crash.third_node).await?.committed_index;
    eventually("caught-up node", async || {
        let status = cluster.status(node).await?;
        Ok((status.leader.is_some() && status.applied_index >= index).then_some(()))
    })
    .await?;
    let took = started.elapsed();
    transcript
        .note(&format!("node {node} is a follower and has applied all entries up to #{index}"));
    Ok(Restart { node, turn, index, took })
}

impl Crash {
    /// Checks that the turn resolved with the choice made before the crash. A pet that faints first uses no skill.
    pub(super) fn check(&mut self, players: &[DemoPlayer; 2]) -> Result<(), DemoError> {
        if std::mem::replace(&mut self.is_checked, true) {
            return Ok(());
        }
        match (self.skill.as_deref(), players[self.victim].skills().1) {
            (Some(chosen), Some(used)) if chosen != used => {
                let reason = format!("{} chose {chosen}, but {used} was used", self.name);
                Err(DemoError::Failed { operation: "resolve the turn of the crash", reason })
            }
            _ => Ok(()),
        }
    }

    pub(super) fn print_summary(&self, transcript: &Transcript) {
        let Self { turn, node, term, index, name, other, .. } = self;
        let text =
            format!("node {node}, leader of term {term}, in turn {turn} at log index #{index}");
        transcript.summary_line("killed with -9", &text);
        let text = format!("node {}, in term {}", self.successor, self.new_term);
        transcript.summary_line("new leader", &text);
        let (reconnect_time, choice_time) =
            (self.reconnect_time.as_millis(), self.choice_time.as_millis());
        let text = format!(
            "{reconnect_time} ms from the kill to the next acknowledged command: {name}'s session, committed by \
             the new leader and answered on node {}",
            self.third_node
        );
        transcript.summary_line("gap", &text);
        let text = format!(
            "acknowledged {choice_time} ms after the kill, on the uninterrupted connection to node {}",
            self.other_node
        );
        transcript.summary_line(&format!("{other}'s choice"), &text);
        if let Some(skill) = &self.skill {
            let text =
                format!("{skill} was preserved, because it was acknowledged before the kill");
            transcript.summary_line(&format!("{name}'s choice"), &text);
        }
    }
}

impl Restart {
    pub(super) fn print_summary(&self, transcript: &Transcript) {
        let Self { node, turn, index, .. } = self;
        let took = self.took.as_millis();
        let text =
            format!("node {node}, in turn {turn}, ready and caught up to #{index} after {took} ms");
        transcript.summary_line("restarted", &text);
    }
}
