//! Parsing of the web origins in `CORS_ORIGIN`.

use url::Url;

/// Normalises an origin to the form that browsers send. Origins are compared by scheme, host and port (RFC 6454), so
/// case, a default port and a trailing slash are ignored, and internationalised names are converted to ASCII. Wildcards
/// are rejected, because credentials are allowed and browsers do not accept both together.
pub fn origin(text: &str) -> Option<String> {
    let url = Url::parse(text).ok()?;
    let has_no_path =
        matches!(url.path(), "" | "/") && url.query().is_none() && url.fragment().is_none();
    let has_no_userinfo = url.username().is_empty() && url.password().is_none();
    let host = url.host_str().filter(|host| !host.is_empty() && !host.contains('*'))?;
    // `Url::port` omits a default port, such as 443 for `https`.
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    let origin = format!("{}://{}{port}", url.scheme(), host.to_ascii_lowercase());
    (has_no_path && has_no_userinfo).then_some(origin)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_normalised_as_in_browsers() {
        for (text, normalised) in [
            ("https://game.example", "https://game.example"),
            ("HTTPS://Game.Example:443/", "https://game.example"),
            ("http://game.example:80", "http://game.example"),
            ("http://game.example:443", "http://game.example:443"),
            ("https://игра.example", "https://xn--80afo7a.example"),
            ("http://[0:0::1]:5173", "http://[::1]:5173"),
            ("capacitor://LocalHost", "capacitor://localhost"),
            ("chrome-extension://abc", "chrome-extension://abc"),
        ] {
            assert_eq!(origin(text).as_deref(), Some(normalised), "{text}");
        }
        for text in [
            "*",
            "null",
            "game.example",
            "https://",
            "https://*.example",
            "https://a/path",
            "https://a?x",
            "https://a/#x",
            "https://me@a",
            "https://a b",
            "mailto:a@b.co",
        ] {
            assert_eq!(origin(text), None, "{text}");
        }
    }
}
