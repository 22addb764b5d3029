//! The requests of clients, which are made from an operation and the state that the client sees. There are a few sets
//! with different settings.

use super::{late_changes, object_changes, writer_changes};
use crate::history::Question;
use crate::scenario::{Operation, TokenChange};
use domain::access::Role;
use domain::config::{ConfigKind, ConfigSpec};
use domain::driver::DRIVER_DIR;
use domain::id::{BootId, ClassName, Key, Name, NodeName, Ordinal, ServerId};
use domain::object::Pod;
use domain::spec::{
    AccessModes, Amount, AntiAffinity, BudgetSpec, ClaimRetention, ClaimSpec, ClaimTemplate, ClassSpec, Container,
    EnvValue, EnvVar, Labels, Mount, NamedClaim, PodManagement, Probe, Reclaim, Resources, Retention, SetSpec,
    Template, UpdateStrategy,
};
use domain::{Command, Request, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The sets that there may be.
pub const SETS: [&str; 6] = ["co", "db", "fs", "kv", "mq", "web"];
/// The one whose pods share a claim.
pub(super) const SHARING_SET: &str = "co";
/// The set whose class may come after it. The others have to do without it, so that their seeds stay as they are.
pub(super) const WAITING_SET: &str = "wf";
pub(super) const WAITING_CLASS: &str = "waiting";
pub(super) const NAMESPACE: &str = "default";
pub(super) const VOLUME: &str = "data";
const SHARED_CLAIM: &str = "shared";
const RETAINING_CLASS: &str = "retaining";

/// What people see of the machines themselves, whatever the cluster knows.
#[derive(Debug, Default)]
pub(super) struct Truth {
    /// The servers that lost their disks.
    pub(super) lost_servers: Vec<u64>,
    /// The present boots of the nodes that are up.
    pub(super) boots: BTreeMap<NodeName, BootId>,
    /// The authority of which all agents have a token.
    pub(super) signer_of_agents: Option<Name>,
}

/// The question of an operation, if there is anything to ask it about.
pub(super) fn question(
    operation: &Operation,
    state: &State,
    truth: &Truth,
    client: u64,
    count: u64,
) -> Option<Question> {
    if let Operation::Read { stale } = operation {
        return Some(Question::Read { stale: *stale });
    }
    let (command, expected) = match operation {
        Operation::Count => (counter(client, count), None),
        Operation::Increment => object_changes::increment(state),
        _ => (command(operation, state, truth)?, None),
    };
    let id = Some(format!("c{client}-{count}").into());
    Some(Question::Change(Arc::new(Request {
        actor: "user".into(),
        caller: "".into(),
        id,
        is_plain: false,
        expected,
        command,
    })))
}

/// Lets a class make its volumes on storage that can block its clients.
pub(super) fn use_blocklist(question: &mut Question) {
    if let Question::Change(request) = question
        && let Command::ApplyClass { spec, .. } = &mut Arc::make_mut(request).command
    {
        spec.provisioner = domain::driver::DRIVER_CEPHFS.into();
    }
}

fn counter(client: u64, count: u64) -> Command {
    let data = BTreeMap::from([("count".into(), count.to_string().into_bytes().into())]);
    Command::ApplyConfig {
        kind: ConfigKind::ConfigMap,
        config: Key::new(NAMESPACE, &format!("load-{client}")),
        labels: Labels::new(),
        annotations: Labels::new(),
        spec: Arc::new(ConfigSpec { data, ..ConfigSpec::default() }),
    }
}

fn command(operation: &Operation, state: &State, truth: &Truth) -> Option<Command> {
    Some(match operation {
        Operation::ApplyClass => class("standard", Reclaim::Delete),
        Operation::ApplyRetainingClass => class(RETAINING_CLASS, Reclaim::Retain),
        Operation::ApplySharedClaim { for_one_pod } => Command::ApplyClaim {
            claim: Key::new(NAMESPACE, SHARED_CLAIM),
            labels: Labels::new(),
            annotations: Labels::new(),
            spec: claim(*for_one_pod, None),
            finalizers: Vec::new(),
        },
        Operation::ApplyBudget { set } => Command::ApplyBudget {
            budget: Key::new(NAMESPACE, set),
            labels: Labels::new(),
            annotations: Labels::new(),
            spec: BudgetSpec { selector: labels(set), ..BudgetSpec::default() },
        },
        Operation::ApplyNamedBudget { budget, spec } => Command::ApplyBudget {
            budget: Key::new(NAMESPACE, budget),
            labels: Labels::new(),
            annotations: Labels::new(),
            spec: spec.clone(),
        },
        Operation::DeleteClaim { pick } => Command::DeleteClaim { claim: nth(state.claims.keys(), *pick)? },
        Operation::DeleteNamedClaim { claim } => Command::DeleteClaim { claim: Key::new(NAMESPACE, claim) },
        Operation::Cordon { node } => Command::CordonNode { node: node_name(*node) },
        Operation::EndRollCall => Command::EndRollCall,
        Operation::Uncordon { node } => {
            let is_cordoned = state.nodes.get(&node_name(*node)).is_some_and(|node| node.is_cordoned);
            if !is_cordoned {
                return None;
            }
            Command::UncordonNode { node: node_name(*node) }
        }
        Operation::RemoveNode { node } => Command::RemoveNode { node: node_name(*node) },
        Operation::ConfirmRestart { node } => restart_confirmation(node_name(*node), state, truth)?,
        Operation::AddServer => Command::AddServer { server: None, address: address_of(state.last_server.next()) },
        Operation::AddressServer { server } => {
            let server = ServerId(*server);
            Command::AddressServer { server, address: address_of(server) }
        }
        Operation::RemoveServer { pick } => {
            Command::RemoveServer { server: removable(state, &truth.lost_servers, *pick)? }
        }
        Operation::RemoveNamedServer { server } => Command::RemoveServer { server: ServerId(*server) },
        Operation::Send(command) => Command::clone(command),
        Operation::ChangeLate(change) => late_changes::command(change, state)?,
        Operation::ChangeObject(change) => object_changes::command(change, state)?,
        Operation::ChangeWriter(change) => writer_changes::command(change, state)?,
        Operation::ChangeToken(change) => token_command(change, state, truth)?,
        _ => return set_command(operation, state).or_else(|| pod_command(operation, state)),
    })
}

/// The command of a request about a token.
fn token_command(change: &TokenChange, state: &State, truth: &Truth) -> Option<Command> {
    let person = |person: u64| Name::from(format!("p{person}"));
    let key = |token: u64| Role::JoinNode.key(&format!("n{token}"));
    Some(match change {
        TokenChange::Create { token, lasts_ms } => {
            let expires_at_ms = state.at_ms + lasts_ms;
            Command::CreateToken { token: key(*token), role: Role::JoinNode, expires_at_ms }
        }
        TokenChange::Use { token } => {
            let token = key(*token);
            let number = state.access.tokens.get(&token)?.number;
            Command::UseToken { token, number }
        }
        TokenChange::Revoke { token } => Command::RevokeToken { token: key(*token), by: Name::default() },
        TokenChange::Appoint { person: number } => {
            Command::CreateToken { token: person(*number), role: Role::Admin, expires_at_ms: 0 }
        }
        TokenChange::Dismiss { person: number, by } => {
            let by = state.access.administrators(0).find(|known| **known == person(*by))?.clone();
            Command::RevokeToken { token: person(*number), by }
        }
        TokenChange::Rotate { name } => match &state.access.authorities[..] {
            [] | [_] => Command::AddAuthority { fingerprint: format!("a{name}").into(), pem: Name::default() },
            [newest, .., oldest] => {
                truth.signer_of_agents.as_ref().filter(|signer| **signer == newest.fingerprint)?;
                Command::RemoveAuthority { fingerprint: oldest.fingerprint.clone() }
            }
        },
    })
}

/// The command of an operation on a set.
fn set_command(operation: &Operation, state: &State) -> Option<Command> {
    let set_key = |set: &String| Key::new(NAMESPACE, set);
    Some(match operation {
        Operation::Apply { set, replicas, flavor } => Command::ApplySet {
            set: set_key(set),
            labels: labels(set),
            annotations: Labels::new(),
            spec: spec(set, *replicas, *flavor),
        },
        Operation::ApplyLike { set, spec } => Command::ApplySet {
            set: set_key(set),
            labels: spec.selector.clone(),
            annotations: Labels::new(),
            spec: simulated(set, spec),
        },
        Operation::Scale { set, replicas } => {
            Command::ScaleSet { set: set_key(set), replicas: *replicas, current: None, force_unready: false }
        }
        Operation::ScaleUnready { set, replicas } => {
            Command::ScaleSet { set: set_key(set), replicas: *replicas, current: None, force_unready: true }
        }
        Operation::RestartRollout { set, mark } => {
            let known = state.sets.get(&set_key(set))?;
            let mut template = (*known.spec.template).clone();
            template.annotations.insert("restarted".into(), Name::new(mark));
            template.hash = codec::template_hash(&template);
            Command::ApplySet {
                set: set_key(set),
                labels: known.meta.labels.clone(),
                annotations: known.meta.annotations.clone(),
                spec: SetSpec { template: Arc::new(template), ..known.spec.clone() },
            }
        }
        Operation::Undo { set } => Command::UndoRollout { set: set_key(set), to: None },
        Operation::PauseRollout { set, is_paused } => {
            let is_news = state.sets.get(&set_key(set)).is_some_and(|s| s.spec.is_paused != *is_paused);
            if !is_news {
                return None;
            }
            Command::PauseRollout { set: set_key(set), is_paused: *is_paused }
        }
        Operation::DeleteSet { set, orphan } => Command::DeleteSet { set: set_key(set), orphan: *orphan },
        _ => return None,
    })
}

/// The command of an operation on a pod.
fn pod_command(operation: &Operation, state: &State) -> Option<Command> {
    Some(match operation {
        Operation::DeletePod { pick } => {
            let pod = nth(state.pods.keys(), *pick)?;
            Command::DeletePod { pod, grace_ms: None, force: false, uid: None }
        }
        Operation::ForceDeletePod { pick } => {
            let may_be_meant = |pod: &Pod| pod.hold.is_some() || pick.is_multiple_of(8);
            let held = state.pods.iter().filter(|(_, pod)| may_be_meant(pod)).map(|(key, _)| key);
            Command::DeletePod { pod: nth(held, *pick / 8)?, grace_ms: Some(0), force: true, uid: None }
        }
        Operation::DeleteNamedPod { pod, grace_ms, force } => {
            Command::DeletePod { pod: Key::new(NAMESPACE, pod), grace_ms: *grace_ms, force: *force, uid: None }
        }
        Operation::EvictPod { pick } => {
            Command::EvictPod { pod: nth(state.pods.keys(), *pick)?, grace_ms: None, uid: None }
        }
        Operation::EvictNamedPod { pod } => {
            Command::EvictPod { pod: Key::new(NAMESPACE, pod), grace_ms: None, uid: None }
        }
        _ => return None,
    })
}

/// Nothing, if the node has reported its present boot itself.
fn restart_confirmation(node: NodeName, state: &State, truth: &Truth) -> Option<Command> {
    let (ended_boot, new_boot) = (state.nodes.get(&node)?.boot_id.clone(), truth.boots.get(&node)?.clone());
    (ended_boot != new_boot).then_some(Command::ConfirmRestart { node, ended_boot, new_boot, is_proven: true })
}

/// Chooses a server to remove: one that is down, or else any. The person who removes servers knows which ones still
/// run.
fn removable(state: &State, gone: &[u64], pick: u64) -> Option<ServerId> {
    let all: Vec<ServerId> = state.servers.keys().copied().collect();
    let any = usize::try_from(pick.checked_rem(all.len() as u64)?).ok()?;
    all.iter().find(|server| gone.contains(&server.0)).or_else(|| all.get(any)).copied()
}

/// The address does not matter here, but no two servers may have the same.
fn address_of(server: ServerId) -> Name {
    format!("{}:7000", server.name()).into()
}

pub(super) fn node_name(number: u64) -> NodeName {
    NodeName::from(format!("n{number}"))
}

pub(super) fn nth<'a>(keys: impl Iterator<Item = &'a Key>, pick: u64) -> Option<Key> {
    let keys: Vec<&Key> = keys.collect();
    let index = pick.checked_rem(keys.len() as u64)?;
    keys.get(usize::try_from(index).ok()?).copied().cloned()
}

