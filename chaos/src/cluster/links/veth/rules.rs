//! nftables rules that drop and count packets on the bridge. The counters are named, so they outlive the rules.

use std::collections::BTreeMap;

use serde_json::Value;

use super::namespaces::{NetNamespace, number};
use crate::cluster::links::{Endpoint, Link, LinkCondition};

const TABLE: &str = "bridge links";

/// Returns the nft script that creates the table, with a counter per link and no rules. The table sees traffic between
/// endpoints, but not traffic from this program's own clients.
pub(super) fn create_table(namespaces: &BTreeMap<Endpoint, NetNamespace>) -> String {
    let ends = || namespaces.keys().copied();
    let pairs = ends().flat_map(|from| ends().map(move |to| Link { from, to }));
    let counters = pairs.filter(|link| link.from != link.to);
    let counters: Vec<String> =
        counters.map(|link| format!("counter {} {{ }}", counter(link))).collect();
    let chain = "chain forward { type filter hook forward priority 0; }";
    format!("table {TABLE} {{\n{}\n{chain}\n}}\n", counters.join("\n"))
}

/// Returns the nft script that deletes the table.
pub(super) fn delete_table() -> String {
    format!("delete table {TABLE}\n")
}

/// Returns the name of a link's counter.
pub(super) fn counter(link: Link) -> String {
    format!("link-{}-{}", number(link.from), number(link.to))
}

/// Returns the nft script that atomically replaces all rules with those for the given conditions.
pub(super) fn replace_rules(
    conditions: &BTreeMap<Link, LinkCondition>,
    namespaces: &BTreeMap<Endpoint, NetNamespace>,
) -> String {
    let address =
        |end: Endpoint| namespaces.get(&end).map(|namespace| namespace.address.to_string());
    rules(conditions, address)
}

fn rules(
    conditions: &BTreeMap<Link, LinkCondition>,
    address: impl Fn(Endpoint) -> Option<String>,
) -> String {
    let mut rules = format!("flush chain {TABLE} forward\n");
    for (link, condition) in conditions {
        let (Some(from), Some(to)) = (address(link.from), address(link.to)) else { continue };
        let count_statement = format!("counter name {}", counter(*link));
        let action = if condition.blocked {
            format!("{count_statement} drop")
        } else if condition.loss_percent > 0 {
            format!("numgen random mod 100 < {} {count_statement} drop", condition.loss_percent)
        } else if condition.has_delay() {
            // Only count the packets: they are delayed after the bridge.
            count_statement
        } else {
            continue;
        };
        rules += &format!("add rule {TABLE} forward ip saddr {from} ip daddr {to} {action}\n");
    }
    rules
}

/// Parses nft's JSON listing into packet counts by counter name.
pub(super) fn parse_counters(listed: &str) -> serde_json::Result<BTreeMap<String, u64>> {
    let listed: Value = serde_json::from_str(listed)?;
    let all = listed["nftables"].as_array().into_iter().flatten();
    let counter = |item: &Value| {
        let counter = &item["counter"];
        Some((counter["name"].as_str()?.to_owned(), counter["packets"].as_u64()?))
    };
    Ok(all.filter_map(counter).collect())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_direction_gets_its_own_rule_and_old_rules_are_flushed() {
        let link = |from, to| Link { from, to };
        let (one, two) = (Endpoint::Node(0), Endpoint::Node(1));
        let delayed =
            LinkCondition { delay: Duration::from_millis(50), ..LinkCondition::default() };
        let conditions = [
            (link(one, two), LinkCondition { blocked: true, ..LinkCondition::default() }),
            (link(two, one), LinkCondition { loss_percent: 20, ..LinkCondition::default() }),
            (link(one, Endpoint::Redis), delayed),
            (link(two, Endpoint::Redis), LinkCondition::default()),
        ];
        let rules = rules(&conditions.into(), |end| Some(format!("10.77.0.{}", number(end))));
        let expected = "flush chain bridge links forward\n\
            add rule bridge links forward ip saddr 10.77.0.1 ip daddr 10.77.0.2 counter name link-1-2 drop\n\
            add rule bridge links forward ip saddr 10.77.0.1 ip daddr 10.77.0.9 counter name link-1-9\n\
            add rule bridge links forward ip saddr 10.77.0.2 ip daddr 10.77.0.1 numgen random mod 100 < 20 \
            counter name link-2-1 drop\n";
        assert_eq!(rules, expected);
    }

    #[test]
    fn counters_are_parsed_by_name() {
        let listed = r#"{"nftables": [{"metainfo": {"version": "1.0.6"}}, {"counter": {"family": "bridge",
            "name": "link-1-2", "table": "links", "handle": 2, "packets": 7, "bytes": 400}}]}"#;
        let counts = parse_counters(listed).expect("valid JSON");
        assert_eq!(counts.into_iter().collect::<Vec<_>>(), [("link-1-2".to_owned(), 7)]);
    }
}
