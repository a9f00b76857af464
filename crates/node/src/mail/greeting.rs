//! How a relay is greeted: with a full host name (RFC 5321, section 2.3.5), since many send away whoever comes with an
//! address, or with a name without a domain, as machines in containers have.

use serverv2_config::MailSettings;
use serverv2_config::addresses::mail::{domain_of, is_host_name};

/// Where the system says how this machine is called.
const OWN_NAME: &str = "/proc/sys/kernel/hostname";

/// `SMTP_HELO_NAME`, else this machine's name, else, if that has no domain, the one that mails come from.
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
