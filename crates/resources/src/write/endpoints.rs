//! Writes of the Endpoints and the EndpointSlice of a service with a selector, and of the service `kubernetes`. In Kubernetes they
//! succeed, and a controller restores the addresses and the labels, or the whole object. Here that happens at once, and the service
//! stores the rest.
//!
//! So, unlike in Kubernetes, the write changes the `resourceVersion` of the service, and does not conflict with pod
//! changes. A watch sees a deletion as `MODIFIED`. Derived Endpoints disappear when the service loses its selector, but
//! not by delete-collection, and the objects that they own are not garbage-collected with them.
//!
//! Adding a selector to a service removes the written objects of its name, with a warning. For a service without
//! written Endpoints, `holdfast get endpoints` and gRPC show the addresses that it routes to. So `holdfast wait
//! --for=delete` on Endpoints also waits for their service.

use super::identity::is_current;
use super::typed::forbidden;
use super::{Content, Deletion, Live, Plan, Planning, Refusal, copy};
use crate::json::{from_blob, has_same_body, put, to_blob};
use domain::extra::Details;
use domain::id::Uid;
use domain::{Command, ObjectKind, uid_text};
use serde_json::{Value, json};

/// The metadata that a write can change. Programs keep locks in annotations.
const WRITTEN: [&str; 3] = ["annotations", "ownerReferences", "managedFields"];

impl Planning<'_> {
    /// Completes the plan for a write of such an object, which is `live`.
    pub(super) fn plan_endpoints(&self, live: &Live, now_ms: u64, mut plan: Plan) -> Result<Plan, Refusal> {
        let stored = &live.record.meta().extra().details;
        let kind = &*self.write.resource.row.kind;
        let mut by_kind = from_blob(&stored.endpoints);
        if let Content::Delete(deletion) = &self.write.content {
            put(&mut by_kind, kind, self.recreated(live, deletion)?);
        } else {
            let object = self.desired(now_ms, &mut plan.warnings)?;
            self.validate(&object)?;
            self.check_size(&object)?;
            let [written, former] = [&object, &live.normal].map(|object| &object["metadata"]);
            if written["finalizers"] != former["finalizers"] {
                let why = "these endpoints go with their service";
                return Err(self.invalid(vec![forbidden("metadata.finalizers", why)]));
            }
            if !has_same_body(&object, &live.normal) || written["labels"] != former["labels"] {
                let name = &self.key.name;
                plan.warnings.push(format!(
                    "the addresses, ports and labels stay those of service {name}, from which they are derived"
                ));
            }
            if WRITTEN.iter().all(|field| written[field] == former[field]) {
                return Ok(plan);
            }
            for field in WRITTEN {
                copy(written, &mut by_kind[kind], field);
            }
        }
        plan.kind = ObjectKind::Service;
        let details = Details { endpoints: to_blob(&by_kind), ..stored.clone() };
        plan.command = Some(Command::SetDetails { kind: plan.kind, object: self.key.clone(), details });
        Ok(plan)
    }

    /// The metadata after a deletion. Clients wait until the object is gone, or has another uid.
    fn recreated(&self, live: &Live, deletion: &Deletion) -> Result<Value, Refusal> {
        if deletion.uid.as_ref().is_some_and(|uid| live.normal["metadata"]["uid"] != *uid)
            || deletion.version.as_ref().is_some_and(|version| !is_current(version, &live.record))
        {
            return Err(Refusal::modified(&self.write.resource, &self.key));
        }
        let scope = format!("{}/recreated", self.state.cluster).into();
        Ok(json!({"uid": uid_text(&scope, Uid(live.record.meta().modified.0))}))
    }
}
