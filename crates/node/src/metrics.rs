//! Prometheus metrics of a node (docs/protocol §1.3 and 8.6).
//!
//! This server's metrics start with `serverv2_`. The Node server's names are exported as well, so that its dashboards
//! keep working. Values use base units. Every name and label value comes from a fixed list or is the id of a node or a
//! game, so cardinality is bounded and no player, session, socket or room id appears. Every series has an `instance_id` label
//! with the node's name.
//!
//! Each component keeps its own counters and does not depend on this module, which collects them on a scrape. The page
//! is cached for [`PAGE_AGE_MAX`].

mod cluster;
pub(crate) mod games;
mod http;
mod names;
mod node;
mod page;
mod process;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt;
use std::time::{Duration, Instant};

use axum::body::Bytes;
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, prometheus_text};
use prometheus_client::registry::Registry;
use serverv2_base::system::cpu::CpuSampler;
use serverv2_config::Settings;
use serverv2_gateway::announce::Announcer;
use serverv2_gateway::health::{LocalReadiness, NodeChecks, ReadinessState, Stats};
use serverv2_gateway::net::LocalConnections;
use serverv2_gateway::socketio::Gateway;
use serverv2_raft::Cluster;
use serverv2_service::Service;
use serverv2_stores::redis::Redis;
use serverv2_stores::redis::mirror::Mirror;
use serverv2_stores::reports::LocalReports;

use self::http::LocalRequests;
use self::node::NodeSample;
use self::page::MetricsPage;
use self::process::ProcessSample;
use crate::balance::Balance;

pub(crate) use self::http::measure;

/// Time for which a rendered page is cached.
const PAGE_AGE_MAX: Duration = Duration::from_millis(200);

/// The components from which metrics are collected.
pub(crate) struct MetricSources<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) readiness: &'a LocalReadiness,
    pub(crate) connections: &'a LocalConnections,
    pub(crate) cluster: &'a Cluster,
    pub(crate) service: &'a Service,
    pub(crate) gateway: &'a Gateway,
    pub(crate) reports: &'a LocalReports,
    pub(crate) announcer: &'a Announcer,
    pub(crate) checks: &'a NodeChecks,
    pub(crate) balance: &'a Balance,
    pub(crate) redis: Option<&'a Redis>,
    pub(crate) mirror: Option<&'a Mirror>,
    pub(crate) stats: Stats,
    /// Number of HTTP requests rejected by the rate limiter.
    pub(crate) rate_limited: u64,
}

/// Metrics state that persists between scrapes.
#[derive(Default)]
pub struct LocalMetrics {
    requests: LocalRequests,
    // The lock is held while rendering, so a concurrent scrape reuses the result.
    last: Mutex<LastScrape>,
}

#[derive(Default)]
struct LastScrape {
    page: Option<(Instant, Bytes)>,
    cpu: CpuSampler,
}

impl LocalMetrics {
    /// Returns the metrics page, which is at most 200 ms old.
    pub(crate) fn page(&self, sources: &MetricSources<'_>) -> Result<Bytes, fmt::Error> {
        let mut last = self.last.lock();
        if let Some((at, page)) = &last.page
            && at.elapsed() < PAGE_AGE_MAX
        {
            return Ok(page.clone());
        }
        let sample = Sample {
            node_id: sources.settings.node_id,
            state: sources.readiness.now().0,
            process: ProcessSample::take(sources.readiness, &mut last.cpu),
            node: Some(NodeSample::take(sources, self.requests.failed())),
        };
        let mut registry = registry(sources.settings, sample);
        self.requests.register(&mut registry);
        let page = render(&registry)?;
        last.page = Some((Instant::now(), page.clone()));
        Ok(page)
    }
}

/// Returns the metrics page of a node that is still replaying its Raft log.
pub(crate) fn starting_page(
    readiness: &LocalReadiness,
    settings: &Settings,
) -> Result<Bytes, fmt::Error> {
    let process = ProcessSample::take(readiness, &mut CpuSampler::default());
    let sample =
        Sample { node_id: settings.node_id, state: readiness.now().0, process, node: None };
    render(&registry(settings, sample))
}

fn registry(settings: &Settings, sample: Sample) -> Registry {
    let label = (Cow::Borrowed("instance_id"), Cow::Owned(settings.instance_id.clone()));
    let mut registry = Registry::with_labels([label].into_iter());
    registry.register_collector(Box::new(sample));
    registry
}

fn render(registry: &Registry) -> Result<Bytes, fmt::Error> {
    let mut text = String::new();
    prometheus_text::encode(&mut text, registry)?;
    Ok(text.into())
}

/// Values for one scrape.
#[derive(Debug)]
struct Sample {
    node_id: u64,
    state: ReadinessState,
    process: ProcessSample,
    /// `None` while the node is starting.
    node: Option<NodeSample>,
}

impl Collector for Sample {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = MetricsPage::new(encoder);
        page.info(names::BUILD, &[("version", env!("CARGO_PKG_VERSION"))])?;
        page.info(names::NODE, &[("node_id", self.node_id.to_string().as_str())])?;
        page.gauge(names::READY, u64::from(self.state == ReadinessState::Ready))?;
        let states = [
            ReadinessState::Starting,
            ReadinessState::Ready,
            ReadinessState::Draining,
            ReadinessState::Removed,
        ];
        let states = states.map(|state| (state.name(), u64::from(state == self.state)));
        page.gauges(names::STATE, "state", states)?;
        self.process.write(&mut page)?;
        self.node.as_ref().map_or(Ok(()), |node| node.write(&mut page))
    }
}
