//! The owners, the finalizers and the prefix of the name in a message of gRPC. An object that has none keeps the stored ones, so a
//! client that does not know of them loses none.

use api::convert::{finalizers_of, owners_from_wire, reference_to_wire};
use api::manifest::Object;
use api::{ApiError, v1};
use domain::extra::{Details, Owner};
use domain::id::{Key, Name, Revision, Uid};
use domain::status::NOTED_SINCE;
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
    /// Those of an object. With `is_whole`, an empty list is meant.
    pub(super) fn of(object: &Object, is_whole: bool) -> Result<Self, ApiError> {
        let Some(metadata) = object.metadata() else { return Ok(Self::default()) };
        // The commands of pods and claims have their finalizers.
        let has_own = matches!(object, Object::Pod(_) | Object::PersistentVolumeClaim(_));
        let finalizers: Vec<String> =
            metadata.finalizers.iter().filter(|name| !OF_KUBERNETES.contains(&name.as_str())).cloned().collect();
        Ok(Self {
            owners: Some(metadata.owner_references.clone()).filter(|owners| is_whole || !owners.is_empty()),
            finalizers: Some(finalizers_of(&finalizers)?)
                .filter(|finalizers| !has_own && (is_whole || !finalizers.is_empty())),
            generate_name: (is_whole || !metadata.generate_name.is_empty()).then(|| Name::new(&metadata.generate_name)),
        })
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.owners.is_none() && self.finalizers.is_none() && self.generate_name.is_none()
    }

    pub(super) fn add_to(&self, checksum: &mut crc32fast::Hasher) {
        self.finalizers.iter().flatten().for_each(|name| checksum.update(name.as_str().as_bytes()));
    }

    /// The command that also sets these, and the revision of the object that it is for if that is another command.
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
        // Older servers ignore owners and prefixes.
        let are_stored = NOTED_SINCE <= state.event_level;
        if let Some(generate_name) = self.generate_name.clone().filter(|_| are_stored) {
            let known = meta.map(|meta| meta.extra().details.clone()).unwrap_or_default();
            if generate_name != known.generate_name {
                more.push(Command::SetDetails {
                    kind,
                    object: key.clone(),
                    details: Details { generate_name, ..known },
                });
            }
        }
        if let Some(given) = self.owners.as_ref().filter(|_| are_stored) {
            let set = state.pods.get(&key).filter(|_| kind == ObjectKind::Pod).and_then(|pod| pod.owner);
            let owners = meant_owners(state, given, known, set)?;
            more.extend((owners != known).then(|| Command::SetOwners { kind, object: key.clone(), owners }));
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
fn meant_owners(
    state: &State,
    given: &[v1::OwnerReference],
    known: &[Owner],
    set: Option<Uid>,
) -> Result<Vec<Owner>, ApiError> {
    let is_complete = |owner: &&v1::OwnerReference| {
        [&owner.api_version, &owner.kind, &owner.name, &owner.uid].iter().all(|text| !text.is_empty())
    };
    let given: Vec<_> = given.iter().filter(is_complete).cloned().collect();
    let meant = |(owner, wire): (Owner, &v1::OwnerReference)| match known
        .iter()
        .find(|own| reference_to_wire(&state.cluster, own) == *wire)
    {
        Some(same) => Some(same.clone()),
        None => (Some(owner.uid) != set && (owner.known.is_none() || owner.uid != Uid(0))).then_some(owner),
    };
    Ok(owners_from_wire(&state.cluster, &given)?.into_iter().zip(&given).filter_map(meant).collect())
}