fn class(name: &str, reclaim: Reclaim) -> Command {
    Command::ApplyClass {
        class: ClassName::new(name),
        spec: ClassSpec {
            provisioner: DRIVER_DIR.into(),
            reclaim,
            is_default: reclaim == Reclaim::Delete,
            may_expand: true,
            ..ClassSpec::default()
        },
        labels: Labels::new(),
        annotations: Labels::new(),
    }
}

pub(super) fn claim(for_one_pod: bool, class: Option<ClassName>) -> ClaimSpec {
    let access =
        AccessModes { read_write_once_pod: for_one_pod, read_write_once: !for_one_pod, ..AccessModes::default() };
    ClaimSpec { access, request_bytes: 1 << 20, class, ..ClaimSpec::default() }
}

pub(super) fn labels(set: &str) -> Labels {
    Labels::from([(Name::new("app"), Name::new(set))])
}

/// The specification of a set. The sets differ in their settings. The fields that may not change are the same in all
/// flavors of a set.
pub(super) fn spec(set: &str, replicas: u32, flavor: u32) -> SetSpec {
    let rolling = |unavailable| UpdateStrategy::RollingUpdate {
        partition: Ordinal(u32::from(flavor % 3 == 2)),
        max_unavailable: Amount::Count(unavailable),
    };
    let keeps = ClaimRetention::default();
    let deletes = ClaimRetention { when_deleted: Retention::Delete, when_scaled: Retention::Delete };
    let (policy, update, retention, min_ready_ms, has_claim) = match set {
        "db" => (PodManagement::OrderedReady, rolling(1), keeps, 0, true),
        "kv" => (PodManagement::Parallel, rolling(2), deletes, 0, true),
        "mq" => (PodManagement::Parallel, UpdateStrategy::OnDelete, keeps, 1_000, true),
        "fs" => (PodManagement::Parallel, rolling(1), deletes, 0, true),
        WAITING_SET => (PodManagement::Parallel, rolling(1), keeps, 0, true),
        SHARING_SET => (PodManagement::Parallel, rolling(1), keeps, 0, false),
        _ => (PodManagement::OrderedReady, rolling(1), keeps, 2_000, false),
    };
    let class = match set {
        "fs" => Some(RETAINING_CLASS),
        WAITING_SET => Some(WAITING_CLASS),
        _ => None,
    };
    let class = class.map(ClassName::new);
    let claims = ClaimTemplate { name: VOLUME.into(), spec: claim(set == "db", class), ..ClaimTemplate::default() };
    SetSpec {
        replicas,
        selector: labels(set),
        service_name: set.into(),
        policy,
        update,
        template: Arc::new(template(set, flavor, has_claim)),
        claim_templates: if has_claim { vec![claims] } else { Vec::new() },
        min_ready_ms,
        revision_history_max: 3,
        retention,
        ..SetSpec::default()
    }
}

