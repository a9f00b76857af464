//! E-mail: what is sent (contract 9), and by whom.
//!
//! With the provider `console` a mail is a line of the log, for development. With `smtp` it goes to a
//! relay (`relay`). At most [`SENDING_MAX`] mails are on their way at once; each has
//! [`PATIENCE`], the wait for its turn included, and what did not get through by then has failed.
//!
//! A relay may refuse a mail for now, as those do that want to know whether a stranger comes again ("greylisting"). Then
//! its player is told that it is on its way, and it is tried again for as long as its code counts.
//!
//! A password is sent over TLS alone, except to this machine: whoever sits between could else strip
//! the relay's offer of TLS and read it. Without a password TLS is used where the relay offers it.
//!
//! Errors say what happened and never to whom: a relay's own words may quote the address, so they are
//! not kept.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use mail_builder::MessageBuilder;
use parking_lot::Mutex;
use serverv2_base::system::random;
use serverv2_config::addresses::mail::{domain_of, is_address};
use serverv2_config::{MailProvider, MailSettings};
use serverv2_machine::{Email, NanoId, Purpose};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use self::relay::{Envelope, Relay, Step};

mod greeting;
mod message;
mod relay;
#[cfg(test)]
mod tests;

/// Mails on their way at once; more wait for their turn.
const SENDING_MAX: usize = 16;
/// Time for a mail to get through. Its player is waiting for the answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// Pauses before a mail that was refused for now is tried again: within the life of its code.
const AGAIN_AFTER: [Duration; 5] = [
    Duration::from_secs(15),
    Duration::from_secs(30),
    Duration::from_secs(60),
    Duration::from_secs(120),
    Duration::from_secs(240),
];
/// Mails that wait to be tried again; one more has failed.
const WAITING_MAX: usize = 256;

