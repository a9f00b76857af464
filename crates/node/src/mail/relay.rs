//! Sends an email to an SMTP relay, over a new connection each time. Emails are rare, and a persistent connection would
//! be one more thing that can fail.
//!
//! Accepted relay certificates:
//!
//! | Relay | Certificate |
//! |---|---|
//! | any, with `SMTP_CA_FILE` | in that file, or signed by a CA in that file or by a public CA |
//! | on another host | signed by a public CA |
//! | on localhost | any, because the traffic cannot be intercepted |

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hyper::Uri;
use mail_send::smtp::AssertReply as _;
use mail_send::smtp::message::Parameters;
use mail_send::{Credentials, Error, SmtpClient};
use rustls_pki_types::{CertificateDer, ServerName};
use serverv2_base::certificates::CertificateFile;
use serverv2_base::certificates::client::{self, Authorities};
use serverv2_base::certificates::memory::TlsMemory;
use serverv2_base::certificates::verifier::VerifyMode;
use serverv2_config::MailSettings;
use serverv2_raft::Stream;
use smtp_proto::{AUTH_LOGIN, AUTH_PLAIN, EXT_SMTP_UTF8, EXT_START_TLS, EhloResponse};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;

use super::{MailError, MailSetupError, TIMEOUT, greeting};
use crate::outbound::connect;

/// Port for implicit TLS.
const TLS_PORT: u16 = 465;
/// Timeout for `QUIT`, which runs in the background.
const QUIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum bytes read from the relay for one email, including its certificates. Beyond that, the connection is treated
/// as closed.
const READ_BYTES_MAX: u64 = 256 * 1024;
/// `Username:` and `Password:` in Base64.
const LOGIN_CHALLENGES: [&str; 2] = ["VXNlcm5hbWU6", "UGFzc3dvcmQ6"];
/// Reply code of an authentication challenge.
const AUTH_CHALLENGE_CODE: u16 = 334;

type Client = SmtpClient<Stream>;
/// Capabilities from the relay's EHLO response.
type Capabilities = EhloResponse<String>;

/// Client for the configured SMTP relay.
pub(super) struct SmtpRelay {
    host: String,
    port: u16,
    greeting: String,
    credentials: Option<Credentials<String>>,
    tls_mode: TlsMode,
    tls: TlsConnector,
    pub(super) tls_memory: TlsMemory,
}

/// An email with its SMTP envelope. Both addresses have passed `is_address`.
pub(super) struct Envelope {
    pub(super) from: String,
    pub(super) to: String,
    pub(super) message: Vec<u8>,
}

/// TLS mode of the connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TlsMode {
    /// Implicit TLS, from the first byte.
    Implicit,
    /// STARTTLS, which the relay must offer.
    Required,
    /// STARTTLS, which is required once the relay has offered it.
    Opportunistic,
}

/// Step of the SMTP session at which the relay rejected a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SmtpStep {
    /// Connecting and EHLO.
    Greeting,
    /// Authentication.
    Login,
    /// `MAIL FROM`, with `EMAIL_FROM`.
    Sender,
    /// `RCPT TO`.
    Recipient,
    /// `DATA`.
    Message,
}

impl SmtpRelay {
    pub(super) fn new(settings: &MailSettings, host: &str) -> Result<Self, MailSetupError> {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let credentials = settings.smtp_user.clone().zip(settings.smtp_pass.as_ref());
        let credentials =
            credentials.map(|(user, pass)| Credentials::new(user, pass.reveal().to_owned()));
        let (is_local, has_ca_file) = (is_localhost(host), settings.smtp_ca_file.is_some());
        let tls_mode = match settings.smtp_secure.unwrap_or(settings.smtp_port == TLS_PORT) {
            true => TlsMode::Implicit,
            false if has_ca_file || (credentials.is_some() && !is_local) => TlsMode::Required,
            false => TlsMode::Opportunistic,
        };
        let trusted = settings.smtp_ca_file.as_ref().map(|file| certificates(Path::new(file)));
        let verify_mode =
            if is_local && !has_ca_file { VerifyMode::Skip } else { VerifyMode::NameUnlessPinned };
        let trusted = trusted.transpose()?.unwrap_or_default();
        let tls =
            Arc::new(client::config(Authorities::Bundled, trusted, verify_mode, None)?).into();
        let (host, port) = (host.to_owned(), settings.smtp_port);
        let greeting = greeting::name(settings);
        let tls_memory =
            TlsMemory::read(settings.data_dir.as_deref(), "smtp", format!("{host}:{port}\n"));
        Ok(Self { host, port, greeting, credentials, tls_mode, tls, tls_memory })
    }

    /// Sends one email.
    pub(super) async fn send(&self, envelope: &Envelope) -> Result<(), MailError> {
        let (mut client, capabilities) =
            self.open().await.map_err(to_mail_error(SmtpStep::Greeting))?;
        let sent = self.transact(&mut client, capabilities, envelope).await;
        tokio::spawn(timeout(QUIT_TIMEOUT, client.quit()));
        sent
    }

    async fn transact(
        &self,
        client: &mut Client,
        mut capabilities: Capabilities,
        Envelope { from, to, message }: &Envelope,
    ) -> Result<(), MailError> {
        if let Some(credentials) = &self.credentials {
            log_in(client, credentials, &mut capabilities)
                .await
                .map_err(to_mail_error(SmtpStep::Login))?;
        }
        // Headers and body are always encoded as ASCII. Only the addresses may contain other characters.
        let mut parameters = Parameters::new();
        if !(from.is_ascii() && to.is_ascii()) && capabilities.has_capability(EXT_SMTP_UTF8) {
            parameters.add(("BODY", "8BITMIME")).add("SMTPUTF8");
        }
        client.mail_from(from, &parameters).await.map_err(to_mail_error(SmtpStep::Sender))?;
        client.rcpt_to(to, &Parameters::new()).await.map_err(to_mail_error(SmtpStep::Recipient))?;
        client.data(message).await.map(drop).map_err(to_mail_error(SmtpStep::Message))
    }

