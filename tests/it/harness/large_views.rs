//! A game with large views, and its spectators.

use serde_json::json;

use super::process::Options;
use super::{RawSocket, Server, guest};

pub(crate) const GET_STATE: &str = r#"421["getState"]"#;

/// Starts a server whose views have about this size. The first player can always choose `step`, which everyone is told.
pub(crate) async fn server(options: Options, view_bytes: usize) -> Server {
    let rules = format!(
        "export default {{
          start: () => ({{ map: 'x'.repeat({view_bytes}) }}),
          choices: (state, seat) => (seat === 0 ? ['step'] : []),
          choose(state, seat, choice, tell) {{ tell('all', 'stepped') }},
          end: () => null,
        }}"
    );
    let (options, _pack) = options.env("TURN_TIME_LIMIT", "3600").with_rules(&rules);
    options.start().await
}

/// Returns the packet with which a client starts to watch a battle.
pub(crate) fn watch(room: &str) -> String {
    format!("420{}", json!(["joinSpectateBattle", {"battleRoomId": room}]))
}

/// Connects a new guest who watches a battle, and reads only when asked to.
pub(crate) async fn spectator(server: &Server, room: &str) -> RawSocket {
    let mut socket = RawSocket::connect(server, &guest(server).await).await;
    socket.send(&watch(room)).await;
    let ack = socket.text_where("the ack", |text| text.starts_with("430")).await;
    assert!(ack.contains("SPECTATING"), "{ack}");
    socket
}
