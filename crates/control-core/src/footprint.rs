//! Estimates the memory that objects take on a server. A text that many objects share counts for each, because each has its own
//! copy in a snapshot. A pod that a set or a workload wants counts before it is created.

use domain::State;
use domain::extra::Details;
use domain::id::{Key, Name};
use domain::object::{Meta, Pod};
use domain::record::{Record, Store, StoreExt as _, Value, store_of};
use domain::spec::{BudgetSpec, ClaimSpec, ClassSpec, Labels, ServiceSpec, SetSpec, Template, VolumeSpec};
use domain::workload::{WorkloadKind, WorkloadSpec};
use std::sync::Arc;

/// An object with its entries in the maps and the indexes of the state.
const OBJECT_BYTES: i64 = 512;
/// An entry of a list or a map, besides its texts.
const ENTRY_BYTES: i64 = 32;

/// The size of all objects. This takes time in proportion to their number.
pub(crate) fn total(state: &State) -> i64 {
    let stores = state.kinds().filter_map(store_of).chain([Store::Revisions]);
    stores.flat_map(|store| store.by_key(state, &Key::default())).map(|record| growth(None, Some(&record))).sum()
}

/// By how much a change of one object raises the [`total`].
pub(crate) fn growth(before: Option<&Record>, after: Option<&Record>) -> i64 {
    let promised = |record: Option<&Record>| record.and_then(Pods::of).map_or(0, |pods| pods.beyond(pods.existing));
    own_growth(before, after) + promised(after) - promised(before)
}

/// By how much a request raises the [`total`] in the end, with the pods that the planners may have created already.
pub(crate) fn requested_growth(before: Option<&Record>, after: Option<&Record>) -> i64 {
    let [former, wanted] = [before, after].map(|record| record.and_then(Pods::of));
    let existing = former.as_ref().map_or(0, |pods| pods.existing);
    let promised = |pods: Option<Pods<'_>>| pods.map_or(0, |pods| pods.beyond(existing));
    own_growth(before, after) + promised(wanted) - promised(former)
}

/// Whether a request leads to more data. A new template does, because the former one is kept. Fewer replicas never do.
pub(crate) fn enlarges(before: Option<&Record>, after: Option<&Record>) -> bool {
    match [before, after].map(|record| record.and_then(Pods::of)) {
        [Some(former), Some(new)] if !former.template.means_same(new.template) => true,
        [Some(former), Some(new)] if new.wanted < former.wanted => false,
        _ => requested_growth(before, after) > 0,
    }
}

fn own_growth(before: Option<&Record>, after: Option<&Record>) -> i64 {
    // Most changes leave the spec as it is, and then it is not encoded.
    let [former, new] = [before, after].map(|record| record.and_then(Spec::of));
    let of_specs = if former == new { 0 } else { new.map_or(0, Spec::bytes) - former.map_or(0, Spec::bytes) };
    of_specs + after.map_or(0, without_spec) - before.map_or(0, without_spec)
}

