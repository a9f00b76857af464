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

/// Refuses a signing secret that can be guessed.
pub(super) fn check(settings: &Settings, problems: &mut Vec<SettingError>) {
    let signing = settings.jwt_secret.as_ref().filter(|_| settings.mode == Mode::Run);
    problems.extend(signing.and_then(weakness).map(|why| {
        SettingError::text(format!(
            "JWT_SECRET can be guessed, because {why}: anybody could sign tokens for any player. Set it to the output \
             of {GENERATE}. To keep players logged in, rotate it: set JWT_SECRET_PREVIOUS to the old secret. In a running \
             cluster, first restart each node on its present version with the new secret as JWT_SECRET_PREVIOUS. See \
             docs/accounts.md"
        ))
    }));
}

/// Returns a warning for each other secret that can be guessed. Those have a minimum length, and cannot be replaced
/// without a change to another program or a stop of the cluster.
pub(super) fn warnings(settings: &Settings) -> Vec<String> {
    if settings.mode != Mode::Run {
        return Vec::new();
    }
    let (auth, replace) = (&settings.auth, format!("replace it with the output of {GENERATE}"));
    let [login, previous_login] = &auth.external_login_secrets;
    let [backend, previous_backend] = &auth.backend_secrets;
    let [deploy, previous_deploy] = &auth.deploy_secrets;
    let secrets = [
        ("JWT_SECRET_PREVIOUS", &auth.previous_secret),
        ("CLUSTER_SECRET", &settings.cluster_secret),
        ("EXTERNAL_LOGIN_SECRET", login),
        ("EXTERNAL_LOGIN_SECRET_PREVIOUS", previous_login),
        ("BACKEND_SECRET", backend),
        ("BACKEND_SECRET_PREVIOUS", previous_backend),
        ("DEPLOY_SECRET", deploy),
        ("DEPLOY_SECRET_PREVIOUS", previous_deploy),
    ];
    let warning = |(name, secret): (&str, &Option<Secret>)| {
        let why = weakness(secret.as_ref()?)?;
        let advice = match name.ends_with("_PREVIOUS") {
            true => "it gives access for as long as it is set, so unset it as soon as you can",
            false => &replace,
        };
        Some(format!("{name} can be guessed, because {why}: {advice}"))
    };
    secrets.into_iter().filter_map(warning).collect()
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
