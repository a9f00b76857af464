//! Tests of TLS handshakes between two nodes, with certificates in real directories.

use std::fs;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

use super::*;

fn founded() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    issue::found(folder.path()).unwrap();
    folder
}

/// Connects two nodes and sends a message from one to the other.
async fn greet(caller: &PeerTls, called: &PeerTls) -> Result<String, String> {
    let (near, far) = duplex(16 * 1024);
    let calling = async {
        let mut stream = caller.call(Box::new(near)).await?;
        stream.write_all(b"hello").await?;
        stream.flush().await?;
        // In TLS 1.3, the client only learns on its first read whether the server accepted its certificate.
        stream.read_u8().await
    };
    let answering = async {
        let mut stream = called.answer(Box::new(far)).await?;
        let mut word = [0; 5];
        stream.read_exact(&mut word).await?;
        stream.write_u8(1).await?;
        stream.flush().await?;
        io::Result::Ok(String::from_utf8_lossy(&word).into_owned())
    };
    let (asked, heard) = tokio::join!(calling, answering);
    asked.map_err(|error| error.to_string())?;
    heard.map_err(|error| error.to_string())
}

#[tokio::test]
async fn nodes_of_one_authority_speak_and_those_of_another_do_not() {
    let (ours, theirs) = (founded(), founded());
    let open = |of: &tempfile::TempDir, node| {
        PeerTls::open(&issue::issue(of.path(), node).unwrap(), true).unwrap()
    };
    let (one, two, stranger) = (open(&ours, 1), open(&ours, 2), open(&theirs, 3));
    assert_eq!(greet(&one, &two).await.unwrap(), "hello");
    assert!(greet(&stranger, &one).await.is_err());
    assert!(greet(&one, &stranger).await.is_err());
}

#[tokio::test]
async fn new_certificates_count_once_they_go_together() {
    let (ours, theirs) = (founded(), founded());
    let folder = issue::issue(ours.path(), 1).unwrap();
    let (moving, two) =
        (PeerTls::open(&folder, true).unwrap(), issue::issue(theirs.path(), 2).unwrap());
    let two = PeerTls::open(&two, true).unwrap();
    assert!(greet(&moving, &two).await.is_err());

    let new = issue::issue(theirs.path(), 1).unwrap();
    let former = PeerTls::open(&issue::issue(ours.path(), 3).unwrap(), true).unwrap();
    fs::copy(new.join(KEY), folder.join(KEY)).unwrap();
    assert!(greet(&moving, &former).await.is_ok(), "the files are still inconsistent");
    fs::copy(new.join(CERTIFICATE), folder.join(CERTIFICATE)).unwrap();
    fs::copy(new.join(AUTHORITIES), folder.join(AUTHORITIES)).unwrap();
    assert!(greet(&moving, &two).await.is_ok());
}

#[test]
fn what_is_wrong_with_a_file_is_said_with_its_name() {
    let ours = founded();
    let folder = issue::issue(ours.path(), 1).unwrap();
    let other = issue::issue(ours.path(), 2).unwrap();
    for (name, text, said) in [
        (KEY, fs::read_to_string(other.join(KEY)).unwrap(), "does not match tls.crt"),
        (KEY, String::new(), "contains no unencrypted key"),
        (CERTIFICATE, "hello".to_owned(), "contains no certificate"),
        (AUTHORITIES, String::new(), "contains no certificate"),
    ] {
        let path = folder.join(name);
        let right = fs::read(&path).unwrap();
        fs::write(&path, text).unwrap();
        let error = PeerTls::open(&folder, true).unwrap_err().to_string();
        assert!(error.contains(said) && error.contains(name), "{error}");
        fs::write(&path, right).unwrap();
    }
    assert!(issue::found(ours.path()).unwrap_err().to_string().contains("already exists"));
}
