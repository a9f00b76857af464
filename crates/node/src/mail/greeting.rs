//! Chooses the EHLO name. It should be a fully qualified host name (RFC 5321, section 2.3.5), because many relays
//! reject IP addresses and the unqualified names that containers have.

use serverv2_config::MailSettings;
use serverv2_config::addresses::mail::{domain_of, is_host_name};

/// File from which the host name is read.
const OWN_NAME: &str = "/proc/sys/kernel/hostname";

/// Returns `SMTP_HELO_NAME` if set, otherwise this host's name, or the sender's domain if that name is not fully
/// qualified.
pub(super) fn name(settings: &MailSettings) -> String {
    let own = || std::fs::read_to_string(OWN_NAME).ok();
    let domain = || Some(domain_of(&settings.from).to_owned());
    chosen(settings.smtp_helo_name.clone(), own, domain)
}

fn chosen(
    set: Option<String>,
    own: impl FnOnce() -> Option<String>,
    domain: impl FnOnce() -> Option<String>,
) -> String {
    let fine = |name: String| {
        let name = name.trim().trim_end_matches('.').to_owned();
        (is_host_name(&name) && !name.eq_ignore_ascii_case("localhost")).then_some(name)
    };
    let name = set.or_else(|| {
        let own = own().and_then(fine);
        let full = own.clone().filter(|name| name.contains('.'));
        full.or_else(|| domain().and_then(fine)).or(own)
    });
    name.unwrap_or_else(|| "[127.0.0.1]".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_is_none_or_half_of_one_gives_way_to_the_senders_domain() {
        let greeting = |set: Option<&str>, own: &str, domain: &str| {
            let owned = |text: &str| Some(text.to_owned());
            chosen(set.map(str::to_owned), || owned(own), || owned(domain))
        };
        assert_eq!(greeting(None, "game-1.example\n", "mail.example"), "game-1.example");
        assert_eq!(greeting(None, "3f2a9c1b7d2e", "mail.example"), "mail.example");
        assert_eq!(greeting(None, "3f2a9c1b7d2e", "[10.0.0.1]"), "3f2a9c1b7d2e");
        for none in ["", "localhost", "my_host", "ガメ", "-a", "a..b", "10.0.0.1", "12345"] {
            assert_eq!(greeting(None, none, "mail.example"), "mail.example", "{none}");
        }
        assert_eq!(greeting(Some("mx.example"), "game-1", "mail.example"), "mx.example");
        assert_eq!(greeting(None, "my_host", "[10.0.0.1]"), "[127.0.0.1]");
    }
}
