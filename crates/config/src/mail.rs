//! Email settings: the provider, and rate limits for verification codes.

use std::path::PathBuf;

use super::{Mode, Secret, SettingError};

/// How emails are delivered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MailProvider {
    /// No email is sent, and requests for a code are refused.
    #[default]
    None,
    /// Emails are logged instead of sent, for development.
    Console,
    /// Emails are sent through an SMTP relay.
    Smtp,
}

/// Email settings.
#[derive(Clone, Debug, Default)]
pub struct MailSettings {
    /// How emails are delivered.
    pub provider: MailProvider,
    /// The sender's email address.
    pub from: String,
    /// Whether the sender is the default, whose domain is not the operator's.
    pub has_default_from: bool,
    /// The game's name, for the sender, the subject and the signature.
    pub from_name: Option<String>,
    /// Host of the SMTP relay. Always set if the provider is SMTP.
    pub smtp_host: Option<String>,
    /// Port of the SMTP relay.
    pub smtp_port: u16,
    /// Whether the relay uses implicit TLS. If `None`, this is inferred from the port.
    pub smtp_secure: Option<bool>,
    /// File of CA certificates to trust in addition to the public ones.
    pub smtp_ca_file: Option<String>,
    /// Host name sent in the SMTP greeting.
    pub smtp_helo_name: Option<String>,
    /// SMTP user name.
    pub smtp_user: Option<String>,
    /// SMTP password. Set if and only if the user name is.
    pub smtp_pass: Option<Secret>,
    /// Maximum number of codes per email address per hour. 0 means no limit.
    pub codes_per_address: u32,
    /// Maximum number of code requests per client IP address per hour. 0 means no limit.
    pub codes_per_ip: u32,
    /// The directory in which the node remembers that the relay has TLS.
    pub data_dir: Option<PathBuf>,
}

/// Returns the provider for settings that name none. Only `dev` logs codes unasked, because they log players in.
pub(super) fn default_provider(mode: Mode, mail: &MailSettings) -> MailProvider {
    match (mode, &mail.smtp_host) {
        (Mode::Dev, _) => MailProvider::Console,
        (Mode::Run, Some(_)) => MailProvider::Smtp,
        (Mode::Run, None) => MailProvider::None,
    }
}

/// Checks constraints that involve several email settings.
pub(super) fn check(mail: &MailSettings, problems: &mut Vec<SettingError>) {
    if mail.provider == MailProvider::Smtp && mail.smtp_host.is_none() {
        problems.push(SettingError::text(
            "SMTP_HOST is not set: it is required when EMAIL_PROVIDER is \"smtp\"".into(),
        ));
    }
    if mail.smtp_user.is_some() != mail.smtp_pass.is_some() {
        problems.push(SettingError::text(
            "SMTP_USER and SMTP_PASS go together: set both or neither".into(),
        ));
    }
}

/// Returns a warning for settings that are valid, but probably keep emails from being sent.
pub(super) fn warning(mail: &MailSettings) -> Option<String> {
    mail.smtp_host.as_ref()?;
    Some(match (mail.provider, mail.smtp_secure, mail.smtp_port) {
        (MailProvider::Console, ..) => {
            "SMTP_HOST is ignored, and emails are only logged: set EMAIL_PROVIDER=smtp".into()
        }
        (_, Some(true), port @ (25 | 587 | 2525)) => format!(
            "SMTP_SECURE=true means implicit TLS, but SMTP_PORT is {port}, where relays expect STARTTLS: remove \
             SMTP_SECURE, or set SMTP_PORT=465"
        ),
        (_, Some(false), 465) => {
            "SMTP_SECURE=false, but SMTP_PORT is 465, where relays expect implicit TLS: remove \
             SMTP_SECURE, or set SMTP_PORT=587"
                .into()
        }
        _ => return None,
    })
}

/// Returns a warning for a relay that is used with the default sender.
pub(super) fn default_sender_warning(mode: Mode, mail: &MailSettings) -> Option<String> {
    (mode == Mode::Run && mail.provider == MailProvider::Smtp).then(|| {
        "EMAIL_FROM is not set, so most relays will refuse the emails: set it to an address of yours".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contradictory_settings_get_a_warning() {
        for (provider, smtp_secure, smtp_port, has_warning) in [
            (MailProvider::Smtp, Some(true), 587, true),
            (MailProvider::Smtp, Some(false), 465, true),
            (MailProvider::Console, None, 587, true),
            (MailProvider::Smtp, Some(true), 2465, false),
            (MailProvider::Smtp, None, 465, false),
        ] {
            let smtp_host = Some("localhost".into());
            let mail = MailSettings {
                provider,
                smtp_host,
                smtp_secure,
                smtp_port,
                ..MailSettings::default()
            };
            assert_eq!(warning(&mail).is_some(), has_warning, "{mail:?}");
        }
    }
}
