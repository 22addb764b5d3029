//! Limits the claims and texts that all pods of a set have together. The number of pods and the size of each pod's
//! share are harmless by themselves, but their product can be larger than the memory of every server. A set of an older
//! cluster may be beyond a limit: it is only kept from growing.

use crate::command::Rejection;
use crate::extra::Owner;
use crate::id::Key;
use crate::spec::{Labels, SetSpec};

/// The claims that the pods of a set may have together: five for each of 20,000 pods. A claim with its volume takes about 1 KiB
/// on each server.
const CLAIMS_MAX: u64 = 100_000;
/// The texts that the pods and claims of a set may have together. Each of them has its own copy in snapshots and answers.
const COPIED_BYTES_MAX: u64 = 256 << 20;

/// The memory that a label or an annotation needs besides its text.
const PAIR_BYTES: u64 = 32;

/// Refuses a set that is beyond a limit, unless it was further beyond it before.
pub(super) fn check(key: &Key, old: Option<&SetSpec>, new: &SetSpec) -> Result<(), Rejection> {
    check_kind("statefulset", key, old, new)
}

/// The same for any kind that makes pods.
pub(super) fn check_kind(kind: &'static str, key: &Key, old: Option<&SetSpec>, new: &SetSpec) -> Result<(), Rejection> {
    let refuse = |rule| Err(Rejection::Invalid { kind, name: key.name.to_string(), field: "spec.replicas", rule });
    let replicas = new.replicas;
    let is_beyond = |max: u64, count: fn(&SetSpec) -> u64| {
        let total = |spec: &SetSpec| count(spec).saturating_mul(spec.replicas.into());
        max < total(new) && old.is_none_or(|old| total(old) < total(new))
    };
    if is_beyond(CLAIMS_MAX, claims_of_pod) {
        let each = claims_of_pod(new);
        return refuse(format!(
            "{replicas} pods with {each} claims each are too many: a set may have {CLAIMS_MAX} in all"
        ));
    }
    if is_beyond(COPIED_BYTES_MAX, copied_bytes) {
        let each = copied_bytes(new);
        return refuse(format!(
            "{replicas} pods with {each} bytes of labels, annotations and owners each, their claims included, are too many: a set may \
             have {COPIED_BYTES_MAX} bytes in all"
        ));
    }
    Ok(())
}

impl SetSpec {
    /// Whether the texts that all its pods and claims get a copy of are within their limit.
    #[must_use]
    pub fn is_within_copy_limit(&self) -> bool {
        u64::from(self.replicas).saturating_mul(copied_bytes(self)) <= COPIED_BYTES_MAX
    }
}

fn claims_of_pod(spec: &SetSpec) -> u64 {
    (spec.claim_templates.len() + spec.template.volumes.len() + spec.template.ephemeral.len()) as u64
}

fn owner_bytes(owner: &Owner) -> u64 {
    [&owner.api_version, &owner.kind, &owner.name].iter().map(|text| text.as_str().len() as u64 + PAIR_BYTES).sum()
}

/// The size of the texts that every pod and its claims get a copy of.
fn copied_bytes(spec: &SetSpec) -> u64 {
    let bytes = |labels: &Labels| -> u64 {
        labels.iter().map(|(key, value)| (key.as_str().len() + value.as_str().len()) as u64 + PAIR_BYTES).sum()
    };
    let selector = bytes(&spec.selector);
    let claims = spec.claim_templates.iter().map(|claim| {
        let owners: u64 = claim.metadata.owners.iter().map(owner_bytes).sum();
        bytes(&claim.labels) + bytes(&claim.annotations) + selector + owners
    });
    bytes(&spec.template.labels) + bytes(&spec.template.annotations) + claims.sum::<u64>()
}
