//! The policy of a simulated scenario.

use domain::State;
use domain::agent::{LEASE_GRACE_MS_DEFAULT, LEASE_MS_DEFAULT};
use report::others::{self, Rule};
use scenario::Error;
use scenario::policy::{Controller, Exit, HeldPod, Policy};
use sim::scenario::Setup;

/// The controller that runs a policy, or `None` if the policy never acts.
pub(super) fn controller(policy: &Policy, setup: &Setup) -> Result<Option<Controller>, Error> {
    match policy {
        Policy::Refuse => Ok(None),
        Policy::Timeout { exit, after_ms } => Ok(Some(Controller::new(*exit, *after_ms))),
        Policy::Program(_) => Err("the simulator has no programs".into()),
        Policy::Scheduler { name, after_ms } => {
            let rules = others::built_in();
            let rule = rules.iter().find(|rule| policy_name(rule) == *name).ok_or_else(|| {
                let names: Vec<String> = rules.iter().map(policy_name).collect();
                format!("expected refuse, force-delete, power-off, delete-node, {}, not {name:?}", names.join(", "))
            })?;
            // A rule counts from the last heartbeat, and a controller from the beginning of the hold.
            let after_hold_ms = |silence_ms: u64| silence_ms.saturating_sub(until_unreachable_ms(setup)) + after_ms;
            Ok(rule.replaces_after_ms.map(|silence_ms| Controller::new(Exit::ForceDelete, after_hold_ms(silence_ms))))
        }
    }
}

/// The name of a rule as one word, such as `kubernetes-deployment`.
fn policy_name(rule: &Rule) -> String {
    let words = rule.name.split(|char: char| !char.is_alphanumeric()).filter(|word| !word.is_empty());
    Vec::from_iter(words).join("-").to_lowercase()
}

/// How long after its last heartbeat a node becomes unreachable.
pub(super) fn until_unreachable_ms(setup: &Setup) -> u64 {
    setup.lease_ms.unwrap_or(LEASE_MS_DEFAULT) + setup.lease_grace_ms.unwrap_or(LEASE_GRACE_MS_DEFAULT)
}

pub(super) fn held_pods(state: &State) -> Vec<HeldPod> {
    let holds = state.pods.iter().filter_map(|(key, pod)| Some((key, pod.hold.as_ref()?)));
    holds
        .map(|(key, hold)| HeldPod { key: key.clone(), node: hold.node.to_string(), since_revision: hold.since.0 })
        .collect()
}
