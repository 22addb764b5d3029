//! StatefulSets: reads them, and writes them with the counts of their pods.

use super::Desired;
use super::affinity::label_selector_to_wire;
use super::check::{At, FieldError, labels_to_wire};
use super::meta::{Marks, condition, marks_from_wire, meta_to_wire, owner_to_wire, refuse_finalizers};
use super::owners::{template_meta_from_wire, template_meta_to_wire};
use super::storage::{claim_spec_from_wire, claim_spec_to_wire};
use super::template::template_from_wire;
use super::template_out::template_to_wire;
use super::workload::workload_selector_from_wire;
use crate::name::check_set_name;
use crate::time::format_ms;
use crate::v1;
use codec::template_hash;
use domain::State;
use domain::extra::TemplateMeta;
use domain::id::{Key, Name, Ordinal};
use domain::object::Set;
use domain::spec::{
    Amount, ClaimRetention, ClaimTemplate, PodManagement, Retention, SetSpec, Template, UpdateStrategy,
};
use domain::uid_text;
use std::collections::BTreeSet;
use std::sync::Arc;

/// More pods than this are refused: the leader looks at all pods of a set whenever one of them changes during a rollout.
pub const REPLICAS_MAX: u32 = 20_000;

/// More claims than this for each pod are refused: no machine can attach so many volumes for one pod.
const CLAIM_TEMPLATES_MAX: usize = 100;

const REVISION_HISTORY_DEFAULT: i32 = 10;
/// A set remembers no more former templates than this, each of which may be large.
const REVISION_HISTORY_MAX: u32 = 1_000;

/// Reads a set.
///
/// # Errors
/// The first field that breaks a rule.
pub fn set_from_wire(wire: &v1::StatefulSet) -> Result<Desired<SetSpec>, FieldError> {
    let Marks { key, labels, annotations } = marks_from_wire(wire.metadata.as_ref(), check_set_name)?;
    let at = At::root("spec");
    let spec = at.required(wire.spec.as_ref())?;
    let v1::StatefulSetSelector { match_labels, match_expressions } =
        at.to("selector").required(spec.selector.clone())?;
    let (selector, conditions) = workload_selector_from_wire(&v1::LabelSelector { match_labels, match_expressions })?;
    let claim_templates = claim_templates_from_wire(&spec.volume_claim_templates, spec.replicas.unwrap_or(1), at)?;
    let names: Vec<_> = claim_templates.iter().map(|claim| claim.name.as_str()).collect();
    let mut template = template_from_wire(spec.template.as_ref(), &names, at.to("template"))?;
    if let Some(meta) = spec.template.as_ref().and_then(|template| template.metadata.as_ref()) {
        template.options.metadata = template_meta_from_wire(meta);
    }
    let start = spec.ordinals.as_ref().map_or(0, |ordinals| ordinals.start);
    let start = Ordinal(at.to("ordinals").to("start").count(start)?);
    let policies = [("OrderedReady", PodManagement::OrderedReady), ("Parallel", PodManagement::Parallel)];
    let history_at = at.to("revisionHistoryLimit");
    let history = history_at.count(spec.revision_history_limit.unwrap_or(REVISION_HISTORY_DEFAULT))?;
    if REVISION_HISTORY_MAX < history {
        return Err(history_at.refuse(format_args!("must be at most {REVISION_HISTORY_MAX}, and is {history}")));
    }
    let spec = SetSpec {
        replicas: replicas_from_wire(spec.replicas.unwrap_or(1), "spec.replicas")?,
        start,
        selector,
        conditions,
        service_name: spec.service_name.as_str().into(),
        policy: at.to("podManagementPolicy").word(&spec.pod_management_policy, &policies)?,
        update: update_from_wire(spec.update_strategy.as_ref(), at.to("updateStrategy"))?,
        template: Arc::new(Template { hash: template_hash(&template), ..template }),
        claim_templates,
        min_ready_ms: at.to("minReadySeconds").seconds(spec.min_ready_seconds.into())?,
        revision_history_max: history,
        retention: retention_from_wire(
            spec.persistent_volume_claim_retention_policy.as_ref(),
            at.to("persistentVolumeClaimRetentionPolicy"),
        )?,
        is_paused: spec.paused,
    };
    Ok(Desired { key, labels, annotations, spec })
}

