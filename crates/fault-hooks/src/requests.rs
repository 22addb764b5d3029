//! The record of the requests that service accounts send to the Kubernetes API. It has no bodies.

use std::io;
use std::path::Path;
use std::sync::{LazyLock, Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use crate::Record;

const EXTENSION: &str = "requests";
const LEASES: &str = "leases.coordination.k8s.io";

/// One request, or the end of a watch by a fault.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ApiRequest {
    /// When it arrived.
    pub at_ms: u64,
    /// `NAMESPACE/NAME`.
    pub account: String,
    /// `NAMESPACE/NAME` of the pod to which its token is bound.
    pub pod: Option<String>,
    /// As roles name it.
    pub verb: String,
    /// The plural with its group, such as `statefulsets.apps`.
    pub resource: String,
    pub namespace: String,
    pub name: String,
    pub subresource: String,
    /// The HTTP status. `None` if the client left before there was one.
    pub code: Option<u16>,
    /// The log revision after a write, that of a stale view, or else that of the server.
    pub revision: u64,
    /// Whether it has changed an object.
    pub is_change: bool,
    /// Whether it is a list or a watch with `resourceVersion=0`.
    pub accepts_stale: bool,
    /// Whether it is a write that names the `resourceVersion` of its object, and so can get a conflict.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_conditional: bool,
    /// The ID of the fault that has hit it.
    pub fault: Option<u64>,
}

impl ApiRequest {
    /// What a fault has done to it, or else what is special about it.
    pub fn remark(&self) -> &'static str {
        match self.fault {
            Some(_) if self.is_change => "fault: committed, no response",
            Some(_) if self.code == Some(410) => "fault: changes skipped",
            Some(_) if self.code != Some(200) => "fault: failed without effect",
            Some(_) => "fault: stale view",
            None if self.is_change => "changed",
            None if self.accepts_stale => "resourceVersion=0",
            None => "",
        }
    }

    /// `RESOURCE/NAME/SUBRESOURCE`, as far as it has these parts.
    pub fn object(&self) -> String {
        let parts = [&self.resource, &self.name, &self.subresource];
        parts.map(String::as_str).into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/")
    }

    pub fn is_list_or_watch(&self) -> bool {
        ["list", "watch"].contains(&self.verb.as_str())
    }

    pub fn is_of_lease(&self) -> bool {
        self.resource == LEASES
    }

    /// Whether it has taken or renewed a Lease.
    pub fn holds_lease(&self) -> bool {
        self.is_of_lease() && self.is_change && !self.verb.starts_with("delete")
    }

    /// Whether it is about a Lease or an Event. Operators also write these while they have nothing to do.
    pub fn is_routine(&self) -> bool {
        self.is_of_lease() || ["events", "events.events.k8s.io"].contains(&self.resource.as_str())
    }

    /// Adds it to the record of this process, if that has one.
    pub fn record(&self) {
        static OWN: LazyLock<Option<Mutex<Record>>> =
            LazyLock::new(|| crate::own_path().map(|path| Mutex::new(Record::new(&path, EXTENSION))));
        if let Some(record) = &*OWN
            && let Err(error) = record.lock().unwrap_or_else(PoisonError::into_inner).append(self)
        {
            tracing::warn!(%error, "the record of requests will lack one");
        }
    }

    /// The requests of all servers with records in this directory, in the order of their arrival.
    pub fn read_all(records: &Path) -> io::Result<Vec<Self>> {
        let mut requests: Vec<Self> = crate::read_all(records, EXTENSION)?;
        requests.sort_by_key(|request| request.at_ms);
        Ok(requests)
    }
}