/// Why a mail was not sent. It may have been if the time was up.
#[derive(Debug, thiserror::Error)]
pub enum MailError {
    /// The address can't stand on an envelope.
    #[error("the address is none that mail can be sent to")]
    Address,
    /// The message can't be put together.
    #[error("the message can't be put together: {0}")]
    Message(#[from] std::io::Error),
    /// The time was up.
    #[error("no answer of the relay within {PATIENCE:?}")]
    TimedOut,
    /// The relay said no, with this code.
    #[error("the relay refused with {code} when asked {}", step.asked())]
    Refused {
        /// What it was asked.
        step: Step,
        /// Its answer.
        code: String,
        /// Whether it may say yes later.
        for_now: bool,
    },
    /// The relay can't be reached, or breaks off.
    #[error("the relay can't be used: {0}")]
    Relay(String),
}

/// Why there is nobody to send mails.
#[derive(Debug, thiserror::Error)]
pub enum MailSetupError {
    /// The sender's address is none.
    #[error("EMAIL_FROM is no address: {0}")]
    From(String),
    /// TLS can't be set up.
    #[error("set up TLS for the SMTP relay: {0}")]
    Tls(#[from] tokio_rustls::rustls::Error),
    /// The file of authorities can't be used.
    #[error("SMTP_CA_FILE {}: {why}", path.display())]
    Authority {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
}

/// Sends mails.
pub struct Mailer {
    from: String,
    from_name: String,
    way: Way,
    places: Arc<Semaphore>,
    patience: Duration,
    /// The mail that waits to be tried again, by its receiver: one with a newer code takes its place.
    waiting: Arc<Mutex<BTreeMap<Email, NanoId>>>,
    again_after: &'static [Duration],
}

enum Way {
    Console,
    Smtp(Arc<Relay>),
}

impl Mailer {
    /// Whoever the settings name; nothing is connected yet.
    pub fn new(settings: &MailSettings) -> Result<Self, MailSetupError> {
        if !is_address(&settings.from) {
            return Err(MailSetupError::From(settings.from.clone()));
        }
        let way = match (settings.provider, &settings.smtp_host) {
            (MailProvider::Smtp, Some(host)) => Way::Smtp(Arc::new(Relay::new(settings, host)?)),
            // The settings are refused where SMTP has no host.
            (MailProvider::Console | MailProvider::Smtp, _) => Way::Console,
        };
        Ok(Self {
            from: settings.from.clone(),
            from_name: settings.from_name.replace(char::is_control, " "),
            way,
            places: Arc::new(Semaphore::new(SENDING_MAX)),
            patience: PATIENCE,
            waiting: Arc::default(),
            again_after: &AGAIN_AFTER,
        })
    }

    /// Sends a verification code. `player_name` is for the greeting.
    pub async fn send_code(
        &self,
        to: &Email,
        code: &str,
        purpose: Purpose,
        player_name: Option<&str>,
    ) -> Result<(), MailError> {
        let letter = message::letter(code, purpose, player_name);
        let relay = match &self.way {
            Way::Smtp(relay) => relay,
            Way::Console => {
                tracing::info!(
                    mail.to = to.as_str(),
                    mail.subject = letter.subject,
                    mail.text = letter.text,
                    "a mail that nobody sends: EMAIL_PROVIDER is console"
                );
                return Ok(());
            }
        };
        if !is_address(to.as_str()) {
            return Err(MailError::Address);
        }
        let message = MessageBuilder::new()
            .from((self.from_name.as_str(), self.from.as_str()))
            .to(to.as_str())
            .subject(letter.subject)
            .message_id(format!("{}@{}", random::nano_id(), domain_of(&self.from)))
            .text_body(letter.text)
            .html_body(letter.html)
            .write_to_vec()?;
        self.waiting.lock().remove(to);
        let trying = Trying {
            relay: relay.clone(),
            places: self.places.clone(),
            patience: self.patience,
            envelope: Envelope { from: self.from.clone(), to: to.as_str().to_owned(), message },
        };
        match trying.once().await {
            Err(error) if error.may_pass() => {
                let id = random::nano_id();
                {
                    let mut waiting = self.waiting.lock();
                    if waiting.len() >= WAITING_MAX {
                        return Err(error);
                    }
                    waiting.insert(to.clone(), id);
                }
                let (waiting, to) = (self.waiting.clone(), to.clone());
                tokio::spawn(trying.again(self.again_after, move |is_done| {
                    let mut waiting = waiting.lock();
                    let is_newest = waiting.get(&to) == Some(&id);
                    if is_done && is_newest {
                        waiting.remove(&to);
                    }
                    is_newest
                }));
                Ok(())
            }
            done => done,
        }
    }
}

/// A mail that is to get through.
struct Trying {
    relay: Arc<Relay>,
    places: Arc<Semaphore>,
    patience: Duration,
    envelope: Envelope,
}

impl Trying {
    async fn once(&self) -> Result<(), MailError> {
        let sending = async {
            let _place = self.places.acquire().await;
            self.relay.send(&self.envelope).await
        };
        timeout(self.patience, sending).await.unwrap_or(Err(MailError::TimedOut))
    }

    /// Tries again after each of these pauses. `waits` says whether nothing newer has taken its place, and is told when
    /// it waits no more.
    async fn again(self, pauses: &[Duration], waits: impl Fn(bool) -> bool) {
        let mut last = None;
        for pause in pauses {
            sleep(*pause).await;
            if !waits(false) {
                return;
            }
            match self.once().await {
                Err(error) if error.may_pass() => last = Some(error),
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
        waits(true);
        if let Some(error) = last {
            tracing::info!(%error, "a mail that was refused for now has not got through");
        }
    }
}

impl MailError {
    /// Whether the same mail may be taken later. A relay that has not even let us in refuses everybody's, and an operator
    /// has to look.
    fn may_pass(&self) -> bool {
        matches!(self, Self::Refused { step: Step::Receiver | Step::Message, for_now: true, .. })
    }
}

impl Step {
    fn asked(self) -> &'static str {
        match self {
            Self::Greeting => "to listen (it is greeted with SMTP_HELO_NAME)",
            Self::Login => "to log in SMTP_USER",
            Self::Sender => "to take mail from EMAIL_FROM",
            Self::Receiver => "to take mail for the address",
            Self::Message => "to take the mail",
        }
    }
}
