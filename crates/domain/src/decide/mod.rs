//! Decides commands: returns the events that follow from a command, or the reason for its rejection. All rules for
//! commands of users and agents are here. The planners (`plan`) derive the events that need no command.

mod access;
mod agent_texts;
mod config;
mod csi;
pub(crate) mod deletion;
mod extra;
mod node;
mod node_ports;
mod pod;
mod roll_call;
mod server;
mod set;
mod set_size;
mod storage;
mod storage_clients;
mod stored;
mod workload;

use crate::command::{Command, Rejection, Request};
use crate::event::{Event, RemovalCause};
use crate::extra::Propagation;
use crate::id::{ArcStr, Key, Revision};
use crate::object::Pod;
use crate::object_kind::ObjectKind;
use crate::plan::claims_of_leaving;
use crate::state::State;
pub(crate) use extra::finalizers_changed;
use mutants::{Mutant, is_on};
pub(crate) use set::removal as set_removal;
use std::collections::BTreeSet;
pub(crate) use storage::readdress_service;

type Decision = Result<Vec<Event>, Rejection>;

/// Decides a request.
///
/// # Errors
/// The reason for the rejection.
pub(crate) fn decide(state: &State, request: &Request, at_ms: u64) -> Decision {
    let Some((kind, key)) = target(&request.command) else { return decide_command(state, &request.command, at_ms) };
    if let Some(expected) = request.expected
        && !(matches!(request.command, Command::Put { .. }) && is_on(Mutant::PutIgnoresExpected))
    {
        check_expected(state, expected, kind, &key)?;
    }
    let events = decide_command(state, &request.command, at_ms)?;
    if state.is_ending(&key.namespace) && state.meta(kind, &key).is_none() && !is_on(Mutant::CreatedInEndingNamespace) {
        return Err(Rejection::NamespaceEnding { namespace: key.namespace });
    }
    Ok(events)
}

