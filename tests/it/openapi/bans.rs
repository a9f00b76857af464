//! Exercises the routes for bans and personal data, once successfully and with requests that they reject.

use serde_json::json;

use super::document::{RequestExtras, bare, with_json, with_token};
use super::{DELETE, GET, POST, RouteTester, UNKNOWN_ID};
use crate::tokens::GuestTokens;

const BANS: &str = "/api/v1/bans";

impl RouteTester<'_> {
    /// `token` must be an admin token.
    pub(super) async fn check_bans(&self, token: &str) {
        let bob = &self.bob;
        let as_admin = |body| RequestExtras { token: Some(token), ..with_json(&body) };
        let ban = json!({"playerId": bob.id, "reason": "x", "seconds": 60});
        self.expect_status(401, POST, BANS, with_json(&ban)).await;
        self.expect_status(
            403,
            POST,
            BANS,
            RequestExtras { token: Some(&bob.access), ..with_json(&ban) },
        )
        .await;
        self.expect_status(400, POST, BANS, as_admin(json!({}))).await;
        self.expect_status(404, POST, BANS, as_admin(json!({"playerId": UNKNOWN_ID}))).await;
        self.expect_status(200, POST, BANS, as_admin(ban)).await;
        let ban_path = format!("{BANS}?playerId={}", bob.id);
        let listed = self.expect_status(200, GET, BANS, with_token(token)).await;
        assert_eq!(listed["data"]["bans"][0]["playerId"], json!(bob.id));
        for (method, path) in [(GET, BANS), (DELETE, &ban_path)] {
            self.expect_status(401, method.clone(), path, bare()).await;
            self.expect_status(400, method, &format!("{BANS}?network=x"), with_token(token)).await;
        }
        self.expect_status(200, DELETE, &ban_path, with_token(token)).await;
    }

    pub(super) async fn check_personal_data(&self) {
        let eve = GuestTokens::create(self.server).await;
        let path = format!("/api/v1/players/{}/data", eve.id);
        self.expect_status(200, GET, &path, with_token(&eve.access)).await;
        for method in [GET, DELETE] {
            self.expect_status(401, method.clone(), &path, bare()).await;
            self.expect_status(403, method.clone(), &path, with_token(&self.bob.access)).await;
            let unknown_player = format!("/api/v1/players/{UNKNOWN_ID}/data");
            self.expect_status(404, method.clone(), &unknown_player, with_token(&eve.access)).await;
            self.expect_status(400, method, "/api/v1/players/%FF/data", bare()).await;
        }
        self.expect_status(200, DELETE, &path, with_token(&eve.access)).await;
    }
}
