//! Finds the container that a log, a command or a connection is for, and opens tunnels to it.

use super::tunnels::{Tunnel, Tunnels};
use api::ApiError;
use api::internal::tunnel_request::What;
use api::internal::{LogsWish, TunnelRequest};
use api::reason::NOT_STARTED;
use api::v1::LogsRequest;
use domain::State;
use domain::id::{Key, NodeName};
use domain::object::Pod;
use std::sync::Arc;
use tokio::time::Instant;

/// A container of a pod that is on a node.
#[derive(Clone, Debug)]
pub(crate) struct Container {
    tunnels: Tunnels,
    key: Key,
    pub(crate) pod: Arc<Pod>,
    name: String,
    node: NodeName,
}

impl Container {
    /// The container with this name; the first one, if the name is empty. Fails if the node is unreachable.
    pub(crate) fn find(tunnels: &Tunnels, state: &State, key: &Key, name: &str) -> Result<Self, ApiError> {
        let pod = state.pods.get(key).ok_or_else(|| ApiError::not_found("pod", key.name.as_str()))?;
        let name = container_of(key, pod, name)?;
        let node = pod.last_binding().ok_or_else(|| waiting(pod, key, &name))?.node.clone();
        tunnels.check_reachable(&node)?;
        Ok(Self { tunnels: tunnels.clone(), key: key.clone(), pod: Arc::clone(pod), name, node })
    }

    /// Opens a tunnel to it.
    pub(crate) async fn open(&self, what: What, until: Instant) -> Result<Tunnel, ApiError> {
        let (node, pod, container) = (self.node.to_string(), self.pod.meta.uid.0, self.name.clone());
        self.tunnels.open(TunnelRequest { node, pod, container, what: Some(what), id: String::new() }, until).await
    }

    /// Adds the reason to the error of a container that has not started.
    pub(crate) fn explain(&self, why: ApiError) -> ApiError {
        if why.reason() == NOT_STARTED { waiting(&self.pod, &self.key, &self.name) } else { why }
    }
}

/// The part of a log that a request asks for.
pub(crate) fn logs_wish(request: &LogsRequest) -> Result<LogsWish, ApiError> {
    let since_ms = match request.since_seconds {
        None => None,
        Some(seconds) => match u64::try_from(seconds) {
            Ok(seconds) if 0 < seconds => Some(seconds.saturating_mul(1_000)),
            Ok(_) | Err(_) => return Err(ApiError::invalid("sinceSeconds", "must be greater than 0")),
        },
    };
    let since_time_ms = match request.since_time.as_str() {
        "" => None,
        text => Some(api::time::parse_ms(text).map_err(|error| ApiError::invalid("sinceTime", &error.to_string()))?),
    };
    if since_ms.is_some() && since_time_ms.is_some() {
        return Err(ApiError::invalid("sinceTime", "must not be given together with since_seconds"));
    }
    let tail_lines = match request.tail_lines.map(u64::try_from) {
        None => None,
        Some(Ok(lines)) => Some(lines),
        Some(Err(_)) => return Err(ApiError::invalid("tailLines", "must not be negative")),
    };
    let after = request.after.clone();
    if !after.is_empty() && (tail_lines.is_some() || since_ms.is_some() || since_time_ms.is_some()) {
        return Err(ApiError::invalid(
            "after",
            "must not be given together with tail_lines, since_seconds or since_time",
        ));
    }
    let (follow, previous, timestamps) = (request.follow, request.previous, request.timestamps);
    Ok(LogsWish { follow, previous, tail_lines, since_ms, since_time_ms, timestamps, after, ..LogsWish::default() })
}

fn container_of(key: &Key, pod: &Pod, wanted: &str) -> Result<String, ApiError> {
    // Without a name, the first container that is not an init container.
    let all = || pod.template.containers.iter().chain(&pod.template.init_containers);
    let mut names = all().map(|container| container.name.as_str());
    let found = if wanted.is_empty() { names.next() } else { names.find(|name| *name == wanted) };
    found.map(str::to_owned).ok_or_else(|| {
        let names: Vec<_> = all().map(|container| container.name.as_str()).collect();
        let rule = format!("pod {} has no container {wanted}; it has {}", key.name, names.join(", "));
        ApiError::invalid("container", &rule)
    })
}

/// The error for a container that has not run yet, with the reason.
fn waiting(pod: &Pod, key: &Key, container: &str) -> ApiError {
    let mut all = pod.status.containers.iter().chain(&pod.status.init_containers);
    let own = all.find(|status| status.name.as_str() == container).map(|status| status.reason.as_str());
    // A reason that concerns the whole pod, such as a missing volume, is recorded only for the pod.
    let reason =
        match (pod.last_binding(), own.filter(|reason| !reason.is_empty()).unwrap_or(pod.status.reason.as_str())) {
            (None, _) => "the pod has no node yet",
            (Some(_), "") => "it is starting",
            (Some(_), reason) => reason,
        };
    ApiError::new(NOT_STARTED, format!("container {container} of pod {} has not started: {reason}", key.name))
}
