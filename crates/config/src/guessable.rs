//! Recognises secrets that can be guessed. One token is enough to test guesses of the signing secret offline.
//!
//! No test can show that a text is random. These find what people choose instead: a short text, a pattern, or the
//! placeholder of an example file.

use std::collections::BTreeSet;

use super::{Mode, Secret, SettingError, Settings};

/// Minimum length of a secret, not counting repetitions.
const CHARS_MIN: usize = 16;
/// Minimum number of different characters.
const DISTINCT_MIN: usize = 5;
/// What counting and the rows of a keyboard produce.
const SEQUENCES: [&str; 4] = [
    "0123456789abcdefghijklmnopqrstuvwxyz0123456789",
    "1234567890abcdefghijklmnopqrstuvwxyz1234567890",
    "1234567890qwertyuiopasdfghjklzxcvbnm1234567890",
    "abcdef0123456789",
];
/// Words of which placeholders consist.
const PLACEHOLDER_WORDS: &str = "a at bit bits change characters chars default dev development example goes here in insecure \
    is it jwt key least long me my password please prod production random replace secret secure signing string strong \
    super test the this to token top use value very with your";
/// Phrases that mark a placeholder, whatever else it contains.
const PLACEHOLDER_PHRASES: [&str; 9] = [
    "changeme",
    "changethis",
    "inproduction",
    "opensslrand",
    "placeholder",
    "replaceme",
    "supersecret",
    "yourjwt",
    "yoursecret",
];
/// The command that messages recommend.
const GENERATE: &str = "`openssl rand -hex 32`";

/// Returns why a secret can be guessed, if it can.
fn weakness(secret: &Secret) -> Option<String> {
    let chars: Vec<char> = secret.reveal().chars().collect();
    let period =
        (1..=chars.len() / 2).find(|period| chars[*period..] == chars[..chars.len() - period]);
    let unit = &chars[..period.unwrap_or(chars.len())];
    let text = unit.iter().collect::<String>().to_lowercase();
    let reversed: String = text.chars().rev().collect();
    if chars.len() < CHARS_MIN {
        Some(format!("it has fewer than {CHARS_MIN} characters"))
    } else if unit.len() < CHARS_MIN
        || unit.iter().collect::<BTreeSet<_>>().len() < DISTINCT_MIN
        || SEQUENCES.iter().any(|it| it.contains(&text) || it.contains(&reversed))
    {
        Some("it is a simple pattern".to_owned())
    } else {
        is_placeholder(&text).then(|| "it is a placeholder, as in example files".to_owned())
    }
}

fn is_placeholder(text: &str) -> bool {
    let letters: String = text.chars().filter(|it| it.is_alphabetic()).collect();
    // Whether the letters before each index are a sequence of words.
    let mut is_covered = vec![true];
    for end in 1..=letters.len() {
        let mut words = PLACEHOLDER_WORDS.split(' ');
        let start = &letters.as_bytes()[..end];
        is_covered
            .push(words.any(|it| start.ends_with(it.as_bytes()) && is_covered[end - it.len()]));
    }
    let digits = text.chars().filter(|it| it.is_numeric()).count();
    PLACEHOLDER_PHRASES.iter().any(|it| letters.contains(it))
        || (is_covered[letters.len()] && digits < letters.len())
}

/// Returns whether a secret can be guessed.
pub fn is_guessable(secret: &Secret) -> bool {
    weakness(secret).is_some()
}

impl Settings {
    /// Returns the error for a `CLUSTER_SECRET` that can be guessed. Only a cluster that is being upgraded may have one,
    /// because all its nodes have to stop for the change.
    pub fn check_cluster_secret(&self) -> Result<(), String> {
        let secret = self.cluster_secret.as_ref();
        let Some(why) =
            secret.filter(|_| self.mode == Mode::Run && self.cluster_enabled).and_then(weakness)
        else {
            return Ok(());
        };
        Err(format!(
            "CLUSTER_SECRET can be guessed, because {why}: anybody could act as a node. Stop all nodes, give them \
             the same output of {GENERATE}, and start them again"
        ))
    }
}