/// The part of an object that is measured by its encoding.
#[derive(Clone, Copy, PartialEq)]
enum Spec<'a> {
    Set(&'a SetSpec),
    Workload(&'a WorkloadSpec),
    Template(&'a Arc<Template>),
    Volume(&'a VolumeSpec),
    Class(&'a ClassSpec),
    Service(&'a ServiceSpec),
    Budget(&'a BudgetSpec),
}

impl<'a> Spec<'a> {
    fn of(record: &'a Record) -> Option<Self> {
        Some(match &record.value {
            Value::Set(set) => Self::Set(&set.spec),
            Value::Workload(_, workload) => Self::Workload(&workload.spec),
            Value::Revision { revision, .. } => Self::Template(&revision.template),
            Value::Pod(pod) if has_own_template(pod) => Self::Template(&pod.template),
            Value::Volume(volume) => Self::Volume(&volume.spec),
            Value::Class(class) => Self::Class(&class.spec),
            Value::Service(service) => Self::Service(&service.spec),
            Value::Budget(budget) => Self::Budget(&budget.spec),
            _ => return None,
        })
    }

    fn bytes(self) -> i64 {
        let bytes = match self {
            Self::Set(spec) => codec::size_in_memory(spec),
            Self::Workload(spec) => codec::size_in_memory(spec),
            Self::Template(template) => codec::size_in_memory(&**template),
            Self::Volume(spec) => codec::size_in_memory(spec),
            Self::Class(spec) => codec::size_in_memory(spec),
            Self::Service(spec) => codec::size_in_memory(spec),
            Self::Budget(spec) => codec::size_in_memory(spec),
        };
        i64::try_from(bytes).expect("invariant: no allocation is that large")
    }
}

/// The pods of a set or a workload share the template of their owner.
fn has_own_template(pod: &Pod) -> bool {
    pod.is_bare() && pod.meta.controller().and_then(|owner| WorkloadKind::of(owner.known?)).is_none()
}

fn without_spec(record: &Record) -> i64 {
    let content = match &record.value {
        Value::Config(_, config) => config.spec.contents().map(|(key, blob)| entry(key) + len(&blob.0)).sum(),
        Value::Stored(_, stored) => len(&stored.body.0) + len(&stored.status.0),
        Value::Claim(claim) => claim_bytes(&claim.spec),
        Value::Revision { revision, .. } => {
            return OBJECT_BYTES + pairs(&revision.own_labels) + pairs(&revision.own_annotations);
        }
        // These are derived from other objects.
        Value::Endpoints { .. } | Value::Attachment { .. } => return 0,
        _ => 0,
    };
    OBJECT_BYTES + meta_bytes(record.meta()) + content
}

fn meta_bytes(meta: &Meta) -> i64 {
    let of_extra = meta.extra.as_ref().map_or(0, |extra| {
        let Details { generate_name, spelling, managed, conditions, endpoints, resize } = &extra.details;
        let blobs = [spelling, managed, conditions, endpoints, resize].map(|blob| len(&blob.0));
        let owners = extra.owners.iter().flat_map(|owner| [&owner.api_version, &owner.kind, &owner.name]);
        owners.chain(&extra.finalizers).map(entry).chain(blobs).sum::<i64>() + len(generate_name.as_str().as_bytes())
    });
    pairs(&meta.labels) + pairs(&meta.annotations) + of_extra
}

fn claim_bytes(spec: &ClaimSpec) -> i64 {
    pairs(&spec.selector) + pairs(&spec.kept)
}

fn pairs(labels: &Labels) -> i64 {
    labels.iter().map(|(key, value)| entry(key) + len(value.as_str().as_bytes())).sum()
}

fn entry(name: &Name) -> i64 {
    ENTRY_BYTES + len(name.as_str().as_bytes())
}

fn len(bytes: &[u8]) -> i64 {
    i64::try_from(bytes.len()).expect("invariant: no allocation is that large")
}

/// The pods of a set or a workload.
struct Pods<'a> {
    wanted: u32,
    existing: u32,
    template: &'a Template,
    set: Option<&'a SetSpec>,
}

impl<'a> Pods<'a> {
    fn of(record: &'a Record) -> Option<Self> {
        Some(match &record.value {
            Value::Set(set) => {
                let spec = &set.spec;
                Self {
                    wanted: spec.replicas,
                    existing: set.noted().replicas,
                    template: &spec.template,
                    set: Some(spec),
                }
            }
            Value::Workload(WorkloadKind::Deployment | WorkloadKind::ReplicaSet, workload) => {
                let spec = &workload.spec;
                Self { wanted: spec.replicas, existing: workload.noted().replicas, template: &spec.template, set: None }
            }
            Value::Workload(WorkloadKind::Job, job) => {
                let spec = &job.spec;
                let left = spec.job.completions.map_or(u32::MAX, |all| all.saturating_sub(job.run.succeeded));
                let wanted =
                    if job.run.verdict.is_some() || spec.job.is_suspended { 0 } else { spec.replicas.min(left) };
                Self { wanted, existing: job.noted_of_job().active, template: &spec.template, set: None }
            }
            _ => return None,
        })
    }

    /// The size of the wanted pods beyond this number, with their claims and volumes.
    fn beyond(&self, existing: u32) -> i64 {
        let missing = i64::from(self.wanted.saturating_sub(existing));
        if missing == 0 {
            return 0;
        }
        let mut each = OBJECT_BYTES + pairs(&self.template.labels) + pairs(&self.template.annotations);
        for claim in self.set.iter().flat_map(|set| &set.claim_templates) {
            each += 2 * OBJECT_BYTES + pairs(&claim.labels) + pairs(&claim.annotations) + claim_bytes(&claim.spec);
        }
        missing * each
    }
}
