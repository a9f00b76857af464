//! Link bandwidth limits: one `tc` class per sender on the receiver's interface, with a short queue.

use std::collections::{BTreeMap, BTreeSet};

use super::namespaces::{NetNamespace, number};
use crate::cluster::host::{run, tool};
use crate::cluster::links::{Endpoint, Link, LinkCondition};
use crate::error::HarnessError;

/// Queue length of a throttled link, in seconds of traffic. Excess packets are dropped.
const QUEUE_SECONDS: u64 = 2;
/// Burst size, large enough for one packet of any size.
const BURST_BYTES: u64 = 2_000;

/// The current bandwidth limits, and counters from earlier ones.
#[derive(Default)]
pub(super) struct LinkThrottles {
    rates: BTreeMap<Link, u64>,
    /// Packets that were throttled under earlier limits.
    throttled_packets: BTreeMap<Link, u64>,
}

impl LinkThrottles {
    pub(super) fn change(
        &mut self,
        conditions: &BTreeMap<Link, LinkCondition>,
        namespaces: &BTreeMap<Endpoint, NetNamespace>,
    ) -> Result<(), HarnessError> {
        let rate = |(link, it): (&Link, &LinkCondition)| Some((*link, it.bytes_per_second?));
        let wanted: BTreeMap<Link, u64> = conditions.iter().filter_map(rate).collect();
        if wanted == self.rates {
            return Ok(());
        }
        let to = |rates: &BTreeMap<Link, u64>| rates.keys().map(|link| link.to).collect();
        let (before, after): (BTreeSet<Endpoint>, BTreeSet<Endpoint>) =
            (to(&self.rates), to(&wanted));
        let previous: Vec<Link> = self.rates.keys().copied().collect();
        for link in previous {
            // Save the counter, because it is deleted with the queue below.
            let throttled_packets = self.throttled_packets(link, namespaces)?;
            self.throttled_packets.insert(link, throttled_packets);
        }
        self.rates.clear();
        let interface =
            |end: &Endpoint| namespaces.get(end).map(|namespace| namespace.interface.clone());
        let deletions = before
            .iter()
            .filter_map(interface)
            .map(|interface| format!("qdisc del dev {interface} root"));
        let additions = after.iter().filter_map(interface).flat_map(|interface| {
            [
                format!("qdisc add dev {interface} root handle 1: htb default 1"),
                format!(
                    "class add dev {interface} parent 1: classid 1:1 htb rate 10gbit quantum 60000"
                ),
            ]
        });
        let classes = wanted.iter().filter_map(|(link, rate)| {
            let (from, to) = (namespaces.get(&link.from)?, namespaces.get(&link.to)?);
            Some(class(&to.interface, link.from, &from.address.to_string(), *rate))
        });
        let commands: Vec<String> = deletions.chain(additions).chain(classes.flatten()).collect();
        run(tool("tc").args(["-batch", "-"]), &commands.join("\n"))?;
        self.rates = wanted;
        Ok(())
    }

    /// Returns the total number of packets throttled on this link.
    pub(super) fn throttled_packets(
        &self,
        link: Link,
        namespaces: &BTreeMap<Endpoint, NetNamespace>,
    ) -> Result<u64, HarnessError> {
        let previous = self.throttled_packets.get(&link).copied().unwrap_or_default();
        let (true, Some(namespace)) = (self.rates.contains_key(&link), namespaces.get(&link.to))
        else {
            return Ok(previous);
        };
        let output =
            run(tool("tc").args(["-s", "class", "show", "dev", &namespace.interface]), "")?;
        Ok(previous + over_limit(&output, &class_id(link.from)))
    }
}

fn class_id(from: Endpoint) -> String {
    format!("1:1{}", number(from))
}

/// Returns the `tc` commands that limit traffic from an endpoint to this interface.
fn class(interface: &str, from: Endpoint, address: &str, rate: u64) -> [String; 3] {
    let id = class_id(from);
    [
        format!(
            "class add dev {interface} parent 1: classid {id} htb rate {rate}bps burst {BURST_BYTES} cburst {BURST_BYTES} \
             quantum {BURST_BYTES}"
        ),
        format!("qdisc add dev {interface} parent {id} bfifo limit {}", rate * QUEUE_SECONDS),
        format!(
            "filter add dev {interface} parent 1: protocol ip u32 match ip src {address}/32 flowid {id}"
        ),
    ]
}

/// Parses a class's `overlimits` counter from the output of `tc`.
fn over_limit(output: &str, id: &str) -> u64 {
    let class_stats = output.split("class htb ").find(|class| class.starts_with(&format!("{id} ")));
    let count = class_stats.and_then(|class| {
        let (_, after) = class.split_once("overlimits ")?;
        after.split_whitespace().next()?.parse().ok()
    });
    count.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_overlimits_counter_of_one_class() {
        let output = "class htb 1:11 root leaf 8001: prio 0 rate 64Kbit ceil 64Kbit burst 2Kb cburst 1600b \n \
            Sent 0 bytes 0 pkt (dropped 0, overlimits 7 requeues 0) \n backlog 0b 0p requeues 0\n\n\
            class htb 1:1 root prio 0 rate 10Gbit ceil 10Gbit burst 0b cburst 0b \n \
            Sent 0 bytes 0 pkt (dropped 0, overlimits 9 requeues 0) \n";
        assert_eq!(over_limit(output, "1:11"), 7);
        assert_eq!(over_limit(output, "1:1"), 9);
        assert_eq!(over_limit(output, "1:12"), 0);
    }
}
