//! Exercises the rating, block and matchmaking routes: each with a successful request and with its error responses.

use serde_json::json;

use super::document::{bare, with_token};
use super::{DELETE, GET, PUT, RouteTester, UNKNOWN_ID};
use crate::harness::Server;
use crate::ratings::CASUAL;

impl RouteTester<'_> {
    pub(super) async fn check_matchmaking_routes(&self) {
        let (ann, bob) = (&self.ann, &self.bob);
        let blocks_path = format!("/api/v1/players/{}/blocks", ann.id);
        let explain = format!("/api/v1/matchmaking/explain?playerId={}", ann.id);
        let games = format!("/api/v1/players/{}/correspondence", ann.id);
        for path in [&blocks_path, &explain, &games] {
            self.expect_status(200, GET, path, with_token(&ann.access)).await;
            self.expect_status(401, GET, path, bare()).await;
            self.expect_status(403, GET, path, with_token(&bob.access)).await;
        }
        self.expect_status(400, GET, "/api/v1/matchmaking/explain", bare()).await;
        let unknown_player = format!("/api/v1/matchmaking/explain?playerId={UNKNOWN_ID}");
        self.expect_status(404, GET, &unknown_player, bare()).await;
        self.expect_status(400, GET, "/api/v1/players/%FF/blocks", bare()).await;
        self.expect_status(404, GET, &format!("/api/v1/players/{UNKNOWN_ID}/blocks"), bare()).await;

        let block_path = format!("{blocks_path}/{}", bob.id);
        self.expect_status(200, PUT, &block_path, with_token(&ann.access)).await;
        let listed = self.expect_status(200, GET, &blocks_path, with_token(&ann.access)).await;
        assert_eq!(listed["data"]["blocked"][0]["playerId"], json!(bob.id));
        self.expect_status(200, DELETE, &block_path, with_token(&ann.access)).await;
        for method in [PUT, DELETE] {
            self.expect_status(401, method.clone(), &block_path, bare()).await;
            self.expect_status(403, method.clone(), &block_path, with_token(&bob.access)).await;
            self.expect_status(
                404,
                method.clone(),
                &format!("{blocks_path}/x"),
                with_token(&ann.access),
            )
            .await;
            self.expect_status(400, method, &format!("{blocks_path}/%FF"), with_token(&ann.access))
                .await;
        }
        self.expect_status(400, PUT, &format!("{blocks_path}/{}", ann.id), with_token(&ann.access))
            .await;
    }

    /// Exercises the rating routes on a server where the given player's battle has just ended.
    pub(super) async fn check_rating_routes(&self, server: &Server, player: &str) {
        let expect_status = async |status: u16, path: &str| {
            let path = format!("/api/v1/elo/{path}");
            let response = self.document.send_and_validate(server, GET, &path, bare()).await;
            assert_eq!(response.status, status, "{path}: {response:?}");
        };
        for path in [
            format!("player/{player}"),
            format!("player/{player}/{CASUAL}"),
            format!("player/{player}/{CASUAL}/history"),
            format!("leaderboard/{CASUAL}?limit=100&offset=0"),
            format!("statistics/{CASUAL}"),
            format!("predict/{player}/{UNKNOWN_ID}/{CASUAL}"),
            "config".into(),
            "win-rate/-100".into(),
        ] {
            expect_status(200, &path).await;
        }
        expect_status(404, &format!("player/{player}/unheard")).await;
        for path in [
            format!("leaderboard/{CASUAL}?limit=101"),
            format!("player/{player}/{CASUAL}/history?limit=101"),
            "win-rate/x".into(),
            "leaderboard/%FF".into(),
            "statistics/%FF".into(),
            "player/%FF".into(),
        ] {
            expect_status(400, &path).await;
        }
    }
}
