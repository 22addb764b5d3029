//! Commands, terminals and connections to ports. Each takes a connection over, and speaks WebSocket or SPDY on it.

mod lanes;
mod ports;
mod spdy;
mod terminal;
mod upgrade;

use super::failure::Failure;
use super::{Call, Request, Response};
use domain::id::Key;
use upgrade::Upgrade;

/// Answers a request for the subresource `exec`, `attach` or `portforward`. The tunnel is opened after the upgrade: a client repeats a
/// failed upgrade with the other protocol, and its command must not run twice.
pub(super) async fn answer(call: Call, subresource: &str, key: &Key, request: Request) -> Result<Response, Failure> {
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
