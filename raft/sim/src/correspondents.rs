//! Simulated correspondence players, who request battles, open one, move and leave, while days of log time pass.
//!
//! They also do the work of a battle's replica: they record whose turn it is, and end a battle at its deadline.

use rand::Rng as _;
use rand::seq::IndexedRandom as _;
use serverv2_machine::limits::CORRESPONDENCE_LINGER_MS;
use serverv2_machine::{
    AddTime, Added, AppendInput, Clocks, Command, CorrespondenceView, Digest, EndBattle, EndReason,
    Input, JoinChecked, JoinQueue, LeaveCorrespondence, Machine, OpenCorrespondence, Outcome,
    PostTicket, RecordTurn, Records, RuleSetChoice, Seat, SessionKey, SetHoliday, Turn,
    WantedOpponent,
};
use serverv2_raft_simulated::{Cluster, simulation};

use crate::players::{Connection, SimPlayer, socket};

const DAY_MS: u64 = 24 * 3_600_000;
const TURN_MS: u64 = 3 * DAY_MS;
/// Number of running battles below which a player requests another.
const GAMES_WANTED: usize = 3;

impl SimPlayer {
    /// Plays correspondence battles until the end of the run.
    pub(crate) async fn correspond(mut self) {
        let mut player = None;
        while !self.shared.is_over() {
            let Some(player) = player else {
                player = self.log_in().await.map(|login| login.player);
                continue;
            };
            let Ok(session) = "s".parse() else { return };
            let session = SessionKey { player, session };
            let mut connection = Connection { session, node: self.any_node() };
            if self.connect(&mut connection).await {
                self.visit(&connection).await;
            }
            self.think(200).await;
            match self.rng.random_range(0..10) {
                0 => simulation::skip_log_time(self.rng.random_range(DAY_MS..2 * DAY_MS)),
                1..5 => simulation::skip_log_time(CORRESPONDENCE_LINGER_MS),
                _ => {}
            }
        }
    }

    async fn visit(&mut self, connection: &Connection) -> Option<()> {
        let (session, node) = (connection.session.clone(), connection.node);
        let player = session.player;
        let read = async move |cluster: Cluster| {
            let read = cluster.read(|machine, records| {
                (machine.active_pack().cloned(), CorrespondenceView::new(records).of_player(player))
            });
            read.value
        };
        let (pack, mut games) = self.shared.run_on(node, read).await?;
        games.retain(|(_, game)| game.end.is_none());
        if games.len() < GAMES_WANTED {
            let clocks = Clocks::correspondence(1, 0);
            let (session, socket) = (session.clone(), socket(connection).ok()?);
            let join = JoinQueue { session, socket, team: "[]".into(), clocks };
            let (queue, choice) = (self.queue.clone(), RuleSetChoice::Default);
            let request = JoinChecked {
                join,
                queue,
                known: None,
                pack: pack?,
                choice,
                rematch_of: Added(None),
            };
            let post =
                PostTicket { request, opponent: WantedOpponent::Anyone, terms: Added::default() };
            self.submit_once(connection, post.into()).await;
        }
        if let Some((room, game)) = games.choose(&mut self.rng) {
            let seat = game.players.find(|it| *it == player)?;
            let (room, input) = (*room, self.selection(seat));
            let commands: [Command; 3] = [
                OpenCorrespondence { room, session: Some(session.clone()) }.into(),
                AppendInput { session: session.clone(), room, input }.into(),
                LeaveCorrespondence { session }.into(),
            ];
            // What a studio's backend may do meanwhile.
            let change: Option<Command> = match self.rng.random_range(0..8) {
                0 => Some(AddTime { room, players: vec![player], ms: 3_600_000 }.into()),
                1 => Some(SetHoliday { player, ms: DAY_MS }.into()),
                _ => None,
            };
            for command in commands.into_iter().chain(change) {
                self.submit_once(connection, command).await;
            }
        }
        let read = async |cluster: Cluster| cluster.read(replica_commands).value;
        for command in self.shared.run_on(node, read).await? {
            self.submit_once(connection, command).await;
        }
        Some(())
    }
}

/// Returns what the replicas of the loaded battles would propose.
fn replica_commands(machine: &Machine, records: &dyn Records) -> Vec<Command> {
    let now = machine.last_at();
    let commands = machine.rooms().filter(|room| room.is_live()).filter_map(|view| {
        let (room, after, seats) = (view.id, view.last_number(), view.seats.count());
        let turn = CorrespondenceView::new(records).get(room)?.turn;
        if turn.after != after {
            let is_move = |input: &Input| matches!(input, Input::Select(..));
            let moves = view.inputs.iter().filter(|it| is_move(&it.input)).count();
            let prompts = (0..seats).map(|seat| (moves % seats == seat).then_some(after)).collect();
            let turn =
                Turn { after, prompts, deadline: Some(now.plus_ms(TURN_MS)), ..Turn::default() };
            return Some(RecordTurn { room, turn, news: Added::default() }.into());
        }
        let outcome = Outcome::new(seats, Some(Seat::A), EndReason::TotalTimeTimeout);
        let end = EndBattle { room, after, outcome, digest: Digest([7; 32]) };
        (turn.deadline? <= now).then(|| end.into())
    });
    commands.collect()
}
