//! Finds environment variables that are probably misspelt settings.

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
    let warning = |variable: &String| {
        let upper = variable.to_ascii_uppercase();
        let (_, meant) =
            settings.clone().filter_map(|name| Some((typos(&upper, name)?, name))).min()?;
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
fn typos(variable: &str, name: &str) -> Option<usize> {
    let abbreviated = |it: &str| it.replace("PASSWORD", "PASS").replace("USERNAME", "USER");
    let typos = strsim::osa_distance(variable, name)
        .min(strsim::osa_distance(&abbreviated(variable), &abbreviated(name)));
    (typos <= TYPOS_MAX.min(name.len() / CHARS_PER_TYPO)).then_some(typos)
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
