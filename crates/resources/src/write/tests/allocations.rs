//! The allocations of Kubernetes requests. They are the same on every machine, and each limit is about a tenth above its count.

use super::lists::{item, pods_of_set, view};
use super::*;
use allocation_counter::measure;

const ROUNDS: u32 = 100;
const PATCH_MAX: u64 = 810;
const LISTED_POD_MAX: u64 = 305;

#[test]
fn a_patch_stays_within_its_allocations() {
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "data": {"round": ""}});
    let mut cluster = Cluster::new();
    cluster.put(&map).unwrap();
    let mut patch = |round: u32| {
        let content = Content::Patch(PatchKind::Merge, json!({"data": {"round": round.to_string()}}));
        assert_eq!(cluster.write(&map, content), Ok(true));
        assert_eq!(cluster.get(&map)["data"]["round"], round.to_string());
    };
    patch(0);
    let each = measure(|| (1..=ROUNDS).for_each(patch)).count_total / u64::from(ROUNDS);
    assert!(each <= PATCH_MAX, "{each} allocations to plan, decide and show a patch");
}

#[test]
fn a_pod_in_a_list_stays_within_its_allocations() {
    let items: Vec<Item> = pods_of_set(ROUNDS, |_| {}).into_iter().map(item).collect();
    let mut list = view(Form::Object);
    let alone = measure(|| drop(list.element(&items[0], 0))).count_total;
    let each = measure(|| items.iter().for_each(|item| drop(list.element(item, 0)))).count_total / u64::from(ROUNDS);
    assert!(each <= LISTED_POD_MAX, "{each} allocations for a pod, and {alone} for the first one");
}
