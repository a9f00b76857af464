//! TLS between nodes that have no certificates. Each process generates one, which nobody verifies. The nodes
//! authenticate each other afterwards, with proofs of the cluster secret that are bound to the TLS session
//! (`raft/src/transport/proof.rs`).

use std::io;
use std::sync::Arc;

use rcgen::{CertificateParams, KeyPair, PKCS_ED25519};
use serverv2_raft::ChannelBinding;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{ClientConfig, ConnectionCommon, Error, ServerConfig};

use super::verifier::Verifier;

/// The ALPN protocol with which a client asks for this kind of TLS.
pub(super) const PROTOCOL: &[u8] = b"serverv2-secret";
/// The exporter label of RFC 9266.
const BINDING_LABEL: &[u8] = b"EXPORTER-Channel-Binding";

/// Generates a certificate, and returns the configurations for both sides of a connection.
pub(super) fn configs(
    provider: Arc<CryptoProvider>,
) -> Result<(ServerConfig, ClientConfig), Error> {
    let failed = |error: rcgen::Error| Error::General(error.to_string());
    let key = KeyPair::generate_for(&PKCS_ED25519).map_err(failed)?;
    let certificate = CertificateParams::default().self_signed(&key).map_err(failed)?;
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let mut server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key.into())?;
    // Connections are long-lived, so session resumption is not needed.
    server.send_tls13_tickets = 0;
    server.alpn_protocols = vec![PROTOCOL.to_vec()];
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier::Any))
        .with_no_client_auth();
    client.enable_sni = false;
    client.alpn_protocols = vec![PROTOCOL.to_vec()];
    Ok((server, client))
}

/// Returns the binding of a session. Fails unless both sides have agreed on [`PROTOCOL`].
pub(super) fn binding<Side>(session: &ConnectionCommon<Side>) -> io::Result<ChannelBinding> {
    if session.alpn_protocol() != Some(PROTOCOL) {
        return Err(io::Error::other("it needs certificates, or it is not a node"));
    }
    session.export_keying_material([0; 32], BINDING_LABEL, None).map_err(io::Error::other)
}
