//! What the document says of each event, for authors of clients: what it is for, and what else they have to know.

use serverv2_base::events::{Event, Push};

use super::About;

/// Of the whole interface.
pub(super) const ALL: &str = "Namespace `/` of Socket.IO 4, by websocket or polling. Guests name their `playerId` in the query; a registered \
     player also sends its access token, as `token` in `auth`.\n\n\
     Arguments of an event: its payload, if it has one; then, if a retry is to be harmless, \
     `{\"requestId\": \"1 to 64 of A-Za-z0-9_-\"}`; then the callback for the acknowledgement, which is optional.\n\n\
     Any event can be refused with the details `RATE_LIMIT_EXCEEDED` (more than 20 events in a second in the long \
     run), and with `BATTLE_OWNER_TEMP_UNAVAILABLE` while no majority of the nodes answers: then try again.";

/// Of the client's answer to a heartbeat.
pub(super) const PONG: About =
    ("Answer a heartbeat.", "Send one for each `ping`, without arguments and callback.");

/// Of a handshake that fails.
pub(super) const REFUSED: About = (
    "The connection was refused.",
    "Comes instead of `connect`. The client library doesn't try again by itself.",
);

/// Of what clients send.
pub(super) fn of_event(event: Event) -> About {
    match event {
        Event::GetServerState => (
            "Count players, queue and rooms of the whole cluster.",
            "Works as soon as the socket is connected, in a battle and outside.",
        ),
        Event::JoinMatchmaking => (
            "Queue for a match with a team.",
            "The answer comes before anybody is paired; `matchSuccess` follows when there is an opponent. Joining again \
             replaces the entry and moves it to the end of the queue.\n\n\
             Refused are a payload that is no team (`Invalid player data: …`), a team with another player's id \
             (`PLAYER_ID_MISMATCH`), and species, skills or marks that don't exist (`Failed to validate player data`).",
        ),
        Event::CancelMatchmaking => (
            "Leave the queue.",
            "Succeeds also if this session isn't queued. A match that was made before still counts.",
        ),
        Event::Ready => (
            "Say that this player is ready for the battle.",
            "The battle starts when both players are ready. Sent again, it has no effect.",
        ),
        Event::SubmitPlayerSelection => (
            "Choose: use a skill, switch, pass or give up.",
            "Until everybody who is asked has chosen, another choice replaces this one. What comes of it is told by \
             `battleEvent`.\n\n\
             Refused are a malformed choice (`INVALID_SELECTION_DATA`) and one that is not legal now \
             (`INVALID_SELECTION`).",
        ),
        Event::GetState => (
            "Read the battle as this player may see it.",
            "Works from `matchSuccess` until 5 seconds after a regular end. While the battle moves to another node, the \
             answer comes later.",
        ),
        Event::GetAvailableSelection => (
            "List the choices that are legal now.",
            "The list is empty when nothing is asked of this player, and outside of a battle.",
        ),
        Event::IsTimerEnabled => ("Ask whether there are clocks.", "False outside of a battle."),
        Event::GetPlayerTimerState => (
            "Read one player's clocks.",
            "Null outside of a battle, and for a player who isn't in it.",
        ),
        Event::GetAllPlayerTimerStates => (
            "Read both players' clocks.",
            "Player A's clocks come first. The list is empty outside of a battle.",
        ),
        Event::GetTimerConfig => {
            ("Read the limits of the clocks.", "The answer is an empty object outside of a battle.")
        }
        Event::StartAnimation => (
            "Say that this client begins to play an animation.",
            "Both players' clocks stand still until it ends. `disabled` means that they go on. It is never refused.",
        ),
        Event::EndAnimation | Event::ReportAnimationEnd => (
            "Say that an animation has ended at this client.",
            "The clocks go on when no other animation lasts. There is no acknowledgement.",
        ),
        // Those of private rooms stand in `parties.rs`.
        _ => ("", ""),
    }
}

/// Of what the server sends unasked.
pub(super) fn of_push(push: Push) -> About {
    match push {
        Push::Ping => (
            "Heartbeat: answer it with `pong`.",
            "Comes every 5 seconds. A client that hasn't answered for 10 seconds is disconnected.",
        ),
        Push::UpdateState => (
            "Counts of players, queue and rooms of the whole cluster.",
            "Comes 5 seconds after the connection, then every 10 seconds.",
        ),
        Push::MatchSuccess => (
            "An opponent was found.",
            "The battle can be looked at from now on. It starts when both players are ready.",
        ),
        Push::BattleEvent => (
            "Something happened in the battle.",
            "`stateDelta`, in the format of jsondiffpatch, leads from the state known before to the one at this message. \
             It is missing when nothing changed.",
        ),
        Push::RoomClosed => (
            "The battle's room is closed.",
            "Follows the message `BATTLE_END`. Without that, the battle was given up and nobody has won. Who has come back \
             to the battle and not sent `ready` since gets it again 16 seconds later, if he does nothing else before.",
        ),
        Push::TimerSnapshot => (
            "The player's clocks, from which his client counts on by itself.",
            "Comes when they jump: when he may choose or has chosen, when animations begin or have ended, and after `ready` \
             in a running battle. With both players' clocks it is the first of three events to a player who connects \
             while his battle is running.",
        ),
        Push::BattleReconnect => (
            "The state of the running battle, after a reconnect.",
            "Second of three events to a player who connects while his battle is running. The next `stateDelta` changes \
             this state. Until he sends `ready`, it comes again when somebody may choose.",
        ),
        Push::ReconnectTest => (
            "The reconnect is complete.",
            "Last of three events to a player who connects while his battle is running.",
        ),
        Push::OpponentDisconnected => (
            "The opponent has lost the connection.",
            "An opponent who isn't back after `graceTimeRemaining` loses the battle.",
        ),
        Push::OpponentReconnected => (
            "The opponent is back.",
            "Follows each loss of the connection that was made good in time.",
        ),
        Push::RateLimitWarning => (
            "The client has nearly sent too much.",
            "Less than a fifth of `burst` is left. What comes beyond it is refused, and who goes on is cut.",
        ),
        Push::MatchmakingError => (
            "Another pack was activated, and the player's team or rule set no longer fits.",
            "A queued player has lost their place, and `roomClosed` follows. A player in a private room is no longer ready.",
        ),
        Push::PrivateRoomEvent => (
            "Something has happened in the private room.",
            "Each change ends with a `roomUpdate`, which has the whole room. `peerSignal` comes from another browser (`sendPrivateRoomPeerSignal`).",
        ),
    }
}
