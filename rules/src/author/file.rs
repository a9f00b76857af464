//! The file format of recorded battles: the record needed for a replay, and the outcome.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::terminal::seat_numbers;
use crate::call::{BattleResult, RulesError, RulesReply};
use crate::local_battle::LocalBattle;
use crate::pool::Pool;
use crate::record::{RECORD_FORMAT, Record};

/// Maximum size of a battle file, in bytes.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Contents of a battle file. The file can also be parsed as a plain [`Record`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BattleFile {
    /// The inputs needed to replay the battle.
    #[serde(flatten)]
    pub record: Record,
    /// The outcome, if it was known when the file was written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
}

/// The outcome of a battle.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// The result, if the rules ended the battle.
    pub end: Option<BattleResult>,
    /// The messages sent at the start and at each step.
    pub messages: Vec<Vec<RecordedMessage>>,
}

impl Outcome {
    /// Replays the first `steps` steps of a battle and returns the outcome. Calls `on_step` with each step number and
    /// its reply. Step 0 is the start.
    pub(super) fn replay(
        pool: &Arc<Pool>,
        record: &Record,
        steps: usize,
        on_step: &mut dyn FnMut(usize, &RulesReply),
    ) -> Result<Self, RulesError> {
        let opening = Record { steps: Vec::new(), ..record.clone() };
        let (mut battle, _) = LocalBattle::replay(pool.clone(), &opening)?;
        on_step(0, battle.last());
        let mut messages = vec![RecordedMessage::all(battle.last())];
        for (index, step) in record.steps.iter().take(steps).enumerate() {
            // Stop at the first step that fails.
            if battle.apply(step.clone()).is_err() {
                break;
            }
            on_step(index + 1, battle.last());
            messages.push(RecordedMessage::all(battle.last()));
            battle.drop_history();
        }
        Ok(Self { end: battle.end().cloned(), messages })
    }
}

/// A recorded message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RecordedMessage {
    /// The recipient's seat, or `None` for all.
    pub to: Option<usize>,
    /// The message type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The payload.
    pub data: Json,
}

impl RecordedMessage {
    /// Returns all messages of a reply.
    pub(super) fn all(reply: &RulesReply) -> Vec<Self> {
        let messages = reply.messages.iter().map(|message| {
            let data = serde_json::from_str(message.data.get()).unwrap_or_default();
            Self { to: message.recipient(), kind: message.kind.clone(), data }
        });
        messages.collect()
    }
}

impl BattleFile {
    /// Replays a battle to obtain its outcome. `pool` must run the rules that the battle was played with.
    pub fn with_outcome(pool: &Arc<Pool>, record: Record) -> Result<Self, RulesError> {
        let outcome = Outcome::replay(pool, &record, record.steps.len(), &mut |_, _| ())?;
        Ok(Self { record, outcome: Some(outcome) })
    }

    /// Reads a battle file, or standard input if the path is `-`. The error explains why the file is not a recorded battle.
    pub fn read(path: &Path) -> Result<Self, String> {
        let mut bytes = Vec::new();
        let read = if path.as_os_str() == "-" {
            io::stdin().take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)
        } else {
            File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        };
        read.map_err(|error| error.to_string())?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(format!("the file is larger than {} MiB", FILE_BYTES_MAX / 1024 / 1024));
        }
        Self::parse(&super::decode(&bytes)?)
    }

    fn parse(text: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct FileHeader {
            format: Option<u32>,
        }
        // serde would also accept an array, and map its items to the fields in order.
        if !text.trim_start().starts_with('{') {
            return Err("the file does not start with {".into());
        }
        let unreadable = |error: serde_json::Error| error.to_string();
        let FileHeader { format } = serde_json::from_str(text).map_err(unreadable)?;
        match format {
            None => return Err("`format` is missing".into()),
            Some(format) if format > RECORD_FORMAT => {
                return Err(format!(
                    "the file has format {format}, but this version supports up to {RECORD_FORMAT}: it was \
                     written by a newer version"
                ));
            }
            Some(_) => {}
        }
        let recorded: Self = serde_json::from_str(text).map_err(unreadable)?;
        let seed = &recorded.record.seed;
        if seed.len() != 32 || !seed.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err("`seed` must be 32 hexadecimal digits".into());
        }
        let seats = recorded.record.players.len();
        if !(1..=crate::SEATS_MAX).contains(&seats) {
            return Err(format!("`players` must have 1 to {} entries", crate::SEATS_MAX));
        }
        if let Some(index) = recorded.record.steps.iter().position(|step| step.seat >= seats) {
            return Err(format!(
                "the `seat` of step {} must be {}",
                index + 1,
                seat_numbers(seats)
            ));
        }
        Ok(recorded)
    }

    /// Serialises the battle with one line per step and one per step's messages, so that it is easy to read and to
    /// diff.
    pub fn text(&self) -> Result<String, serde_json::Error> {
        let Record { format, rules, seed, players, rule_set, start, steps, error } = &self.record;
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
        if let Some(error) = error {
            parts.push(("fault", serde_json::to_string(error)?));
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

    /// Writes the battle to a file.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        std::fs::write(path, self.text()?)
    }
}
