//! Logs of containers: finds the node of the pod, and passes on the text that its agent sends. Nothing is stored here.

use super::{Api, stream};
use crate::agents::containers::logs_wish;
use crate::agents::tunnels::{FRAMES_MAX, Piece};
use crate::registry::Context;
use api::internal::tunnel_request::What;
use api::internal::{self, LogsWish};
use api::v1::{LogGap, LogsReply, LogsRequest};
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
    let wish = logs_wish(request)?;
    let found = stream::find(api, [&request.namespace, &request.name], &request.container, context).await?;
    let restart = found.pod.template.restart;
    let wish = LogsWish {
        ends_at_success: restart != RestartPolicy::Always,
        ends_at_failure: restart == RestartPolicy::Never,
        ..wish
    };
    let mut tunnel = found.open(What::Logs(wish), context.deadline).await?;
    let (replies, stream) = mpsc::channel(FRAMES_MAX);
    let explain = move |why| found.explain(why);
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
