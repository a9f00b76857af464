//! Content of the verification code email (docs/protocol §9): subject, plain text and HTML.

use serverv2_machine::Purpose;

/// Content of an email.
pub(super) struct EmailContent {
    /// Subject line.
    pub(super) subject: String,
    /// Plain text body.
    pub(super) text: String,
    /// HTML body.
    pub(super) html: String,
}

/// Builds the email for a code. `player_name` is used in the salutation, if known.
pub(super) fn code_email(code: &str, purpose: Purpose, player_name: Option<&str>) -> EmailContent {
    let purpose_text = purpose_text(purpose);
    let subject = format!("{purpose_text}验证码 - 阿卡迪亚永恒");
    let greeting = match player_name {
        Some(name) => format!("您好，{name}："),
        None => "您好：".into(),
    };
    let text = format!(
        include_str!("code.txt"),
        greeting = greeting,
        purpose_text = purpose_text,
        code = code
    );
    let html = format!(
        include_str!("code.html"),
        subject = subject,
        greeting = escape_html(&greeting),
        purpose_text = purpose_text,
        code = code
    );
    EmailContent { subject, text, html }
}

fn purpose_text(purpose: Purpose) -> &'static str {
    match purpose {
        Purpose::Bind => "绑定邮箱",
        Purpose::Recover => "恢复玩家ID",
    }
}

/// Escapes text for HTML. Player names are untrusted input.
fn escape_html(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '"' => safe.push_str("&quot;"),
            '\'' => safe.push_str("&#39;"),
            other => safe.push(other),
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_matches_protocol_for_each_purpose() {
        for (purpose, subject) in [
            (Purpose::Bind, "绑定邮箱验证码 - 阿卡迪亚永恒"),
            (Purpose::Recover, "恢复玩家ID验证码 - 阿卡迪亚永恒"),
        ] {
            let email = code_email("123456", purpose, None);
            assert_eq!(email.subject, subject);
            for part in [&email.text, &email.html] {
                assert!(part.contains("123456") && part.contains(purpose_text(purpose)), "{part}");
            }
        }
    }

    #[test]
    fn player_name_is_never_treated_as_markup_or_placeholder() {
        let email = code_email("123456", Purpose::Bind, Some("<b>{code}&\"'"));
        assert!(email.text.contains("您好，<b>{code}&\"'："));
        assert!(email.html.contains("您好，&lt;b&gt;{code}&amp;&quot;&#39;："));
        assert!(!email.html.contains("<b>{"));
    }
}