#[allow(clippy::too_many_lines, reason = "a table")]
fn decide_command(state: &State, command: &Command, at_ms: u64) -> Decision {
    csi::check(state, command)?;
    let delete = |kind, key: &Key| deletion::delete(state, kind, key, Propagation::Unsaid);
    match command {
        Command::FormCluster { cluster } if state.revision == Revision(0) => {
            Ok(vec![Event::ClusterFormed { cluster: cluster.clone() }])
        }
        Command::FormCluster { .. } | Command::PassTime => Ok(Vec::new()),
        Command::ApplySet { set, labels, annotations, spec } => set::apply(state, set, labels, annotations, spec),
        Command::ScaleSet { set, replicas, current, force_unready } => {
            set::scale(state, set, *replicas, *current, *force_unready)
        }
        Command::UndoRollout { set, to } => set::undo(state, set, *to),
        Command::PauseRollout { set, is_paused } => set::pause(state, set, *is_paused),
        Command::DeleteSet { set, orphan } => deletion::delete_set(state, set, *orphan),
        Command::ApplyPod { pod, template } => pod::apply(state, pod, template),
        Command::DeletePod { pod, grace_ms, force, uid } => pod::delete(state, pod, *grace_ms, *force, uid.as_ref()),
        Command::EvictPod { pod, grace_ms, uid } => pod::evict(state, pod, *grace_ms, uid.as_ref()),
        Command::MarkPod { pod, labels, annotations, finalizers } => {
            pod::mark(state, pod, labels, annotations, finalizers)
        }
        Command::SetGates { pod, open } => pod::set_gates(state, pod, open),
        Command::SetTolerations { pod, tolerations, kept, spelling } => {
            pod::set_tolerations(state, pod, tolerations, kept, spelling)
        }
        Command::ApplyClaim { claim, labels, spec, annotations, finalizers } => {
            storage::apply_claim(state, claim, labels, annotations, finalizers, spec)
        }
        Command::ConfirmGrowth { claim, size_bytes } => csi::confirm_growth(state, claim, *size_bytes),
        Command::DeleteClaim { claim } => storage::delete_claim(state, claim),
        Command::ApplyVolume { volume, labels, spec, annotations, drops_claim } => {
            storage::apply_volume(state, volume, labels, annotations, spec, *drops_claim)
        }
        Command::DeleteVolume { volume } => {
            storage::refuse_bound(state, volume)?;
            delete(ObjectKind::PersistentVolume, &Key::cluster_wide(volume.as_str()))
        }
        Command::ApplyClass { class, spec, labels, annotations } => {
            Ok(storage::apply_class(state, class, labels, annotations, spec))
        }
        Command::DeleteClass { class } => delete(ObjectKind::StorageClass, &Key::cluster_wide(class.as_str())),
        Command::ApplyService { service, labels, annotations, spec, address } => {
            storage::apply_service(state, service, labels, annotations, spec, *address)
        }
        Command::DeleteService { service } => delete(ObjectKind::Service, service),
        Command::ApplyBudget { budget, labels, annotations, spec } => {
            Ok(storage::apply_budget(state, budget, labels, annotations, spec))
        }
        Command::DeleteBudget { budget } => delete(ObjectKind::PodDisruptionBudget, budget),
        Command::ApplyConfig { kind, config, labels, annotations, spec } => {
            config::apply(state, *kind, config, labels, annotations, spec)
        }
        Command::DeleteConfig { kind, config } => delete(kind.kind(), config),
        Command::ApplyWorkload { kind, workload, labels, annotations, spec } => {
            workload::apply(state, *kind, workload, labels, annotations, spec)
        }
        Command::ApplyStored { kind, object, labels, annotations, body, status, facts } => {
            stored::apply(state, (*kind, object), (labels, annotations), (body, status, facts), state.at_ms.max(at_ms))
        }
        Command::ApplyNamespace { namespace, labels, annotations } => {
            Ok(stored::apply_namespace(state, namespace, labels, annotations))
        }
        Command::SetOwners { kind, object, owners } => extra::set_owners(state, *kind, object, owners),
        Command::SetFinalizers { kind, object, finalizers } => extra::set_finalizers(state, *kind, object, finalizers),
        Command::SetDetails { kind, object, details } => extra::set_details(state, *kind, object, details),
        Command::Put { kind, object, commands } => put(state, *kind, object, commands, at_ms),
        Command::Delete { kind: ObjectKind::Pod, object, propagation, grace_ms, force } => {
            deletion::delete_pod(state, object, *propagation, *grace_ms, *force)
        }
        Command::Delete { kind, object, propagation, .. } => deletion::delete(state, *kind, object, *propagation),
        Command::TaintNode { node, taints } => node::taint(state, node, taints),
        Command::MarkNode { node, labels, annotations } => node::mark(state, node, labels, annotations),
        Command::CordonNode { node } => node::cordon(state, node, true),
        Command::UncordonNode { node } => node::cordon(state, node, false),
        Command::RemoveNode { node } => node::remove(state, node),
        Command::ConfirmRestart { node, ended_boot, new_boot, is_proven } => {
            node::confirm_restart(state, node, ended_boot, new_boot, *is_proven)
        }
        Command::RegisterNode { node, registration, running } => {
            roll_call::register(state, node, registration, running)
        }
        Command::BeginRollCall { since } => Ok(roll_call::begin(state, *since)),
        Command::EndRollCall => Ok(roll_call::end(state)),
        Command::Report { node, incarnation, reports, ended, removed_volumes } => {
            node::report(state, node, *incarnation, reports, ended, removed_volumes)
        }
        Command::NoteSilence { node, incarnation, heard_at_ms } => {
            Ok(node::note_silence(state, node, *incarnation, *heard_at_ms))
        }
        Command::NoteStall { node, incarnation, is_stalled } => {
            Ok(node::note_stall(state, node, *incarnation, *is_stalled))
        }
        Command::NoteLapse { node, incarnation, is_silent } => {
            Ok(node::note_lapse(state, node, *incarnation, *is_silent))
        }
        Command::NoteShutdown { node, incarnation, grace_ms } => {
            node::note_shutdown(state, node, *incarnation, *grace_ms)
        }
        Command::FoundServers { servers } => Ok(server::found(state, servers)),
        Command::AddServer { server, address } => server::add(state, *server, address),
        Command::PromoteServer { server } => server::promote(state, *server),
        Command::AddressServer { server, address } => server::readdress(state, *server, address),
        Command::NameServer { server, name } => server::rename(state, *server, name),
        Command::IdentifyCluster { identity } => Ok(server::identify(state, identity)),
        Command::SetRules { rules } => {
            Ok(Vec::from_iter((state.rules != *rules).then_some(Event::RulesChanged { rules: *rules })))
        }
        Command::RemoveServer { server } => server::remove(state, *server),
        Command::RaiseEventLevel { level } => Ok(server::raise_event_level(state, *level)),
        Command::AddAuthority { .. }
        | Command::RemoveAuthority { .. }
        | Command::CreateToken { .. }
        | Command::RevokeToken { .. }
        | Command::UseToken { .. }
        | Command::RequireTokens => access::decide(state, command, state.at_ms.max(at_ms)),
    }
}

