//! Tests of ratings, blocks and matchmaking explanations. Battles are ended by command here; `tests/it/ratings.rs`
//! plays real ones.

use std::sync::Arc;

use axum::body::Body;
use axum::http::{Method, Request};
use serde_json::{Value, json};
use serverv2_battle::team::normalize;
use serverv2_machine::limits::BLOCKS_MAX;
use serverv2_machine::{
    BlockPlayer, Clocks, Digest, EndBattle, EndReason, JoinLine, JoinQueue, LeaveQueue, Line,
    NanoId, OpenSession, Outcome, Pairing, PlayerId, Seat, SessionKey, Window,
};

use super::{Answer, NOBODY, Node};

const RULES: &str = "competitive_ruleset";

/// A queue whose rating window widens slowly, by one point per second.
fn line() -> Line {
    let window = Window { initial: 0, per_second: 1, max: 400, patience_s: 180 };
    Line { rule_set: RULES.parse().unwrap(), pairing: Pairing::ByRating(window), ..Line::casual() }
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

impl Node {
    async fn joins(&self, id: &str) {
        let (session, socket) = (session(id), format!("socket-of-{}", &id[..8]).parse().unwrap());
        let cluster = &self.app().cluster;
        if cluster.read(|machine, _| machine.session(&session).is_none()).value {
            let (session, address) = (session.clone(), Arc::from("::1"));
            let socket = Clone::clone(&socket);
            let open = OpenSession { session, socket, address, chosen: true, authenticated: false };
            cluster.propose(open, None).await.unwrap();
        }
        let clocks = Clocks { turn_s: 60, total_s: 600, animation_max_ms: 1_000 };
        let join = JoinQueue { session, socket, team: team(id.parse().unwrap()), clocks };
        cluster.propose(JoinLine { join, line: line(), known: None }, None).await.unwrap();
    }

    /// Ends the only running battle with this winner.
    async fn ends(&self, winner: Option<Seat>) {
        let cluster = &self.app().cluster;
        let live = |machine: &serverv2_machine::Machine| {
            machine.rooms().find(|room| room.is_live()).map(|room| (room.id, room.last_number()))
        };
        let (room, after) = cluster.read(|machine, _| live(machine)).value.unwrap();
        let outcome = Outcome { winner, reason: EndReason::Surrender };
        let end = EndBattle { room, after, outcome, digest: Digest([0; 32]) };
        cluster.propose(end, None).await.unwrap();
    }

    async fn elo(&self, path: &str) -> Value {
        let answer = self.get(&format!("/api/v1/elo/{path}")).await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.text());
        let mut answer = answer.json();
        assert_eq!(answer["success"], true);
        answer["data"].take()
    }

    async fn asked(&self, method: Method, path: &str) -> Answer {
        let request = Request::builder().method(method).uri(path);
        self.send(request.body(Body::empty()).unwrap()).await
    }

    async fn explained(&self, id: &str) -> Value {
        let answer = self.get(&format!("/api/v1/matchmaking/explain?playerId={id}")).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
        answer.json()["data"].take()
    }
}

/// Creates two guests who have played one battle in [`RULES`]. The first has won.
async fn fought(node: &Node) -> [String; 2] {
    let players = [node.guest().await, node.guest().await];
    for player in &players {
        node.joins(player).await;
    }
    node.ends(Some(Seat::A)).await;
    players
}

