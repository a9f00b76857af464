//! Sends verification emails (docs/protocol §9).
//!
//! With the `console` provider, an email is only logged, for development. With `smtp`, it is sent to an SMTP relay
//! (`relay`). At most [`SENDING_MAX`] emails are in flight at once. Each fails if it is not delivered within
//! [`TIMEOUT`], which includes the time spent queued.
//!
//! A relay may reject an email temporarily, for example for greylisting. The request then succeeds, and the email is
//! retried for as long as its code is valid.
//!
//! A password is only sent over TLS, except to localhost, because an attacker on the path could otherwise strip the
//! relay's STARTTLS offer and read it. Without a password, TLS is used if the relay offers it.
//!
//! Errors never include the recipient. The relay's reply text may quote the email address, so it is discarded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mail_builder::MessageBuilder;
use parking_lot::Mutex;
use serverv2_base::language::Language;
use serverv2_base::system::random;
use serverv2_config::addresses::mail::{domain_of, is_address};
use serverv2_config::{MailProvider, MailSettings};
use serverv2_machine::{Email, NanoId, Purpose};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

pub(crate) use self::game::Game;
use self::message::EmailContent;
use self::relay::{Envelope, SmtpRelay, SmtpStep};
use crate::history::History;

mod game;
mod greeting;
mod message;
mod relay;
#[cfg(test)]
mod tests;

/// Maximum number of emails in flight. Further ones wait.
const SENDING_MAX: usize = 16;
/// Timeout for sending an email. The player is waiting for the response.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Delays between retries of a temporarily rejected email. Their total is within the lifetime of its code.
const RETRY_DELAYS: [Duration; 5] = [
    Duration::from_secs(15),
    Duration::from_secs(30),
    Duration::from_secs(60),
    Duration::from_secs(120),
    Duration::from_secs(240),
];
/// Maximum number of emails waiting for a retry. Further ones fail.
const RETRYING_MAX: usize = 256;

/// Error returned when an email is not sent. After a timeout, it may have been sent anyway.
#[derive(Debug, thiserror::Error)]
pub enum MailError {
    /// The email address is not valid in an SMTP envelope.
    #[error("invalid recipient email address")]
    Address,
    /// There is no provider, or a test email was requested with the `console` provider.
    #[error("no SMTP relay is in use")]
    NoRelay,
    /// The message cannot be built.
    #[error("cannot build the message: {0}")]
    Message(#[from] std::io::Error),
    /// Sending timed out.
    #[error("the SMTP relay did not respond within {TIMEOUT:?}")]
    TimedOut,
    /// The relay rejected a command.
    #[error("the SMTP relay rejected {} with code {code}", step.description())]
    Rejected {
        /// The step that was rejected.
        step: SmtpStep,
        /// The SMTP reply code.
        code: String,
        /// Whether the rejection is temporary.
        is_temporary: bool,
    },
    /// The relay is unreachable, or the connection failed.
    #[error("cannot use the SMTP relay: {0}")]
    Relay(String),
}

/// Error returned for invalid email settings.
#[derive(Debug, thiserror::Error)]
pub enum MailSetupError {
    /// The sender's email address is invalid.
    #[error("EMAIL_FROM is not a valid email address: {0}")]
    From(String),
    /// TLS cannot be set up.
    #[error("cannot set up TLS for the SMTP relay: {0}")]
    Tls(#[from] tokio_rustls::rustls::Error),
    /// The CA file cannot be used.
    #[error("SMTP_CA_FILE {0}")]
    CaFile(serverv2_base::certificates::CertificateError),
}

/// Sends emails.
pub struct Mailer {
    from: String,
    /// The envelope's sender, to which bounces go. They quote the code, so it is empty unless the operator has set one.
    return_path: String,
    from_name: Option<String>,
    transport: MailTransport,
    permits: Arc<Semaphore>,
    timeout: Duration,
    /// Id of the email awaiting a retry, by recipient. An email with a newer code replaces it.
    retrying: Arc<Mutex<BTreeMap<Email, NanoId>>>,
    retry_delays: &'static [Duration],
    /// Receives the failed deliveries.
    history: Arc<History>,
}

enum MailTransport {
    None,
    Console,
    Smtp(Arc<SmtpRelay>),
}

impl Mailer {
    /// Creates a mailer for the configured provider, without connecting.
    pub fn new(settings: &MailSettings) -> Result<Self, MailSetupError> {
        if !is_address(&settings.from) {
            return Err(MailSetupError::From(settings.from.clone()));
        }
        let transport = match (settings.provider, &settings.smtp_host) {
            (MailProvider::Smtp, Some(host)) => {
                MailTransport::Smtp(Arc::new(SmtpRelay::new(settings, host)?))
            }
            (MailProvider::Console, _) => MailTransport::Console,
            // Settings validation rejects SMTP without a host.
            (MailProvider::None | MailProvider::Smtp, _) => MailTransport::None,
        };
        Ok(Self {
            from: settings.from.clone(),
            return_path: if settings.has_default_from {
                String::new()
            } else {
                settings.from.clone()
            },
            from_name: settings.from_name.clone(),
            transport,
            permits: Arc::new(Semaphore::new(SENDING_MAX)),
            timeout: TIMEOUT,
            retrying: Arc::default(),
            retry_delays: &RETRY_DELAYS,
            history: Arc::default(),
        })
    }

