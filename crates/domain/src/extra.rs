//! The metadata that objects of every kind may have, and most have not: owners, finalizers, and the parts that only the Kubernetes API
//! shows.

use crate::config::Blob;
use crate::id::{Key, Name, Uid, uid_of_text};
use crate::object::Meta;
use crate::object_kind::ObjectKind;
use std::sync::LazyLock;

/// The finalizer that keeps an owner until its dependents no longer name it.
pub const ORPHAN: &str = "orphan";
/// The finalizer that keeps an owner until its dependents are gone.
pub const FOREGROUND: &str = "foregroundDeletion";

static NONE: LazyLock<Extra> = LazyLock::new(Extra::default);

/// Further metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extra {
    /// It is deleted when all of these are gone. The set of a pod is not among them.
    pub owners: Vec<Owner>,
    /// It stays until this list is empty. Pods and claims have a list of their own.
    pub finalizers: Vec<Name>,
    /// Since when it is to go. Pods and claims have a field of their own.
    pub deleting_at_ms: Option<u64>,
    /// No decision depends on the JSON in these.
    pub details: Details,
}

/// The parts of an object that the Kubernetes API gives back as they were written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// The prefix from which its name was made.
    pub generate_name: Name,
    /// How its spec was spelled, where that differs from the typed one. A pod template has its own.
    pub spelling: Blob,
    /// `metadata.managedFields`.
    pub managed: Blob,
    /// The conditions that other programs have added to its status.
    pub conditions: Blob,
    /// For a service: the metadata that clients have written to its derived Endpoints and EndpointSlice, by kind.
    pub endpoints: Blob,
    /// For a claim: the part of its status that the resizer of a CSI driver has written.
    pub resize: Blob,
}

/// A reference to an owner, which is in the namespace of its dependent, or in none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Owner {
    /// Its group and version, as written.
    pub api_version: Name,
    /// Its kind, as written.
    pub kind: Name,
    /// That kind, if the cluster has it. An owner of another kind never counts as gone.
    pub known: Option<ObjectKind>,
    /// Its name.
    pub name: Name,
    /// Its identity, or 0 if that is none of this cluster. As a number it stays true when a copy of the cluster gets another name.
    pub uid: Uid,
    /// Otherwise the text of its identity.
    pub foreign_uid: Name,
    /// Whether it manages the dependent. At most one owner does.
    pub is_controller: Option<bool>,
    /// Whether its deletion in the foreground waits for the dependent.
    pub blocks_deletion: Option<bool>,
}

impl Owner {
    /// The reference that a planner gives to the objects that it makes.
    #[must_use]
    pub fn controller(kind: ObjectKind, name: &Name, uid: Uid) -> Self {
        Self {
            api_version: match kind {
                ObjectKind::CronJob | ObjectKind::Job => arcstr::literal!("batch/v1").into(),
                ObjectKind::Pod => arcstr::literal!("v1").into(),
                _ => arcstr::literal!("apps/v1").into(),
            },
            kind: kind.as_str().into(),
            known: Some(kind),
            name: name.clone(),
            uid,
            foreign_uid: Name::default(),
            is_controller: Some(true),
            blocks_deletion: Some(true),
        }
    }

    /// The same with a number in place of the text of its identity, if that is one of the cluster with this name.
    #[must_use]
    pub fn in_cluster(self, cluster: &Name) -> Self {
        match uid_of_text(cluster, self.foreign_uid.as_str()) {
            Some(uid) => Self { uid, foreign_uid: Name::default(), ..self },
            None => self,
        }
    }

    /// Where the state has it, if it exists. `None` if it cannot be looked for.
    #[must_use]
    pub fn place(&self, dependent: &Key) -> Option<(ObjectKind, Key)> {
        let kind = self.known?;
        let namespace = match (kind.is_namespaced(), dependent.namespace.as_str()) {
            (true, "") => return None,
            (true, _) => dependent.namespace.clone(),
            (false, _) => Name::default(),
        };
        Some((kind, Key { namespace, name: self.name.clone() }))
    }
}

/// The most owners of an object.
pub const OWNERS_MAX: usize = 100;
/// The longest text in a reference to one.
pub const OWNER_TEXT_BYTES_MAX: usize = 317;

/// The metadata of a template in a set, beside its labels, annotations and finalizers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TemplateMeta {
    /// The name of a pod template. That of a claim template is a field of its own.
    pub name: Name,
    /// Its `generateName`.
    pub generate_name: Name,
    /// Its `namespace`.
    pub namespace: Name,
    /// Its owners. A reference may be incomplete.
    pub owners: Vec<Owner>,
}

impl TemplateMeta {
    /// Takes the fields that it lacks from the stored one, so a client that does not know of them loses none.
    pub(crate) fn complete_from(&mut self, stored: &Self) {
        for (own, stored) in
            [(&mut self.generate_name, &stored.generate_name), (&mut self.namespace, &stored.namespace)]
        {
            if own.as_str().is_empty() {
                own.clone_from(stored);
            }
        }
        // Over gRPC, a `false` in a reference is absent.
        let meaning = |owner: &Owner| Owner {
            is_controller: owner.is_controller.filter(|is| *is),
            blocks_deletion: owner.blocks_deletion.filter(|does| *does),
            ..owner.clone()
        };
        if self.owners.is_empty() || self.owners.iter().map(meaning).eq(stored.owners.iter().map(meaning)) {
            self.owners.clone_from(&stored.owners);
        }
    }
}

/// What a deletion does to the dependents of an object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Propagation {
    /// As the finalizers of the object say, and else in the background.
    #[default]
    Unsaid,
    /// They are deleted after it.
    Background,
    /// They are deleted before it.
    Foreground,
    /// They stay.
    Orphan,
}

impl Meta {
    /// Its further metadata.
    #[must_use]
    pub fn extra(&self) -> &Extra {
        self.extra.as_deref().unwrap_or_else(|| &NONE)
    }

    /// Its owners.
    #[must_use]
    pub fn owners(&self) -> &[Owner] {
        self.extra.as_deref().map_or(&[], |extra| &extra.owners)
    }

    /// The owner that manages it.
    #[must_use]
    pub fn controller(&self) -> Option<&Owner> {
        self.owners().iter().find(|owner| owner.is_controller == Some(true))
    }

    /// Whether it is to go. Not for pods and claims.
    #[must_use]
    pub fn is_deleting(&self) -> bool {
        self.extra.as_deref().is_some_and(|extra| extra.deleting_at_ms.is_some())
    }
}
