//! TLS as PostgreSQL's documentation defines it: `sslmode` controls whether TLS is used and what is verified. If
//! `sslrootcert` is set, only its CAs are trusted.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use serverv2_base::certificates::client::{self, Authorities};
use serverv2_base::certificates::verifier::VerifyMode;
use serverv2_base::certificates::{self, CertificateFile, fields};
use serverv2_config::addresses::postgres::{PostgresTlsOptions, RootCertificates, SslMode};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, CertificateError, ClientConfig};

/// Error in setting up TLS with a database server.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct PgTlsError {
    message: String,
    /// Whether the cause is the network rather than the certificates.
    pub(super) is_transient: bool,
}

impl PgTlsError {
    pub(super) fn new(message: String) -> Self {
        Self { message, is_transient: false }
    }
}

impl From<io::Error> for PgTlsError {
    fn from(error: io::Error) -> Self {
        let cause = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
        let message = match cause {
            Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => format!(
                "{error}: no trusted CA has signed the server's certificate; set sslrootcert to the CA's \
                 certificate, or to the server's own if it is self-signed"
            ),
            _ => error.to_string(),
        };
        Self { message, is_transient: cause.is_none() }
    }
}

/// Builds a connector. Reads the certificates each time, because they may have changed.
pub(super) fn connector(options: &PostgresTlsOptions) -> Result<PgTlsConnector, PgTlsError> {
    let file = match &options.authorities {
        None | Some(RootCertificates::System) => None,
        Some(RootCertificates::Inline(text)) => Some(load("sslrootcert", text)?),
        Some(RootCertificates::File(path)) => match CertificateFile::read(Path::new(path)) {
            Err(error) if error.is_missing() && !options.mode.must_verify() => None,
            read => Some(read.map_err(|error| file_error("sslrootcert", &error))?),
        },
    };
    let own = match &file {
        Some(file) => file.certificates().map_err(|error| file_error("sslrootcert", &error))?,
        None => Vec::new(),
    };
    let authorities = match (&file, &options.authorities) {
        (Some(_), _) => Authorities::None,
        (None, Some(RootCertificates::System)) => Authorities::System,
        (None, _) => Authorities::All,
    };
    let verify_mode = match options.mode {
        SslMode::VerifyFull => VerifyMode::Name,
        _ if options.mode.must_verify() || file.is_some() => VerifyMode::Authority,
        _ => VerifyMode::Skip,
    };
    let identity = options.client.as_ref().map(|(certificate, key)| {
        let own = certificates::identity(&load("sslcert", certificate)?, &load("sslkey", key)?);
        own.map_err(|error| file_error("sslcert and sslkey", &error))
    });
    let mut config = client::config(authorities, own, verify_mode, identity.transpose()?)
        .map_err(|error| PgTlsError::new(error.to_string()))?;
    if options.is_direct {
        config.alpn_protocols = vec![b"postgresql".to_vec()];
    }
    Ok(PgTlsConnector {
        config: Arc::new(config),
        needs_name: verify_mode == VerifyMode::Name,
        is_encrypted: Arc::default(),
    })
}

/// Reads the value of a parameter, which is either a path or PEM text.
fn load(parameter: &str, value: &str) -> Result<CertificateFile, PgTlsError> {
    let loaded = if value.contains("-----BEGIN") {
        CertificateFile::parse(Path::new("the inline value"), value.as_bytes())
    } else {
        CertificateFile::read(Path::new(value))
    };
    loaded.map_err(|error| match parameter {
        // The value may be a key instead of a path, so it is not shown.
        "sslkey" if error.is_missing() => PgTlsError::new("the sslkey file does not exist".into()),
        _ => file_error(parameter, &error),
    })
}

fn file_error(parameter: &str, error: &certificates::CertificateError) -> PgTlsError {
    PgTlsError::new(format!("{parameter}: {error}"))
}

/// TLS connector for the PostgreSQL driver.
#[derive(Clone)]
pub(super) struct PgTlsConnector {
    config: Arc<ClientConfig>,
    needs_name: bool,
    /// Whether the latest connection attempt used TLS. The driver does not report that.
    pub(super) is_encrypted: Arc<AtomicBool>,
}

impl<S> MakeTlsConnect<S> for PgTlsConnector
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    type Stream = PgTlsStream<S>;
    type TlsConnect = PgTlsHandshake;
    type Error = PgTlsError;

    fn make_tls_connect(&mut self, host: &str) -> Result<PgTlsHandshake, PgTlsError> {
        let name = match ServerName::try_from(host.to_owned()) {
            Ok(name) => name,
            // The name is not verified.
            Err(_) if !self.needs_name => ServerName::from(std::net::Ipv4Addr::LOCALHOST),
            Err(_) => {
                return Err(PgTlsError::new("the host name is not valid for a certificate".into()));
            }
        };
        let is_encrypted = self.is_encrypted.clone();
        is_encrypted.store(false, Ordering::Relaxed);
        Ok(PgTlsHandshake { connector: self.config.clone().into(), name, is_encrypted })
    }
}

/// A pending TLS handshake, created by [`PgTlsConnector`].
pub(super) struct PgTlsHandshake {
    connector: TlsConnector,
    name: ServerName<'static>,
    is_encrypted: Arc<AtomicBool>,
}

impl<S> TlsConnect<S> for PgTlsHandshake
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    type Stream = PgTlsStream<S>;
    type Error = PgTlsError;
    type Future = BoxFuture<'static, Result<PgTlsStream<S>, PgTlsError>>;

    fn connect(self, stream: S) -> Self::Future {
        self.is_encrypted.store(true, Ordering::Relaxed);
        Box::pin(async move { Ok(PgTlsStream(self.connector.connect(self.name, stream).await?)) })
    }
}

/// A TLS stream to the database.
pub(super) struct PgTlsStream<S>(tokio_rustls::client::TlsStream<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> TlsStream for PgTlsStream<S> {
    fn channel_binding(&self) -> ChannelBinding {
        let (_, session) = self.0.get_ref();
        let certificate = session.peer_certificates().and_then(<[_]>::first);
        match certificate.and_then(|certificate| fields::server_end_point_hash(certificate)) {
            Some(end_point) => ChannelBinding::tls_server_end_point(end_point),
            None => ChannelBinding::none(),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for PgTlsStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for PgTlsStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
