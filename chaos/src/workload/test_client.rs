//! An actor's client. It records each request in the history before sending it, and records its outcome afterwards.

use std::net::Ipv4Addr;
use std::time::Duration;

use rand::RngExt as _;
use rand::distr::{Alphanumeric, SampleString as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::WorkloadContext;
use crate::client::{
    AckResult, ConnectError, ConnectOptions, HttpRequest, HttpResponse, NpmClient, RequestError,
    SocketClient,
};
use crate::record::{ActorId, Call, HistoryLine, OpId, OutcomeClass};

/// Timeout for an HTTP request, after which its outcome is unknown.
pub(crate) const HTTP_TIMEOUT: Duration = Duration::from_secs(7);
/// Timeout for a Socket.IO ack. The server always responds within 5 s.
pub(crate) const ACK_TIMEOUT: Duration = Duration::from_secs(7);
/// The same in scripted games, where a node waits up to 10 s for a battle's owner.
const SCRIPTED_ACK_TIMEOUT: Duration = Duration::from_secs(12);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// Range of the delay before a retry.
const RETRY_DELAY_MS: std::ops::Range<u64> = 40..200;
/// Maximum number of attempts per request.
const ATTEMPTS_MAX: usize = 60;
const REQUEST_ID_LEN: usize = 32;

/// Result of an operation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OpResult {
    pub(crate) class: OutcomeClass,
    pub(crate) code: String,
    pub(crate) out: Value,
}

impl OpResult {
    fn new(class: OutcomeClass, code: impl Into<String>, out: Value) -> Self {
        Self { class, code: code.into(), out }
    }

    pub(crate) fn ok(out: Value) -> Self {
        Self::new(OutcomeClass::Ok, "", out)
    }

    pub(crate) fn fail(code: impl Into<String>) -> Self {
        Self::new(OutcomeClass::Fail, code, Value::Null)
    }

    pub(crate) fn unknown(code: impl Into<String>) -> Self {
        Self::new(OutcomeClass::Unknown, code, Value::Null)
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.class == OutcomeClass::Ok
    }
}

/// Credentials of a created guest.
#[derive(Clone, Debug)]
pub(crate) struct Guest {
    pub(crate) player: String,
    pub(crate) access_token: String,
    pub(crate) refresh_token: String,
}

/// The client of one actor.
pub(crate) struct TestClient {
    pub(crate) context: WorkloadContext,
    pub(crate) actor: ActorId,
    pub(crate) rng: ChaCha8Rng,
    /// Source IP address that only this actor uses.
    pub(crate) from: Ipv4Addr,
    /// The official Socket.IO client, if the actor uses it.
    pub(crate) npm_client: Option<NpmClient>,
    /// Number of the team that the actor queues with.
    pub(crate) team: usize,
    /// The rule set that the actor requests. `None` for a legacy client.
    pub(crate) rule_set: Option<&'static str>,
}

impl TestClient {
    pub(crate) fn new(context: &WorkloadContext, actor: ActorId) -> Self {
        let [_, _, high, low] = actor.to_be_bytes();
        let from = Ipv4Addr::new(127, 1, high, low);
        let (rng, team) = (context.rng(actor), actor as usize);
        Self { context: context.clone(), actor, rng, from, npm_client: None, team, rule_set: None }
    }

    /// Whether the actor uses the extended protocol. In runs with Rounds, three in four do.
    pub(crate) fn is_extended(&self) -> bool {
        self.context.cluster.spec.has_rounds() && self.actor % 4 != 1
    }

    /// Returns a random node.
    pub(crate) fn random_node(&mut self) -> usize {
        self.rng.random_range(0..self.context.cluster.size())
    }

    /// Returns a random node other than the given one, if there is another.
    pub(crate) fn other_node(&mut self, excluded: usize) -> usize {
        let size = self.context.cluster.size();
        if size < 2 { excluded } else { (excluded + self.rng.random_range(1..size)) % size }
    }

    /// Generates a request id.
    pub(crate) fn new_request_id(&mut self) -> String {
        Alphanumeric.sample_string(&mut self.rng, REQUEST_ID_LEN)
    }

    pub(crate) fn with_probability(&mut self, probability: f64) -> bool {
        self.rng.random_bool(probability)
    }

    /// Sleeps for a random think time.
    pub(crate) async fn think(&mut self, ms: std::ops::Range<u64>) {
        let pause = Duration::from_millis(self.rng.random_range(ms));
        self.context.sleep(pause).await;
    }

    pub(crate) fn invoke(&self, node: usize, call: Call) -> OpId {
        self.context.history.invoke(self.actor, node, call)
    }

    pub(crate) fn record_return(&self, op: OpId, result: &OpResult) {
        let OpResult { class, code, out } = result.clone();
        self.context.history.write(|t| HistoryLine::Return { t, op, class, code, out });
    }

    /// Sends an HTTP request. `read` interprets every response except 5xx and 429.
    pub(crate) async fn http(
        &self,
        node: usize,
        call: Call,
        http: HttpRequest,
        read: impl Fn(&HttpResponse) -> OpResult,
    ) -> OpResult {
        let op = self.invoke(node, call);
        let result = match http.from(self.from).send(HTTP_TIMEOUT).await {
            Err(RequestError::NotSent(reason)) => OpResult::fail(format!("unsent: {reason}")),
            Err(RequestError::NoResponse(reason)) => OpResult::unknown(format!("lost: {reason}")),
            Ok(response) if response.status >= 500 => OpResult::unknown(code_of(&response)),
            Ok(response) if response.status == 429 => OpResult::fail(code_of(&response)),
            Ok(response) => read(&response),
        };
        self.record_return(op, &result);
        result
    }

