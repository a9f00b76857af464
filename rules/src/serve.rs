//! Calls the export `serve`, through which a boardgame.io game runs its matches. Each call carries the match's state, so
//! a runner keeps nothing of it.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::battle_handle::{BattleHandle, RulesContext};
use crate::call::{CaughtException, Reply, RulesError, RulesOutput};

#[derive(Serialize)]
struct Request<'a, C> {
    op: &'static str,
    call: &'a C,
}

#[derive(Deserialize)]
struct Served<A> {
    served: A,
    log: Vec<String>,
    #[serde(default)]
    caught: Vec<CaughtException>,
}

impl<A: DeserializeOwned> Reply for Served<A> {}

impl BattleHandle {
    /// Makes one call of `serve`. With `may_load`, a slow call is not interrupted for the sake of others.
    pub fn serve<A: DeserializeOwned>(
        mut self,
        call: &impl Serialize,
        may_load: bool,
        context: &RulesContext<'_>,
    ) -> Result<(A, RulesOutput), RulesError> {
        let Served { served, log, caught } =
            self.send_tentatively(&Request { op: "serve", call }, may_load, context)?;
        Ok((served, RulesOutput { log, caught }))
    }
}
