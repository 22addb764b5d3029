//! The command that deletes an object of each kind, and when the object counts as gone.

use super::authorize::unsupported;
use super::change::{Change, Mutation, Outcome, WriteOptions};
use super::defaulting::Defaulting;
use api::ApiError;
use api::kinds::{ApiResource, Verb};
use domain::Command;
use domain::id::{Key, Name};
use domain::record::{Store, StoreExt as _};

/// How an object is deleted. A kind ignores the options that it does not have.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeleteOptions {
    /// How long a pod may take to stop.
    pub(crate) grace_ms: Option<u64>,
    /// Whether the caller asserts that the processes of a pod are dead.
    pub(crate) force: bool,
    /// The pod is deleted only if it has this uid.
    pub(crate) uid: Option<Name>,
    /// Whether the pods of a set stay.
    pub(crate) orphan: bool,
}

impl Change {
    /// Deletes an object.
    pub(crate) fn delete(
        kind: &ApiResource,
        key: Key,
        delete: DeleteOptions,
        options: WriteOptions<'_>,
    ) -> Result<Self, ApiError> {
        let DeleteOptions { grace_ms, force, uid, orphan } = delete;
        let command = match kind.store {
            Store::Sets => Command::DeleteSet { set: key.clone(), orphan },
            Store::Pods => Command::DeletePod { pod: key.clone(), grace_ms, force, uid },
            Store::Claims => Command::DeleteClaim { claim: key.clone() },
            Store::Volumes => Command::DeleteVolume { volume: key.name.shared().into() },
            Store::Classes => Command::DeleteClass { class: key.name.shared().into() },
            Store::Nodes => Command::RemoveNode { node: key.name.shared().into() },
            Store::Services => Command::DeleteService { service: key.clone() },
            Store::Configs(kind) => Command::DeleteConfig { kind, config: key.clone() },
            Store::Budgets => Command::DeleteBudget { budget: key.clone() },
            Store::Namespaces
            | Store::Workloads(_)
            | Store::Stored(_)
            | Store::Endpoints
            | Store::Attachments
            | Store::Revisions
            | Store::Log => {
                return Err(unsupported(Verb::Delete, kind));
            }
        };
        Self::new(Verb::Delete, kind, key, Mutation::Command(command, Defaulting::None), options)
    }

    /// Deletes a pod if the disruption budgets allow it.
    pub(crate) fn evict(
        pod: Key,
        grace_ms: Option<u64>,
        uid: Option<Name>,
        options: WriteOptions<'_>,
    ) -> Result<Self, ApiError> {
        let command = Command::EvictPod { pod: pod.clone(), grace_ms, uid };
        Self::new(Verb::Delete, &api::kinds::POD, pod, Mutation::Command(command, Defaulting::None), options)
    }
}

impl Outcome {
    /// After a deletion: whether the object is gone already. A pod or a claim with its name that is not being deleted is its
    /// successor.
    pub(crate) fn is_gone(&self) -> bool {
        let state = &self.committed.state;
        match self.kind.store {
            Store::Pods => state.pods.get(&self.key).is_none_or(|pod| pod.deletion.is_none()),
            Store::Claims => state.claims.get(&self.key).is_none_or(|claim| claim.deleting_at_ms.is_none()),
            store => store.find(state, &self.key).is_none(),
        }
    }
}