    /// Emits a Socket.IO event. `read` converts the ack's data into the recorded output.
    pub(crate) async fn emit(
        &self,
        socket: &SocketClient,
        node: usize,
        call: Call,
        (event, payload): (&str, Option<&Value>),
        read: impl Fn(&Value) -> Value,
    ) -> OpResult {
        let mut options = call.request().map(|request| json!({ "requestId": request }));
        // A choice in Rounds contains its prompt, so a retry names the same one.
        if let Some((options, prompt)) =
            options.as_mut().zip(payload.and_then(|it| it.get("prompt")))
        {
            options["prompt"] = prompt.clone();
        }
        let is_scripted = !self.context.cluster.spec.games.is_empty();
        let timeout = if is_scripted { SCRIPTED_ACK_TIMEOUT } else { ACK_TIMEOUT };
        let args: Vec<&Value> = payload.into_iter().chain(options.as_ref()).collect();
        let op = self.invoke(node, call);
        let result = match socket.emit_with_ack(event, &args, timeout).await {
            AckResult::Success(data) => OpResult::ok(read(&data)),
            AckResult::NoAck(reason) => OpResult::unknown(format!("lost: {reason}")),
            AckResult::Error { code, details } if is_unknown_outcome(&code, &details) => {
                OpResult::unknown(format!("{code}: {details}"))
            }
            AckResult::Error { code, details } => OpResult::fail(format!("{code}: {details}")),
        };
        self.record_return(op, &result);
        result
    }

    /// Connects a socket and records the outcome.
    pub(crate) async fn connect(
        &self,
        node: usize,
        call: Call,
        options: &ConnectOptions,
        on_rejected: impl Fn(&str) -> OpResult,
    ) -> (OpResult, Option<SocketClient>) {
        let op = self.invoke(node, call);
        let (result, socket) = match SocketClient::connect(options, CONNECT_TIMEOUT).await {
            Ok(socket) => (OpResult::ok(json!({ "socket": socket.id() })), Some(socket)),
            Err(ConnectError::Rejected(text)) => (on_rejected(&text), None),
            Err(ConnectError::Lost(reason)) => (OpResult::unknown(format!("lost: {reason}")), None),
        };
        self.record_return(op, &result);
        (result, socket)
    }

    /// Creates a guest, retrying on other nodes with the same request id.
    pub(crate) async fn create_guest(&mut self) -> Option<Guest> {
        let (request, mut node) = (self.new_request_id(), self.random_node());
        for _ in 0..ATTEMPTS_MAX {
            let created = self.try_create_guest(node, Some(request.clone())).await;
            if let Some(guest) = created {
                // A repeated request must return the same guest.
                if self.with_probability(0.2) {
                    let other = self.other_node(node);
                    self.try_create_guest(other, Some(request)).await;
                }
                return Some(guest);
            }
            if self.context.is_stopping() {
                return None;
            }
            self.think(RETRY_DELAY_MS).await;
            node = self.other_node(node);
        }
        None
    }

    /// Makes one attempt to create a guest.
    pub(crate) async fn try_create_guest(
        &self,
        node: usize,
        request: Option<String>,
    ) -> Option<Guest> {
        let address = self.context.cluster.address(node);
        let http =
            HttpRequest::post(address, "/api/v1/auth/create-guest").request(request.as_deref());
        let created = parking_lot::Mutex::new(None);
        let read = |response: &HttpResponse| {
            let data = &response.body["data"];
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            if response.status != 200 {
                return OpResult::fail(code_of(response));
            }
            let guest = Guest {
                player: text(&data["playerId"]),
                access_token: text(&data["auth"]["accessToken"]),
                refresh_token: text(&data["auth"]["refreshToken"]),
            };
            let out = json!({ "player": guest.player });
            *created.lock() = Some(guest);
            OpResult::ok(out)
        };
        self.http(node, Call::Guest { request }, http, read).await;
        created.into_inner()
    }

    /// Sleeps before a retry.
    pub(crate) async fn back_off(&mut self) {
        self.think(RETRY_DELAY_MS).await;
    }
}

/// Returns a response's status, followed by the error code in its body if there is one.
pub(crate) fn code_of(response: &HttpResponse) -> String {
    let code = response.body["code"].as_str();
    code.map_or_else(|| response.status.to_string(), |code| format!("{} {code}", response.status))
}

/// Whether the error means that the outcome is unknown and a retry is safe.
fn is_unknown_outcome(code: &str, details: &str) -> bool {
    /// For private rooms the details are human-readable text, so match on the code.
    const PRIVATE_ROOM_UNKNOWN_CODE: &str = "INTERNAL_ERROR";
    const UNKNOWN_OUTCOME_DETAILS: [&str; 3] = [
        "BATTLE_OWNER_TEMP_UNAVAILABLE",
        "CLUSTER_UNAVAILABLE",
        "Failed to add to matchmaking queue",
    ];
    code == PRIVATE_ROOM_UNKNOWN_CODE || UNKNOWN_OUTCOME_DETAILS.contains(&details)
}
