//! Chooses the EHLO name. It should be a fully qualified host name (RFC 5321, section 2.3.5), because many relays
//! reject IP addresses and the unqualified names that containers have.

use serverv2_config::MailSettings;
use serverv2_config::addresses::mail::{domain_of, is_host_name};

/// Returns `SMTP_HELO_NAME` if set, otherwise this host's name, or the sender's domain if that name is not fully
/// qualified.
pub(super) fn name(settings: &MailSettings) -> String {
    let domain = || Some(domain_of(&settings.from).to_owned());
    choose(settings.smtp_helo_name.clone(), serverv2_platform::hostname, domain)
}

fn choose(
    configured: Option<String>,
    hostname: impl FnOnce() -> Option<String>,
    domain: impl FnOnce() -> Option<String>,
) -> String {
    let validated = |name: String| {
        let name = name.trim().trim_end_matches('.').to_owned();
        (is_host_name(&name) && !name.eq_ignore_ascii_case("localhost")).then_some(name)
    };
    let name = configured.or_else(|| {
        let hostname = hostname().and_then(validated);
        let qualified = hostname.clone().filter(|name| name.contains('.'));
        qualified.or_else(|| domain().and_then(validated)).or(hostname)
    });
    name.unwrap_or_else(|| "[127.0.0.1]".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_or_unqualified_hostname_falls_back_to_sender_domain() {
        let greeting = |configured: Option<&str>, hostname: &str, domain: &str| {
            let owned = |text: &str| Some(text.to_owned());
            choose(configured.map(str::to_owned), || owned(hostname), || owned(domain))
        };
        assert_eq!(greeting(None, "game-1.example\n", "mail.example"), "game-1.example");
        assert_eq!(greeting(None, "3f2a9c1b7d2e", "mail.example"), "mail.example");
        assert_eq!(greeting(None, "3f2a9c1b7d2e", "[10.0.0.1]"), "3f2a9c1b7d2e");
        for invalid in ["", "localhost", "my_host", "ガメ", "-a", "a..b", "10.0.0.1", "12345"] {
            assert_eq!(greeting(None, invalid, "mail.example"), "mail.example", "{invalid}");
        }
        assert_eq!(greeting(Some("mx.example"), "game-1", "mail.example"), "mx.example");
        assert_eq!(greeting(None, "my_host", "[10.0.0.1]"), "[127.0.0.1]");
    }
}
