//! Finds environment variables that are probably misspelt settings.

use strsim::osa_distance;

use super::{SECRET_FILES, SETTINGS, legacy};

/// A name may have one typo for each this many characters. Short names resemble too many unrelated variables.
const CHARS_PER_TYPO: usize = 8;
const TYPOS_MAX: usize = 2;

/// Returns a warning for each of these variables that is not a setting, but resembles one that is not among them.
pub fn misspelt_variables(variables: &[String]) -> Vec<String> {
    let settings = SETTINGS.iter().map(|it| it.name).chain(SECRET_FILES.iter().map(|it| it.name));
    let replaced = legacy::REPLACED.iter().flat_map(|(names, _)| *names);
    let known: Vec<&str> =
        settings.clone().chain(replaced.chain(legacy::UNSUPPORTED).copied()).collect();
    let settings: Vec<_> = settings.map(|name| (name, spellings(name))).collect();
    let warning = |variable: &String| {
        let spelt = spellings(variable);
        let near = settings.iter().filter_map(|(name, it)| Some((typos(&spelt, it)?, *name)));
        let (_, meant) = near.min()?;
        variables.iter().all(|other| other != meant).then(|| {
            format!(
                "{} is not a setting, and is ignored: did you mean {meant}?",
                variable.escape_debug()
            )
        })
    };
    variables
        .iter()
        .filter(|variable| !known.contains(&variable.as_str()))
        .filter_map(warning)
        .collect()
}

/// Returns the number of typos in a variable, if it is close enough to a setting's name.
fn typos(variable: &Spellings, name: &Spellings) -> Option<usize> {
    let limit = TYPOS_MAX.min(name[0].text.len() / CHARS_PER_TYPO);
    variable.iter().zip(name).filter_map(|(one, other)| one.distance(other, limit)).min()
}

/// A name in upper case, in full and abbreviated.
type Spellings = [Spelling; 2];

fn spellings(name: &str) -> Spellings {
    let full = name.to_ascii_uppercase();
    let abbreviated = full.replace("PASSWORD", "PASS").replace("USERNAME", "USER");
    [full, abbreviated].map(|text| {
        let characters = text.chars().fold(0, |set, it| set | 1 << (u32::from(it) % u64::BITS));
        Spelling { text, characters }
    })
}

struct Spelling {
    text: String,
    /// The set of its characters, as bits.
    characters: u64,
}

impl Spelling {
    /// Returns the edit distance, if it is at most `limit`.
    fn distance(&self, other: &Self, limit: usize) -> Option<usize> {
        // Every start compares each variable with each setting, so nearly all pairs must be ruled out cheaply. A typo
        // adds at most one character to the set, and removes at most one.
        let different = (self.characters ^ other.characters).count_ones() as usize;
        let distance = (different <= 2 * limit).then(|| osa_distance(&self.text, &other.text));
        distance.filter(|distance| *distance <= limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(variables: &str) -> Vec<String> {
        misspelt_variables(&variables.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn near_miss_names_its_setting() {
        for (variable, meant) in [
            ("SMTP_PROT", "SMTP_PORT"),
            ("smtp_host", "SMTP_HOST"),
            ("SMTP_PASSWORD", "SMTP_PASS"),
            ("CORS_ORIGINS", "CORS_ORIGIN"),
            ("JWT_SECRETFILE", "JWT_SECRET_FILE"),
        ] {
            assert!(
                warnings(variable).concat().ends_with(&format!("did you mean {meant}?")),
                "{variable}"
            );
        }
    }

    #[test]
    fn other_variables_get_no_warning() {
        let variables =
            "PATH HOST SORT NODE_IP NODE_ENV PGPORT REDIS_SERVICE_HOST SMTP_PORT SMTP_PROT";
        assert_eq!(warnings(variables), Vec::<String>::new());
    }
}
