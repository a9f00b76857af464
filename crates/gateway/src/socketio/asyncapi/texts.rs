//! Summaries and descriptions of the events in the `AsyncAPI` document, written for client authors.

use serverv2_base::events::{Event, Push};

use super::EventText;

/// Description of the whole API.
pub(super) const OVERVIEW: &str = "Namespace `/` of Socket.IO 4, over WebSocket or polling. Guests pass their `playerId` in the query. Registered \
 players also send their access token, as `token` in `auth`.\n\nThe arguments of an event are, in order: its \
 payload, if it has one; optionally `{\"requestId\": \"1 to 64 of A-Za-z0-9_-\"}`, which makes retries idempotent; \
 and optionally the acknowledgement callback.\n\nAny event can be rejected with the details `RATE_LIMIT_EXCEEDED` \
 (a sustained rate above 20 events per second), or with `BATTLE_OWNER_TEMP_UNAVAILABLE` while a majority of the \
 nodes is unreachable. Retry in that case.\n\nScripted rules define their own teams, choices, views and messages. \
 Where they do, a schema has the built-in game's alternative first, followed by those named `Scripted…`.";

/// Text for the client's reply to a heartbeat.
pub(super) const PONG: EventText =
    ("Reply to a heartbeat.", "Send one for each `ping`, without arguments or callback.");

/// Text for a failed handshake.
pub(super) const CONNECT_ERROR: EventText = (
    "The connection was refused.",
    "Sent instead of `connect`. The client library does not retry automatically.",
);

/// Returns the text for a client event.
pub(super) fn for_event(event: Event) -> EventText {
    match event {
        Event::GetServerState => (
            "Get cluster-wide counts of players, queue entries and rooms.",
            "Available as soon as the socket is connected, both in and outside a battle.",
        ),
        Event::JoinMatchmaking => (
            "Join the matchmaking queue with a team.",
            "The acknowledgement is sent before any match is made; `matchSuccess` follows once an opponent is \
             found. Joining again replaces the entry and moves it to the end of the queue. A session with its own \
             `sessionId` keeps its entry while it is disconnected, for the grace period or 60 seconds, whichever is \
             longer. It is not paired until it reconnects.\n\nThe request is \
             rejected if the payload is not a valid team (`Invalid player data: …`), if the team has another \
             player's id (`PLAYER_ID_MISMATCH`), or if it uses unknown species, skills or marks (`Failed to \
             validate player data`).\n\nWith scripted rules, send `{\"team\": …}` with an optional `ruleSetId`. The \
             team is null if the rules have no teams. Any payload can name its `game`.",
        ),
        Event::CancelMatchmaking => (
            "Leave the queue.",
            "Also succeeds if this session is not queued. A match that was already made is not cancelled.",
        ),
        Event::DeclineRematch => (
            "Decline the offer of a rematch.",
            "Also succeeds if it no longer exists. To accept it, send `rematchOf` with `joinMatchmaking` or \
             `requestCorrespondence`.",
        ),
        Event::SendPostBattleChat => (
            "Send a text to the players of a scripted battle that has ended.",
            "For one hour after the end. Those who are connected get `postBattleChat`, and nothing is stored.",
        ),
        Event::Ready => (
            "Mark this player as ready for the battle.",
            "The battle starts when both players are ready. If they are not ready by the rule set's deadline (90 \
             seconds by default), the battle is aborted without a winner. After the end, `ready` repeats `BATTLE_END`.",
        ),
        Event::SubmitPlayerSelection => (
            "Submit a choice: use a skill, switch, pass or surrender.",
            "A new choice replaces the previous one until all prompted players have chosen. The outcome is sent \
             as `battleEvent`. A surrender is accepted at any time, also before the start, and ends the battle at \
             once, unless enough other players remain.\n\nA choice is rejected if it is malformed (`INVALID_SELECTION_DATA`) or not currently legal \
             (`INVALID_SELECTION`).\n\nWith scripted rules, the payload is one of the listed choices, or a value \
             for one of the offered forms. If the form or the rules refuse the value, the code is `CHOICE_REFUSED` \
             and `details` is a text for the player. Nothing changes, and the player may choose again.",
        ),
        Event::GetState => (
            "Get the battle state as this player may see it.",
            "Available from `matchSuccess` until 5 seconds after a regular end. The acknowledgement is delayed \
             while the battle moves to another node. Fails for an aborted battle.",
        ),
        Event::GetAvailableSelection => (
            "List the choices that are currently legal.",
            "The list is empty if this player is not prompted for a choice, and outside a battle. With scripted \
             rules, an entry whose only key is `$form` is a form.",
        ),
        Event::IsTimerEnabled => {
            ("Get whether the clocks are enabled.", "Returns false outside a battle.")
        }
        Event::GetPlayerTimerState => (
            "Get one player's clocks.",
            "Returns null outside a battle, and for a player who is not in the battle.",
        ),
        Event::GetAllPlayerTimerStates => (
            "Get both players' clocks.",
            "Player A's clocks come first. The list is empty outside a battle.",
        ),
        Event::GetTimerConfig => {
            ("Get the time limits.", "Returns an empty object outside a battle.")
        }
        Event::StartAnimation => (
            "Report that this client has started an animation.",
            "Both players' clocks are paused until it ends. The result `disabled` means that they keep running. \
             This event is never rejected.",
        ),
        Event::EndAnimation | Event::ReportAnimationEnd => (
            "Report that an animation has ended on this client.",
            "The clocks resume once no other animation is running. There is no acknowledgement.",
        ),
        // The texts of private room events are in `private_rooms.rs`.
        _ => ("", ""),
    }
}

