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

use mail_send::smtp::AssertReply as _;
use mail_send::smtp::message::Parameters;
use mail_send::{Credentials, Error, SmtpClient};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName};
use serverv2_base::certificates::cryptography;
use serverv2_base::certificates::verifier::{Check, Verifier};
use serverv2_base::text;
use serverv2_config::MailSettings;
use serverv2_raft::Stream;
use smtp_proto::{AUTH_LOGIN, AUTH_PLAIN, EXT_SMTP_UTF8, EXT_START_TLS, EhloResponse};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use super::{MailError, MailSetupError, PATIENCE, greeting};

/// Port for implicit TLS.
const TLS_PORT: u16 = 465;
/// Connect timeout for one of the relay's IP addresses, after which the next is tried. It allows for the kernel's SYN
/// retransmission after one second.
const ADDRESS_PATIENCE: Duration = Duration::from_secs(3);
/// Timeout for `QUIT`, which runs in the background.
const GOODBYE: Duration = Duration::from_secs(2);
/// Maximum bytes read from the relay for one email, including its certificates. Beyond that, the connection is treated
/// as closed.
const HEARD_BYTES_MAX: u64 = 256 * 1024;
/// `Username:` and `Password:` in Base64.
const LOGIN_QUESTIONS: [&str; 2] = ["VXNlcm5hbWU6", "UGFzc3dvcmQ6"];
/// Reply code of an authentication challenge.
const GO_ON: u16 = 334;

type Client = SmtpClient<Stream>;
/// Capabilities from the relay's EHLO response.
type Offers = EhloResponse<String>;

/// Client for the configured SMTP relay.
pub(super) struct Relay {
    host: String,
    port: u16,
    greeting: String,
    credentials: Option<Credentials<String>>,
    security: Security,
    tls: TlsConnector,
}

/// An email with its SMTP envelope. Both addresses have passed `is_address`.
pub(super) struct Envelope {
    pub(super) from: String,
    pub(super) to: String,
    pub(super) message: Vec<u8>,
}

/// TLS mode of the connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Security {
    /// Implicit TLS, from the first byte.
    Always,
    /// STARTTLS, which the relay must offer.
    Required,
    /// STARTTLS, if the relay offers it.
    Offered,
}

/// Step of the SMTP session at which the relay rejected a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Connecting and EHLO.
    Greeting,
    /// Authentication.
    Login,
    /// `MAIL FROM`, with `EMAIL_FROM`.
    Sender,
    /// `RCPT TO`.
    Receiver,
    /// `DATA`.
    Message,
}

impl Relay {
    pub(super) fn new(settings: &MailSettings, host: &str) -> Result<Self, MailSetupError> {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let credentials = settings.smtp_user.clone().zip(settings.smtp_pass.as_ref());
        let credentials =
            credentials.map(|(user, pass)| Credentials::new(user, pass.reveal().to_owned()));
        let (is_here, has_own) = (is_this_machine(host), settings.smtp_ca_file.is_some());
        let security = match settings.smtp_secure.unwrap_or(settings.smtp_port == TLS_PORT) {
            true => Security::Always,
            false if has_own || (credentials.is_some() && !is_here) => Security::Required,
            false => Security::Offered,
        };
        let own = settings.smtp_ca_file.as_ref().map(|file| certificates(Path::new(file)));
        let check = if is_here && !has_own { Check::Nothing } else { Check::NameUnlessOwn };
        let tls = connector(own.transpose()?.unwrap_or_default(), check)?;
        let (host, port) = (host.to_owned(), settings.smtp_port);
        let greeting = greeting::name(settings);
        Ok(Self { host, port, greeting, credentials, security, tls })
    }

    /// Sends one email.
    pub(super) async fn send(&self, envelope: &Envelope) -> Result<(), MailError> {
        let (mut client, offers) = self.open().await.map_err(failed(Step::Greeting))?;
        let sent = self.talk(&mut client, offers, envelope).await;
        tokio::spawn(timeout(GOODBYE, client.quit()));
        sent
    }

    async fn talk(
        &self,
        client: &mut Client,
        mut offers: Offers,
        Envelope { from, to, message }: &Envelope,
    ) -> Result<(), MailError> {
        if let Some(credentials) = &self.credentials {
            log_in(client, credentials, &mut offers).await.map_err(failed(Step::Login))?;
        }
        // Headers and body are always encoded as ASCII. Only the addresses may contain other characters.
        let mut parameters = Parameters::new();
        if !(from.is_ascii() && to.is_ascii()) && offers.has_capability(EXT_SMTP_UTF8) {
            parameters.add(("BODY", "8BITMIME")).add("SMTPUTF8");
        }
        client.mail_from(from, &parameters).await.map_err(failed(Step::Sender))?;
        client.rcpt_to(to, &Parameters::new()).await.map_err(failed(Step::Receiver))?;
        client.data(message).await.map(drop).map_err(failed(Step::Message))
    }

