//! Recorded battles as files: how to play them again, and what came of them.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::call::{Answer, End, Fault};
use crate::pool::Pool;
use crate::record::{RECORD_FORMAT, Record};
use crate::table::Table;

/// Bytes of a file; a larger one is no battle.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// A battle as a file. Whoever needs only a [`Record`] may read it as one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Recorded {
    /// How to play it again.
    #[serde(flatten)]
    pub record: Record,
    /// What came of it, if whoever wrote the file knew.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
}

/// What came of a battle.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// How it ended, if the rules ended it.
    pub end: Option<End>,
    /// What was told at the start, and at each step.
    pub messages: Vec<Vec<Heard>>,
}

impl Outcome {
    /// What comes of the first steps of a battle. `see` is shown each answer with its step; 0 is the start.
    pub(super) fn of(
        pool: &Arc<Pool>,
        record: &Record,
        steps: usize,
        see: &mut dyn FnMut(usize, &Answer),
    ) -> Result<Self, Fault> {
        let opening = Record { steps: Vec::new(), ..record.clone() };
        let (mut table, _) = Table::replay(pool.clone(), &opening)?;
        see(0, table.last());
        let mut messages = vec![Heard::all(table.last())];
        for (place, step) in record.steps.iter().take(steps).enumerate() {
            // A step that fails is the last one.
            if table.take(step.clone()).is_err() {
                break;
            }
            see(place + 1, table.last());
            messages.push(Heard::all(table.last()));
            table.forget();
        }
        Ok(Self { end: table.end().cloned(), messages })
    }
}

/// A message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Heard {
    /// The one player who was told; nobody stands for both.
    pub to: Option<usize>,
    /// What kind.
    #[serde(rename = "type")]
    pub kind: String,
    /// More of it.
    pub data: Json,
}

impl Heard {
    /// All messages of an answer.
    pub(super) fn all(answer: &Answer) -> Vec<Self> {
        let heard = answer.messages.iter().map(|told| {
            let data = serde_json::from_str(told.data.get()).unwrap_or_default();
            Self { to: told.only_for(), kind: told.kind.clone(), data }
        });
        heard.collect()
    }
}

impl Recorded {
    /// Plays a battle again, by the rules with which it was played, to know what came of it.
    pub fn played(pool: &Arc<Pool>, record: Record) -> Result<Self, Fault> {
        let outcome = Outcome::of(pool, &record, record.steps.len(), &mut |_, _| ())?;
        Ok(Self { record, outcome: Some(outcome) })
    }

    /// Reads one, or says why the file is no recorded battle.
    pub fn read(path: &Path) -> Result<Self, String> {
        let mut bytes = Vec::new();
        let opened = File::open(path).map(|file| file.take(FILE_BYTES_MAX + 1));
        let read = opened.and_then(|mut file| file.read_to_end(&mut bytes));
        read.map_err(|error| error.to_string())?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(format!("it has more than {} MiB", FILE_BYTES_MAX / 1024 / 1024));
        }
        Self::parse(&decoded(&bytes)?)
    }

    fn parse(text: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Head {
            format: Option<u32>,
        }
        // A list would be taken for the members in their order.
        if !text.trim_start().starts_with('{') {
            return Err("it does not begin with {".into());
        }
        let unreadable = |error: serde_json::Error| error.to_string();
        let Head { format } = serde_json::from_str(text).map_err(unreadable)?;
        match format {
            None => return Err("it has no `format`".into()),
            Some(format) if format > RECORD_FORMAT => {
                return Err(format!(
                    "it has format {format}, and this program knows {RECORD_FORMAT}: a newer one wrote it"
                ));
            }
            Some(_) => {}
        }
        let recorded: Self = serde_json::from_str(text).map_err(unreadable)?;
        let seed = &recorded.record.seed;
        if seed.len() != 32 || !seed.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err("its `seed` must have 32 hexadecimal digits".into());
        }
        if let Some(place) = recorded.record.steps.iter().position(|step| step.seat > 1) {
            return Err(format!("the `seat` of step {} must be 0 or 1", place + 1));
        }
        Ok(recorded)
    }

    /// The file's text: each step and each step's messages on a line of their own, for people and for git.
    pub fn text(&self) -> Result<String, serde_json::Error> {
        let Record { format, rules, seed, players, rule_set, start, steps, fault } = &self.record;
        let lines = |items: Result<Vec<String>, _>, indent: &str| {
            items.map(|items| match items.is_empty() {
                true => "[]".to_owned(),
                false => {
                    format!("[\n{indent}  {}\n{indent}]", items.join(&format!(",\n{indent}  ")))
                }
            })
        };
        let mut parts = vec![
            ("format", serde_json::to_string(format)?),
            ("rules", serde_json::to_string(rules)?),
            ("seed", serde_json::to_string(seed)?),
            ("players", lines(players.iter().map(serde_json::to_string).collect(), "  ")?),
            ("start", serde_json::to_string(start)?),
            ("steps", lines(steps.iter().map(serde_json::to_string).collect(), "  ")?),
        ];
        if let Some(rule_set) = rule_set {
            parts.insert(4, ("rule_set", serde_json::to_string(rule_set)?));
        }
        if let Some(fault) = fault {
            parts.push(("fault", serde_json::to_string(fault)?));
        }
        if let Some(Outcome { end, messages }) = &self.outcome {
            let end = serde_json::to_string(end)?;
            let messages = lines(messages.iter().map(serde_json::to_string).collect(), "    ")?;
            parts.push((
                "outcome",
                format!("{{\n    \"end\": {end},\n    \"messages\": {messages}\n  }}"),
            ));
        }
        let parts: Vec<String> =
            parts.into_iter().map(|(name, value)| format!("  \"{name}\": {value}")).collect();
        Ok(format!("{{\n{}\n}}\n", parts.join(",\n")))
    }

    /// Writes it.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        std::fs::write(path, self.text()?)
    }
}

/// A text file as people and their programs save it: with a byte order mark, or in UTF-16. JSON has any line ends.
fn decoded(bytes: &[u8]) -> Result<String, String> {
    let wide = |unit: fn([u8; 2]) -> u16| {
        let (units, rest) = bytes[2..].as_chunks();
        let text =
            char::decode_utf16(units.iter().copied().map(unit)).collect::<Result<String, _>>();
        text.ok().filter(|_| rest.is_empty())
    };
    let text = match bytes {
        [0xFF, 0xFE, ..] => wide(u16::from_le_bytes),
        [0xFE, 0xFF, ..] => wide(u16::from_be_bytes),
        [0xEF, 0xBB, 0xBF, rest @ ..] => str::from_utf8(rest).ok().map(str::to_owned),
        _ => str::from_utf8(bytes).ok().map(str::to_owned),
    };
    text.ok_or_else(|| "it is no text in UTF-8".into())
}