#[tokio::test]
async fn a_battle_changes_two_ratings_and_all_routes_tell_of_it() {
    let node = Node::start().await;
    let [ann, bob] = fought(&node).await;
    let mut rows = node.elo(&format!("player/{ann}")).await;
    let row = rows[0].take();
    let (created, updated) = (row["created_at"].clone(), row["updated_at"].clone());
    assert!(created.as_str().unwrap().ends_with("+00:00"), "{created}");
    let expected = json!({
        "player_id": ann, "rule_set_id": RULES, "elo_rating": 1216, "games_played": 1, "wins": 1,
        "losses": 0, "draws": 0, "highest_elo": 1216, "created_at": created, "updated_at": updated,
        "rank": 1,
    });
    assert_eq!(row, expected);
    assert_eq!(node.elo(&format!("player/{ann}/{RULES}")).await, expected);
    let other = node.elo(&format!("player/{bob}/{RULES}")).await;
    assert_eq!((&other["elo_rating"], &other["rank"]), (&json!(1184), &json!(2)));

    let board = node.elo(&format!("leaderboard/{RULES}?limit=1")).await;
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
    let rest = node.elo(&format!("leaderboard/{RULES}?offset=1")).await;
    assert_eq!((&rest["data"][0]["player_id"], &rest["limit"]), (&json!(bob), &json!(50)));

    let statistics = json!({
        "total_players": 2, "average_elo": 1200.0, "highest_elo": 1216, "lowest_elo": 1184,
        "total_games": 2,
    });
    assert_eq!(node.elo(&format!("statistics/{RULES}")).await, statistics);
    let odds = node.elo(&format!("predict/{ann}/{NOBODY}/{RULES}")).await;
    let elos = [&odds["playerAElo"], &odds["playerBElo"], &odds["eloDifference"]];
    assert_eq!(elos, [&json!(1216), &json!(1200), &json!(16)]);

    let games = node.elo(&format!("player/{bob}/{RULES}/history")).await;
    let game = &games[0];
    assert_eq!(
        [&game["opponent_id"], &game["result"], &game["elo_before"], &game["elo_after"]],
        [&json!(ann), &json!("loss"), &json!(1200), &json!(1184)]
    );
    let battle = game["battle_id"].as_str().unwrap();
    assert_eq!(node.get(&format!("/api/v1/battles/{battle}")).await.status, 200);
}

#[tokio::test]
async fn who_is_unknown_has_no_rating_and_an_unknown_rule_set_no_players() {
    let node = Node::start().await;
    let guest = node.guest().await;
    for path in [
        format!("player/{guest}"),
        format!("player/{NOBODY}"),
        "player/x".into(),
        format!("player/{guest}/{RULES}/history"),
        "player/x/y%20z/history".into(),
    ] {
        assert_eq!(node.elo(&path).await, json!([]), "{path}");
    }
    for rules in [RULES, "y%20z"] {
        let board = node.elo(&format!("leaderboard/{rules}?limit=0&offset=-3")).await;
        let empty = json!({"data": [], "total": 0, "limit": 50, "offset": 0, "has_more": false});
        assert_eq!(board, empty, "{rules}");
        assert_eq!(node.elo(&format!("statistics/{rules}")).await["total_players"], 0);
    }
    for (path, status, error) in [
        (format!("player/{guest}/{RULES}"), 404, "Player ELO not found"),
        (format!("leaderboard/{RULES}?limit=101"), 400, "Limit cannot exceed 100"),
        ("win-rate/much".into(), 400, "Invalid ELO difference"),
    ] {
        let answer = node.get(&format!("/api/v1/elo/{path}")).await;
        assert_eq!((answer.status.as_u16(), answer.json()), (status, json!({"error": error})));
    }
    assert_eq!(node.elo("win-rate/0").await, json!({"eloDifference": 0, "winRate": 0.5}));
    assert_eq!(node.elo("config").await["initialElo"], 1200);
}

