//! Why a claim is as it is.

use super::{Exit, Explanation, Reason, csi, listed};
use crate::draft::{class_of, class_or_default, display_name};
use crate::driver::{self, DRIVER_DIR, DriverInfo};
use crate::extra::Owner;
use crate::id::{ClassName, Key, Name, VolumeName};
use crate::object::{Claim, Class, Volume, VolumePhase};
use crate::object_kind::ObjectKind;
use crate::plan::claim::{Misfit, has_driver, is_for_former_claim, misfit};
use crate::plan::{inherited, ordinal_of, other_owner, templates_of};
use crate::spec::{Retention, SetSpec};
use crate::state::State;
use std::collections::BTreeSet;

/// The most warnings about the owners in one set.
const OWNER_WARNINGS_MAX: usize = 100;

pub(super) fn explain(state: &State, key: &Key) -> Option<Explanation> {
    let claim = state.claims.get(key)?;
    let name = display_name(key);
    let user = crate::plan::claim::keeper(state, key).cloned();
    Some(match (&claim.volume, claim.deleting_at_ms, user) {
        (_, Some(at), Some(pod)) => Explanation {
            reason: Reason::ClaimInUse,
            sentence: format!("claim {name} cannot be deleted yet: pod {} still uses it", pod.name),
            blocking: Some((ObjectKind::Pod, pod.clone())),
            since_ms: Some(at),
            exits: vec![Exit::DeletePod(pod)],
            ..Explanation::default()
        },
        (_, Some(at), None) => csi::explain_detach(state, key, claim).unwrap_or_else(|| Explanation {
            reason: Reason::ClaimFinalizing,
            sentence: format!(
                "claim {name} will be deleted when its finalizers are removed: {}",
                listed(&claim.finalizers)
            ),
            since_ms: Some(at),
            exits: vec![Exit::RemoveFinalizers("pvc", key.clone())],
            ..Explanation::default()
        }),
        (Some(volume), ..) if claim.is_lost => Explanation {
            reason: Reason::VolumeLost,
            sentence: format!("claim {name} is Lost: its volume {volume} does not exist any more"),
            ..Explanation::default()
        },
        (Some(volume), ..) => match storage_refusal(state, key) {
            Some(why) => pending(&name, claim, Reason::StorageNotMade, why.as_str()),
            None => {
                let kept = kept_by_owner(state, key, claim).unwrap_or_default();
                let sentence = format!("claim {name} is Bound to volume {volume}{kept}");
                let evidence = csi::awaited_growth(state, claim).into_iter().collect();
                Explanation { sentence, evidence, ..Explanation::default() }
            }
        },
        (None, ..) => {
            let (reason, why) = match &claim.spec.volume {
                Some(volume) => (Reason::NamedVolumeUnfit, refused_volume(state, key, claim, volume)),
                None => not_provisioned(state, claim),
            };
            pending(&name, claim, reason, &why)
        }
    })
}

/// The words for a claim with an owner beside its set and its pod. No retention policy deletes it, and its set may be gone.
fn kept_by_owner(state: &State, key: &Key, claim: &Claim) -> Option<String> {
    let owner = match templates_of(state, key).next().zip(ordinal_of(key)) {
        Some(((set, _), ordinal)) => other_owner(claim, &set, &state.sets[&set], ordinal),
        None => claim.meta.owners().first(),
    };
    Some(format!(", and stays as long as {} does", named(owner?)))
}

fn deletes_claims(spec: &SetSpec) -> bool {
    [spec.retention.when_scaled, spec.retention.when_deleted].contains(&Retention::Delete)
}

fn named(owner: &Owner) -> String {
    format!("the owner {:?} of kind {:?}", owner.name.as_str(), owner.kind.as_str())
}

fn pending(name: &str, claim: &Claim, reason: Reason, why: &str) -> Explanation {
    let since_ms = Some(claim.meta.created_at_ms);
    Explanation { reason, sentence: format!("claim {name} is Pending: {why}"), since_ms, ..Explanation::default() }
}

