//! Checks a local cluster for the servers, nodes, sets and pods that a scenario names, before its first step.

use std::collections::BTreeSet;

use cli::manifests::Manifest;
use client::{Client, Resource, objects};
use console::error::CliError;
use domain::driver::DriverInfo;
use domain::id::Key;
use domain::security::PRIVILEGED_FEATURE;
use domain::{ObjectKind, Reason, State};
use faults::ProcessName;
use local_cluster::Status;
use scenario::names::{self, Inventory, set_of};
use scenario::{Scenario, Step};

/// Refuses a scenario that needs servers, nodes, sets or pods that the cluster does not have.
pub(super) async fn check_requirements(
    client: &Client,
    status: &Status,
    scenario: &Scenario,
    applied: &[Manifest],
) -> Result<(), CliError> {
    let count =
        |is_one: fn(&ProcessName) -> bool| status.processes.iter().filter(|process| is_one(&process.name)).count();
    let servers = count(|name| matches!(name, ProcessName::Server(_)));
    let nodes = count(|name| matches!(name, ProcessName::Node(_)));
    for (what, has, needs) in [("servers", servers, scenario.servers), ("nodes", nodes, scenario.nodes)] {
        if (has as u64) < needs {
            return Err(CliError::refused(format!("the scenario needs {needs} {what}, and the cluster has {has}")));
        }
    }
    for set in scenario
        .sets
        .keys()
        .filter(|set| applied.iter().filter_map(Manifest::object).all(|object| object.name() != *set))
    {
        objects::get(client, Resource::StatefulSet, "default", set).await?;
    }
    let mut inventory = take_inventory(client, status, scenario).await?;
    applied.iter().for_each(|given| inventory.note_manifest(given));
    inventory.check(scenario).map_err(|reason| CliError::from(reason).inspect_with("holdfast status"))
}

/// Refuses to wait for a set whose claims need a driver that no node has. The sets are given by namespace and name.
pub(super) fn check_drivers(state: &State, sets: &[(String, String)]) -> Result<(), CliError> {
    let sets: Vec<Key> = sets.iter().map(|(namespace, name)| Key::new(namespace, name)).collect();
    let claims = sets.iter().flat_map(|set| state.members(set)).flat_map(|(_, pod)| &pod.claims);
    let claims = claims.filter(|one| !may_get_driver(state, &one.claim));
    let mut explained = claims.filter_map(|one| domain::explain(state, ObjectKind::PersistentVolumeClaim, &one.claim));
    explained
        .find(|one| one.reason == Reason::DriverNotFound)
        .map_or(Ok(()), |one| Err(CliError::refused(one.sentence)))
}

/// Whether the class of a claim has a CSI driver that may yet register. Its pods may have been applied together with the claim.
fn may_get_driver(state: &State, claim: &Key) -> bool {
    let class = state.claims.get(claim).and_then(|claim| state.classes.get(claim.spec.class.as_ref()?));
    class.is_some_and(|class| DriverInfo::of(&class.spec.provisioner).is_csi)
        && state.nodes.values().any(|node| node.has_feature(PRIVILEGED_FEATURE))
}

/// Looks up the objects that the steps name. The servers are asked for nothing else: a scenario may begin without a leader.
async fn take_inventory(client: &Client, status: &Status, scenario: &Scenario) -> Result<Inventory, CliError> {
    let processes = status.processes.iter().map(|process| process.name).collect();
    let mut inventory = Inventory { processes, ..Inventory::default() };
    let mut wanted = BTreeSet::new();
    let steps = scenario.setup.iter().chain(&scenario.steps).filter(|step| !step.may_fail);
    let of_events = steps.clone().flat_map(Step::pods_of_events).map(|pod| (Resource::Pod, pod));
    let steps = steps.flat_map(|step| step.conditions().map(|asked| &asked.action).chain([&step.action]));
    let expected =
        scenario.expectations.iter().filter_map(|one| one.awaited_in(&[one.mode])).map(|asked| &asked.action);
    for (resource, name) in steps.chain(expected).flat_map(names::objects).chain(of_events) {
        if resource == Resource::Pod
            && let Some((set, _)) = set_of(&name)
        {
            wanted.insert((Resource::StatefulSet, set));
        }
        if matches!(resource, Resource::Pod | Resource::StatefulSet | Resource::Node) {
            wanted.insert((resource, name));
        }
    }
    for (resource, (namespace, name)) in wanted {
        if let Some(object) = objects::find(client, resource, &namespace, &name).await? {
            inventory.note_object(&object);
        }
    }
    Ok(inventory)
}