#[tokio::test]
async fn a_player_is_told_why_nobody_is_found_and_when_somebody_fits() {
    let node = Node::start().await;
    let [ann, bob] = fought(&node).await;
    assert_eq!(node.explained(&ann).await["tickets"], json!([]));
    node.joins(&ann).await;
    let mut alone = node.explained(&ann).await["tickets"][0].take();
    assert_eq!(
        [&alone["ruleSetId"], &alone["rating"], &alone["others"], &alone["reason"]],
        [&json!(RULES), &json!(1216), &json!(0), &json!("alone")]
    );
    assert_eq!(alone["fitsInMs"].take(), Value::Null);

    node.joins(&bob).await;
    let apart = node.explained(&ann).await["tickets"][0].take();
    assert_eq!((&apart["others"], &apart["reason"]), (&json!(1), &json!("too_far_apart")));
    let fits = apart["fitsInMs"].as_u64().unwrap();
    assert!((20_000..=32_000).contains(&fits), "a difference of 32 at one point per second: {fits}");
    let told = apart["explanation"].as_str().unwrap();
    for part in ["with a rating of 1216", "One other player", "32 away; match possible in"] {
        assert!(told.contains(part), "{part}: {told}");
    }

    let whom = format!("/api/v1/players/{bob}/blocks/{ann}");
    assert_eq!(node.asked(Method::PUT, &whom).await.status, 200);
    assert_eq!(node.explained(&ann).await["tickets"][0]["reason"], "nobody_allowed");
    let leave = LeaveQueue { session: session(&bob) };
    node.app().cluster.propose(leave, None).await.unwrap();
    assert_eq!(node.explained(&ann).await["tickets"][0]["reason"], "alone");

    let missing = node.get("/api/v1/matchmaking/explain").await;
    missing.is(400, "缺少玩家ID", "PLAYER_ID_MISSING");
    let unknown = node.get(&format!("/api/v1/matchmaking/explain?playerId={NOBODY}")).await;
    unknown.is(404, "玩家不存在", "PLAYER_NOT_FOUND");
}

#[tokio::test]
async fn a_player_blocks_others_and_takes_it_back() {
    let node = Node::start().await;
    let (ann, bob) = (node.guest().await, node.guest().await);
    let list = format!("/api/v1/players/{ann}/blocks");
    let one = format!("{list}/{bob}");
    let blocked = async || node.get(&list).await.json()["data"]["blocked"].take();
    assert_eq!(blocked().await, json!([]));
    for _ in 0..2 {
        let answer = node.asked(Method::PUT, &one).await;
        let data = json!({"playerId": ann, "otherId": bob, "isBlocked": true});
        let expected = json!({"success": true, "message": "已屏蔽该玩家", "data": data});
        assert_eq!((answer.status.as_u16(), answer.json()), (200, expected));
    }
    let listed = blocked().await;
    assert_eq!((&listed[0]["playerId"], &listed[1]), (&json!(bob), &Value::Null));
    assert!(listed[0]["playerName"].is_string(), "{listed}");
    for _ in 0..2 {
        assert_eq!(node.asked(Method::DELETE, &one).await.json()["data"]["isBlocked"], false);
    }
    assert_eq!(blocked().await, json!([]));

    let put = async |other: &str| node.asked(Method::PUT, &format!("{list}/{other}")).await;
    put(&ann).await.is(400, "不能屏蔽自己", "CANNOT_BLOCK_YOURSELF");
    for nobody in [NOBODY, "x"] {
        put(nobody).await.is(404, "对方玩家不存在", "OTHER_PLAYER_NOT_FOUND");
    }
    let nobodys = format!("/api/v1/players/{NOBODY}/blocks/{bob}");
    node.asked(Method::PUT, &nobodys).await.is(404, "玩家不存在", "PLAYER_NOT_FOUND");
    for number in 0..BLOCKS_MAX {
        let mut entropy = [0; 32];
        // Each ID character takes six bits of a byte.
        (entropy[0], entropy[1]) = ((number & 63) as u8, (number >> 6) as u8);
        let whom = PlayerId(NanoId::from_entropy(&entropy));
        let block = BlockPlayer { by: ann.parse().unwrap(), whom, blocked: true };
        node.app().cluster.propose(block, None).await.unwrap();
    }
    put(&bob).await.is(409, "最多只能屏蔽100名玩家", "BLOCKS_FULL");
}

#[tokio::test]
async fn who_needs_a_token_needs_it_for_blocks_and_explanations_too() {
    let node = Node::with(&[("GUEST_AUTH", "token")]).await;
    let ann = node.guest().await;
    for path in [
        format!("/api/v1/players/{ann}/blocks"),
        format!("/api/v1/matchmaking/explain?playerId={ann}"),
    ] {
        let text = "注册用户需要提供访问令牌";
        node.get(&path).await.is(401, text, "TOKEN_REQUIRED_FOR_REGISTERED_USER");
    }
}