/// Reads a wanted number of pods.
///
/// # Errors
/// If it is negative or beyond [`REPLICAS_MAX`]; `field` says where it stands.
pub fn replicas_from_wire(replicas: i32, field: &str) -> Result<u32, FieldError> {
    let at = At::root(field);
    match at.count(replicas)? {
        replicas if replicas <= REPLICAS_MAX => Ok(replicas),
        _ => Err(at.refuse(format_args!("must be at most {REPLICAS_MAX}, and is {replicas}"))),
    }
}

/// The specification after an apply to an existing set: without `replicas`, their number stays as it is.
#[must_use]
pub fn set_onto(known: &Set, wire: &v1::StatefulSet, spec: SetSpec) -> SetSpec {
    match wire.spec.as_ref().and_then(|spec| spec.replicas) {
        Some(_) => spec,
        None => SetSpec { replicas: known.spec.replicas, ..spec },
    }
}

fn claim_templates_from_wire(
    wire: &[v1::PersistentVolumeClaim],
    replicas: i32,
    at: At<'_>,
) -> Result<Vec<ClaimTemplate>, FieldError> {
    at.to("volumeClaimTemplates").at_most(CLAIM_TEMPLATES_MAX, wire.len())?;
    let mut seen = BTreeSet::new();
    let mut templates = Vec::with_capacity(wire.len());
    for (index, claim) in wire.iter().enumerate() {
        let at = at.item("volumeClaimTemplates", index);
        let meta_at = at.to("metadata");
        let meta = meta_at.required(claim.metadata.as_ref())?;
        let name = Name::new(&meta.name);
        refuse_finalizers(meta, meta_at)?;
        if !seen.insert(&meta.name) {
            return Err(meta_at.to("name").refuse(format_args!("{:?} appears twice", meta.name)));
        }
        let spec = claim_spec_from_wire(claim.spec.as_ref(), at.to("spec"))?;
        if spec.volume.is_some() && 1 < replicas {
            return Err(at.to("spec").to("volumeName").refuse("cannot be the same for several pods"));
        }
        let labels = meta_at.to("labels").labels(&meta.labels)?;
        let annotations = meta_at.to("annotations").annotations(&meta.annotations)?;
        let metadata = TemplateMeta { name: Name::default(), ..template_meta_from_wire(meta) };
        templates.push(ClaimTemplate { name, labels, spec, annotations, metadata });
    }
    Ok(templates)
}

fn retention_from_wire(
    wire: Option<&v1::StatefulSetPersistentVolumeClaimRetentionPolicy>,
    at: At<'_>,
) -> Result<ClaimRetention, FieldError> {
    let Some(wire) = wire else { return Ok(ClaimRetention::default()) };
    let words = [("Retain", Retention::Retain), ("Delete", Retention::Delete)];
    Ok(ClaimRetention {
        when_deleted: at.to("whenDeleted").word(&wire.when_deleted, &words)?,
        when_scaled: at.to("whenScaled").word(&wire.when_scaled, &words)?,
    })
}

fn retention_to_wire(retention: ClaimRetention) -> v1::StatefulSetPersistentVolumeClaimRetentionPolicy {
    let word = |retention| match retention {
        Retention::Retain => "Retain".to_owned(),
        Retention::Delete => "Delete".to_owned(),
    };
    v1::StatefulSetPersistentVolumeClaimRetentionPolicy {
        when_deleted: word(retention.when_deleted),
        when_scaled: word(retention.when_scaled),
    }
}

