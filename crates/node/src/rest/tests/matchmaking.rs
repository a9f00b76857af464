//! Tests of ratings, blocks and matchmaking explanations. Battles are ended by command here; `tests/it/ratings.rs`
//! plays real ones.

use std::sync::Arc;

use axum::body::Body;
use axum::http::{Method, Request};
use serde_json::{Value, json};
use serverv2_battle::arcadia::team::normalize;
use serverv2_machine::limits::BLOCKS_MAX;
use serverv2_machine::{
    BlockPlayer, Clocks, Digest, EndBattle, EndReason, JoinQueue, JoinRuleSetQueue, LeaveQueue,
    NanoId, OpenSession, Outcome, Pairing, PlayerId, QueueConfig, RatingWindow, Seat, SessionKey,
};

use super::{RestTestNode, TestResponse, UNKNOWN_PLAYER};

const RULE_SET: &str = "competitive_ruleset";

/// A queue whose rating window widens slowly, by one point per second.
fn slow_queue() -> QueueConfig {
    let window = RatingWindow { initial: 0, per_second: 1, max: 400, timeout_s: 180 };
    QueueConfig {
        rule_set: RULE_SET.parse().unwrap(),
        pairing: Pairing::ByRating(window),
        ..QueueConfig::casual()
    }
}

/// Returns a valid team, because the coordinator ends a battle that cannot be played.
fn team(id: PlayerId) -> Arc<str> {
    let teams =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/teams.json"));
    let mut teams: Vec<Vec<Value>> = serde_json::from_str(&teams.unwrap()).unwrap();
    let all = |value: u8| json!({"hp": value, "atk": value, "def": value, "spa": value, "spd": value, "spe": value});
    for pet in &mut teams[0] {
        (pet["name"], pet["level"]) = (json!("Rex"), json!(100));
        (pet["evs"], pet["ivs"]) = (all(85), all(31));
    }
    let payload = json!({"name": "Ann", "id": id.to_string(), "team": teams[0]});
    let mut ids = (1..).map(|number| format!("{number:021}").parse::<NanoId>().unwrap());
    normalize(Some(&payload), id, &mut || ids.next().unwrap()).unwrap().into()
}

fn session(id: &str) -> SessionKey {
    SessionKey { player: id.parse().unwrap(), session: "tab".parse().unwrap() }
}

impl RestTestNode {
    async fn join_queue(&self, id: &str) {
        let (session, socket) = (session(id), format!("socket-of-{}", &id[..8]).parse().unwrap());
        let cluster = &self.app().cluster;
        if cluster.read(|machine, _| machine.session(&session).is_none()).value {
            let (session, address) = (session.clone(), Arc::from("::1"));
            let socket = Clone::clone(&socket);
            let open = OpenSession {
                session,
                socket,
                address,
                client_chose_id: true,
                authenticated: true,
                token_expires: Default::default(),
                replaces: Default::default(),
            };
            cluster.propose(open, None).await.unwrap();
        }
        let clocks = Clocks::live(60, 600, 1_000);
        let join = JoinQueue { session, socket, team: team(id.parse().unwrap()), clocks };
        cluster
            .propose(JoinRuleSetQueue { join, queue: slow_queue(), known: None }, None)
            .await
            .unwrap();
    }

    /// Ends the only running battle with this winner.
    async fn end_battle(&self, winner: Option<Seat>) {
        let cluster = &self.app().cluster;
        let live = |machine: &serverv2_machine::Machine| {
            machine.rooms().find(|room| room.is_live()).map(|room| (room.id, room.last_number()))
        };
        let (room, after) = cluster.read(|machine, _| live(machine)).value.unwrap();
        let outcome = Outcome::new(2, winner, EndReason::Surrender);
        let end = EndBattle { room, after, outcome, digest: Digest([0; 32]) };
        cluster.propose(end, None).await.unwrap();
    }

    async fn elo(&self, path: &str) -> Value {
        let response = self.get(&format!("/api/v1/elo/{path}")).await;
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        let mut response = response.json();
        assert_eq!(response["success"], true);
        response["data"].take()
    }

    /// Sends a request with the token of this guest. Repeating a claim with the same key returns the same token.
    async fn request(&self, id: &str, method: Method, path: &str) -> TestResponse {
        let claim = Request::post(format!("/api/v1/auth/claim-guest?playerId={id}"));
        let claim = claim.header("idempotency-key", id).body(Body::empty()).unwrap();
        let auth = self.send(claim).await.json()["data"]["auth"].take();
        let bearer = format!("Bearer {}", auth["accessToken"].as_str().unwrap());
        let request = Request::builder().method(method).uri(path).header("authorization", bearer);
        self.send(request.body(Body::empty()).unwrap()).await
    }

    async fn explain(&self, id: &str) -> Value {
        let response = self
            .request(id, Method::GET, &format!("/api/v1/matchmaking/explain?playerId={id}"))
            .await;
        assert_eq!(response.status, 200, "{}", response.text());
        response.json()["data"].take()
    }
}

