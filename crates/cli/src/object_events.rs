//! The events of one object.

use api::v1;

use crate::kinds::Kind;

/// Selects the events of an object. Those of a Deployment include the steps of its rollouts, which are events of its ReplicaSets.
#[derive(Debug)]
pub(crate) struct ObjectEvents<'a> {
    pub(crate) kind: &'a Kind,
    pub(crate) name: &'a str,
}

impl ObjectEvents<'_> {
    /// Narrows a request as far as a server can.
    pub(crate) fn ask_for(&self, request: &mut v1::WatchRequest) {
        request.kinds = vec![self.kind.event_kind()];
        match self.kind.as_deployments() {
            Some(_) => request.kinds.push("ReplicaSet".to_owned()),
            None => self.name.clone_into(&mut request.name),
        }
    }

    /// Whether an event of that request is one of them.
    pub(crate) fn selects(&self, event: &v1::Event) -> bool {
        match event.kind == self.kind.event_kind() {
            true => event.name == self.name,
            false => event.details.get("deployment").is_some_and(|deployment| deployment == self.name),
        }
    }
}
