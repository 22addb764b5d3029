//! Network partitions in which the members of a group see different majorities.

use pod_network::faults::{Fault, Harm};

use crate::Endpoint;

/// Cuts the members before the middle one from those after it. Fewer than three have no such link.
pub(crate) fn bridge(members: &[Endpoint]) -> Vec<Fault<Endpoint>> {
    let middle = members.len() / 2;
    partitions(members, |first, second| first < middle && middle < second)
}

/// Leaves each member only its nearest neighbours on both sides, as many as a majority needs. Fewer than four need all links.
pub(crate) fn ring(members: &[Endpoint]) -> Vec<Fault<Endpoint>> {
    let reach = (members.len() / 2).div_ceil(2);
    partitions(members, |first, second| (second - first).min(first + members.len() - second) > reach)
}

/// `is_cut` gets the positions of two members, the lower one first.
fn partitions(members: &[Endpoint], is_cut: impl Fn(usize, usize) -> bool) -> Vec<Fault<Endpoint>> {
    let of_member = |(first, target): (usize, &Endpoint)| {
        let cut = (first + 1..members.len()).filter(|second| is_cut(first, *second));
        let others: Vec<_> = cut.map(|second| members[second].clone()).collect();
        (!others.is_empty()).then(|| Fault {
            target: target.clone(),
            others,
            is_in: true,
            is_out: true,
            harm: Harm::Cut,
            port: None,
            id: None,
        })
    };
    members.iter().enumerate().filter_map(of_member).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use pod_network::faults::Effect;

    use super::*;
    use crate::ProcessName;

    /// The numbers of the members that each one reaches, itself included.
    fn views(shape: fn(&[Endpoint]) -> Vec<Fault<Endpoint>>, count: u64) -> Vec<String> {
        let members: Vec<Endpoint> = (1..=count).map(|number| ProcessName::Server(number).into()).collect();
        let links = shape(&members);
        let view = |from: &Endpoint| {
            let reached = members.iter().filter(|to| !Effect::of(&links, |end| end == from, |end| end == *to).is_cut);
            reached.map(|to| to.to_string().replace('s', "")).collect()
        };
        members.iter().map(view).collect()
    }

    #[test]
    fn only_the_bridge_sees_both_halves() {
        assert_eq!(views(bridge, 3), ["12", "123", "23"]);
        assert_eq!(views(bridge, 5), ["123", "123", "12345", "345", "345"]);
    }

    #[test]
    fn each_member_of_a_ring_sees_another_majority() {
        for count in 4..=9 {
            let views = BTreeSet::from_iter(views(ring, count));
            assert_eq!(views.len() as u64, count);
            assert!(views.iter().all(|view| view.len() > views.len() / 2), "{views:?}");
        }
    }
}
