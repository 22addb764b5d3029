//! Finds two transactions that read the same list, and then both appended to it.
//!
//! In either order of the appends, the second writer has missed the first. So this is G-single even if no read shows the order,
//! and the graph lacks that edge.

use foldhash::HashMap;

use super::anomaly::{Anomaly, Findings, Shape};
use super::graph::Edge;
use super::keys::{Append, Key};

pub(super) fn check(key: &Key<'_>, findings: &mut Findings) {
    let mut updates = HashMap::default();
    for read in key.reads.iter().filter(|read| read.own_appends == 0) {
        let Some(append) = key.appends_by(read.transaction).first() else { continue };
        if read.list.contains(&append.value) {
            continue;
        }
        let rival = *updates.entry(read.list).or_insert(append);
        if rival.transaction != append.transaction {
            findings
                .add_cycle(Anomaly::Cycle(Shape::LostUpdate), vec![edge(key, rival, append), edge(key, append, rival)]);
            return;
        }
    }
}

/// Each of the two has missed the append of the other. If a read has them in this order, the edge says that instead.
fn edge(key: &Key<'_>, from: &Append<'_>, to: &Append<'_>) -> Edge {
    let mut later = key.order.unwrap_or_default().iter().skip_while(|value| **value != from.value);
    if later.any(|value| *value == to.value) {
        Edge::write_write(from, to)
    } else {
        Edge::read_write(from.transaction, to)
    }
}
