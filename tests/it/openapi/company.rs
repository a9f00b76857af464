//! Exercises the rating, block and matchmaking routes: each with a successful request and with its error responses.

use serde_json::json;

use super::document::{bare, by};
use super::{DELETE, GET, NOBODY, PUT, Round};
use crate::harness::Server;
use crate::ratings::CASUAL;

impl Round<'_> {
    pub(super) async fn of_company(&self) {
        let (ann, bob) = (&self.ann, &self.bob);
        let all = format!("/api/v1/players/{}/blocks", ann.id);
        let explain = format!("/api/v1/matchmaking/explain?playerId={}", ann.id);
        for path in [&all, &explain] {
            self.is(200, GET, path, by(&ann.access)).await;
            self.is(401, GET, path, bare()).await;
            self.is(403, GET, path, by(&bob.access)).await;
        }
        self.is(400, GET, "/api/v1/matchmaking/explain", bare()).await;
        let nobody = format!("/api/v1/matchmaking/explain?playerId={NOBODY}");
        self.is(404, GET, &nobody, bare()).await;
        self.is(400, GET, "/api/v1/players/%FF/blocks", bare()).await;
        self.is(404, GET, &format!("/api/v1/players/{NOBODY}/blocks"), bare()).await;

        let one = format!("{all}/{}", bob.id);
        self.is(200, PUT, &one, by(&ann.access)).await;
        let listed = self.is(200, GET, &all, by(&ann.access)).await;
        assert_eq!(listed["data"]["blocked"][0]["playerId"], json!(bob.id));
        self.is(200, DELETE, &one, by(&ann.access)).await;
        for method in [PUT, DELETE] {
            self.is(401, method.clone(), &one, bare()).await;
            self.is(403, method.clone(), &one, by(&bob.access)).await;
            self.is(404, method.clone(), &format!("{all}/x"), by(&ann.access)).await;
            self.is(400, method, &format!("{all}/%FF"), by(&ann.access)).await;
        }
        self.is(400, PUT, &format!("{all}/{}", ann.id), by(&ann.access)).await;
    }

    /// Exercises the rating routes on a server where the given player's battle has just ended.
    pub(super) async fn of_ratings(&self, server: &Server, player: &str) {
        let is = async |status: u16, path: &str| {
            let path = format!("/api/v1/elo/{path}");
            let answer = self.document.ask(server, GET, &path, bare()).await;
            assert_eq!(answer.status, status, "{path}: {answer:?}");
        };
        for path in [
            format!("player/{player}"),
            format!("player/{player}/{CASUAL}"),
            format!("player/{player}/{CASUAL}/history"),
            format!("leaderboard/{CASUAL}?limit=100&offset=0"),
            format!("statistics/{CASUAL}"),
            format!("predict/{player}/{NOBODY}/{CASUAL}"),
            "config".into(),
            "win-rate/-100".into(),
        ] {
            is(200, &path).await;
        }
        is(404, &format!("player/{player}/unheard")).await;
        for path in [
            format!("leaderboard/{CASUAL}?limit=101"),
            format!("player/{player}/{CASUAL}/history?limit=101"),
            "win-rate/x".into(),
            "leaderboard/%FF".into(),
            "statistics/%FF".into(),
            "player/%FF".into(),
        ] {
            is(400, &path).await;
        }
    }
}
