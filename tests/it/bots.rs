//! Bots that a node provides as opponents for players who are waiting alone.

use crate::harness::cluster::Trio;
use crate::harness::{Fighter, Server, eventually};
use crate::metrics::scrape;

#[tokio::test]
async fn who_waits_alone_is_sent_a_bot_that_plays_to_the_end() {
    let server = Server::with("BOTS", "1").env("BOTS_AFTER", "0").start().await;
    // The second player is matched with the same bot.
    for _ in 0..2 {
        let ann = Fighter::new(&server, 0).await;
        ann.join().await;
        ann.matched().await;
        ann.client.ok("ready", &[]).await;
        let asked = ann.wait_until_asked(-1).await;
        ann.attack().await;
        // The turn ends, so the bot has also chosen.
        ann.message_after(asked, "TURN_END").await;
        ann.submit(&ann.surrender()).await;
        ann.client.event("roomClosed").await;
        ann.client.leave().await;
    }
    let sockets = || async { scrape(&server).await.sum("serverv2_sockets", &[]) };
    eventually("an empty server", sockets, |sockets| *sockets < 0.5).await;
}

#[tokio::test]
async fn two_people_are_paired_with_each_other_and_no_bot_comes_between() {
    let trio = Trio::start_with(|_, options| options.env("BOTS", "1").env("BOTS_AFTER", "1")).await;
    let ann = Fighter::new(&trio.nodes[0], 0).await;
    let bob = Fighter::new(&trio.nodes[1], 1).await;
    ann.join().await;
    bob.join().await;
    assert_eq!(ann.matched().await, bob.matched().await);
}
