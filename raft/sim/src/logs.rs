//! Prints the nodes' log lines for debugging a run. They are not part of the trace and use no randomness, so enabling
//! them does not change the run.

use std::fmt::{self, Write as _};

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::trace;

/// Starts writing the server crates' log lines to standard error, down to debug level.
pub(crate) fn show() {
    // Cannot fail: this process has no other subscriber.
    let _ = tracing::subscriber::set_global_default(LogSubscriber);
}

struct LogSubscriber;

struct LineBuffer(String);

impl Visit for LineBuffer {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let written = match field.name() {
            "message" => write!(self.0, " {value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
        // Writing to a `String` cannot fail.
        let _ = written;
    }
}

impl Subscriber for LogSubscriber {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let target = metadata.target();
        let level = if target.starts_with("serverv2") { Level::DEBUG } else { Level::WARN };
        metadata.is_event() && *metadata.level() <= level
    }

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        let mut text = LineBuffer(format!("{} {}:", metadata.level(), metadata.target()));
        event.record(&mut text);
        trace::print_untraced(&text.0);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
