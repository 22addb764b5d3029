//! Logs of containers: finds the node of the pod, and passes on the text that its agent sends. Nothing is stored here.

use super::{Api, stream};
use crate::agents::tunnels::{FRAMES_MAX, Piece};
use crate::registry::Context;
use api::ApiError;
use api::internal::tunnel_request::What;
use api::internal::{self, LogsWish};
use api::reason::NOT_STARTED;
use api::v1::{LogGap, LogsReply, LogsRequest};
use domain::State;
use domain::id::Key;
use domain::object::Pod;
use domain::spec::RestartPolicy;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Streams the log of a container.
pub(super) async fn logs(
    api: &Api,
    request: &LogsRequest,
    context: &Context,
) -> Result<ReceiverStream<Result<LogsReply, Status>>, Status> {
    let wish = wish(request)?;
    let found = stream::find(api, [&request.namespace, &request.name], &request.container, context).await?;
    let restart = found.state.pods.get(&found.key).map(|pod| pod.template.restart).unwrap_or_default();
    let wish = LogsWish {
        ends_at_success: restart != RestartPolicy::Always,
        ends_at_failure: restart == RestartPolicy::Never,
        ..wish
    };
    let mut tunnel = found.open(api, What::Logs(wish), context.deadline).await?;
    let (replies, stream) = mpsc::channel(FRAMES_MAX);
    let explain = move |why: ApiError| match why.reason() {
        NOT_STARTED => waiting(&found.state, &found.key, &found.container),
        _ => why,
    };
    tokio::spawn(async move { stream::pass_on_replies(&mut tunnel, replies, reply, explain).await });
    Ok(ReceiverStream::new(stream))
}

fn reply(piece: Piece) -> Option<LogsReply> {
    match piece {
        Piece::Data(data) | Piece::Errors(data) => Some(LogsReply { data: data.into(), ..LogsReply::default() }),
        Piece::Gap(internal::LogGap { lines, bytes, runs }) => {
            Some(LogsReply { missing: Some(LogGap { lines, bytes, runs }), ..LogsReply::default() })
        }
        Piece::LogPosition(position) => Some(LogsReply { position, ..LogsReply::default() }),
        Piece::DataEnd | Piece::End { .. } => None,
    }
}

fn wish(request: &LogsRequest) -> Result<LogsWish, ApiError> {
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

pub(super) fn container_of(key: &Key, pod: &Pod, wanted: &str) -> Result<String, ApiError> {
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
pub(super) fn waiting(state: &State, key: &Key, container: &str) -> ApiError {
    let pod = state.pods.get(key);
    let own = |pod: &Pod| {
        let mut all = pod.status.containers.iter().chain(&pod.status.init_containers);
        all.find(|status| status.name.as_str() == container).map(|status| status.reason.clone())
    };
    let reason = pod.map_or_else(String::new, |pod| {
        // A reason that concerns the whole pod, such as a missing volume, is recorded only for the pod.
        let reason = own(pod).filter(|reason| !reason.as_str().is_empty()).unwrap_or_else(|| pod.status.reason.clone());
        match (&pod.binding, reason.as_str()) {
            (None, _) => "the pod has no node yet".to_owned(),
            (Some(_), "") => "it is starting".to_owned(),
            (Some(_), reason) => reason.to_owned(),
        }
    });
    let text = format!("container {container} of pod {} has not started: {reason}", key.name);
    ApiError::new(NOT_STARTED, text)
}
