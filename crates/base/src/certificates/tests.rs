//! Tests of TLS handshakes between two nodes, with certificates in real directories.

use std::fs;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

use super::*;

fn new_ca() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    issue::create_ca(dir.path()).unwrap();
    dir
}

fn with_certificates(dir: &Path) -> Result<Arc<PeerTls>, PeerTlsError> {
    PeerTls::open(Some(dir), PeerTlsMode::Require)
}

/// Connects two nodes and sends a message from one to the other.
async fn handshake(client: &PeerTls, server: &PeerTls) -> Result<String, String> {
    let (client_io, server_io) = duplex(16 * 1024);
    let connecting = async {
        let (mut stream, _) = client.connect(Box::new(client_io), true).await?;
        stream.write_all(b"hello").await?;
        stream.flush().await?;
        // In TLS 1.3, the client only learns on its first read whether the server accepted its certificate.
        stream.read_u8().await
    };
    let accepting = async {
        let (mut stream, _) = server.accept(Box::new(server_io)).await?;
        let mut message = [0; 5];
        stream.read_exact(&mut message).await?;
        stream.write_u8(1).await?;
        stream.flush().await?;
        io::Result::Ok(String::from_utf8_lossy(&message).into_owned())
    };
    let (sent, received) = tokio::join!(connecting, accepting);
    sent.map_err(|error| error.to_string())?;
    received.map_err(|error| error.to_string())
}

#[tokio::test]
async fn only_nodes_with_the_same_ca_can_connect() {
    let (ours, theirs) = (new_ca(), new_ca());
    let open = |ca: &tempfile::TempDir, node| {
        with_certificates(&issue::issue(ca.path(), node).unwrap()).unwrap()
    };
    let (one, two, untrusted) = (open(&ours, 1), open(&ours, 2), open(&theirs, 3));
    assert_eq!(handshake(&one, &two).await.unwrap(), "hello");
    assert!(handshake(&untrusted, &one).await.is_err());
    assert!(handshake(&one, &untrusted).await.is_err());
}

#[tokio::test]
async fn nodes_agree_on_the_cheapest_key_exchange() {
    let config = PeerTlsConfig::new(throwaway::configs(port_provider()).unwrap());
    let (client_io, server_io) = duplex(16 * 1024);
    let (client, _server) = tokio::try_join!(
        config.client.connect(ServerName::try_from("node").unwrap(), client_io),
        tokio_rustls::TlsAcceptor::from(config.server.clone()).accept(server_io),
    )
    .unwrap();
    let group = client.get_ref().1.negotiated_key_exchange_group().unwrap();
    assert_eq!(group.name(), rustls::NamedGroup::X25519);
}

#[tokio::test]
async fn new_certificates_apply_once_files_are_consistent() {
    let (ours, theirs) = (new_ca(), new_ca());
    let dir = issue::issue(ours.path(), 1).unwrap();
    let (migrating, two) =
        (with_certificates(&dir).unwrap(), issue::issue(theirs.path(), 2).unwrap());
    let two = with_certificates(&two).unwrap();
    assert!(handshake(&migrating, &two).await.is_err());

    let new = issue::issue(theirs.path(), 1).unwrap();
    let old_peer = with_certificates(&issue::issue(ours.path(), 3).unwrap()).unwrap();
    fs::copy(new.join(KEY_FILE), dir.join(KEY_FILE)).unwrap();
    assert!(handshake(&migrating, &old_peer).await.is_ok(), "the files are still inconsistent");
    fs::copy(new.join(CERTIFICATE_FILE), dir.join(CERTIFICATE_FILE)).unwrap();
    fs::copy(new.join(CA_FILE), dir.join(CA_FILE)).unwrap();
    assert!(handshake(&migrating, &two).await.is_ok());
}

#[test]
fn error_names_the_invalid_file() {
    let ours = new_ca();
    let dir = issue::issue(ours.path(), 1).unwrap();
    let other = issue::issue(ours.path(), 2).unwrap();
    for (name, text, expected) in [
        (KEY_FILE, fs::read_to_string(other.join(KEY_FILE)).unwrap(), "does not match tls.crt"),
        (KEY_FILE, String::new(), "contains no private key"),
        (CERTIFICATE_FILE, "hello".to_owned(), "contains no certificate"),
        (CA_FILE, String::new(), "contains no certificate"),
    ] {
        let path = dir.join(name);
        let original = fs::read(&path).unwrap();
        fs::write(&path, text).unwrap();
        let error = with_certificates(&dir).unwrap_err().to_string();
        assert!(error.contains(expected) && error.contains(name), "{error}");
        fs::write(&path, original).unwrap();
    }
    assert!(issue::create_ca(ours.path()).unwrap_err().to_string().contains("already exists"));
}

#[tokio::test]
async fn session_without_certificates_has_a_binding_of_its_own() {
    let ca = new_ca();
    let certified = with_certificates(&issue::issue(ca.path(), 1).unwrap()).unwrap();
    let bare = PeerTls::open(None, PeerTlsMode::Prefer).unwrap();
    let mut seen = Vec::new();
    for (client, server) in [(&bare, &bare), (&bare, &certified), (&certified, &bare)] {
        let (near, far) = duplex(16 * 1024);
        let (near, far) =
            tokio::join!(client.connect(Box::new(near), false), server.accept(Box::new(far)));
        let binding = near.unwrap().1.unwrap();
        assert_eq!(far.unwrap().1, Some(binding));
        assert!(!seen.contains(&binding));
        seen.push(binding);
    }
    assert!(
        handshake(&certified, &bare).await.is_err(),
        "no CA has signed a throwaway certificate"
    );
}
