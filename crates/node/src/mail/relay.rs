//! One mail to an SMTP relay, over a connection of its own: a mail that a player waits for is rare, and a kept connection
//! would be one more thing to break.
//!
//! Whose certificate counts:
//!
//! | relay | certificate |
//! |---|---|
//! | any, with `SMTP_CA_FILE` | of one of these authorities, or itself in that file; or of one that browsers trust |
//! | on another machine | of one that browsers trust |
//! | on this machine | any: nobody sits between |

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

/// Port of relays that speak TLS from the first byte.
const TLS_PORT: u16 = 465;
/// Longest time for one of several addresses of a relay to take a connection: the next one is tried after that. The system
/// asks a second time after a second.
const ADDRESS_PATIENCE: Duration = Duration::from_secs(3);
/// How long a relay may take to say goodbye. Nobody waits for it.
const GOODBYE: Duration = Duration::from_secs(2);
/// All that a relay may say about one mail, with its certificates. Beyond it the connection has ended.
const HEARD_BYTES_MAX: u64 = 256 * 1024;
/// `Username:` and `Password:` in Base64.
const LOGIN_QUESTIONS: [&str; 2] = ["VXNlcm5hbWU6", "UGFzc3dvcmQ6"];
/// The code with which a relay asks them.
const GO_ON: u16 = 334;

type Client = SmtpClient<Stream>;
/// What a relay says that it can do.
type Offers = EhloResponse<String>;

/// See the module's text.
pub(super) struct Relay {
    host: String,
    port: u16,
    greeting: String,
    credentials: Option<Credentials<String>>,
    security: Security,
    tls: TlsConnector,
}

/// A mail in its envelope. Both addresses have passed `is_address`.
pub(super) struct Envelope {
    pub(super) from: String,
    pub(super) to: String,
    pub(super) message: Vec<u8>,
}

/// When TLS is spoken.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Security {
    /// From the first byte.
    Always,
    /// The relay must offer it.
    Required,
    /// If the relay offers it.
    Offered,
}

/// What a relay was asked when it refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// To listen.
    Greeting,
    /// To let this server in.
    Login,
    /// To take mail from `EMAIL_FROM`.
    Sender,
    /// To take mail for this address.
    Receiver,
    /// To take the mail itself.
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

    /// Hands over one mail.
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
        // Headers and text are written in ASCII whatever they say; only the addresses may be otherwise.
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
                // The client keeps nothing that came behind an answer, so nothing plain can pass for encrypted.
                client.cmd("STARTTLS\r\n").await?.assert_positive_completion()?;
                let mut client = self.encrypt(client).await?;
                let offers = client.ehlo(&self.greeting).await?;
                Ok((client, offers))
            }
        }
    }

    /// To the first of the relay's addresses that answers.
    async fn connect(&self) -> io::Result<TcpStream> {
        let mut last = io::Error::other("its name has no address");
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

/// By PLAIN where that is offered, else by LOGIN.
async fn log_in(
    client: &mut Client,
    credentials: &Credentials<String>,
    offers: &mut Offers,
) -> Result<(), Error> {
    // The library would begin others, too, that it is built without.
    offers.auth_mechanisms &= AUTH_PLAIN | AUTH_LOGIN;
    if offers.auth_mechanisms != AUTH_LOGIN {
        return client.authenticate(credentials, &*offers).await.map(drop);
    }
    // Relays word their two questions as they like, and the library knows few wordings. Their order is always the same.
    let mut reply = client.cmd("AUTH LOGIN\r\n").await?;
    for question in LOGIN_QUESTIONS {
        reply.assert_code(GO_ON)?;
        reply = client.cmd(credentials.encode(AUTH_LOGIN, question)? + "\r\n").await?;
    }
    reply.assert_positive_completion()
}

/// What may be said of a failure at this step: a relay's own words may quote the address.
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
            unusable("it offers no STARTTLS, which SMTP_PASS and SMTP_CA_FILE need")
        }
        Error::UnsupportedAuthMechanism => {
            unusable("it offers neither PLAIN nor LOGIN to log in SMTP_USER")
        }
        _ => unusable("it broke off, or its answer can't be read"),
    }
}

fn with_advice(told: &str) -> String {
    let advice = if told.contains("certificate") {
        ": SMTP_HOST must be a name in its certificate; one that no public authority has signed goes into SMTP_CA_FILE"
    } else if told.contains("corrupt message") {
        ": it speaks no TLS at this port from the first byte, as SMTP_SECURE=true wants"
    } else {
        ""
    };
    format!("{told}{advice}")
}

/// Trusts what browsers trust, and these.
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

/// The certificates of a file.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, MailSetupError> {
    let refused = |why: String| MailSetupError::Authority { path: path.to_owned(), why };
    let pem = std::fs::read(path).map_err(|error| refused(error.to_string()))?;
    let pem = text::file::pem(&pem);
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    let all = all.map_err(|error| refused(error.to_string()))?;
    if all.is_empty() {
        return Err(refused("it has no certificate in PEM format".into()));
    }
    Ok(all)
}

fn is_this_machine(host: &str) -> bool {
    host.trim_end_matches('.').eq_ignore_ascii_case("localhost")
        || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
}