/// Decides each command on the state after the former ones.
fn put(state: &State, kind: ObjectKind, key: &Key, commands: &[Command], at_ms: u64) -> Decision {
    let (mut state, mut events) = (state.clone(), Vec::new());
    for command in commands {
        if matches!(command, Command::Put { .. }) || target(command) != Some((kind, key.clone())) {
            let rule = format!("a change of it cannot {}", command.summary());
            return Err(Rejection::Invalid {
                kind: kind.word(),
                name: key.name.to_string(),
                field: "metadata.name",
                rule,
            });
        }
        let decided = decide_command(&state, command, at_ms)?;
        decided.iter().for_each(|event| state.apply(event));
        events.extend(decided);
    }
    Ok(events)
}

/// The rejection for an object that does not exist.
fn not_found(kind: &'static str, name: impl ToString) -> Rejection {
    Rejection::NotFound { kind, name: name.to_string() }
}

/// Refuses a request if the object has changed since the caller read it. Revision 0 means that the object must not
/// exist.
fn check_expected(state: &State, expected: Revision, kind: ObjectKind, key: &Key) -> Result<(), Rejection> {
    let (kind, name, actual) = (kind.word(), key.name.to_string(), state.meta(kind, key).map(|meta| meta.modified));
    if state.revision < expected {
        return Err(Rejection::RevisionAhead { expected, actual: state.revision });
    }
    match actual {
        Some(actual) if actual <= expected => Ok(()),
        Some(actual) => Err(Rejection::RevisionMoved { kind, name, expected, actual }),
        None if expected == Revision(0) => Ok(()),
        None => Err(Rejection::NotFound { kind, name }),
    }
}

/// The object that a user's command changes.
fn target(command: &Command) -> Option<(ObjectKind, Key)> {
    let cluster_wide = |kind, name: ArcStr| (kind, Key { name: name.into(), ..Key::default() });
    Some(match command {
        Command::ApplySet { set, .. }
        | Command::ScaleSet { set, .. }
        | Command::UndoRollout { set, .. }
        | Command::PauseRollout { set, .. }
        | Command::DeleteSet { set, .. } => (ObjectKind::StatefulSet, set.clone()),
        Command::ApplyPod { pod, .. }
        | Command::DeletePod { pod, .. }
        | Command::EvictPod { pod, .. }
        | Command::SetGates { pod, .. }
        | Command::SetTolerations { pod, .. }
        | Command::MarkPod { pod, .. } => (ObjectKind::Pod, pod.clone()),
        Command::ApplyBudget { budget, .. } | Command::DeleteBudget { budget } => {
            (ObjectKind::PodDisruptionBudget, budget.clone())
        }
        Command::ApplyConfig { kind, config, .. } | Command::DeleteConfig { kind, config } => {
            (kind.kind(), config.clone())
        }
        Command::ApplyClaim { claim, .. } | Command::ConfirmGrowth { claim, .. } | Command::DeleteClaim { claim } => {
            (ObjectKind::PersistentVolumeClaim, claim.clone())
        }
        Command::ApplyService { service, .. } | Command::DeleteService { service } => {
            (ObjectKind::Service, service.clone())
        }
        Command::ApplyVolume { volume, .. } | Command::DeleteVolume { volume } => {
            cluster_wide(ObjectKind::PersistentVolume, volume.shared())
        }
        Command::ApplyClass { class, .. } | Command::DeleteClass { class } => {
            cluster_wide(ObjectKind::StorageClass, class.shared())
        }
        Command::ApplyWorkload { kind, workload, .. } => (kind.kind(), workload.clone()),
        Command::ApplyStored { kind, object, .. } => (ObjectKind::Stored(*kind), object.clone()),
        Command::ApplyNamespace { namespace, .. } => cluster_wide(ObjectKind::Namespace, namespace.shared()),
        Command::SetOwners { kind, object, .. }
        | Command::SetFinalizers { kind, object, .. }
        | Command::SetDetails { kind, object, .. }
        | Command::Put { kind, object, .. }
        | Command::Delete { kind, object, .. } => (*kind, object.clone()),
        Command::CordonNode { node }
        | Command::UncordonNode { node }
        | Command::MarkNode { node, .. }
        | Command::TaintNode { node, .. }
        | Command::ConfirmRestart { node, .. }
        | Command::RemoveNode { node } => cluster_wide(ObjectKind::Node, node.shared()),
        Command::FormCluster { .. }
        | Command::RegisterNode { .. }
        | Command::Report { .. }
        | Command::NoteSilence { .. }
        | Command::NoteShutdown { .. }
        | Command::NoteStall { .. }
        | Command::NoteLapse { .. }
        | Command::PassTime
        | Command::BeginRollCall { .. }
        | Command::EndRollCall
        | Command::FoundServers { .. }
        | Command::AddServer { .. }
        | Command::PromoteServer { .. }
        | Command::AddressServer { .. }
        | Command::NameServer { .. }
        | Command::IdentifyCluster { .. }
        | Command::SetRules { .. }
        | Command::RemoveServer { .. }
        | Command::RaiseEventLevel { .. }
        | Command::AddAuthority { .. }
        | Command::RemoveAuthority { .. }
        | Command::CreateToken { .. }
        | Command::RevokeToken { .. }
        | Command::UseToken { .. }
        | Command::RequireTokens => return None,
    })
}

