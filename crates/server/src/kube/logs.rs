//! The log of a container, as plain text. As in Kubernetes, a followed log ends with the run of its container.
//!
//! With `timestamps`, a broken stream gets no line that says so, and ends only with an HTTP error.

use super::failure::Failure;
use super::output::{self, Gone, Writer};
use super::{Call, PATIENCE, Response};
use crate::agents::containers::logs_wish;
use crate::agents::tunnels::{Piece, Tunnel};
use api::ApiError;
use api::internal::LogsWish;
use api::internal::tunnel_request::What;
use api::v1::LogsRequest;
use domain::id::Key;
use monitoring::clock::wall_ms;
use std::time::Duration;

/// How long the headers wait for the first piece, which may be an error. A followed log may have none for a long time.
const FIRST_PIECE_MAX: Duration = Duration::from_secs(1);
/// The time in which a connection writes the last line of a log that broke. HTTP/1.1 drops its buffer when an answer breaks.
const LAST_LINE: Duration = Duration::from_millis(100);

pub(super) async fn respond(call: Call, key: &Key) -> Result<Response, Failure> {
    let query = &call.query;
    let request = LogsRequest {
        follow: query.flag("follow"),
        previous: query.flag("previous"),
        timestamps: query.flag("timestamps"),
        tail_lines: query.number("tailLines")?,
        since_seconds: query.number("sinceSeconds")?,
        since_time: query.text("sinceTime").to_owned(),
        ..LogsRequest::default()
    };
    let wish = LogsWish { ends_at_success: true, ends_at_failure: true, ..logs_wish(&request)? };
    let bytes_max = usize::try_from(query.number("limitBytes")?.unwrap_or(i64::MAX)).ok().filter(|bytes| 0 < *bytes);
    let bytes_max = bytes_max.ok_or_else(|| Failure::bad_request("limitBytes: must be greater than 0"))?;
    if !matches!(query.text("stream"), "" | "All") {
        return Err(Failure::bad_request("stream: only All is served"));
    }
    let container = call.container(key, Some(query.text("container"))).await?;
    let mut tunnel = container.open(What::Logs(wish), call.context.deadline).await?;
    let first = if request.follow {
        tokio::time::timeout(FIRST_PIECE_MAX, tunnel.next()).await.ok()
    } else {
        Some(tunnel.next().await)
    };
    let first = first.transpose().map_err(|why| container.explain(why))?;
    let (writer, response) = output::streamed("text/plain", None);
    let (end, has_times) = (call.end(), request.timestamps);
    tokio::spawn(async move {
        let outcome = tokio::select! {
            biased;
            why = end => Ok(Err(why)),
            outcome = pass_on(&mut tunnel, first, &writer, bytes_max, has_times) => outcome,
        };
        let ended = match outcome {
            Ok(Ok(())) => writer.finish().await,
            // Programs go on from the time of the last line, and skip as many lines as they have of that second.
            Ok(Err(_)) if has_times => Ok(()),
            Ok(Err(why)) => break_off(writer, &why).await,
            Err(gone) => Err(gone),
        };
        if ended.is_err() {
            tracing::debug!("a client has left its log");
        }
    });
    Ok(response)
}

/// A text has no other place for the reason than a last line.
async fn break_off(writer: Writer, why: &ApiError) -> Result<(), Gone> {
    let sending = async {
        writer.write(format!("holdfast: {why}\n")).await?;
        writer.flush().await
    };
    tokio::time::timeout(PATIENCE, sending).await.map_err(|_| Gone)??;
    tokio::time::sleep(LAST_LINE).await;
    Ok(())
}

/// The inner error is that of the tunnel.
async fn pass_on(
    tunnel: &mut Tunnel,
    mut first: Option<Piece>,
    writer: &Writer,
    bytes_max: usize,
    has_times: bool,
) -> Result<Result<(), ApiError>, Gone> {
    let mut bytes_left = bytes_max;
    while 0 < bytes_left {
        let next = match first.take() {
            Some(piece) => Ok(piece),
            None => tokio::select! {
                () = writer.closed() => return Err(Gone),
                next = tunnel.next() => next,
            },
        };
        let mut text = match next {
            Ok(Piece::Data(text) | Piece::Errors(text)) => text,
            // The beginning of a long log is not kept, as in Kubernetes.
            Ok(Piece::Gap(gap)) if bytes_left < bytes_max => {
                let time = if has_times { api::time::format_ms(wall_ms()) + " " } else { String::new() };
                format!(
                    "{time}holdfast: {} lines are missing here: the log was rotated before they were read\n",
                    gap.lines
                )
                .into()
            }
            Ok(Piece::Gap(_) | Piece::LogPosition(_) | Piece::DataEnd) => continue,
            Ok(Piece::End { .. }) => break,
            Err(why) => return Ok(Err(why)),
        };
        text.truncate(bytes_left);
        bytes_left -= text.len();
        writer.write(text).await?;
    }
    Ok(Ok(()))
}