/// Creates two guests who have played one battle in [`RULE_SET`]. The first has won.
async fn play_one_battle(node: &RestTestNode) -> [String; 2] {
    let players = [node.guest().await, node.guest().await];
    for player in &players {
        node.join_queue(player).await;
    }
    node.end_battle(Some(Seat::A)).await;
    players
}

#[tokio::test]
async fn battle_updates_both_ratings_on_all_routes() {
    let node = RestTestNode::start().await;
    let [ann, bob] = play_one_battle(&node).await;
    let mut rows = node.elo(&format!("player/{ann}")).await;
    let row = rows[0].take();
    let (created, updated) = (row["created_at"].clone(), row["updated_at"].clone());
    assert!(created.as_str().unwrap().ends_with("+00:00"), "{created}");
    let expected = json!({
        "player_id": ann, "rule_set_id": RULE_SET, "elo_rating": 1216, "games_played": 1, "wins": 1,
        "losses": 0, "draws": 0, "highest_elo": 1216, "created_at": created, "updated_at": updated,
        "rank": 1,
    });
    assert_eq!(row, expected);
    assert_eq!(node.elo(&format!("player/{ann}/{RULE_SET}")).await, expected);
    let other = node.elo(&format!("player/{bob}/{RULE_SET}")).await;
    assert_eq!((&other["elo_rating"], &other["rank"]), (&json!(1184), &json!(2)));

    let board = node.elo(&format!("leaderboard/{RULE_SET}?limit=1")).await;
    assert_eq!(
        [&board["total"], &board["limit"], &board["offset"], &board["has_more"]],
        [&json!(2), &json!(1), &json!(0), &json!(true)]
    );
    let name = board["data"][0]["player_name"].clone();
    assert!(name.as_str().unwrap().starts_with("游客-"), "{name}");
    let first = json!({
        "player_id": ann, "player_name": name, "elo_rating": 1216, "games_played": 1, "wins": 1,
        "losses": 0, "draws": 0, "win_rate": 100.0, "highest_elo": 1216,
    });
    assert_eq!(board["data"], json!([first]));
    let rest = node.elo(&format!("leaderboard/{RULE_SET}?offset=1")).await;
    assert_eq!((&rest["data"][0]["player_id"], &rest["limit"]), (&json!(bob), &json!(50)));

    let statistics = json!({
        "total_players": 2, "average_elo": 1200.0, "highest_elo": 1216, "lowest_elo": 1184,
        "total_games": 2,
    });
    assert_eq!(node.elo(&format!("statistics/{RULE_SET}")).await, statistics);
    let odds = node.elo(&format!("predict/{ann}/{UNKNOWN_PLAYER}/{RULE_SET}")).await;
    let elos = [&odds["playerAElo"], &odds["playerBElo"], &odds["eloDifference"]];
    assert_eq!(elos, [&json!(1216), &json!(1200), &json!(16)]);

    let games = node.elo(&format!("player/{bob}/{RULE_SET}/history")).await;
    let game = &games[0];
    assert_eq!(
        [&game["opponent_id"], &game["result"], &game["elo_before"], &game["elo_after"]],
        [&json!(ann), &json!("loss"), &json!(1200), &json!(1184)]
    );
    let battle = game["battle_id"].as_str().unwrap();
    assert_eq!(node.get(&format!("/api/v1/battles/{battle}")).await.status, 200);
}

#[tokio::test]
async fn unknown_player_and_rule_set_have_no_ratings() {
    let node = RestTestNode::start().await;
    let guest = node.guest().await;
    for path in [
        format!("player/{guest}"),
        format!("player/{UNKNOWN_PLAYER}"),
        "player/x".into(),
        format!("player/{guest}/{RULE_SET}/history"),
        "player/x/y%20z/history".into(),
    ] {
        assert_eq!(node.elo(&path).await, json!([]), "{path}");
    }
    for rules in [RULE_SET, "y%20z"] {
        let board = node.elo(&format!("leaderboard/{rules}?limit=0&offset=-3")).await;
        let empty = json!({"data": [], "total": 0, "limit": 50, "offset": 0, "has_more": false});
        assert_eq!(board, empty, "{rules}");
        assert_eq!(node.elo(&format!("statistics/{rules}")).await["total_players"], 0);
    }
    for (path, status, error) in [
        (format!("player/{guest}/{RULE_SET}"), 404, "Player ELO not found"),
        (format!("leaderboard/{RULE_SET}?limit=101"), 400, "Limit cannot exceed 100"),
        ("win-rate/much".into(), 400, "Invalid ELO difference"),
    ] {
        let response = node.get(&format!("/api/v1/elo/{path}")).await;
        assert_eq!((response.status.as_u16(), response.json()), (status, json!({"error": error})));
    }
    assert_eq!(node.elo("win-rate/0").await, json!({"eloDifference": 0, "winRate": 0.5}));
    assert_eq!(node.elo("config").await["initialElo"], 1200);
}

