//! A real third-party SMTP relay: aiosmtpd, run by `tests/py/relay.py`. It reports each email as parsed by Python's
//! email parser.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread;

use parking_lot::Mutex;
use serde_json::Value;

use super::eventually;
use super::process::Options;

/// A running relay. It stops when this is dropped or the test process exits.
pub(crate) struct SmtpRelay {
    child: Child,
    port: u16,
    emails: Arc<Mutex<Vec<Value>>>,
}

impl SmtpRelay {
    /// Starts a relay that accepts every email.
    pub(crate) async fn start() -> Self {
        Self::launch(&[]).await
    }

    /// Starts a relay that rejects every recipient.
    pub(crate) async fn start_rejecting() -> Self {
        Self::launch(&["refuse"]).await
    }

    /// Starts a relay with these arguments. See `tests/py/relay.py`.
    pub(crate) async fn launch(args: &[&str]) -> Self {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/py");
        let python: PathBuf = dir.join(".venv/bin/python");
        assert!(python.exists(), "missing program: venv in tests/py; run `make setup`");
        let mut child = Command::new(python)
            .args(["-B", "relay.py"])
            .args(args)
            .current_dir(dir)
            // The relay exits when its stdin closes, which happens when this process exits.
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("start the relay");
        let out = child.stdout.take().expect("stdout is piped");
        let (port, emails) = (Arc::new(Mutex::new(None)), Arc::<Mutex<Vec<Value>>>::default());
        let (found, received) = (port.clone(), emails.clone());
        thread::spawn(move || {
            for line in BufReader::new(out).lines().map_while(Result::ok) {
                match line.strip_prefix("PORT ") {
                    Some(number) => *found.lock() = number.parse::<u16>().ok(),
                    None => {
                        received
                            .lock()
                            .push(serde_json::from_str(&line).expect("an email as JSON"));
                    }
                }
            }
        });
        let listening = || async { *port.lock() };
        let port = eventually("the relay's port", listening, Option::is_some).await;
        Self { child, port: port.expect("awaited above"), emails }
    }

    /// Returns the port.
    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// Configures a server to send through this relay. Disables the request rate limit, so only the limits on codes
    /// apply.
    pub(crate) fn configure(&self, options: Options) -> Options {
        options
            .env("RATE_LIMIT_EMAIL", "0")
            .env("EMAIL_PROVIDER", "smtp")
            .env("SMTP_HOST", "127.0.0.1")
            .env("SMTP_PORT", &self.port.to_string())
    }

    /// Returns the newest email to this address, waiting for one if necessary.
    pub(crate) async fn mail_to(&self, address: &str) -> Value {
        let newest = || async {
            let emails = self.emails.lock();
            emails.iter().rev().find(|mail| mail["to"] == address).cloned()
        };
        eventually("an email", newest, Option::is_some).await.expect("awaited above")
    }

    /// Returns the code in the newest email to this address, and checks that both parts contain the same one.
    pub(crate) async fn code_to(&self, address: &str) -> String {
        let mail = self.mail_to(address).await;
        let codes = ["text/plain", "text/html"]
            .map(|part| code_in(mail["parts"][part].as_str().expect("an email has both parts")));
        assert_eq!(codes[0], codes[1]);
        codes[0].clone()
    }

    /// Returns the number of emails accepted.
    pub(crate) fn count(&self) -> usize {
        self.emails.lock().len()
    }
}

impl Drop for SmtpRelay {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the code in an email or its log line. Six digits before it can be part of a guest's name or a request's id.
pub(crate) fn code_in(text: &str) -> String {
    let (_, rest) = text.split_once("验证码是").expect("the sentence before the code");
    let mut words = rest.split(|c: char| !c.is_ascii_digit());
    words.find(|word| word.len() == 6).expect("six digits").to_owned()
}
