//! Commands, terminals and connections to ports. Each takes a connection over, and speaks WebSocket or SPDY on it.

mod lanes;
mod ports;
mod spdy;
mod terminal;
mod upgrade;

use super::failure::Failure;
use super::{Call, Request, Response};
use api::internal::tunnel_frame::Frame;
use bytes::Bytes;
use domain::id::Key;
use upgrade::Upgrade;

/// The subresources of pods that are served here. Only administrators may use them, by any verb.
pub(super) const SUBRESOURCES: [&str; 3] = ["attach", "exec", "portforward"];
/// Longer input is passed on in parts, because an agent limits the size of a message.
const INPUT_BYTES_MAX: usize = 64 << 10;

/// Takes the next part of some input for an agent, if any is left.
fn next_part(input: &mut Bytes) -> Option<Frame> {
    (!input.is_empty()).then(|| Frame::Data(input.split_to(input.len().min(INPUT_BYTES_MAX))))
}

/// Answers a request for one of the [`SUBRESOURCES`]. The tunnel is opened after the upgrade: a client repeats a
/// failed upgrade with the other protocol, and its command must not run twice.
pub(super) async fn respond(call: Call, subresource: &str, key: &Key, request: Request) -> Result<Response, Failure> {
    let place = call.kube.streams.take(1)?;
    if subresource == "portforward" {
        let container = call.container(key, None).await?;
        let upgrade = Upgrade::offered(request, &ports::PROTOCOLS)?;
        let form = ports::Form::of(upgrade.protocol(), &call.query)?;
        return Ok(upgrade.accept(&call, place, move |wire| ports::forward(container, form, wire)));
    }
    let session = terminal::Session::of(subresource == "exec", &call.query)?;
    let container = call.container(key, Some(call.query.text("container"))).await?;
    let upgrade = Upgrade::offered(request, &terminal::PROTOCOLS)?;
    let protocol = upgrade.protocol();
    Ok(upgrade.accept(&call, place, move |wire| session.run(container, protocol, wire)))
}
