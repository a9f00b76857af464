//! Content of the verification code email (docs/protocol §9): subject, plain text and HTML.

use serverv2_base::language::Language;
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
pub(super) fn code_email(
    game: &str,
    code: &str,
    purpose: Purpose,
    player_name: Option<&str>,
    language: Language,
) -> EmailContent {
    let (title, intro) = match purpose {
        Purpose::Bind => ("绑定邮箱验证码", "您正在进行绑定邮箱操作，验证码是："),
        Purpose::Recover => ("恢复玩家ID验证码", "您正在进行恢复玩家ID操作，验证码是："),
    };
    let (intro, game) = (language.text(intro), language.text(game));
    let subject = format!("{} - {game}", language.text(title));
    let greeting = match player_name {
        Some(name) => format!("您好，{name}："),
        None => "您好：".into(),
    };
    let greeting = language.translate(&greeting);
    let validity = language.text("验证码在 10 分钟内有效，只能使用一次。请不要把它告诉任何人。");
    let advice = language.text("如果这不是您本人的操作，请忽略这封邮件。");
    let text = format!("{greeting}\n\n{intro}\n\n{code}\n\n{validity}\n{advice}\n\n{game}\n");
    let html = format!(
        include_str!("code.html"),
        tag = if language == Language::Chinese { "zh-CN" } else { "en" },
        subject = escape_html(&subject),
        greeting = escape_html(&greeting),
        intro = intro,
        code = code,
        validity = validity,
        advice = advice,
        game = escape_html(game)
    );
    EmailContent { subject, text, html }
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
            let email = code_email("阿卡迪亚永恒", "123456", purpose, None, Language::Chinese);
            assert_eq!(email.subject, subject);
            for part in [&email.text, &email.html] {
                assert!(part.contains("123456") && part.contains("您正在进行"), "{part}");
            }
            let email =
                code_email("阿卡迪亚永恒", "123456", purpose, Some("Ann"), Language::English);
            for part in [&email.subject, &email.text, &email.html] {
                assert!(part.is_ascii() && part.contains("Arcadia Eternity"), "{part}");
            }
        }
    }

    #[test]
    fn names_are_never_treated_as_markup_or_placeholder() {
        let email = code_email(
            "<b>{Q&A",
            "123456",
            Purpose::Bind,
            Some("<b>{code}&\"'"),
            Language::Chinese,
        );
        assert!(email.text.contains("您好，<b>{code}&\"'："));
        assert!(email.html.contains("您好，&lt;b&gt;{code}&amp;&quot;&#39;："));
        assert!(email.subject.ends_with(" - <b>{Q&A") && email.text.ends_with("\n<b>{Q&A\n"));
        assert!(!email.html.contains("<b>{"));
    }
}