/// The message of a node that could not make the storage of a claim's volume. Storage is made when the first pod needs
/// it, so the volume of a claim may not exist yet although the claim has it.
#[must_use]
pub fn storage_refusal<'a>(state: &'a State, key: &'a Key) -> Option<&'a Name> {
    if state.index.without_storage.is_empty() {
        return None;
    }
    let volume = state.volumes.get(state.claims.get(key)?.volume.as_ref()?)?;
    let mut statuses = state.users(key).map(|(_, pod)| &pod.status);
    let is_own = |handle: &str| handle == volume.spec.handle_for_nodes().as_str();
    statuses.find(|status| driver::handle_not_made(status).is_some_and(is_own)).map(|status| &status.message)
}

/// Why a claim does not get the volume that it names.
fn refused_volume(state: &State, key: &Key, claim: &Claim, name: &Name) -> String {
    let Some(volume) = state.volumes.get(&VolumeName::new(name.as_str())) else {
        return format!("there is no volume {name}");
    };
    let holder = volume.claim.as_ref().map(|(claim, _)| display_name(claim)).unwrap_or_default();
    match volume.phase {
        VolumePhase::Bound => format!("volume {name} is bound to claim {holder}"),
        VolumePhase::Released => {
            format!("volume {name} keeps the data of claim {holder}, until you remove spec.claimRef of the volume")
        }
        VolumePhase::Deleting => format!("volume {name} is being removed"),
        VolumePhase::Available => match misfit(state, key, claim, volume) {
            Some(misfit) => format!("volume {name} {}", misfit_text(state, claim, volume, misfit)),
            None => format!("volume {name} is to be bound to it"),
        },
    }
}

fn misfit_text(state: &State, claim: &Claim, volume: &Volume, misfit: Misfit) -> String {
    let class_text = |class: &str| if class.is_empty() { "no class".to_owned() } else { format!("class {class}") };
    match misfit {
        Misfit::KeptForAnother if is_for_former_claim(state, &volume.spec) => {
            "is kept for a former claim, until you remove spec.claimRef.uid of the volume".to_owned()
        }
        Misfit::KeptForAnother => {
            format!("is kept for claim {}", volume.spec.claim.as_ref().map(display_name).unwrap_or_default())
        }
        Misfit::Deleting => "is being deleted".to_owned(),
        Misfit::TooSmall => "is smaller than the claim asks for".to_owned(),
        Misfit::AccessModes => "does not have the access modes that the claim asks for".to_owned(),
        Misfit::Class => {
            let wanted = class_or_default(state, claim.spec.class.as_ref()).unwrap_or_default();
            let (has, asks) = (class_text(volume.spec.class.as_str()), class_text(wanted.as_str()));
            format!("has {has}, and the claim asks for {asks}")
        }
        Misfit::Labels => "does not have the labels that the claim asks for".to_owned(),
    }
}

/// Why nothing makes a volume for a claim that no free volume fits.
fn not_provisioned(state: &State, claim: &Claim) -> (Reason, String) {
    match (class_of(state, claim.spec.class.as_ref()), &claim.spec.class) {
        (Some((class, record)), _) => not_provisioned_by(state, claim, class, record),
        (None, Some(class)) if !class.as_str().is_empty() => {
            (Reason::ClassNotFound, format!("no free volume fits, and {}", missing_class(state, class)))
        }
        (None, Some(_)) => {
            (Reason::NoVolumeFits, "no free volume fits, and a claim with an empty class gets no new one".to_owned())
        }
        (None, None) => {
            let why = "no free volume fits, the claim names no storage class, and none is the default";
            (Reason::NoVolumeFits, why.to_owned())
        }
    }
}

