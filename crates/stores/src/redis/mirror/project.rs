//! Projects an entity to its mirror keys. The result depends only on the state machine, so two leaders produce the same
//! result at the same index.

use serde_json::json;
use serverv2_battle::results::WireResult;
use serverv2_machine::{Login, Machine, NodeId, PlayerId, Records, RoomId, TokenPair};

use super::dirty::MirrorEntity;
use crate::redis::keys;

/// Maximum number of logins mirrored per player (docs/protocol §1.8).
const LOGINS_MAX: usize = 5;

/// The desired state of a key in Redis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MirrorWrite {
    /// A hash with these fields and an optional time to live in milliseconds.
    Hash { key: String, fields: Vec<(&'static str, String)>, ttl_ms: Option<u64> },
    /// The key must not exist.
    Delete { key: String },
    /// One of a player's logins.
    Login(MirroredLogin),
    /// Whether this player is a member of the queue set.
    Queued { player: PlayerId, is_member: bool },
}

/// A login's hash and its time to live in milliseconds. The creation time that was first written is preserved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MirroredLogin {
    pub(super) key: String,
    pub(super) player: PlayerId,
    /// The login's ID.
    pub(super) session: String,
    /// The IDs and times of its tokens.
    pub(super) pair: TokenPair,
    /// Issue time of its tokens. Used as the creation time if the login is not yet in Redis.
    pub(super) issued_ms: u64,
    pub(super) fields: Vec<(&'static str, String)>,
    pub(super) ttl_ms: u64,
}

/// The key prefix and instance names used in the mirror.
pub(super) struct MirrorNames {
    pub(super) prefix: String,
    pub(super) me: NodeId,
    pub(super) instance: String,
}

impl MirrorNames {
    /// Returns a node's instance name. Other nodes' names are unknown, so they are derived from the node ID.
    fn instance(&self, node: NodeId) -> String {
        if node == self.me { self.instance.clone() } else { format!("node-{}", node.0) }
    }
}

/// Appends the desired state of this entity's keys to `writes`.
pub(super) fn project(
    machine: &Machine,
    records: &dyn Records,
    names: &MirrorNames,
    entity: MirrorEntity,
    writes: &mut Vec<MirrorWrite>,
) {
    match entity {
        MirrorEntity::Room(id) => writes.push(room(machine, records, names, id)),
        MirrorEntity::Player(id) => writes.push(player(machine, names, id)),
        MirrorEntity::Seats(id) => {
            let seats = machine.room(id).map(|room| room.seats.map(|seat| seat.session.player));
            let players = seats.into_iter().flatten();
            writes.extend(players.map(|id| player(machine, names, id)));
        }
        MirrorEntity::Ticket(id) => ticket(machine, names, id, writes),
        // Most players have no logins, and then there is nothing to remove either.
        MirrorEntity::LoginsIfAny(id) if mirrored_logins(machine, records, id).next().is_none() => {
        }
        MirrorEntity::Logins(id) | MirrorEntity::LoginsIfAny(id) => {
            logins(machine, records, names, id, writes);
        }
        MirrorEntity::Login(id, family) => {
            if !mirrored_logins(machine, records, id).any(|login| login.family == family) {
                let key = keys::login(&names.prefix, &id, &family);
                writes.push(MirrorWrite::Delete { key });
            }
        }
    }
}

fn room(machine: &Machine, records: &dyn Records, names: &MirrorNames, id: RoomId) -> MirrorWrite {
    let key = keys::room(&names.prefix, &id);
    let Some(room) = machine.room(id) else { return MirrorWrite::Delete { key } };
    let status = match (room.is_live(), room.has_started()) {
        (false, _) => "ended",
        (true, true) => "active",
        (true, false) => "waiting",
    };
    let created = room.setup.wall.0;
    let active = room.inputs.last().map_or(created, |input| input.wall.0);
    let players = room.setup.players.each_ref().map(|seat| seat.player.to_string());
    let sessions = room.seats.each_ref().map(|seat| seat.session.session.as_str().to_owned());
    let result = room.end.and_then(|_| machine.result_of(records, id));
    let mut metadata = json!({"createdAt": created, "outcome": null});
    if let Some(record) = result {
        let result = WireResult::from(&record);
        metadata["outcome"] = match record.outcome {
            Some(it) if it.is_duel() => json!({"reason": it.reason, "winner": result.winner_id}),
            Some(it) => {
                json!({"reason": it.reason, "winner": result.winner_id, "places": result.places})
            }
            None => json!({"reason": "aborted"}),
        };
        metadata["result"] = json!(result);
    }
    let fields = vec![
        ("id", id.to_string()),
        ("game", machine.room_game(id).to_string()),
        ("status", status.to_owned()),
        ("players", json!(players).to_string()),
        ("sessions", json!(sessions).to_string()),
        ("instanceId", names.instance(room.coordinator)),
        ("lastActive", active.to_string()),
        ("metadata", metadata.to_string()),
    ];
    MirrorWrite::Hash { key, fields, ttl_ms: None }
}

/// Projects a player's newest connection, or their disconnection if a battle is waiting for them.
fn player(machine: &Machine, names: &MirrorNames, id: PlayerId) -> MirrorWrite {
    let key = keys::connection(&names.prefix, &id);
    let newest = machine.sessions_of(id).max_by_key(|(_, session)| session.opened);
    let (session, instance, socket, seen, status) = if let Some((key, session)) = newest {
        let instance = names.instance(session.node);
        (key.session, instance, session.socket.to_string(), session.opened.0, "connected")
    } else {
        let mut lost = machine.live_rooms_of(id).filter_map(|room| {
            let seats = room.seats.iter();
            let mut own_seats = seats.filter(|seat| seat.session.player == id);
            let seat = own_seats.find(|seat| seat.lost_until.is_some())?;
            let seen = room.inputs.last().map_or(room.setup.wall.0, |input| input.wall.0);
            Some((seat.session.session.clone(), seen))
        });
        let Some((session, seen)) = lost.next() else { return MirrorWrite::Delete { key } };
        (session, String::new(), String::new(), seen, "disconnected")
    };
    let fields = vec![
        ("playerId", id.to_string()),
        ("sessionId", session.as_str().to_owned()),
        ("instanceId", instance),
        ("socketId", socket),
        ("lastSeen", seen.to_string()),
        ("status", status.to_owned()),
    ];
    MirrorWrite::Hash { key, fields, ttl_ms: None }
}

/// Projects a player's oldest ticket. Suspended tickets are included, as they are in the queue size.
fn ticket(machine: &Machine, names: &MirrorNames, id: PlayerId, writes: &mut Vec<MirrorWrite>) {
    let key = keys::queued(&names.prefix, &id);
    let first = machine.tickets_of(id).min_by_key(|ticket| ticket.at);
    writes.push(MirrorWrite::Queued { player: id, is_member: first.is_some() });
    let Some(ticket) = first else { return writes.push(MirrorWrite::Delete { key }) };
    let fields = vec![
        ("playerId", id.to_string()),
        ("sessionId", ticket.session.session.as_str().to_owned()),
        ("game", machine.game_id(ticket.queue.map(|(queue, _)| &queue.rule_set)).to_string()),
        ("joinTime", ticket.wall.0.to_string()),
        ("playerData", ticket.team.to_string()),
    ];
    writes.push(MirrorWrite::Hash { key, fields, ttl_ms: None });
}

/// Returns the logins that are mirrored: the player's newest.
pub(super) fn mirrored_logins(
    machine: &Machine,
    records: &dyn Records,
    id: PlayerId,
) -> impl Iterator<Item = Login> {
    machine.logins_of(records, id).take(LOGINS_MAX)
}

/// Projects a player's logins.
fn logins(
    machine: &Machine,
    records: &dyn Records,
    names: &MirrorNames,
    id: PlayerId,
    writes: &mut Vec<MirrorWrite>,
) {
    let newest_key = keys::newest_login(&names.prefix, &id);
    let logins: Vec<_> = machine.logins_of(records, id).take(LOGINS_MAX + 1).collect();
    writes.push(match logins.first() {
        Some(login) => project_login(machine, names, newest_key, id, login),
        None => MirrorWrite::Delete { key: newest_key },
    });
    for login in logins.iter().take(LOGINS_MAX) {
        let key = keys::login(&names.prefix, &id, &login.family);
        writes.push(project_login(machine, names, key, id, login));
    }
    // Remove the login that a new one has displaced.
    writes.extend(
        logins.get(LOGINS_MAX).map(|login| MirrorWrite::Delete {
            key: keys::login(&names.prefix, &id, &login.family),
        }),
    );
}

/// Projects one login. `instanceId` is the node of the player's newest connection, as in `player:connections`.
fn project_login(
    machine: &Machine,
    names: &MirrorNames,
    key: String,
    player: PlayerId,
    login: &Login,
) -> MirrorWrite {
    let TokenPair { access, refresh, issued_s, access_expires_s, refresh_expires_s } = login.pair;
    let ms = |seconds: u64| seconds.saturating_mul(1_000);
    let connected = machine.sessions_of(player).max_by_key(|(_, session)| session.opened);
    let instance = connected.map_or_else(String::new, |(_, session)| names.instance(session.node));
    let fields = vec![
        ("playerId", player.to_string()),
        ("accessJti", access.to_string()),
        ("refreshJti", refresh.to_string()),
        ("accessExpiry", ms(access_expires_s).to_string()),
        ("expiry", ms(refresh_expires_s).to_string()),
        ("instanceId", instance),
        ("lastAccessed", ms(issued_s).to_string()),
        ("metadata", "{}".to_owned()),
    ];
    MirrorWrite::Login(MirroredLogin {
        key,
        player,
        session: login.family.to_string(),
        pair: login.pair,
        issued_ms: ms(issued_s),
        fields,
        ttl_ms: login.end.ms_since(machine.log_time()).max(1),
    })
}
