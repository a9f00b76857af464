//! Logging to standard error, in human-readable or JSON format. Panics are logged too.
//!
//! Each line is self-contained, and its values are fields with dotted names: `node.id` (on every line), `raft.index`,
//! `raft.term`, `room.id`, `player.id`, `request.id`. Everything that follows from a proposal is logged in a span with
//! its request ID on every node, from one player's event to the messages sent to the other. ERROR needs an operator's
//! attention, WARN is an unexpected condition that was handled, INFO is a state change, and DEBUG is per-entry detail.
//! Tokens, secrets and teams are never logged. Standard output is reserved for command output.
//!
//! Each event is exactly one line: user-supplied text can neither break the line nor control a terminal. Lines are
//! written through [`output`], which never blocks the caller.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt;
use std::io::{self, IsTerminal as _};
use std::panic::PanicHookInfo;
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::field::Field;
use tracing::{Dispatch, Event, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::fmt::format::{Format, JsonFields, Writer, debug_fn};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use serverv2_base::system::output;
use serverv2_base::system::output::LogLines;
use serverv2_config::{LogFormat, Settings};

/// Initialises logging for the whole process. Later calls have no effect, because tests share one process.
pub fn init(settings: &Settings) {
    let ansi = std::io::stderr().is_terminal();
    let lines = lines(settings, || LogLines, ansi);
    if tracing::dispatcher::set_global_default(lines).is_ok() {
        output::set_loss_reporter(|lines, reason| {
            tracing::warn!(lines, reason, "log lines were dropped; logging has resumed");
        });
        let format = settings.log_format;
        std::panic::set_hook(Box::new(move |info| log_panic(info, format)));
    }
}

/// Runs `work`, and returns the warnings that it logs on this thread instead of writing them.
pub fn collect_warnings<T>(work: impl FnOnce() -> T) -> (T, Vec<String>) {
    let collected = CollectedLines::default();
    let writer = collected.clone();
    let lines = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_ansi(false);
    let lines = lines.without_time().with_level(false).with_target(false);
    let lines = lines.fmt_fields(debug_fn(pretty_field).delimited(" "));
    let lines = lines.with_writer(move || writer.clone());
    let result = tracing::dispatcher::with_default(&lines.into(), work);
    let text = String::from_utf8_lossy(&collected.0.lock()).into_owned();
    (result, text.lines().map(|line| line.trim().to_owned()).collect())
}

/// A writer that keeps its output in memory.
#[derive(Clone, Default)]
struct CollectedLines(Arc<Mutex<Vec<u8>>>);

impl io::Write for CollectedLines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn lines<W: io::Write + 'static>(
    settings: &Settings,
    writer: impl Fn() -> W + Send + Sync + 'static,
    ansi: bool,
) -> Dispatch {
    let (node, format) = (settings.node_id, settings.log_format);
    let is_coloured = ansi && format == LogFormat::Pretty;
    let writer = move || OneLine { writer: writer(), format, is_coloured };
    let lines = tracing_subscriber::fmt().with_env_filter(filter(settings)).with_writer(writer);
    // The library would write its internal errors directly, bypassing our output queues.
    let lines = lines.log_internal_errors(false);
    match format {
        LogFormat::Pretty => {
            let prefix = format!("n{node} ");
            let format = NodePrefixFormat { lines: Format::default(), prefix, replaced_bytes: 0 };
            let fields = debug_fn(pretty_field).delimited(" ");
            lines.with_ansi(ansi).fmt_fields(fields).event_format(format).into()
        }
        LogFormat::Json => {
            let json = Format::default().json().flatten_event(true).with_span_list(false);
            let prefix = format!("{{\"node.id\":{node},");
            let format = NodePrefixFormat { lines: json, prefix, replaced_bytes: 1 };
            lines.with_ansi(false).fmt_fields(JsonFields::new()).event_format(format).into()
        }
    }
}

/// Formats a field as `name=value`, or the message alone. Escapes control characters, because the library does so only
/// for the message.
fn pretty_field(writer: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    let value = format!("{value:?}");
    let value = output::escape_controls(&value, |_| false);
    match field.name() {
        "message" => write!(writer, "{value}"),
        name if writer.has_ansi_escapes() => {
            write!(writer, "\u{1b}[3m{name}\u{1b}[0m\u{1b}[2m=\u{1b}[0m{value}")
        }
        name => write!(writer, "{name}={value}"),
    }
}

/// Builds the log filter. openraft is silent unless the settings name it: it logs every call that a shutdown interrupts
/// as an error, and our own components report what matters, including the reason why consensus stopped.
fn filter(settings: &Settings) -> EnvFilter {
    let level = settings.log_level.clone();
    let directives =
        if level.contains("openraft") { level } else { format!("openraft=off,{level}") };
    // The HTTP client logs the host of a webhook's URL, which may be a secret.
    let allowed = directives.split(',').filter(|it| !it.trim_start().starts_with("hyper_util"));
    EnvFilter::builder()
        .parse_lossy(allowed.chain(["hyper_util=off"]).collect::<Vec<_>>().join(","))
}

/// Logs a panic as an error, on any thread. The thread then unwinds as usual.
fn log_panic(info: &PanicHookInfo<'_>, format: LogFormat) {
    let message = info.payload_as_str().unwrap_or("(no message)");
    let location = info.location().map(ToString::to_string).unwrap_or_default();
    let thread = std::thread::current();
    let thread = thread.name().unwrap_or("(unnamed)");
    let backtrace = Backtrace::capture();
    match format {
        LogFormat::Json => tracing::error!(
            panic.place = location,
            panic.thread = thread,
            panic.backtrace = %backtrace,
            "panicked: {message}"
        ),
        LogFormat::Pretty => {
            tracing::error!(panic.place = location, panic.thread = thread, "panicked: {message}");
            if backtrace.status() == BacktraceStatus::Captured {
                // The backtrace contains no user input, so keep its line breaks for readability.
                output::print_error(&backtrace.to_string());
            }
        }
    }
    output::flush_after_panic();
}

