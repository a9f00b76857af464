//! Metrics of the process, which a starting node exports too. Values that the kernel does not provide are omitted.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use rustix::process::{Resource, getrlimit};
use serverv2_base::certificates::expiry::{self, Validity};
use serverv2_base::system::cpu;
use serverv2_base::system::cpu::CpuSampler;
use serverv2_base::system::output;
use serverv2_gateway::health::LocalReadiness;
use serverv2_platform::process::Memory;

use super::names::{self, legacy};
use super::page::MetricsPage;

/// Process values for one scrape.
#[derive(Debug)]
pub(super) struct ProcessSample {
    started: f64,
    cpu: Duration,
    cpu_percent: f64,
    memory: Option<Memory>,
    open_files: Option<u64>,
    files_max: Option<u64>,
    pub(super) certificates: Vec<(&'static str, Validity)>,
}

impl ProcessSample {
    /// Reads the values.
    pub(super) fn take(readiness: &LocalReadiness, cpu_sampler: &mut CpuSampler) -> Self {
        let cpu = cpu::used();
        let started = readiness.started().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            started: started.as_secs_f64(),
            cpu,
            cpu_percent: cpu_sampler.percent(cpu, readiness.uptime()),
            memory: Memory::own(),
            open_files: serverv2_platform::open_files(),
            files_max: getrlimit(Resource::Nofile).current,
            certificates: expiry::in_use(),
        }
    }

    /// Writes the metrics under both their standard names and the Node server's.
    pub(super) fn write(&self, page: &mut MetricsPage<'_>) -> fmt::Result {
        page.gauge(names::STARTED, self.started)?;
        page.gauge(legacy::STARTED, self.started)?;
        page.counter(names::CPU_SECONDS, self.cpu.as_secs_f64())?;
        page.counter(legacy::CPU_SECONDS, self.cpu.as_secs_f64())?;
        page.gauge(legacy::CPU, self.cpu_percent)?;
        page.counter(names::LOG_LINES_DROPPED, output::dropped())?;
        if let Some(Memory { resident: all, anonymous: Some(anonymous), .. }) = self.memory {
            page.gauge(names::MEMORY, all)?;
            page.gauge(legacy::RESIDENT, all)?;
            let rest = all.saturating_sub(anonymous);
            let heap = [("heap_used", anonymous), ("heap_total", anonymous)];
            let kinds = heap.into_iter().chain([("external", rest), ("rss", all)]);
            page.gauges(legacy::MEMORY, "type", kinds)?;
        }
        if let Some(open) = self.open_files {
            page.gauge(names::OPEN_FILES, open)?;
            page.gauge(legacy::OPEN_FILES, open)?;
        }
        if let Some(max) = self.files_max {
            page.gauge(names::FILES_MAX, max)?;
            page.gauge(legacy::FILES_MAX, max)?;
        }
        if !self.certificates.is_empty() {
            let all = || self.certificates.iter().copied();
            let starts = all().map(|(name, validity)| (name, validity.not_before));
            page.gauges(names::CERTIFICATE_START, "certificate", starts)?;
            let ends = all().map(|(name, validity)| (name, validity.not_after));
            page.gauges(names::CERTIFICATE_EXPIRY, "certificate", ends)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_percent_covers_the_time_between_scrapes() {
        let mut cpu = CpuSampler::default();
        let half = cpu.percent(Duration::from_secs(5), Duration::from_secs(10));
        assert_eq!(half, 50.0);
        let idle = cpu.percent(Duration::from_secs(5), Duration::from_secs(20));
        assert_eq!(idle, 0.0);
    }
}
