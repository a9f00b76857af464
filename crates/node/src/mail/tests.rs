//! Tests for emails that the SMTP relay does not accept. Successful delivery is tested against a real relay in
//! `tests/it`.

use std::net::SocketAddr;

use serverv2_config::Secret;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;

/// Behaviour of the mock SMTP relay.
#[derive(Clone, Copy)]
enum RelayBehaviour {
    /// Never responds.
    Hang,
    /// Closes the connection after its greeting.
    Close,
    /// Sends text that is not SMTP.
    Garbage,
    /// Repeats this text forever.
    Endless(&'static str),
    /// Rejects this command with this reply.
    Reject(&'static str, &'static str),
    /// Temporarily rejects the recipient on this many initial connections.
    Greylist(usize),
    /// Offers authentication without TLS, and accepts everything.
    Accept,
}

async fn relay(behaviour: RelayBehaviour) -> (SocketAddr, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let task = tokio::spawn(async move {
        for attempt in 0..usize::MAX {
            let (mut stream, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let (read, mut write) = stream.split();
                let mut lines = BufReader::new(read).lines();
                match behaviour {
                    RelayBehaviour::Hang => {
                        while lines.next_line().await.unwrap_or(None).is_some() {}
                    }
                    RelayBehaviour::Garbage => {
                        drop(write.write_all(b"hello\r\nwho are you?\r\n").await);
                    }
                    RelayBehaviour::Endless(words) => {
                        while write.write_all(words.repeat(1_000).as_bytes()).await.is_ok() {}
                    }
                    RelayBehaviour::Close => drop(write.write_all(b"220 relay.test\r\n").await),
                    RelayBehaviour::Reject(..)
                    | RelayBehaviour::Greylist(_)
                    | RelayBehaviour::Accept => {
                        let _ = write.write_all(b"220 relay.test\r\n").await;
                        while let Ok(Some(line)) = lines.next_line().await {
                            let answer = match behaviour {
                                RelayBehaviour::Reject(command, reply)
                                    if line.starts_with(command) =>
                                {
                                    reply
                                }
                                RelayBehaviour::Greylist(rejections)
                                    if attempt < rejections && line.starts_with("RCPT") =>
                                {
                                    "451 4.7.1 greylisted"
                                }
                                _ if line.starts_with("EHLO") => {
                                    "250-relay.test\r\n250 AUTH CRAM-MD5 PLAIN"
                                }
                                _ if line.starts_with("AUTH PLAIN") => "235 welcome",
                                _ if line.starts_with("DATA") => "354 go on",
                                // Lines of the message itself get no reply.
                                _ if line == "." || line.starts_with("MAIL") => "250 fine",
                                _ if line.starts_with("RCPT") || line == "QUIT" => "250 fine",
                                _ => continue,
                            };
                            let _ = write.write_all(format!("{answer}\r\n").as_bytes()).await;
                        }
                    }
                }
            });
        }
    });
    (address, task)
}

fn settings(port: u16) -> MailSettings {
    MailSettings {
        provider: MailProvider::Smtp,
        from: "noreply@game.example".into(),
        from_name: Some("Game".into()),
        smtp_host: Some("127.0.0.1".into()),
        smtp_port: port,
        ..MailSettings::default()
    }
}

fn mailer(port: u16) -> Mailer {
    Mailer::new(&settings(port)).unwrap()
}

async fn send(mailer: &Mailer, to: &str) -> Result<(), MailError> {
    let language = serverv2_base::language::Language::Chinese;
    let game = Game { id: "game".into(), has_legacy_clients: false };
    mailer
        .send_code(&game, &to.parse().unwrap(), "123456", Purpose::Bind, Some("Ann"), language)
        .await
}