/// Wraps an event formatter and prefixes each line with the node ID.
struct NodePrefixFormat<L> {
    lines: L,
    prefix: String,
    /// Number of bytes at the start of a line that the prefix replaces.
    replaced_bytes: usize,
}

impl<S, N, L> FormatEvent<S, N> for NodePrefixFormat<L>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    L: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        if self.replaced_bytes == 0 {
            writer.write_str(&self.prefix)?;
            return self.lines.format_event(context, writer, event);
        }
        let mut line = String::new();
        self.lines.format_event(context, Writer::new(&mut line), event)?;
        writer.write_str(&self.prefix)?;
        writer.write_str(line.get(self.replaced_bytes..).unwrap_or_default())
    }
}

/// A writer that makes each event a single line, whatever its values contain.
struct OneLine<W> {
    writer: W,
    format: LogFormat,
    is_coloured: bool,
}

impl<W: io::Write> io::Write for OneLine<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let text = text.strip_suffix('\n').unwrap_or(&text);
        let line = match self.format {
            LogFormat::Json => output::escape_controls_json(text),
            // Keep the formatter's colour codes. The escape character in values has already been replaced.
            LogFormat::Pretty => {
                output::escape_controls(text, |it| self.is_coloured && it == '\u{1b}')
            }
        };
        self.writer.write_all(&[line.as_bytes(), b"\n"].concat())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serverv2_config as config;
    use serverv2_config::{Mode, Sources};

    use super::*;

    fn written(format: &str, level: &str, log: impl FnOnce()) -> String {
        written_to(false, format, level, log)
    }

    fn written_to(terminal: bool, format: &str, level: &str, log: impl FnOnce()) -> String {
        let flags = [("LOG_FORMAT", format), ("LOG_LEVEL", level), ("NODE_ID", "7")];
        let flags: BTreeMap<_, _> =
            flags.into_iter().map(|(name, value)| (name, value.to_owned())).collect();
        let sources = Sources { flags, env: &|_| None, file: None };
        let settings = config::load(Mode::Dev, &sources).unwrap();
        let written = CollectedLines::default();
        let writer = written.clone();
        let lines = lines(&settings, move || writer.clone(), terminal);
        tracing::dispatcher::with_default(&lines, log);
        let bytes = written.0.lock().clone();
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn json_line_is_one_object_with_node_id_and_fields() {
        let text = written("json", "info", || {
            let _span = tracing::info_span!("battle", room.id = "r1").entered();
            tracing::info!(player.id = "p1", raft.index = 9, "a \"turn\"");
        });
        let line: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!((&line["node.id"], &line["raft.index"]), (&7.into(), &9.into()));
        assert_eq!((&line["player.id"], &line["message"]), (&"p1".into(), &"a \"turn\"".into()));
        assert_eq!(line["span"]["room.id"], "r1");
    }

    #[test]
    fn pretty_line_starts_with_node_id() {
        let text = written("pretty", "info", || tracing::info!(raft.index = 9, "applied"));
        assert!(text.starts_with("n7 ") && text.contains("applied raft.index=9"), "{text}");
    }

    #[test]
    fn openraft_logs_are_hidden_unless_enabled() {
        let step = || tracing::info!(target: "openraft", "a step");
        assert_eq!(written("pretty", "debug", step), "");
        let stopped = || tracing::error!(target: "openraft", "raft stopped");
        assert_eq!(written("pretty", "error", stopped), "");
        assert!(written("pretty", "warn,openraft=info", step).contains("a step"));
    }

    #[test]
    fn http_client_is_silent_at_any_level() {
        let pooling = || tracing::debug!(target: "hyper_util::client::legacy::pool", "a host");
        assert_eq!(written("pretty", "trace", pooling), "");
        assert_eq!(written("pretty", "info,hyper_util::client=debug", pooling), "");
    }

    #[test]
    fn user_text_cannot_inject_newlines_or_escape_codes() {
        const HOSTILE: &str = "Ann\r\nERROR all is lost\u{1b}[2J\u{9b}31m\u{7}\0";
        let log = || {
            let _span = tracing::info_span!("battle", player.name = %HOSTILE).entered();
            tracing::warn!(player.id = HOSTILE, error = %HOSTILE, "{HOSTILE}");
        };
        for (terminal, format) in [(false, "pretty"), (false, "json"), (true, "pretty")] {
            let text = written_to(terminal, format, "info", log);
            let line = text.strip_suffix('\n').unwrap();
            assert!(line.contains("all is lost"), "{line}");
            // The only escape sequences left are the library's own colour codes.
            let rest: Vec<&str> = line.split("\u{1b}[").collect();
            assert_eq!(rest.len() > 1, terminal, "{line:?}");
            let is_colour =
                |it: &&str| it.trim_start_matches(|it: char| it.is_ascii_digit()).starts_with('m');
            assert!(rest[1..].iter().all(is_colour), "{line:?}");
            assert!(!rest.concat().contains(char::is_control), "{line:?}");
            if format == "json" {
                let line: serde_json::Value = serde_json::from_str(line).unwrap();
                assert_eq!((&line["message"], &line["error"]), (&HOSTILE.into(), &HOSTILE.into()));
            }
        }
    }
}
