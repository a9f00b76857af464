//! Tests of matchmaking with inconsistent state, as restored from a corrupt snapshot.

use super::*;
use crate::RATING_START;
use crate::battles::input::{Clocks, Digest};
use crate::clock::WallTime;
use crate::ids::{Incarnation, NodeId, RequestId};
use crate::levels::LATEST_LEVEL;
use crate::records::MemoryRecords;
use crate::sessions::Session;
use crate::snapshot::Snapshot;
use crate::state::Position;

/// Adds a connected player with a ticket at this position, alone in their own queue.
fn add_ticket(machine: &mut Machine, name: &str, position: u64, search_at: Option<LogTime>) {
    let player = format!("{name:_<21}").parse().unwrap();
    let session = SessionKey { player, session: "tab".parse().unwrap() };
    let connected = Session {
        socket: "k".parse().unwrap(),
        node: NodeId(1),
        address: "default".into(),
        client_chose_id: true,
        authenticated: false,
        opened: WallTime(0),
        name: None,
        token_expires: Default::default(),
    };
    machine.sessions.open(&session, connected).unwrap();
    let ticket = Ticket {
        position,
        at: LogTime(0),
        wall: WallTime(0),
        team: "[]".into(),
        clocks: Clocks::live(30, 900, 1_000),
        key: None,
        suspended: None,
        rematch: crate::Added(None),
        invitation: Default::default(),
    };
    machine.queue.put(&session, ticket);
    let config = QueueConfig { rule_set: name.parse().unwrap(), ..QueueConfig::casual() };
    machine.queue.by_rule_set.put(&session, config, RATING_START);
    machine.queue.by_rule_set.entries.get_mut(&session).unwrap().search_at = search_at;
}

#[test]
fn duplicate_ticket_positions_do_not_cause_endless_search() {
    let now = LogTime(7);
    for searches in [[Some(now), None], [None, Some(now)], [Some(now), Some(now)]] {
        let mut machine = Machine::new();
        machine.level = LATEST_LEVEL;
        machine.nodes.active_pack =
            Some(PackRef { engine: "builtin/1".into(), digest: Digest([1; 32]) });
        for (name, search_at) in ["ann", "bob"].into_iter().zip(searches) {
            add_ticket(&mut machine, name, 1, search_at);
        }
        let (mut restored, _) = Snapshot::without_records(&machine).restore();
        assert!(restored.queue.by_rule_set.is_due(now));
        let mut ctx = ApplyContext {
            records: &mut MemoryRecords::default(),
            request: RequestId { node: NodeId(1), incarnation: Incarnation(1), sequence: 1 },
            client_key: None,
            now,
            wall: WallTime(0),
            seed: [0; 16],
            position: Position { index: 1, offset: 0 },
            rooms_opened: 0,
            effects: Vec::new(),
        };
        restored.pair_by_rule_set(&mut ctx);
        assert!(!restored.queue.by_rule_set.is_due(now) && ctx.effects.is_empty());
    }
}