#[tokio::test]
async fn errors_describe_the_failure_without_naming_the_recipient() {
    for (behaviour, expected) in [
        (
            RelayBehaviour::Reject("RCPT", "550 5.1.1 <ann@x.example>: nobody here"),
            "rejected the recipient with code 550",
        ),
        (
            RelayBehaviour::Reject("MAIL", "451 <ann@x.example> later"),
            "rejected the sender EMAIL_FROM with code 451",
        ),
        (RelayBehaviour::Close, "cannot use the SMTP relay"),
        (RelayBehaviour::Garbage, "sent an invalid reply"),
        (RelayBehaviour::Endless("220 "), "sent an invalid reply"),
        (RelayBehaviour::Endless("220-\r\n"), "sent an invalid reply"),
        (RelayBehaviour::Reject("DATA", "250 out of turn"), "rejected the message with code 250"),
    ] {
        let (address, task) = relay(behaviour).await;
        let error = send(&mailer(address.port()), "ann@x.example").await.unwrap_err();
        let text = error.to_string();
        assert!(text.contains(expected), "{text}");
        let printed = format!("{text} {error:?}").replace("cannot", "");
        assert!(!printed.contains("ann"), "{error:?}");
        task.abort();
    }
    let (address, task) = relay(RelayBehaviour::Hang).await;
    task.abort();
    let _ = task.await;
    let error = send(&mailer(address.port()), "ann@x.example").await.unwrap_err();
    assert!(matches!(error, MailError::Relay(_)), "{error:?}");
}

#[tokio::test]
async fn hanging_relay_times_out_and_releases_permit() {
    let (address, task) = relay(RelayBehaviour::Hang).await;
    let mut mailer = mailer(address.port());
    mailer.timeout = Duration::from_millis(200);
    let sent = send(&mailer, "ann@x.example").await;
    assert!(matches!(sent, Err(MailError::TimedOut)), "{sent:?}");
    assert_eq!(mailer.permits.available_permits(), SENDING_MAX, "the permit is released");
    task.abort();
}

#[tokio::test]
async fn waiting_for_a_permit_times_out() {
    let (address, task) = relay(RelayBehaviour::Accept).await;
    let mut mailer = mailer(address.port());
    mailer.timeout = Duration::from_millis(200);
    let others = mailer.permits.acquire_many(u32::try_from(SENDING_MAX).unwrap()).await.unwrap();
    let sent = send(&mailer, "ann@x.example").await;
    assert!(matches!(sent, Err(MailError::TimedOut)), "{sent:?}");
    drop(others);
    mailer.timeout = TIMEOUT;
    send(&mailer, "ann@x.example").await.unwrap();
    task.abort();
}

#[tokio::test]
async fn invalid_address_is_rejected_before_connecting() {
    let (address, task) = relay(RelayBehaviour::Accept).await;
    let mailer = mailer(address.port());
    for bad in ["a..b@x.example", "nobody", "a@-x.example"] {
        let result = send(&mailer, bad).await;
        assert!(matches!(result, Err(MailError::Address)), "{bad}: {result:?}");
    }
    send(&mailer, "ann@x.example").await.unwrap();
    task.abort();
}

#[tokio::test]
async fn password_is_not_sent_to_remote_host_without_tls() {
    // Reaches this host, but is not recognised as localhost.
    const OTHER: &str = "0.0.0.0";
    let (address, task) = relay(RelayBehaviour::Accept).await;
    for (host, expected) in [("127.0.0.1", true), (OTHER, false)] {
        let mut settings = settings(address.port());
        settings.smtp_host = Some(host.into());
        settings.smtp_user = Some("user".into());
        settings.smtp_pass = Some(Secret::new("password"));
        let sent = send(&Mailer::new(&settings).unwrap(), "ann@x.example").await;
        assert_eq!(sent.is_ok(), expected, "{host}: {sent:?}");
    }
    task.abort();
}

#[tokio::test]
async fn greylisted_email_is_retried_until_replaced_by_newer_one() {
    const SOON: &[Duration] = &[Duration::from_millis(20); 3];
    let retries_finished = async |mailer: &Mailer| {
        while !mailer.retrying.lock().is_empty() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    for rejections in [1, 3, 9] {
        let (address, task) = relay(RelayBehaviour::Greylist(rejections)).await;
        let mut mailer = mailer(address.port());
        mailer.retry_delays = SOON;
        send(&mailer, "ann@x.example").await.unwrap();
        assert_eq!(mailer.retrying.lock().len(), 1, "the email awaits a retry");
        timeout(TIMEOUT, retries_finished(&mailer))
            .await
            .unwrap_or_else(|_| panic!("{rejections} temporary rejections"));
        task.abort();
    }
    let (address, task) = relay(RelayBehaviour::Greylist(1)).await;
    let mailer = mailer(address.port());
    send(&mailer, "ann@x.example").await.unwrap();
    send(&mailer, "ann@x.example").await.unwrap();
    assert!(mailer.retrying.lock().is_empty(), "the second email was accepted immediately");
    task.abort();
}