/// Returns the text for an event that the server pushes.
pub(super) fn for_push(push: Push) -> EventText {
    match push {
        Push::Ping => (
            "Heartbeat. Reply with `pong`.",
            "Sent every 5 seconds. A client that has sent nothing for 10 seconds is disconnected.",
        ),
        Push::UpdateState => (
            "Cluster-wide counts of players, queue entries and rooms.",
            "Sent 5 seconds after connecting, then every 10 seconds.",
        ),
        Push::MatchSuccess => (
            "An opponent was found.",
            "The battle state is available from now on. The battle starts when both players are ready. If the \
             session joined the queue on an earlier socket, `battleReconnect` follows. Not sent in private rooms.",
        ),
        Push::BattleEvent => (
            "A battle message.",
            "`stateDelta`, in jsondiffpatch format, transforms the previous state into the state at this message. \
             It is omitted if nothing changed.",
        ),
        Push::RoomClosed => (
            "The battle's room is closed.",
            "Follows the `BATTLE_END` message. Without that message, the battle was aborted and has no winner. \
             A player who reconnected to the battle and has not sent `ready` since then receives it again after 16 \
             seconds, unless they do something else first.",
        ),
        Push::TimerSnapshot => (
            "The player's clocks, which the client then counts down locally.",
            "Sent whenever the clocks change state: when the player may choose or has chosen, when animations \
             start or end, and after `ready` in a running battle. It is also the first of three events sent to a \
             player who connects during their battle; it then contains both players' clocks.",
        ),
        Push::BattleReconnect => (
            "The state of the running battle, after a reconnect.",
            "Second of three events sent to a player who connects during their battle. The next `stateDelta` \
             applies to this state. Until the player sends `ready` (in a private room: until the end), it is sent \
             again whenever a choice is requested, and with the final state. Before the start, it is repeated about \
             every 2 seconds until the player is ready.",
        ),
        Push::ReconnectTest => (
            "The reconnect is complete.",
            "Last of three events sent to a player who connects during their battle.",
        ),
        Push::OpponentDisconnected => (
            "The opponent has disconnected.",
            "An opponent who does not reconnect within `graceTimeRemaining` loses the battle. It is aborted instead \
             if both players stay away, or if only the absent player was ready.",
        ),
        Push::OpponentReconnected => (
            "The opponent has reconnected.",
            "Sent each time the opponent reconnects within the grace period.",
        ),
        Push::RateLimitWarning => (
            "The client is close to its rate limit.",
            "Less than a fifth of `burst` is left. Events over the limit are rejected, and a client that keeps \
             exceeding it is disconnected.",
        ),
        Push::MatchmakingError => (
            "A new pack rejects the player's team or rule set, or their offer of a rematch was declined.",
            "A queued player has lost their place; after a new pack, `roomClosed` follows. A player in a private room is no \
             longer ready.",
        ),
        Push::PrivateRoomEvent => (
            "An event in the private room.",
            "Each change ends with a `roomUpdate`, which contains the whole room. `peerSignal` comes from another \
             browser (`sendPrivateRoomPeerSignal`).",
        ),
        Push::SessionOpened => (
            "The session is open.",
            "Only in the extended protocol, in which it is the first event of each connection.",
        ),
        Push::SessionClosing => (
            "Another connection has taken over, or the operator disconnects the player.",
            "Only in the extended protocol. A replaced socket stays open, but gets no more events of its session. If \
             this event is sent twice, the first one has the details.",
        ),
        Push::MissedMessages => (
            "The messages of a scripted battle that this client may have missed.",
            "Only in the extended protocol, before the battle's state. Without `resume` in the handshake, only the \
             player of a correspondence battle gets it, with the messages since their last choice. Skip those whose \
             `sequenceId` you have seen.",
        ),
        Push::BattleStep => (
            "A step of a scripted battle: its messages, this player's choices and the clocks.",
            "Only for a player whose handshake has `extended` and `steps`. It replaces the step's `battleEvent`s and \
             `timerSnapshot`, and precedes the ack of the choice that caused it.",
        ),
        Push::PostBattleChat => (
            "A player's text after the end of a battle.",
            "Its sender gets it too, but no player with a block between them.",
        ),
        Push::RematchOffers => (
            "The rematches that other players offer.",
            "Only in the extended protocol: whenever they change, and on connecting if there are any.",
        ),
        Push::CorrespondenceChanged => (
            "The player's correspondence battles have changed.",
            "Only in the extended protocol. `getCorrespondence` returns the new list.",
        ),
        Push::BattleDetails => (
            "The players of the battle that this client enters.",
            "Only in the extended protocol. It precedes the battle's other events, for players and spectators, and \
             is sent again after a reconnect.",
        ),
    }
}