/// Refuses the secrets that can be guessed, and without which a node cannot run or would be open.
pub(super) fn check(settings: &Settings, problems: &mut Vec<SettingError>) {
    if settings.mode != Mode::Run {
        return;
    }
    problems.extend(settings.jwt_secret.as_ref().and_then(weakness).map(|why| {
        SettingError::text(format!(
            "JWT_SECRET can be guessed, because {why}: anybody could sign tokens for any player. Set it to the output \
             of {GENERATE}. To keep players logged in, rotate it: set JWT_SECRET_PREVIOUS to the old secret. In a running \
             cluster, first restart each node on its present version with the new secret as JWT_SECRET_PREVIOUS. See \
             docs/accounts.md"
        ))
    }));
    problems.extend(settings.auth.api_secret.as_ref().and_then(weakness).map(|why| {
        SettingError::text(format!(
            "API_SECRET can be guessed, because {why}: anybody could call the lobby. Set it to the output of \
             {GENERATE}, here and in your backend"
        ))
    }));
}

/// Unsets the secrets of routes if they can be guessed, so that the game goes on without those routes. Warns of them, and
/// of the other secrets that can be guessed.
pub(super) fn withdraw(settings: &mut Settings) {
    if settings.mode != Mode::Run {
        return;
    }
    let (mut warnings, auth) = (Vec::new(), &mut settings.auth);
    for (name, secrets) in [
        ("EXTERNAL_LOGIN_SECRET", &mut auth.external_login_secrets),
        ("BACKEND_SECRET", &mut auth.backend_secrets),
        ("DEPLOY_SECRET", &mut auth.deploy_secrets),
    ] {
        for (suffix, secret) in ["", "_PREVIOUS"].into_iter().zip(secrets) {
            let Some(why) = secret.as_ref().and_then(weakness) else { continue };
            *secret = None;
            let outcome = match suffix {
                "" => format!("its routes are disabled; replace it with the output of {GENERATE}"),
                _ => "it is not accepted; unset it".to_owned(),
            };
            warnings.push(format!("{name}{suffix} can be guessed, because {why}: {outcome}"));
        }
    }
    warnings.extend(auth.previous_secret.as_ref().and_then(weakness).map(|why| {
        format!(
            "JWT_SECRET_PREVIOUS can be guessed, because {why}: it is accepted only for the logins that this cluster \
             knows; unset it once your active players have renewed their tokens"
        )
    }));
    warnings.extend(settings.check_cluster_secret().err());
    settings.warnings.extend(warnings);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn short_texts_patterns_and_placeholders_are_guessable() {
        for (secret, reason) in [
            ("x", "fewer than 16"),
            ("Tr0ub4dor&3", "fewer than 16"),
            (&"x".repeat(64), "pattern"),
            ("s3cret-s3cret-s3cret", "pattern"),
            ("aaaaaaaabbbbbbbbcccccccc", "pattern"),
            ("0123456789abcdef0123456789abcdef", "pattern"),
            ("ZYXWVUTSRQPONMLKJIHG", "pattern"),
            ("your-super-secret-jwt-key-here", "placeholder"),
            ("\"default-secret-key\"", "placeholder"),
            ("MyVerySecureJwtKey2024!", "placeholder"),
            ("a-string-secret-at-least-256-bits-long", "placeholder"),
            ("arcadia_CHANGE_ME_before_launch", "placeholder"),
            ("$(openssl rand -hex 32)", "placeholder"),
        ] {
            let found = weakness(&Secret::new(secret));
            assert!(found.as_ref().is_some_and(|it| it.contains(reason)), "{secret}: {found:?}");
        }
        for secret in ["released-secret-0123456789abcdef", "四个没有关系的词语和另外几个字放在一起"]
        {
            assert_eq!(weakness(&Secret::new(secret)), None, "{secret}");
        }
    }

    proptest! {
        #[test]
        fn generated_secrets_are_accepted(secret in "[0-9a-f]{32,64}|[0-9A-Za-z+/]{21,44}") {
            prop_assert_eq!(weakness(&Secret::new(secret)), None);
        }
    }
}
