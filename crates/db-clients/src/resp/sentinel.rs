//! Asks a Sentinel for the address of a primary.

use std::net::SocketAddr;

use redis::Value as Reply;

use super::commands::command;
use super::link::Link;
use super::replies::text;
use crate::connection::connect_tcp;
use crate::error::{Error, ErrorKind, Result};
use crate::target::ONLY_PRIMARY;
use crate::{Settings, names};

/// A Sentinel gets the login of the servers only if it demands one, because it rejects a password that it does not need.
pub(crate) async fn primary(sentinel: SocketAddr, name: &str, settings: &Settings) -> Result<SocketAddr> {
    let mut link = Link::open(connect_tcp(sentinel).await?, settings).await?;
    match link.call(command(&["PING"])).await {
        Err(error) if error.kind == ErrorKind::Denied => link.authenticate(settings).await?,
        result => drop(result?),
    }
    let name = match name {
        ONLY_PRIMARY => only_name(&link.call(command(&["SENTINEL", "MASTERS"])).await?)?,
        _ => name.to_owned(),
    };
    let reply = link.call(command(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", &name])).await?;
    let [host, port] = items(&reply) else {
        return Err(Error::failed(format!("the Sentinel knows no primary {name:?}")));
    };
    let (host, port) = (text(host)?, text(port)?.parse().map_err(Error::failed)?);
    let addresses =
        names::resolve(settings, &host).await.map_err(|error| error.context(format!("resolving {host}")))?;
    let address = addresses.first().ok_or_else(|| Error::failed(format!("{host} has no address")))?;
    Ok(SocketAddr::new(*address, port))
}

/// Each primary is a list of fields and their values.
fn only_name(primaries: &Reply) -> Result<String> {
    let [primary] = items(primaries) else {
        return Err(Error::failed(format!("the Sentinel watches {} primaries, not one", items(primaries).len())));
    };
    let field = items(primary).as_chunks::<2>().0.iter().find(|field| text(&field[0]).is_ok_and(|key| key == "name"));
    text(&field.ok_or_else(|| Error::failed("the primary of the Sentinel has no name"))?[1])
}

fn items(reply: &Reply) -> &[Reply] {
    if let Reply::Array(items) = reply { items } else { &[] }
}
