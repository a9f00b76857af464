//! The body and headers of a webhook, as the Standard Webhooks specification defines them.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hmac::{Hmac, KeyInit as _, Mac as _};
use http_body_util::Full;
use hyper::header::{CONTENT_TYPE, USER_AGENT};
use hyper::{Request, Uri};
use serde_json::json;
use serverv2_base::system::random::wall_ms;
use serverv2_base::text::secret::hide;
use serverv2_base::text::time::iso_timestamp;
use serverv2_config::{TraceSettings, WebhookSettings};
use serverv2_gateway::sockets::correspondence::CorrespondenceResult;
use serverv2_machine::{PlayerId, Records, Webhook, WebhookEvent, external_id};
use sha2::Sha256;

use crate::outbound::{HttpClient, SendError};

/// Time that the receiver has for its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Returns an event's JSON. It holds only what every spectator may know, and the players' external ids.
pub(super) fn body(records: &dyn Records, webhook: &Webhook) -> String {
    let player = |id: PlayerId| json!({"id": id, "externalId": external_id(records, id)});
    let mut data = json!({
        "roomId": webhook.room,
        "ruleSetId": webhook.rule_set,
        "isCorrespondence": webhook.is_correspondence,
        "players": webhook.players.clone().map(player),
    });
    let kind = match &webhook.event {
        WebhookEvent::Started => "battle.started",
        WebhookEvent::Turn(seat, deadline) => {
            data["player"] = player(webhook.players[*seat]);
            data["deadline"] = json!(deadline.map(iso_timestamp));
            "turn.started"
        }
        WebhookEvent::Ended(result) => {
            let result = CorrespondenceResult::new(&webhook.players, result, webhook.wall);
            data["winner"] = json!(result.winner_id.map(player));
            data["reason"] = result.reason.into();
            data["isAborted"] = result.is_aborted.into();
            "battle.ended"
        }
    };
    json!({"type": kind, "timestamp": iso_timestamp(webhook.wall), "data": data}).to_string()
}

/// The operator's endpoint.
pub(super) struct Receiver {
    url: Uri,
    keys: Vec<Hmac<Sha256>>,
    client: HttpClient,
}

impl Receiver {
    pub(super) fn new(settings: &WebhookSettings) -> Option<Self> {
        let keys = settings.keys().filter_map(|key| Hmac::new_from_slice(&key).ok()).collect();
        let url = settings.url.as_ref()?.reveal().parse().ok()?;
        Some(Self { url, keys, client: HttpClient::new(TraceSettings::default()) })
    }

    /// Sends one request. The error has no part of the URL, because some services put the token into the host name.
    pub(super) async fn send(&self, id: &str, body: String) -> Result<(), String> {
        let sent = self.post(id, body).await;
        // Certificate errors quote the host.
        sent.map_err(|error| hide(&error.to_string(), self.url.host()))
    }

    async fn post(&self, id: &str, body: String) -> Result<(), SendError> {
        let timestamp = wall_ms() / 1_000;
        let signed = format!("{id}.{timestamp}.{body}");
        let sign = |key: &Hmac<Sha256>| {
            let signature = key.clone().chain_update(&signed).finalize().into_bytes();
            format!("v1,{}", BASE64_STANDARD.encode(signature))
        };
        let request = Request::post(&self.url)
            .header(CONTENT_TYPE, "application/json")
            .header(USER_AGENT, concat!("ServerV2/", env!("CARGO_PKG_VERSION")))
            .header("webhook-id", id)
            .header("webhook-timestamp", timestamp)
            .header("webhook-signature", self.keys.iter().map(sign).collect::<Vec<_>>().join(" "))
            .body(Full::from(body))?;
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, self.client.send(request)).await;
        let seconds = RESPONSE_TIMEOUT.as_secs();
        let status = response.map_err(|_| format!("no response within {seconds} s"))??.status();
        if status.is_success() { Ok(()) } else { Err(format!("the response was {status}").into()) }
    }
}