    async fn open(&self) -> Result<(Client, Capabilities), Error> {
        let (reader, writer) = self.connect().await?.into_split();
        let stream = Box::new(tokio::io::join(reader.take(READ_BYTES_MAX), writer));
        let mut client = Client { stream, timeout: TIMEOUT };
        if self.tls_mode == TlsMode::Implicit {
            client = self.encrypt(client).await?;
        }
        client.read().await?.assert_positive_completion()?;
        let capabilities = client.ehlo(&self.greeting).await?;
        match (self.tls_mode, capabilities.has_capability(EXT_START_TLS)) {
            (TlsMode::Opportunistic, false) if self.tls_memory.has_had_tls() => {
                Err(Error::Io(io::Error::other(
                    "it has had STARTTLS, and now offers none; if that is intended, delete the file smtp-has-tls in the \
                 data directory, and restart the node",
                )))
            }
            (TlsMode::Implicit, _) | (TlsMode::Opportunistic, false) => Ok((client, capabilities)),
            (TlsMode::Required, false) => Err(Error::MissingStartTls),
            (TlsMode::Required | TlsMode::Opportunistic, true) => {
                // The client discards any data after a reply, so injected plaintext cannot be mistaken for encrypted
                // data.
                client.cmd("STARTTLS\r\n").await?.assert_positive_completion()?;
                let mut client = self.encrypt(client).await?;
                let capabilities = client.ehlo(&self.greeting).await?;
                Ok((client, capabilities))
            }
        }
    }

    async fn connect(&self) -> io::Result<TcpStream> {
        let host = if self.host.contains(':') { &format!("[{}]", self.host) } else { &self.host };
        let url = Uri::builder().scheme("smtp").authority(format!("{host}:{}", self.port));
        let url = url.path_and_query("/").build().map_err(io::Error::other)?;
        connect::tcp(url, Instant::now() + TIMEOUT).await.map_err(io::Error::other)
    }

    async fn encrypt(&self, client: Client) -> io::Result<Client> {
        let name = ServerName::try_from(self.host.clone()).map_err(io::Error::other)?;
        let stream = Box::new(self.tls.connect(name, client.stream).await?);
        self.tls_memory.record();
        Ok(Client { stream, timeout: client.timeout })
    }
}

/// Authenticates with PLAIN if it is offered, and otherwise with LOGIN.
async fn log_in(
    client: &mut Client,
    credentials: &Credentials<String>,
    capabilities: &mut Capabilities,
) -> Result<(), Error> {
    // The library would otherwise try mechanisms that it was built without.
    capabilities.auth_mechanisms &= AUTH_PLAIN | AUTH_LOGIN;
    if capabilities.auth_mechanisms != AUTH_LOGIN {
        return client.authenticate(credentials, &*capabilities).await.map(drop);
    }
    // Relays word the two challenges differently, and the library only recognises a few variants. Their order is always
    // the same.
    let mut reply = client.cmd("AUTH LOGIN\r\n").await?;
    for challenge in LOGIN_CHALLENGES {
        reply.assert_code(AUTH_CHALLENGE_CODE)?;
        reply = client.cmd(credentials.encode(AUTH_LOGIN, challenge)? + "\r\n").await?;
    }
    reply.assert_positive_completion()
}

/// Converts an SMTP error at this step, dropping the relay's reply text because it may quote the email address.
fn to_mail_error(step: SmtpStep) -> impl Fn(Error) -> MailError {
    let relay_error = |reason: &str| MailError::Relay(reason.to_owned());
    move |error| match error {
        Error::UnexpectedReply(reply) | Error::AuthenticationFailed(reply) => {
            let is_temporary = (400..500).contains(&reply.code);
            MailError::Rejected { step, code: reply.code.to_string(), is_temporary }
        }
        Error::Timeout => MailError::TimedOut,
        Error::Io(error) if error.kind() == io::ErrorKind::TimedOut => MailError::TimedOut,
        Error::Io(error) => MailError::Relay(with_advice(&error.to_string())),
        Error::MissingStartTls => {
            relay_error("it does not offer STARTTLS, which SMTP_PASS and SMTP_CA_FILE require")
        }
        Error::UnsupportedAuthMechanism => {
            relay_error("it offers neither PLAIN nor LOGIN authentication for SMTP_USER")
        }
        _ => relay_error("it closed the connection or sent an invalid reply"),
    }
}

fn with_advice(message: &str) -> String {
    let advice = if message.contains("certificate") {
        ": SMTP_HOST must match a name in the relay's certificate; if no public CA signed that certificate, add \
         it to SMTP_CA_FILE"
    } else if message.contains("corrupt message") {
        ": the relay does not use implicit TLS on this port, which SMTP_SECURE=true requires"
    } else {
        ""
    };
    format!("{message}{advice}")
}

/// Reads the certificates in a file.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, MailSetupError> {
    CertificateFile::read(path).and_then(|file| file.certificates()).map_err(MailSetupError::CaFile)
}

fn is_localhost(host: &str) -> bool {
    host.trim_end_matches('.').eq_ignore_ascii_case("localhost")
        || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
}
