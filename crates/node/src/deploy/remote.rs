//! Sends the requests of a deployment to a cluster's URLs. The secret goes only to those, so no redirect is followed.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, LOCATION};
use hyper::{Request, Response, StatusCode};
use serverv2_base::system::user::operator;
use serverv2_config::{Secret, TraceSettings};

use super::wire::{MEDIA_TYPE, PATH, USER_HEADER};
use crate::operator::OperatorError;
use crate::outbound::{HttpClient, SendError};

/// Maximum size of an answer.
const ANSWER_BYTES_MAX: usize = 1024 * 1024;

/// Why a request has no answer.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// A node has refused it.
    #[error("{} ({})", .0.message, .0.code)]
    Refused(OperatorError),
    /// The URL or the secret does not lead to a deployment.
    #[error("{0}")]
    Denied(String),
    /// No node has answered. One may have received the request.
    #[error("{0}")]
    Lost(String),
}

/// The URLs of a cluster.
pub struct Remote {
    client: HttpClient,
    urls: Vec<String>,
    /// The index of the URL that is in use.
    current: Cell<usize>,
    secret: Secret,
    timeout: Duration,
}

impl Remote {
    /// `urls` must not be empty. `timeout` applies to each request.
    pub fn new(urls: Vec<String>, secret: Secret, timeout: Duration) -> Self {
        let client = HttpClient::new(TraceSettings::default(), timeout);
        Self { client, urls, current: Cell::new(0), secret, timeout }
    }

    /// Sends an encoded request once. After a failure, the next one goes to the next URL.
    pub async fn send(&self, body: Bytes) -> Result<Bytes, CallError> {
        let url = self.urls[self.current.get()].trim_end_matches('/');
        let answer = match tokio::time::timeout(self.timeout, self.exchange(url, body)).await {
            Ok(Ok(response)) => read(url, response),
            Ok(Err(error)) => Err(CallError::Lost(format!("{url}: {error}"))),
            Err(_) => Err(CallError::Lost(format!(
                "{url} did not answer in time (a slow connection needs a longer --timeout)"
            ))),
        };
        if answer.is_err() {
            self.current.set((self.current.get() + 1) % self.urls.len());
        }
        answer
    }

    async fn exchange(&self, url: &str, body: Bytes) -> Result<Response<Bytes>, SendError> {
        let request = Request::post(format!("{url}{PATH}"))
            .header(AUTHORIZATION, format!("Bearer {}", self.secret.reveal()))
            .header(CONTENT_TYPE, MEDIA_TYPE)
            .header(USER_HEADER, operator())
            .body(Full::new(body))?;
        let (head, body) = self.client.request(request).await?.into_parts();
        let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }
}

/// Interprets a response, which may be that of a proxy or of another program.
fn read(url: &str, response: Response<Bytes>) -> Result<Bytes, CallError> {
    let header = |name| response.headers().get(name).and_then(|it| it.to_str().ok());
    let status = response.status();
    if status.is_success() && header(CONTENT_TYPE) == Some(MEDIA_TYPE) {
        return Ok(response.into_body());
    }
    let error = serde_json::from_slice::<OperatorError>(response.body()).ok();
    let is_passing = status.is_server_error()
        || matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
    let advice = match (status, error) {
        (StatusCode::BAD_REQUEST | StatusCode::CONFLICT, Some(error)) => {
            return Err(CallError::Refused(error));
        }
        (_, Some(error)) if error.retryable => return Err(CallError::Refused(error)),
        _ if is_passing => return Err(CallError::Lost(format!("{url} answered {status}"))),
        (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, Some(error)) => error.message,
        (StatusCode::PAYLOAD_TOO_LARGE, _) => "let the proxy pass bodies of 1 MiB".to_owned(),
        _ if status.is_redirection() => format!(
            "the secret is not sent after a redirect. If you trust {}, pass its server as --url",
            header(LOCATION).unwrap_or("its target")
        ),
        _ => format!("check the URL, and that all nodes have DEPLOY_SECRET and serve {PATH}"),
    };
    Err(CallError::Denied(format!("{url} answered {status}: {advice}")))
}
