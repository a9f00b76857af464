//! Exercises the routes for bans and personal data, once successfully and with requests that they reject.

use serde_json::json;

use super::document::{Asked, bare, by, with};
use super::{DELETE, GET, NOBODY, POST, Round};
use crate::tokens::Holder;

const BANS: &str = "/api/v1/bans";

impl Round<'_> {
    /// `token` must be an admin token.
    pub(super) async fn of_bans(&self, token: &str) {
        let bob = &self.bob;
        let form = |body| Asked { token: Some(token), ..with(&body) };
        let whom = json!({"playerId": bob.id, "reason": "x", "seconds": 60});
        self.is(401, POST, BANS, with(&whom)).await;
        self.is(403, POST, BANS, Asked { token: Some(&bob.access), ..with(&whom) }).await;
        self.is(400, POST, BANS, form(json!({}))).await;
        self.is(404, POST, BANS, form(json!({"playerId": NOBODY}))).await;
        self.is(200, POST, BANS, form(whom)).await;
        let one = format!("{BANS}?playerId={}", bob.id);
        let listed = self.is(200, GET, BANS, by(token)).await;
        assert_eq!(listed["data"]["bans"][0]["playerId"], json!(bob.id));
        for (method, path) in [(GET, BANS), (DELETE, &one)] {
            self.is(401, method.clone(), path, bare()).await;
            self.is(400, method, &format!("{BANS}?network=x"), by(token)).await;
        }
        self.is(200, DELETE, &one, by(token)).await;
    }

    pub(super) async fn of_data(&self) {
        let eve = Holder::of(self.server).await;
        let path = format!("/api/v1/players/{}/data", eve.id);
        self.is(200, GET, &path, by(&eve.access)).await;
        for method in [GET, DELETE] {
            self.is(401, method.clone(), &path, bare()).await;
            self.is(403, method.clone(), &path, by(&self.bob.access)).await;
            let nobody = format!("/api/v1/players/{NOBODY}/data");
            self.is(404, method.clone(), &nobody, by(&eve.access)).await;
            self.is(400, method, "/api/v1/players/%FF/data", bare()).await;
        }
        self.is(200, DELETE, &path, by(&eve.access)).await;
    }
}