    /// Remembers in the data directory that the relay has TLS, once it has.
    pub(crate) fn remember_tls(&self) {
        if let MailTransport::Smtp(relay) = &self.transport {
            relay.tls_memory.allow_writing();
        }
    }

    /// Records failed deliveries in this history.
    pub(crate) fn with_history(self, history: Arc<History>) -> Self {
        Self { history, ..self }
    }

    /// Returns whether there is a provider.
    pub(crate) fn is_configured(&self) -> bool {
        !matches!(self.transport, MailTransport::None)
    }

    /// Sends an email that only tests the settings. It is not retried.
    pub async fn send_test(&self, to: &str) -> Result<(), MailError> {
        let MailTransport::Smtp(relay) = &self.transport else { return Err(MailError::NoRelay) };
        let text = "This server can send email.";
        let content = EmailContent {
            subject: "ServerV2 test email".into(),
            text: text.into(),
            html: text.into(),
        };
        self.delivery(relay, self.from_name.as_deref().unwrap_or("ServerV2"), to, content)?
            .attempt()
            .await
    }

    fn delivery(
        &self,
        relay: &Arc<SmtpRelay>,
        from_name: &str,
        to: &str,
        content: EmailContent,
    ) -> Result<MailDelivery, MailError> {
        if !is_address(to) {
            return Err(MailError::Address);
        }
        let message = MessageBuilder::new()
            .from((from_name, self.from.as_str()))
            .to(to)
            .subject(content.subject)
            .message_id(format!("{}@{}", random::nano_id(), domain_of(&self.from)))
            .text_body(content.text)
            .html_body(content.html)
            .write_to_vec()?;
        Ok(MailDelivery {
            relay: relay.clone(),
            permits: self.permits.clone(),
            timeout: self.timeout,
            history: self.history.clone(),
            envelope: Envelope { from: self.return_path.clone(), to: to.to_owned(), message },
        })
    }