#[tokio::test]
async fn explain_reports_reason_and_time_until_match() {
    let node = RestTestNode::start().await;
    let [ann, bob] = play_one_battle(&node).await;
    assert_eq!(node.explain(&ann).await["tickets"], json!([]));
    node.join_queue(&ann).await;
    let mut alone = node.explain(&ann).await["tickets"][0].take();
    assert_eq!(
        [&alone["ruleSetId"], &alone["rating"], &alone["others"], &alone["reason"]],
        [&json!(RULE_SET), &json!(1216), &json!(0), &json!("alone")]
    );
    assert_eq!(alone["fitsInMs"].take(), Value::Null);

    node.join_queue(&bob).await;
    let apart = node.explain(&ann).await["tickets"][0].take();
    assert_eq!((&apart["others"], &apart["reason"]), (&json!(1), &json!("too_far_apart")));
    let fits = apart["fitsInMs"].as_u64().unwrap();
    assert!(
        (20_000..=32_000).contains(&fits),
        "a difference of 32 at one point per second: {fits}"
    );
    let explanation = apart["explanation"].as_str().unwrap();
    for part in ["with a rating of 1216", "One other player", "32 away; match possible in"] {
        assert!(explanation.contains(part), "{part}: {explanation}");
    }

    let block_path = format!("/api/v1/players/{bob}/blocks/{ann}");
    assert_eq!(node.request(&bob, Method::PUT, &block_path).await.status, 200);
    assert_eq!(node.explain(&ann).await["tickets"][0]["reason"], "nobody_allowed");
    let leave = LeaveQueue { session: session(&bob) };
    node.app().cluster.propose(leave, None).await.unwrap();
    assert_eq!(node.explain(&ann).await["tickets"][0]["reason"], "alone");

    let missing = node.get("/api/v1/matchmaking/explain").await;
    missing.assert_error(400, "缺少玩家ID", "PLAYER_ID_MISSING");
    let unknown = node.get(&format!("/api/v1/matchmaking/explain?playerId={UNKNOWN_PLAYER}")).await;
    unknown.assert_error(404, "玩家不存在", "PLAYER_NOT_FOUND");
}

#[tokio::test]
async fn player_can_block_and_unblock() {
    let node = RestTestNode::start().await;
    let (ann, bob) = (node.guest().await, node.guest().await);
    let list = format!("/api/v1/players/{ann}/blocks");
    let one = format!("{list}/{bob}");
    let blocked =
        async || node.request(&ann, Method::GET, &list).await.json()["data"]["blocked"].take();
    assert_eq!(blocked().await, json!([]));
    for _ in 0..2 {
        let response = node.request(&ann, Method::PUT, &one).await;
        let data = json!({"playerId": ann, "otherId": bob, "isBlocked": true});
        let expected = json!({"success": true, "message": "已屏蔽该玩家", "data": data});
        assert_eq!((response.status.as_u16(), response.json()), (200, expected));
    }
    let listed = blocked().await;
    assert_eq!((&listed[0]["playerId"], &listed[1]), (&json!(bob), &Value::Null));
    assert!(listed[0]["playerName"].is_string(), "{listed}");
    for _ in 0..2 {
        assert_eq!(
            node.request(&ann, Method::DELETE, &one).await.json()["data"]["isBlocked"],
            false
        );
    }
    assert_eq!(blocked().await, json!([]));

    let put = async |other: &str| node.request(&ann, Method::PUT, &format!("{list}/{other}")).await;
    put(&ann).await.assert_error(400, "不能屏蔽自己", "CANNOT_BLOCK_YOURSELF");
    for unknown in [UNKNOWN_PLAYER, "x"] {
        put(unknown).await.assert_error(404, "对方玩家不存在", "OTHER_PLAYER_NOT_FOUND");
    }
    let unknown_owner = format!("/api/v1/players/{UNKNOWN_PLAYER}/blocks/{bob}");
    node.request(&ann, Method::PUT, &unknown_owner).await.assert_error(
        404,
        "玩家不存在",
        "PLAYER_NOT_FOUND",
    );
    for number in 0..BLOCKS_MAX {
        let mut entropy = [0; 32];
        // Each ID character takes six bits of a byte.
        (entropy[0], entropy[1]) = ((number & 63) as u8, (number >> 6) as u8);
        let target = PlayerId(NanoId::from_entropy(&entropy));
        let block = BlockPlayer { by: ann.parse().unwrap(), target, blocked: true };
        node.app().cluster.propose(block, None).await.unwrap();
    }
    put(&bob).await.assert_error(409, "最多只能屏蔽100名玩家", "BLOCKS_FULL");
}

#[tokio::test]
async fn blocks_and_explain_require_token_when_guests_need_one() {
    let node = RestTestNode::with(&[("GUEST_AUTH", "token")]).await;
    let ann = node.guest().await;
    for path in [
        format!("/api/v1/players/{ann}/blocks"),
        format!("/api/v1/matchmaking/explain?playerId={ann}"),
    ] {
        let text = "注册用户需要提供访问令牌";
        node.get(&path).await.assert_error(401, text, "TOKEN_REQUIRED_FOR_REGISTERED_USER");
    }
}