fn update_from_wire(wire: Option<&v1::StatefulSetUpdateStrategy>, at: At<'_>) -> Result<UpdateStrategy, FieldError> {
    let Some(wire) = wire else { return Ok(UpdateStrategy::default()) };
    let rolling = at.to("type").word(&wire.r#type, &[("RollingUpdate", true), ("OnDelete", false)])?;
    let at = at.to("rollingUpdate");
    match &wire.rolling_update {
        _ if !rolling => Ok(UpdateStrategy::OnDelete),
        None => Ok(UpdateStrategy::default()),
        Some(bounds) => {
            let partition = Ordinal(at.to("partition").count(bounds.partition.unwrap_or(0))?);
            let max_unavailable = bounds.max_unavailable.as_deref().filter(|text| !text.is_empty()).unwrap_or("1");
            let max_unavailable = amount_from_wire(max_unavailable, at.to("maxUnavailable"))?;
            Ok(UpdateStrategy::RollingUpdate { partition, max_unavailable })
        }
    }
}

/// A count, or a share.
pub(super) fn amount_from_wire(text: &str, at: At<'_>) -> Result<Amount, FieldError> {
    let amount = match text.strip_suffix('%') {
        Some(percent) => percent.parse().map(Amount::Percent),
        None => text.parse().map(Amount::Count),
    };
    amount.map_err(|_| at.refuse(format_args!("must be a number or a percentage, and is {text:?}")))
}

/// An amount as it is written.
pub(super) fn amount_text(amount: Amount) -> String {
    match amount {
        Amount::Count(count) => count.to_string(),
        Amount::Percent(percent) => format!("{percent}%"),
    }
}

/// Writes a set, with the counts of its pods.
#[must_use]
pub fn set_to_wire(state: &State, key: &Key, set: &Set) -> v1::StatefulSet {
    v1::StatefulSet {
        api_version: "apps/v1".to_owned(),
        kind: "StatefulSet".to_owned(),
        metadata: Some(meta_to_wire(state, key, &set.meta)),
        spec: Some(spec_to_wire(&state.cluster, &set.spec)),
        status: Some(status_to_wire(state, key, set)),
    }
}

fn spec_to_wire(cluster: &Name, spec: &SetSpec) -> v1::StatefulSetSpec {
    let v1::LabelSelector { match_labels, match_expressions } =
        label_selector_to_wire(&spec.selector, &spec.conditions);
    v1::StatefulSetSpec {
        replicas: Some(number(spec.replicas)),
        selector: Some(v1::StatefulSetSelector { match_labels, match_expressions }),
        template: Some(template_to_wire(&spec.template)),
        volume_claim_templates: spec
            .claim_templates
            .iter()
            .map(|claim| claim_template_to_wire(cluster, claim))
            .collect(),
        service_name: spec.service_name.to_string(),
        pod_management_policy: match spec.policy {
            PodManagement::OrderedReady => "OrderedReady".to_owned(),
            PodManagement::Parallel => "Parallel".to_owned(),
        },
        update_strategy: Some(update_to_wire(spec.update)),
        revision_history_limit: Some(number(spec.revision_history_max)),
        min_ready_seconds: i32::try_from(spec.min_ready_ms / 1000).unwrap_or(i32::MAX),
        ordinals: (spec.start != Ordinal(0)).then(|| v1::StatefulSetOrdinals { start: number(spec.start.0) }),
        persistent_volume_claim_retention_policy: Some(retention_to_wire(spec.retention)),
        paused: spec.is_paused,
    }
}

fn claim_template_to_wire(cluster: &Name, template: &ClaimTemplate) -> v1::PersistentVolumeClaim {
    v1::PersistentVolumeClaim {
        metadata: Some(v1::ObjectMeta {
            name: template.name.to_string(),
            labels: labels_to_wire(&template.labels),
            annotations: labels_to_wire(&template.annotations),
            ..template_meta_to_wire(cluster, &template.metadata)
        }),
        spec: Some(claim_spec_to_wire(&template.spec)),
        ..v1::PersistentVolumeClaim::default()
    }
}

fn update_to_wire(update: UpdateStrategy) -> v1::StatefulSetUpdateStrategy {
    match update {
        UpdateStrategy::OnDelete => {
            v1::StatefulSetUpdateStrategy { r#type: "OnDelete".to_owned(), rolling_update: None }
        }
        UpdateStrategy::RollingUpdate { partition, max_unavailable } => v1::StatefulSetUpdateStrategy {
            r#type: "RollingUpdate".to_owned(),
            rolling_update: Some(v1::RollingUpdateStatefulSetStrategy {
                partition: Some(number(partition.0)),
                max_unavailable: Some(amount_text(max_unavailable)),
            }),
        },
    }
}

fn status_to_wire(state: &State, key: &Key, set: &Set) -> v1::StatefulSetStatus {
    let counts = state.set_status(key, set);
    v1::StatefulSetStatus {
        observed_generation: i64::try_from(set.meta.generation.0).unwrap_or(i64::MAX),
        replicas: number(counts.replicas),
        ready_replicas: number(counts.ready),
        available_replicas: number(counts.available),
        current_replicas: number(counts.current),
        updated_replicas: number(counts.updated),
        current_revision: set.current_revision.to_string(),
        update_revision: set.update_revision.to_string(),
        collision_count: Some(number(set.collision_count)),
        conditions: (counts.held > 0).then(|| held_condition(state, key)).flatten().into_iter().collect(),
    }
}

fn held_condition(state: &State, key: &Key) -> Option<v1::Condition> {
    let held: Vec<_> = state.members(key).filter_map(|(pod, record)| Some((pod, record.hold.as_ref()?))).collect();
    let since_ms = held.iter().map(|(_, hold)| hold.at_ms).min()?;
    let pods: Vec<_> = held.iter().map(|(pod, hold)| format!("{} on {}", pod.name, hold.node)).collect();
    let message = format!("held, and not replaced until the hold ends: {}", pods.join(", "));
    Some(condition("Held", "True", since_ms, "NodeUnreachable", &message))
}

/// Writes the templates that a set remembers, the lowest number first.
#[must_use]
pub fn set_revisions_to_wire(state: &State, key: &Key, set: &Set) -> Vec<v1::ControllerRevision> {
    let mut revisions: Vec<_> = set.revisions.iter().collect();
    revisions.sort_by_key(|revision| revision.number);
    revisions.into_iter().map(|revision| revision_to_wire(state, key, set, revision)).collect()
}

/// Writes one template that a set remembers.
pub(crate) fn revision_to_wire(
    state: &State,
    key: &Key,
    set: &Set,
    revision: &domain::object::TemplateRevision,
) -> v1::ControllerRevision {
    v1::ControllerRevision {
        api_version: "apps/v1".to_owned(),
        kind: "ControllerRevision".to_owned(),
        metadata: Some(v1::ObjectMeta {
            name: revision.name.to_string(),
            namespace: key.namespace.to_string(),
            uid: uid_text(&state.cluster, revision.uid),
            creation_timestamp: format_ms(revision.created_at_ms),
            labels: labels_to_wire(revision.labels()),
            annotations: labels_to_wire(&revision.annotations()),
            owner_references: vec![owner_to_wire(state, key.name.as_str(), set.meta.uid)],
            ..v1::ObjectMeta::default()
        }),
        data: Some(v1::ControllerRevisionData {
            spec: Some(v1::ControllerRevisionSpec { template: Some(template_to_wire(&revision.template)) }),
        }),
        revision: i64::try_from(revision.number).unwrap_or(i64::MAX),
    }
}

/// A number as Kubernetes' fields hold it.
pub(super) fn number(number: u32) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}
