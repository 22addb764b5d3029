//! Deletions and evictions.
//!
//! `Delete` in a typed gRPC service keeps the propagation policy of an earlier deletion. The service `Objects` can
//! change it.

use super::identity::is_current;
use super::{Class, Content, Refusal, Write, advice};
use crate::pod::hold_message;
use domain::extra::{FOREGROUND, Propagation};
use domain::record::{Record, Value as Typed};
use domain::{Command, ObjectKind, State, uid_text};

/// How an object is deleted.
#[derive(Clone, Debug, Default)]
pub struct Deletion {
    /// Whether its dependents are deleted, too.
    pub propagation: Propagation,
    /// How long a pod may take to stop.
    pub grace_ms: Option<u64>,
    /// Whether the caller asserts that the processes of a pod are dead.
    pub force: bool,
    /// It is deleted only if it has this uid.
    pub uid: Option<String>,
    /// It is deleted only at this version.
    pub version: Option<String>,
}

/// The command that deletes or evicts an object, and the warnings.
pub(super) fn plan(
    write: &Write,
    deletion: &Deletion,
    state: &State,
    kind: ObjectKind,
    record: &Record,
) -> Result<(Command, Vec<String>), Refusal> {
    let resource = &write.resource;
    let key = &record.key;
    let uid = uid_text(&state.cluster, record.meta().uid);
    if let Some(expected) = deletion.uid.as_ref().filter(|expected| **expected != uid) {
        return Err(Refusal::conflict(
            resource,
            key,
            &format!("its uid is {uid:?}, not {expected:?}: another object has its name"),
        ));
    }
    if deletion.version.as_ref().is_some_and(|version| !is_current(version, record)) {
        return Err(Refusal::modified(resource, key));
    }
    if kind == ObjectKind::Namespace && domain::FIRST_NAMESPACES.contains(&key.name.as_str()) {
        return Err(Refusal::forbidden(resource, key, "this namespace may not be deleted"));
    }
    let Deletion { propagation, grace_ms, force, .. } = *deletion;
    let has_policy = state.finalizers(kind, key).iter().any(|name| name.as_str() == FOREGROUND);
    if kind == ObjectKind::Job && propagation == Propagation::Unsaid && !has_policy {
        let command = Command::Delete { kind, object: key.clone(), propagation: Propagation::Orphan, grace_ms, force };
        let warning = "the pods of a job stay by default: set propagationPolicy=Background to delete them, too";
        return Ok((command, vec![warning.to_owned()]));
    }
    match (&write.content, &record.value) {
        (Content::Evict(_), Typed::Pod(pod)) => match &pod.hold {
            Some(hold) => {
                Err(Refusal::new(Class::NotNow, format!("pod {} is held: {}", key.name, hold_message(key, &hold.node))))
            }
            None => Ok((Command::EvictPod { pod: key.clone(), grace_ms, uid: None }, Vec::new())),
        },
        (Content::Evict(_), _) => Err(Refusal::new(Class::NotAllowed, "only a pod can be evicted")),
        _ => Ok((
            Command::Delete { kind, object: key.clone(), propagation, grace_ms, force },
            advice::of_deletion(state, record, deletion),
        )),
    }
}