    /// Sends a verification code. `player_name` is used in the salutation.
    pub(crate) async fn send_code(
        &self,
        game: &Game,
        to: &Email,
        code: &str,
        purpose: Purpose,
        player_name: Option<&str>,
        language: Language,
    ) -> Result<(), MailError> {
        let game = self.from_name.clone().unwrap_or_else(|| game.name(&self.from));
        let content = message::code_email(&game, code, purpose, player_name, language);
        let relay = match &self.transport {
            MailTransport::Smtp(relay) => relay,
            MailTransport::None => return Err(MailError::NoRelay),
            MailTransport::Console => {
                tracing::info!(
                    mail.to = to.as_str(),
                    mail.subject = content.subject,
                    mail.text = content.text,
                    "email not sent because EMAIL_PROVIDER is console"
                );
                return Ok(());
            }
        };
        let delivery = self.delivery(relay, &game, to.as_str(), content)?;
        self.retrying.lock().remove(to);
        match delivery.attempt().await {
            Err(error) if error.is_retryable() => {
                let id = random::nano_id();
                {
                    let mut retrying = self.retrying.lock();
                    if retrying.len() >= RETRYING_MAX {
                        return Err(error);
                    }
                    retrying.insert(to.clone(), id);
                }
                let (retrying, to) = (self.retrying.clone(), to.clone());
                tokio::spawn(delivery.retry(self.retry_delays, move |is_done| {
                    let mut retrying = retrying.lock();
                    let is_newest = retrying.get(&to) == Some(&id);
                    if is_done && is_newest {
                        retrying.remove(&to);
                    }
                    is_newest
                }));
                Ok(())
            }
            done => done,
        }
    }
}

/// An email being delivered to the SMTP relay.
struct MailDelivery {
    relay: Arc<SmtpRelay>,
    permits: Arc<Semaphore>,
    timeout: Duration,
    history: Arc<History>,
    envelope: Envelope,
}

impl MailDelivery {
    async fn attempt(&self) -> Result<(), MailError> {
        let sending = async {
            let _permit = self.permits.acquire().await;
            self.relay.send(&self.envelope).await
        };
        let sent = timeout(self.timeout, sending).await.unwrap_or(Err(MailError::TimedOut));
        sent.inspect_err(|error| self.history.delivery_failed("an email", error))
    }

    /// Retries after each of these delays. `is_current` returns whether the email is still the newest for its
    /// recipient, and is called with `true` when retrying ends.
    async fn retry(self, delays: &[Duration], is_current: impl Fn(bool) -> bool) {
        let mut last = None;
        for delay in delays {
            sleep(*delay).await;
            if !is_current(false) {
                return;
            }
            match self.attempt().await {
                Err(error) if error.is_retryable() => last = Some(error),
                Err(error) => {
                    last = Some(error);
                    break;
                }
                Ok(()) => {
                    last = None;
                    break;
                }
            }
        }
        is_current(true);
        if let Some(error) = last {
            tracing::info!(%error, "failed to deliver an email that was temporarily rejected");
        }
    }
}

impl MailError {
    /// Returns what an operator should do about this error.
    pub fn advice(&self) -> &'static str {
        match self {
            Self::NoRelay => "set SMTP_HOST, and EMAIL_PROVIDER=smtp",
            Self::Address | Self::Message(_) => "give an address such as ann@example.com",
            Self::TimedOut | Self::Relay(_) => {
                "check SMTP_HOST, SMTP_PORT and SMTP_SECURE, and that no firewall blocks the port"
            }
            Self::Rejected { is_temporary: true, .. } => {
                "the rejection is temporary: try again in a few minutes"
            }
            Self::Rejected { step, .. } => match step {
                SmtpStep::Greeting => "set SMTP_HELO_NAME to a name that resolves in DNS",
                SmtpStep::Login => "check SMTP_USER and SMTP_PASS",
                SmtpStep::Sender | SmtpStep::Message => {
                    "verify EMAIL_FROM or its domain with your provider"
                }
                SmtpStep::Recipient => {
                    "check the address, and whether the relay requires SMTP_USER"
                }
            },
        }
    }

    /// Whether a retry may succeed. A rejection before the recipient step affects all emails and needs an operator, so
    /// it is not retried.
    fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::Rejected {
                step: SmtpStep::Recipient | SmtpStep::Message,
                is_temporary: true,
                ..
            }
        )
    }
}

impl SmtpStep {
    fn description(self) -> &'static str {
        match self {
            Self::Greeting => "the greeting (which uses SMTP_HELO_NAME)",
            Self::Login => "the login of SMTP_USER",
            Self::Sender => "the sender EMAIL_FROM",
            Self::Recipient => "the recipient",
            Self::Message => "the message",
        }
    }
}
