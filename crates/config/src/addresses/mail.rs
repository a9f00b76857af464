//! Validation of email addresses and SMTP EHLO names.

use email_address::EmailAddress;
use url::Host;

/// Whether `text` is a single email address that is safe to use in an SMTP envelope and in a header.
pub fn is_address(text: &str) -> bool {
    let Some((user, domain)) = text.rsplit_once('@') else { return false };
    let is_forbidden =
        |letter: char| letter.is_control() || matches!(letter, '<' | '>' | '\u{2028}' | '\u{2029}');
    let ascii_domain = || Host::parse(domain).map(|host| host.to_string()).unwrap_or_default();
    !text.contains(is_forbidden)
        && EmailAddress::is_valid_local_part(user)
        && (EmailAddress::is_valid_domain(domain) || EmailAddress::is_valid_domain(&ascii_domain()))
}

/// Returns the domain part of an email address.
pub fn domain_of(address: &str) -> &str {
    address.rsplit('@').next().unwrap_or_default()
}

/// Whether `text` is a valid EHLO name: a host name, or an IP address in brackets.
pub(crate) fn is_ehlo_name(text: &str) -> bool {
    let literal = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
    match literal {
        Some(ip) => ip.strip_prefix("IPv6:").unwrap_or(ip).parse::<std::net::IpAddr>().is_ok(),
        None => is_host_name(text),
    }
}

/// Whether `text` is a valid host name. Labels consist of letters, digits and hyphens. The last label must not be
/// numeric, which rules out IP addresses.
pub fn is_host_name(text: &str) -> bool {
    let is_valid_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    let last = text.rsplit('.').next().unwrap_or_default();
    text.len() <= 253
        && text.split('.').all(is_valid_label)
        && !last.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn email_address_cannot_inject_smtp_commands() {
        for good in ["ann@game.example", "a+b@例子.中国", "安@game.example", "a@[10.0.0.1]"] {
            assert!(is_address(good), "{good}");
        }
        for bad in ["a@x.example\r\nDATA", "\"a> NOTIFY=\"@x.example", "a@[x>]", "a@", "@x.example"]
        {
            assert!(!is_address(bad), "{bad}");
        }
    }

    #[test]
    fn ehlo_name_is_host_name_or_bracketed_ip_address() {
        for good in ["mail.example", "game", "[203.0.113.5]", "[IPv6:2001:db8::1]"] {
            assert!(is_ehlo_name(good), "{good}");
        }
        for bad in ["", "203.0.113.5", "a b", "a\r\nMAIL", "[x]", &"a".repeat(64)] {
            assert!(!is_ehlo_name(bad), "{bad}");
        }
    }
}
