//! Opens a connection for an HTTP request. An error names the stage that has failed, and the remedy if there is one.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use hyper::Uri;
use hyper_rustls::MaybeHttpsStream;
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{AlertDescription, CertificateError, ClientConfig, Error};

/// Head start of each address over the next one (RFC 8305).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

pub(super) type Stream = MaybeHttpsStream<TokioIo<TcpStream>>;

pub(super) async fn open(
    url: &Uri,
    tls: Option<ClientConfig>,
    deadline: Instant,
) -> Result<Stream, String> {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let port = url.port_u16().unwrap_or_else(|| if tls.is_some() { 443 } else { 80 });
    let addresses = before(deadline, resolve(host, port)).await;
    let addresses = addresses.map_err(|it| format!("cannot resolve the host name: {it}"))?;
    let tcp = TokioIo::new(first_to_accept(addresses, deadline).await?);
    let Some(tls) = tls else { return Ok(MaybeHttpsStream::Http(tcp)) };
    let name = ServerName::try_from(host.to_owned()).map_err(|it| it.to_string())?;
    let handshake = TlsConnector::from(Arc::new(tls)).connect(name, TokioIo::new(tcp));
    match before(deadline, Box::pin(handshake)).await {
        Ok(stream) => Ok(MaybeHttpsStream::Https(TokioIo::new(stream))),
        Err(error) => Err(format!("the TLS handshake failed: {error}{}", tls_advice(&error))),
    }
}

async fn before<T>(deadline: Instant, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout_at(deadline, work).await?
}

/// Returns a host's addresses, with IPv6 and IPv4 alternating.
async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let mut addresses = match lookup_host((host, port)).await {
        // Not every resolver knows these names (RFC 6761).
        Err(_) if host.ends_with(".localhost") => {
            vec![(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()]
        }
        found => found?.collect::<Vec<_>>(),
    };
    let all = addresses.clone();
    addresses.sort_by_key(|address| {
        all.iter().filter(|it| it.is_ipv6() == address.is_ipv6()).position(|it| it == address)
    });
    Ok(addresses)
}

/// Tries the next address whenever an attempt fails or is slow, without giving up the earlier ones.
async fn first_to_accept(
    addresses: Vec<SocketAddr>,
    deadline: Instant,
) -> Result<TcpStream, String> {
    let mut waiting = addresses.into_iter().map(|address| async move {
        let stream = before(deadline, TcpStream::connect(address)).await;
        let stream = stream.and_then(|it| it.set_nodelay(true).map(|()| it));
        stream.map_err(|error| format!("{}: {error}", address.ip()))
    });
    let (mut attempts, mut failures) = (FuturesUnordered::new(), Vec::new());
    loop {
        attempts.extend(waiting.next());
        match timeout(ATTEMPT_DELAY, attempts.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            Ok(Some(Err(failure))) => failures.push(failure),
            Ok(None) => break,
            Err(_) => {}
        }
    }
    // The log limits repetitions of the same text.
    failures.sort();
    Err(format!("cannot connect to {}", failures.join(", nor to ")))
}

fn tls_advice(error: &io::Error) -> &'static str {
    match error.get_ref().and_then(|it| it.downcast_ref()) {
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "; the service must send its whole chain, and its CA must be trusted: see SSL_CERT_FILE, which is read only once"
        }
        Some(Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. })) => {
            "; the certificate needs the host in its subjectAltName, because its common name is ignored"
        }
        Some(Error::InvalidMessage(_)) => "; this port may expect http://",
        Some(
            Error::PeerIncompatible(_)
            | Error::AlertReceived(
                AlertDescription::HandshakeFailure | AlertDescription::ProtocolVersion,
            ),
        ) => {
            "; the service may want a client certificate, or offers neither TLS 1.3 nor TLS 1.2 with ECDHE and \
             AES-GCM or ChaCha20"
        }
        _ => "",
    }
}

/// Returns a note if other programs in this environment may reach the URL through a proxy.
pub(super) fn proxy_note(url: &Uri) -> Option<String> {
    let names = [url.scheme_str()?, "all"].map(|it| format!("{it}_proxy"));
    let mut names = names.into_iter().flat_map(|name| [name.to_uppercase(), name]);
    let name = names.find(|name| std::env::var_os(name).is_some_and(|it| !it.is_empty()))?;
    Some(format!("; {name} is set, but this node uses no proxy and needs a direct route"))
}