    async fn open(&self) -> Result<(Client, Offers), Error> {
        let (from, to) = self.connect().await?.into_split();
        let stream = Box::new(tokio::io::join(from.take(HEARD_BYTES_MAX), to));
        let mut client = Client { stream, timeout: PATIENCE };
        if self.security == Security::Always {
            client = self.encrypt(client).await?;
        }
        client.read().await?.assert_positive_completion()?;
        let offers = client.ehlo(&self.greeting).await?;
        match (self.security, offers.has_capability(EXT_START_TLS)) {
            (Security::Always, _) | (Security::Offered, false) => Ok((client, offers)),
            (Security::Required, false) => Err(Error::MissingStartTls),
            (Security::Required | Security::Offered, true) => {
                // The client discards any data after a reply, so injected plaintext cannot be mistaken for encrypted
                // data.
                client.cmd("STARTTLS\r\n").await?.assert_positive_completion()?;
                let mut client = self.encrypt(client).await?;
                let offers = client.ehlo(&self.greeting).await?;
                Ok((client, offers))
            }
        }
    }

    /// Connects to the first of the relay's IP addresses that responds.
    async fn connect(&self) -> io::Result<TcpStream> {
        let mut last = io::Error::other("the host name resolves to no address");
        for address in lookup_host((self.host.as_str(), self.port)).await? {
            match timeout(ADDRESS_PATIENCE, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => last = error,
                Err(late) => last = late.into(),
            }
        }
        Err(last)
    }

    async fn encrypt(&self, client: Client) -> io::Result<Client> {
        let name = ServerName::try_from(self.host.clone()).map_err(io::Error::other)?;
        let stream = Box::new(self.tls.connect(name, client.stream).await?);
        Ok(Client { stream, timeout: client.timeout })
    }
}

/// Authenticates with PLAIN if it is offered, and otherwise with LOGIN.
async fn log_in(
    client: &mut Client,
    credentials: &Credentials<String>,
    offers: &mut Offers,
) -> Result<(), Error> {
    // The library would otherwise try mechanisms that it was built without.
    offers.auth_mechanisms &= AUTH_PLAIN | AUTH_LOGIN;
    if offers.auth_mechanisms != AUTH_LOGIN {
        return client.authenticate(credentials, &*offers).await.map(drop);
    }
    // Relays word the two challenges differently, and the library only recognises a few variants. Their order is always
    // the same.
    let mut reply = client.cmd("AUTH LOGIN\r\n").await?;
    for question in LOGIN_QUESTIONS {
        reply.assert_code(GO_ON)?;
        reply = client.cmd(credentials.encode(AUTH_LOGIN, question)? + "\r\n").await?;
    }
    reply.assert_positive_completion()
}

/// Converts an SMTP error at this step, dropping the relay's reply text because it may quote the email address.
fn failed(step: Step) -> impl Fn(Error) -> MailError {
    let unusable = |why: &str| MailError::Relay(why.to_owned());
    move |error| match error {
        Error::UnexpectedReply(reply) | Error::AuthenticationFailed(reply) => {
            let for_now = (400..500).contains(&reply.code);
            MailError::Refused { step, code: reply.code.to_string(), for_now }
        }
        Error::Timeout => MailError::TimedOut,
        Error::Io(error) if error.kind() == io::ErrorKind::TimedOut => MailError::TimedOut,
        Error::Io(error) => MailError::Relay(with_advice(&error.to_string())),
        Error::MissingStartTls => {
            unusable("it does not offer STARTTLS, which SMTP_PASS and SMTP_CA_FILE require")
        }
        Error::UnsupportedAuthMechanism => {
            unusable("it offers neither PLAIN nor LOGIN authentication for SMTP_USER")
        }
        _ => unusable("it closed the connection or sent an invalid reply"),
    }
}

fn with_advice(told: &str) -> String {
    let advice = if told.contains("certificate") {
        ": SMTP_HOST must match a name in the relay's certificate; if no public CA signed that certificate, add \
         it to SMTP_CA_FILE"
    } else if told.contains("corrupt message") {
        ": the relay does not use implicit TLS on this port, which SMTP_SECURE=true requires"
    } else {
        ""
    };
    format!("{told}{advice}")
}

/// Builds a TLS connector that trusts the public CAs and the given certificates.
fn connector(
    own: Vec<CertificateDer<'static>>,
    check: Check,
) -> Result<TlsConnector, MailSetupError> {
    let provider = cryptography();
    let mut roots = RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() };
    roots.add_parsable_certificates(own.iter().cloned());
    let config = ClientConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier::new(provider, roots, own, check)))
        .with_no_client_auth();
    Ok(Arc::new(config).into())
}

/// Reads the certificates in a PEM file.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, MailSetupError> {
    let refused = |why: String| MailSetupError::Authority { path: path.to_owned(), why };
    let pem = std::fs::read(path).map_err(|error| refused(error.to_string()))?;
    let pem = text::file::pem(&pem);
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    let all = all.map_err(|error| refused(error.to_string()))?;
    if all.is_empty() {
        return Err(refused("it contains no certificate in PEM format".into()));
    }
    Ok(all)
}

fn is_this_machine(host: &str) -> bool {
    host.trim_end_matches('.').eq_ignore_ascii_case("localhost")
        || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
}