/// A set of a manifest with one simulated container, which mounts all claims. These have the only class that there is.
fn simulated(set: &str, given: &SetSpec) -> SetSpec {
    let mut template = template(set, 0, false);
    let mount = |claim: &ClaimTemplate| Mount {
        volume: claim.name.clone(),
        path: format!("/{}", claim.name),
        ..Mount::default()
    };
    for container in &mut template.containers {
        (container.mounts, container.readiness) = (given.claim_templates.iter().map(mount).collect(), None);
        container.requests = Resources::default();
        // Another image or command is another template.
        container.image = format!("{set}:{}", given.template.hash).into();
    }
    (template.labels, template.grace_ms) = (given.template.labels.clone(), given.template.grace_ms);
    (template.volumes, template.anti_affinity) = (Vec::new(), given.template.anti_affinity.clone());
    template.hash = codec::template_hash(&template);
    let mut spec = SetSpec { template: Arc::new(template), ..given.clone() };
    spec.claim_templates.iter_mut().for_each(|claim| claim.spec.class = None);
    spec
}

pub(super) fn template(set: &str, flavor: u32, has_claim: bool) -> Template {
    let mount = Mount { volume: VOLUME.into(), path: "/data".to_owned(), ..Mount::default() };
    let probe =
        Probe { period_ms: 2_000, timeout_ms: 1_000, success_threshold: 1, failure_threshold: 2, ..Probe::default() };
    let container = Container {
        name: "main".into(),
        image: format!("{set}:{flavor}").into(),
        env: vec![EnvVar { name: "FLAVOR".into(), value: EnvValue::Text(flavor.to_string()) }],
        requests: Resources { cpu_milli: 500, memory_bytes: 64 << 20 },
        mounts: if has_claim || set == SHARING_SET { vec![mount] } else { Vec::new() },
        readiness: Some(probe),
        ..Container::default()
    };
    let shared = NamedClaim { volume: VOLUME.into(), claim: SHARED_CLAIM.into() };
    let mut template = Template {
        labels: labels(set),
        containers: vec![container],
        grace_ms: 5_000,
        volumes: if set == SHARING_SET { vec![shared] } else { Vec::new() },
        ..Template::default()
    };
    if set == WAITING_SET {
        let loud = Labels::from([(late_changes::LOUD.0.into(), late_changes::LOUD.1.into())]);
        template.anti_affinity.push(AntiAffinity { labels: loud, weight: None });
    }
    template.hash = codec::template_hash(&template);
    template
}
