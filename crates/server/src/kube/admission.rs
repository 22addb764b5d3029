//! The checks of a write that depend on its object: the rights to create it, and to grant what it grants.

use super::Call;
use crate::registry::{At, Context, Rights, Via, WriteError, Written};
use domain::record::Store;
use domain::{State, StoredKind};
use resources::rights::Action;
use resources::write::{Class, Content, Part, Proposal, Refusal, Write};
use resources::{Item, Notice};

impl Call {
    /// Carries a write out, with the checks that it needs.
    pub(super) async fn execute(
        &self,
        context: &Context,
        write: Write,
        is_dry_run: bool,
    ) -> Result<Written, WriteError> {
        if !matches!(write.content, Content::Create(..)) && self.is_of_own_event(context, &write).await? {
            let why =
                "this Event is derived from the log, and goes with it: only posted Events can be changed or deleted";
            return Err(WriteError::Refused(Refusal::new(Class::NotAllowed, why)));
        }
        if let Some(observed) = &self.observed {
            observed.note_attempt(&write);
            if !is_dry_run {
                Box::pin(observed.intercept(self, context, &write)).await?;
            }
        }
        let written = self.admit_and_write(context, write, is_dry_run).await?;
        if let Some(observed) = self.observed.as_ref().filter(|_| !is_dry_run) {
            observed.note_result(&written);
        }
        Ok(written)
    }

    pub(super) async fn admit_and_write(
        &self,
        context: &Context,
        write: Write,
        is_dry_run: bool,
    ) -> Result<Written, WriteError> {
        let registry = &self.kube.registry;
        let state = registry.forward().core().state();
        let may_lack_rights = self.has_roles() && (grants(&write) || self.check_creation(&state, &write).is_err());
        let rights = may_lack_rights.then_some(self as &dyn Rights);
        registry.write(context, write, Via::Kubernetes { user: &self.user, rights }, is_dry_run).await
    }

    /// Whether a write is of one of Holdfast's own Events. After a 404 for those, kubectl would wait for ever until they are gone.
    async fn is_of_own_event(&self, context: &Context, write: &Write) -> Result<bool, WriteError> {
        if write.resource.derived != Some(Store::Log) || Notice::revision_in(write.key.name.as_str()).is_none() {
            return Ok(false);
        }
        let found = self.kube.registry.item(context, &write.resource, &write.key, At::Present).await;
        let (_, item) = found.map_err(|error| WriteError::Failed(error, write.key.clone()))?;
        Ok(matches!(item, Some(Item::Notice(_))))
    }
}

impl Rights for Call {
    /// An update or an apply that creates its object also needs the right for that.
    fn check_creation(&self, state: &State, write: &Write) -> Result<(), Refusal> {
        if write.part != Part::Object || !matches!(write.content, Content::Replace(_) | Content::Apply { .. }) {
            return Ok(());
        }
        let (row, namespace, name) = (&write.resource.row, write.key.namespace.as_str(), write.key.name.as_str());
        self.check_roles(
            state,
            &Action { verb: "create", group: row.group(), resource: &row.plural, subresource: "", namespace, name },
        )
    }

    fn check_grant(&self, state: &State, write: &Write, proposal: &Proposal) -> Result<(), Refusal> {
        let Some(object) = proposal.object.as_ref().filter(|_| grants(write)) else { return Ok(()) };
        let checked = self.kube.roles.check_grant(state, &self.user, &proposal.key, object, proposal.former.as_ref());
        checked.map_err(|why| Refusal::forbidden(&write.resource, &proposal.key, &why))
    }
}

/// Whether a write is one of a role or a binding.
fn grants(write: &Write) -> bool {
    use StoredKind::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
    matches!(write.resource.row.store, Store::Stored(ClusterRole | ClusterRoleBinding | Role | RoleBinding))
}