/// Removes a pod, and releases its volumes.
pub(crate) fn removal(state: &State, key: &Key, pod: &Pod, cause: &RemovalCause) -> Vec<Event> {
    removal_of_all(state, &[(key, pod)], cause)
}

/// Removes several pods at once, with the claims of surplus ones if their set says so, and releases the volumes that no
/// other pod on the node uses.
///
/// Invariant `time-alone-never-detaches`: each caller has a report of the agent, a new boot, or the assertion of a
/// user, and passes it as `cause`.
pub(crate) fn removal_of_all(state: &State, leaving: &[(&Key, &Pod)], cause: &RemovalCause) -> Vec<Event> {
    let mut events = Vec::new();
    for (key, pod) in leaving {
        events.extend(claims_of_leaving(state, key, pod));
        events.extend(state.count_in_job(key, pod, false).filter(|_| !is_on(Mutant::CountLostWithPod)));
        // The agent of a released pod has reported its end before.
        let by = if pod.released.is_some() { RemovalCause::Stopped } else { cause.clone() };
        let (pod_key, uid) = ((*key).clone(), pod.meta.uid);
        // Finalizers keep the object of a pod in every case. `--force` replaces the evidence that the pod has ended,
        // and nothing else.
        events.push(match pod.finalizers.as_slice() {
            [] => Event::PodRemoved { pod: pod_key, uid, cause: by },
            [..] => Event::PodEnded { pod: pod_key, uid, cause: by },
        });
    }
    // Volumes are released after the pods are removed.
    events.extend(detachments(state, leaving, cause));
    events
}

/// Releases the volumes of pods that leave their nodes, unless another pod on the node uses them.
fn detachments(state: &State, leaving: &[(&Key, &Pod)], cause: &RemovalCause) -> Vec<Event> {
    let (mut releases, mut released) = (Vec::new(), BTreeSet::new());
    let keys: BTreeSet<&Key> = leaving.iter().map(|(key, _)| *key).collect();
    for (_, pod) in leaving {
        let Some(binding) = &pod.binding else { continue };
        for claim in &pod.claims {
            let Some(volume) = state.claims.get(&claim.claim).and_then(|c| c.volume.as_ref()) else { continue };
            let Some(attachment) = state.volumes.get(volume).and_then(|v| v.attachments.get(&binding.node)) else {
                continue;
            };
            let stays = |other: &Key| !keys.contains(other);
            let is_here = |pod: &Pod| pod.binding.as_ref().is_some_and(|b| b.node == binding.node);
            if state.users(&claim.claim).any(|(other, pod)| stays(other) && is_here(pod)) {
                // The pods of a node share their client, and the one that leaves may still run.
                let client = state.volumes.get(volume).and_then(|v| v.client_of(&binding.node));
                if let Some(client) =
                    client.filter(|_| cause.is_assertion() && released.insert((volume, &binding.node)))
                {
                    releases.push(Event::ClientGivenUp { volume: volume.clone(), address: client.address.clone() });
                }
                continue;
            }
            if released.insert((volume, &binding.node)) {
                releases.push(Event::AttachmentReleased {
                    volume: volume.clone(),
                    node: binding.node.clone(),
                    fence: attachment.fence,
                    cause: cause.clone(),
                });
            }
        }
    }
    releases
}
