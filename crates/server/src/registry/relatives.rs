//! The owners, the finalizers and the prefix of the name in a message of gRPC. An object that has none keeps the stored ones, so a
//! client that does not know of them loses none.

use api::convert::{finalizers_of, owners_from_wire, reference_to_wire};
use api::manifest::Object;
use api::{ApiError, v1};
use domain::extra::{Details, Owner};
use domain::id::{Key, Name, Revision, Uid};
use domain::{Command, ObjectKind, State};

/// Exported manifests have these finalizers, which nobody here would remove.
const OF_KUBERNETES: [&str; 2] = ["kubernetes.io/pv-protection", "service.kubernetes.io/load-balancer-cleanup"];

/// The parts that a change replaces.
#[derive(Clone, Debug, Default)]
pub(super) struct Relatives {
    owners: Option<Vec<v1::OwnerReference>>,
    finalizers: Option<Vec<Name>>,
    generate_name: Option<Name>,
}

impl Relatives {
    /// The relatives of an object. With `is_whole`, an empty list replaces the stored one, too.
    pub(super) fn of(object: &Object, is_whole: bool) -> Result<Self, ApiError> {
        let Some(metadata) = object.metadata() else { return Ok(Self::default()) };
        // The commands of pods and claims have their finalizers.
        let has_own = matches!(object, Object::Pod(_) | Object::PersistentVolumeClaim(_));
        let finalizers: Vec<String> =
            metadata.finalizers.iter().filter(|name| !OF_KUBERNETES.contains(&name.as_str())).cloned().collect();
        let finalizers = finalizers_of(&finalizers)?;
        let owners = &metadata.owner_references;
        Ok(Self {
            owners: (is_whole || !owners.is_empty()).then(|| owners.clone()),
            finalizers: (!has_own && (is_whole || !finalizers.is_empty())).then_some(finalizers),
            generate_name: (is_whole || !metadata.generate_name.is_empty()).then(|| Name::new(&metadata.generate_name)),
        })
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.owners.is_none() && self.finalizers.is_none() && self.generate_name.is_none()
    }

    pub(super) fn add_to(&self, checksum: &mut crc32fast::Hasher) {
        for name in self.finalizers.iter().flatten() {
            checksum.update(name.as_str().as_bytes());
        }
    }

    /// Adds the commands that set the relatives. If it adds any, it also returns the revision of the object that they are for.
    pub(super) fn onto(
        &self,
        command: Command,
        state: &State,
        kind: ObjectKind,
        key: &Key,
    ) -> Result<(Command, Option<Revision>), ApiError> {
        let key = if kind.is_namespaced() { key.clone() } else { Key::cluster_wide(key.name.as_str()) };
        let meta = state.meta(kind, &key);
        let known = meta.map_or(&[][..], |meta| meta.owners());
        let mut more = Vec::new();
        if let Some(generate_name) = self.generate_name.clone() {
            let known = meta.map(|meta| meta.extra().details.clone()).unwrap_or_default();
            if generate_name != known.generate_name {
                more.push(Command::SetDetails {
                    kind,
                    object: key.clone(),
                    details: Details { generate_name, ..known },
                });
            }
        }
        if let Some(given) = &self.owners {
            let set = if kind == ObjectKind::Pod { state.pods.get(&key).and_then(|pod| pod.owner) } else { None };
            let owners = desired_owners(state, given, known, set)?;
            if owners != known {
                more.push(Command::SetOwners { kind, object: key.clone(), owners });
            }
        }
        if let Some(finalizers) = self.finalizers.clone().filter(|given| given != state.finalizers(kind, &key)) {
            more.push(Command::SetFinalizers { kind, object: key.clone(), finalizers });
        }
        if more.is_empty() {
            return Ok((command, None));
        }
        let commands = [command].into_iter().chain(more).collect();
        Ok((Command::Put { kind, object: key, commands }, Some(meta.map_or(Revision(0), |meta| meta.modified))))
    }
}

/// A manifest that was exported may name owners that this cluster has never had. The collector would delete the object
/// at once, so such a new reference is left out, as is an incomplete one.
fn desired_owners(
    state: &State,
    given: &[v1::OwnerReference],
    known: &[Owner],
    set: Option<Uid>,
) -> Result<Vec<Owner>, ApiError> {
    let is_complete = |owner: &&v1::OwnerReference| {
        [&owner.api_version, &owner.kind, &owner.name, &owner.uid].iter().all(|text| !text.is_empty())
    };
    let given: Vec<_> = given.iter().filter(is_complete).cloned().collect();
    let desired = |(owner, wire): (Owner, &v1::OwnerReference)| match known
        .iter()
        .find(|own| reference_to_wire(&state.cluster, own) == *wire)
    {
        Some(same) => Some(same.clone()),
        None => (Some(owner.uid) != set && (owner.known.is_none() || owner.uid != Uid(0))).then_some(owner),
    };
    Ok(owners_from_wire(&state.cluster, &given)?.into_iter().zip(&given).filter_map(desired).collect())
}
