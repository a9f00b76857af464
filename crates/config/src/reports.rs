//! Battle report settings.

use std::time::Duration;

/// Battle report settings.
#[derive(Clone, Debug, Default)]
pub struct ReportSettings {
    /// Whether reports are recorded and their routes are served.
    pub enabled: bool,
    /// Whether the report of a scripted battle is rendered only when it is first read.
    pub defer: bool,
    /// How long reports are retained.
    pub retention_period: Duration,
    /// Age at which an open report is closed if its battle is no longer running.
    pub abandoned_after: Duration,
    /// Whether each of the two periods was set explicitly. If so, it also applies to other programs' reports in a database.
    pub(super) has_explicit_retention: bool,
    pub(super) has_explicit_abandonment: bool,
}

impl ReportSettings {
    /// Returns the retention policy for reports.
    pub fn retention(&self) -> Retention {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Retention {
            enabled: self.enabled,
            reports_ms: ms(self.retention_period),
            open_ms: ms(self.abandoned_after),
            deletes_foreign: self.has_explicit_retention,
            closes_foreign: self.has_explicit_abandonment,
        }
    }
}

/// Retention periods, in log time.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// Whether reports are recorded.
    pub enabled: bool,
    /// Retention period of a report from the start of its battle, in milliseconds.
    pub reports_ms: u64,
    /// Maximum age of an open report whose battle is no longer running, in milliseconds.
    pub open_ms: u64,
    /// Whether `reports_ms` also applies to the reports that other programs have written to the database.
    pub deletes_foreign: bool,
    /// Whether `open_ms` does.
    pub closes_foreign: bool,
}
