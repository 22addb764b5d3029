//! Writes of a status. Holdfast derives that of every kind that runs, so other programs can only add conditions to it.
//!
//! As in Kubernetes, such a write also stores metadata, except the labels of a Deployment, the owners of a pod, and all
//! metadata of CRDs, custom objects and admission policies.

use crate::json::{elements, put, text};
use crate::pod::{FORMER_COPY, HELD};
use domain::ObjectKind;
use domain::object::Stall;
use serde_json::Value;

/// The types of the conditions that Holdfast gives to the objects of a kind.
const fn own_conditions(kind: ObjectKind) -> &'static [&'static str] {
    match kind {
        ObjectKind::Pod => &["PodScheduled", "Initialized", "ContainersReady", "Ready", HELD, FORMER_COPY],
        ObjectKind::Node => &["Ready", Stall::CONDITION, FORMER_COPY],
        ObjectKind::Deployment => &["Available", "Progressing", HELD],
        ObjectKind::DaemonSet | ObjectKind::ReplicaSet | ObjectKind::StatefulSet => &[HELD],
        ObjectKind::Job => crate::job::CONDITIONS,
        ObjectKind::Namespace => &["NamespaceContentRemaining", "NamespaceFinalizersRemaining", HELD],
        ObjectKind::PersistentVolumeClaim => &["Bound", "Resizing", "FileSystemResizePending"],
        ObjectKind::PodDisruptionBudget => &["DisruptionAllowed"],
        _ => &[],
    }
}

/// The conditions of a status.
pub(super) struct Conditions {
    /// Those that Holdfast derives.
    own: Vec<Value>,
    /// Those that other programs have added.
    pub(super) added: Vec<Value>,
}

impl Conditions {
    pub(super) fn of(kind: ObjectKind, status: &Value) -> Self {
        let all = elements(&status["conditions"]).iter().cloned();
        let (own, added) = all.partition(|condition| own_conditions(kind).contains(&text(&condition["type"])));
        Self { own, added }
    }
}

/// The status after a write of `given`.
pub(super) fn merged(kind: ObjectKind, mut given: Value, former: &Value, warnings: &mut Vec<String>) -> Value {
    if matches!(kind, ObjectKind::Stored(_)) {
        return given;
    }
    let own = Conditions::of(kind, former).own;
    let written = Conditions::of(kind, &given);
    put(&mut given, "conditions", Value::Null);
    let differs = |(field, value): (&String, &Value)| former[field] != *value;
    if given.as_object().into_iter().flatten().any(differs)
        || written.own.iter().any(|condition| !own.contains(condition))
    {
        warnings.push(format!(
            "Holdfast derives the status of a {}: only conditions of other types are stored",
            kind.word()
        ));
    }
    let mut status = former.clone();
    put(&mut status, "conditions", [own, written.added].concat().into());
    status
}