fn not_provisioned_by(state: &State, claim: &Claim, class: &ClassName, record: &Class) -> (Reason, String) {
    let driver = &record.spec.provisioner;
    let info = DriverInfo::of(driver);
    if info.is_csi {
        csi::not_provisioned(state, claim, class, record)
    } else if claim.spec.has_data_source() {
        (
            Reason::NoVolumeFits,
            format!("its dataSource needs a CSI driver: a new volume of class {class} is always empty"),
        )
    } else if !info.can_share && claim.spec.access.is_shared() {
        let gives = format!("driver {driver} of class {class} gives a volume to one node at a time");
        (Reason::ClassCannotShare, format!("{gives}, and the claim asks for several"))
    } else if !info.can_provision {
        (Reason::NoVolumeFits, format!("no free volume fits, and storage class {class} makes none"))
    } else if record.spec.waits_for_consumer {
        (Reason::WaitsForConsumer, format!("class {class} waits for a pod that uses it"))
    } else if !has_driver(state, driver) {
        let refusal = state.nodes.values().find_map(|node| node.info.get(&driver::feature(driver.as_str())));
        let said = refusal.map(|said| format!(" ({said})")).unwrap_or_default();
        (Reason::DriverNotFound, format!("class {class} needs volume driver {driver}, which no node has{said}"))
    } else {
        (Reason::NoVolumeFits, format!("no free volume fits, and storage class {class} makes none"))
    }
}

/// That a storage class does not exist, and the names of those that do.
fn missing_class(state: &State, class: &ClassName) -> String {
    /// More names do not help in one sentence.
    const NAMES_MAX: usize = 10;
    let names: Vec<_> = state.classes.keys().map(ClassName::as_str).collect();
    let known = match names.as_slice() {
        [] => "none exists".to_owned(),
        _ if names.len() <= NAMES_MAX => format!("the existing ones are: {}", names.join(", ")),
        _ => format!("the existing ones are: {} and {} more", names[..NAMES_MAX].join(", "), names.len() - NAMES_MAX),
    };
    format!("storage class {class} does not exist ({known})")
}

/// Warnings about the owners of a set's claim templates: those that new claims do not get, those that its first claims lack, and
/// those that keep claims against its retention policy.
#[must_use]
pub fn missing_owners(state: &State, set: &Key, spec: &SetSpec) -> Vec<String> {
    let mut warnings = Vec::new();
    for template in spec.claim_templates.iter().filter(|template| !template.metadata.owners.is_empty()) {
        let first = set.claim(&template.name, spec.start);
        let lacks = |owner: &Owner| {
            state.claims.get(&first).is_some_and(|claim| claim.meta.owners().iter().all(|own| own.uid != owner.uid))
        };
        let mut given = inherited(state, set, &template.metadata.owners).filter_map(Result::ok);
        let own = state.sets.get(set).map(|set| set.meta.uid);
        if let Some(owner) = given.find(|owner| deletes_claims(spec) && Some(owner.uid) != own) {
            warnings.push(format!(
                "the retention policy does not delete the claims of the template {} while they have {}",
                template.name,
                named(&owner)
            ));
        }
        warnings.extend(inherited(state, set, &template.metadata.owners).filter_map(|owner| match owner {
            Ok(owner) => lacks(&owner).then(|| {
                format!(
                    "claim {} lacks {}: only new claims get the owners of their template",
                    first.name,
                    named(&owner)
                )
            }),
            Err((owner, reason)) => {
                Some(format!("the claims of the template {} do not get {}: {reason}", template.name, named(owner)))
            }
        }));
    }
    warnings.truncate(OWNER_WARNINGS_MAX);
    warnings
}

/// The warning for a claim template that has its owners only in the spelling of its set.
#[must_use]
pub fn owners_without_effect(template: &Name) -> String {
    format!(
        "the claim template {template} keeps the owners that the Kubernetes API has written; they have no effect until the set is \
         scaled down: the copies in all its claims would be too large"
    )
}

/// Warnings about the claim templates of a set: their storage classes do not exist, and neither do volumes with the
/// names of these classes.
#[must_use]
pub fn missing_classes(state: &State, spec: &SetSpec) -> Vec<String> {
    let named = spec.claim_templates.iter().filter_map(|template| template.spec.class.as_ref());
    let is_missing = |class: &&ClassName| {
        let has_volumes = || state.volumes.values().any(|volume| volume.spec.class == **class);
        !class.as_str().is_empty() && !state.classes.contains_key(*class) && !has_volumes()
    };
    let missing: BTreeSet<&ClassName> = named.filter(is_missing).collect();
    let warning = |class| {
        format!(
            "{}; to create it: echo '{{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {{name: \"{class}\"}}, \
             provisioner: {DRIVER_DIR}}}' | holdfast apply -f -",
            missing_class(state, class)
        )
    };
    missing.into_iter().map(warning).collect()
}
