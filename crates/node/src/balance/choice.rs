//! Node selection, as a pure function of the nodes' reported conditions.

use serverv2_gateway::health::NodeCondition;
use serverv2_machine::NodeId;

/// A node to which a client may be assigned.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub(super) id: NodeId,
    /// Whether this is the node handling the request, which the client has already reached.
    pub(super) is_local: bool,
    pub(super) condition: NodeCondition,
    /// Clients assigned to the node that may not have connected yet.
    pub(super) pending: usize,
}

/// Returns the node where one more client costs least. Ties go to the local node, then to the lowest id.
pub(super) fn best(candidates: impl Iterator<Item = Candidate>) -> Option<NodeId> {
    let accepting = candidates.filter(|it| it.condition.has_capacity());
    let cheapest = accepting.min_by(|a, b| {
        let cost = |it: &Candidate| it.condition.cost(it.pending);
        let rank = |it: &Candidate| (!it.is_local, it.id);
        cost(a).total_cmp(&cost(b)).then_with(|| rank(a).cmp(&rank(b)))
    });
    cheapest.map(|it| it.id)
}

#[cfg(test)]
mod tests {
    use serverv2_gateway::health::{Health, NodeCondition};

    use super::*;
    use crate::balance::testing::healthy_node;

    /// Returns the index of the best node. Each entry is a condition and a count of pending clients. The second node is
    /// the local one.
    fn best_of(nodes: &[(NodeCondition, usize)]) -> Option<usize> {
        let candidates = nodes.iter().enumerate().map(|(index, (condition, pending))| Candidate {
            id: NodeId(index as u64),
            is_local: index == 1,
            condition: *condition,
            pending: *pending,
        });
        best(candidates).map(|id| id.0 as usize)
    }

    #[test]
    fn choice_weighs_connections_and_cpu_load() {
        let idle =
            [(healthy_node(12, 0.0), 0), (healthy_node(10, 0.0), 0), (healthy_node(4, 0.0), 0)];
        assert_eq!(best_of(&idle), Some(2));
        let busy =
            [(healthy_node(10, 30.0), 0), (healthy_node(10, 60.0), 0), (healthy_node(10, 90.0), 0)];
        assert_eq!(best_of(&busy), Some(0));
        let both =
            [(healthy_node(9, 80.0), 0), (healthy_node(20, 10.0), 0), (healthy_node(30, 0.0), 0)];
        assert_eq!(best_of(&both), Some(1), "neither the fewest connections nor the lowest load");
        let larger = NodeCondition { connections_max: 1_000, ..healthy_node(40, 0.0) };
        assert_eq!(
            best_of(&[(larger, 0), (healthy_node(9, 0.0), 0)]),
            Some(0),
            "free capacity decides"
        );
    }

    #[test]
    fn pending_clients_count_so_that_a_burst_is_spread() {
        let mut nodes =
            [(healthy_node(3, 0.0), 0), (healthy_node(0, 0.0), 0), (healthy_node(0, 0.0), 0)];
        for _ in 0..12 {
            let chosen = best_of(&nodes).unwrap();
            nodes[chosen].1 += 1;
        }
        assert_eq!(nodes.map(|(condition, pending)| condition.connections + pending), [5, 5, 5]);
    }

    #[test]
    fn ties_go_to_local_node_then_lowest_id() {
        let equal = (healthy_node(5, 5.0), 0);
        assert_eq!(best_of(&[equal; 3]), Some(1));
        assert_eq!(best_of(&[equal, (healthy_node(6, 5.0), 0), equal]), Some(0));
    }

    #[test]
    fn unhealthy_stopping_or_full_node_is_never_chosen() {
        let with_health = |health| (NodeCondition { health, ..healthy_node(0, 0.0) }, 0);
        let stopping = with_health(Health::Stopping);
        let starting = with_health(Health::Unhealthy);
        assert_eq!(best_of(&[stopping, starting, (healthy_node(99, 99.0), 0)]), Some(2));
        assert_eq!(best_of(&[stopping, starting, (healthy_node(100, 0.0), 0)]), None);
        assert_eq!(best_of(&[]), None);
        let many_pending = (healthy_node(0, 0.0), 1_000);
        assert_eq!(
            best_of(&[stopping, many_pending]),
            Some(1),
            "pending clients alone never make a node full"
        );
    }
}
