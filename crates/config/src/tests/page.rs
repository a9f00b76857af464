//! Checks that docs/settings.md matches the table of settings.

use serverv2_testkit::docs::{cell, check, code};

use crate::SETTINGS;
use crate::legacy::{REPLACED, UNSUPPORTED};
use crate::setting::{Setting, SettingDefault};

#[test]
fn settings_page_is_up_to_date() {
    check("settings.md", &[("settings", settings()), ("ignored variables", ignored())]);
}

/// Renders one Markdown table per section.
fn settings() -> String {
    let mut sections: Vec<&str> = SETTINGS.iter().map(|setting| setting.section).collect();
    sections.dedup();
    let table = |section: &str| {
        let rows = SETTINGS.iter().filter(|setting| setting.section == section).map(row);
        let header = "| Setting | Default | Description |\n|---|---|---|\n";
        format!("## {section}\n\n{header}{}\n", rows.collect::<String>())
    };
    sections.into_iter().map(table).collect()
}

fn row(setting: &Setting) -> String {
    let (name, flag, key) = (setting.name, setting.flag, setting.file_key());
    let short = setting.short.map_or_else(String::new, |short| format!(", `-{short}`"));
    let default = match setting.default {
        SettingDefault::Unset(meaning) => linkify(meaning),
        SettingDefault::Always(value) => code(value),
        SettingDefault::ByMode { dev, run } => {
            format!("`dev`: {}<br>`run`: {}", code(dev), code(run))
        }
    };
    let secret = if setting.secret { "**Secret.** " } else { "" };
    let shared =
        setting.shared.map_or("", |_| "**[Same on all nodes](#settings-that-must-agree).** ");
    let (help, allowed) = (linkify(setting.help), linkify(&setting.allowed()));
    format!(
        "| <a id=\"{key}\"></a>`{name}`<br>`--{flag}`{short}<br>`{key}` | {default} | {secret}{shared}{help}<br>*Allowed:* \
         {allowed} |\n"
    )
}

/// Links setting names to their rows, and formats URLs as code so that they do not become links.
fn linkify(text: &str) -> String {
    let word = |word: &str| {
        let core = word.trim_end_matches([',', ';', '.', ':', ')']);
        let rest = &word[core.len()..];
        match SETTINGS.iter().find(|setting| setting.name == core) {
            Some(setting) => format!("[`{core}`](#{}){rest}", setting.file_key()),
            None if core.contains("://") => format!("{}{rest}", code(core)),
            None => cell(word),
        }
    };
    // Code spans can contain spaces, so split on backticks first.
    let parts = text.split('`').enumerate().map(|(at, part)| match at % 2 {
        0 => part.split(' ').map(word).collect::<Vec<_>>().join(" "),
        _ => code(part),
    });
    parts.collect()
}

fn ignored() -> String {
    let names = |names: &[&str]| names.iter().map(|name| code(name)).collect::<Vec<_>>().join(", ");
    let rows =
        REPLACED.iter().map(|(old, hint)| format!("| {} | {} |\n", names(old), linkify(hint)));
    let header = "| Variable | What to do instead |\n|---|---|\n";
    format!(
        "{header}{}| {} | nothing: they have no equivalent |\n",
        rows.collect::<String>(),
        names(UNSUPPORTED)
    )
}
