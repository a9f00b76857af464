//! Bots that a node provides as opponents for players who are waiting alone.

use crate::harness::cluster::TestCluster;
use crate::harness::{ClientBuilder, Http, Server, TestPlayer, team};
use crate::metrics::wait_for_metric;

#[tokio::test]
async fn lone_player_is_matched_with_a_bot_that_plays_to_the_end() {
    let server = Server::with("BOTS", "1").env("BOTS_AFTER", "0").start().await;
    // The second player is matched with the same bot.
    for _ in 0..2 {
        let ann = TestPlayer::new(&server, 0).await;
        ann.join().await;
        ann.matched().await;
        ann.client.ok("ready", &[]).await;
        let prompt = ann.wait_for_prompt(-1).await;
        ann.attack().await;
        // The turn ends, so the bot has also chosen.
        ann.message_after(prompt, "TURN_END").await;
        ann.submit(&ann.surrender()).await;
        ann.client.event("roomClosed").await;
        ann.client.leave().await;
    }
    wait_for_metric(&server, "serverv2_sockets", &[], 0).await;
}

#[tokio::test]
async fn two_players_are_matched_with_each_other_not_with_bots() {
    let cluster =
        TestCluster::start_with(|_, options| options.env("BOTS", "1").env("BOTS_AFTER", "30"))
            .await;
    let ann = TestPlayer::new(&cluster.nodes[0], 0).await;
    let bob = TestPlayer::new(&cluster.nodes[1], 1).await;
    ann.join().await;
    bob.join().await;
    assert_eq!(ann.matched().await, bob.matched().await);
}

#[tokio::test]
async fn bot_plays_under_its_name_when_guests_need_tokens() {
    let options = Server::with("BOTS", "1").env("BOTS_AFTER", "0").env("GUEST_AUTH", "token");
    let server = options.start().await;
    let guest = Http::post(&server, "/api/v1/auth/create-guest").send().await.json();
    let id = guest["data"]["playerId"].as_str().expect("an id").to_owned();
    let token = guest["data"]["auth"]["accessToken"].as_str().expect("a token");
    let session = "tab".to_owned();
    let builder = ClientBuilder::player(&server, &id).session(&session).token(token);
    let client = builder.open().await;
    let ann = TestPlayer { team: team::player_schema(0, &id), id, session, client };
    ann.join().await;
    let found = ann.client.event("matchSuccess").await;
    assert_eq!(found.arg()["data"]["opponent"]["name"], "Mira (bot)");
    ann.client.ok("ready", &[]).await;
    ann.wait_for_prompt(-1).await;
    ann.submit(&ann.surrender()).await;
    ann.client.event("roomClosed").await;
    ann.client.leave().await;
}

#[tokio::test]
async fn bot_plays_on_after_a_crash() {
    let mut server = Server::with("BOTS", "1").env("BOTS_AFTER", "0").start().await;
    let mut ann = TestPlayer::new(&server, 0).await;
    ann.join().await;
    ann.matched().await;
    ann.client.ok("ready", &[]).await;
    let prompt = ann.wait_for_prompt(-1).await;
    server.kill9();
    server.restart().await;
    ann.reconnect(&server).await;
    ann.client.resume().await;
    ann.attack().await;
    ann.message_after(prompt, "TURN_END").await;
}
