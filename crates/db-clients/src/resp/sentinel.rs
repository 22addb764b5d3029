//! Asks a Sentinel for the address of a primary.

use std::net::SocketAddr;

use redis::Value as Reply;

use super::commands::{Commands, command};
use super::link::Link;
use super::replies::text;
use crate::connection::connect_tcp;
use crate::error::{Error, ErrorKind, Result};
use crate::target::ONLY_PRIMARY;
use crate::{Settings, names};

/// A Sentinel gets the login of the servers only if it demands one, because it rejects a password that it does not need.
pub(crate) async fn primary(sentinel: SocketAddr, name: &str, settings: &Settings) -> Result<SocketAddr> {
    let mut link = Link::open(connect_tcp(sentinel, settings).await?, settings).await?;
    match link.call(command(&["PING"])).await {
        Err(error) if error.kind == ErrorKind::Denied => link.authenticate(settings).await?,
        result => drop(result?),
    }
    if name != ONLY_PRIMARY {
        return address_of(&mut link, name, settings).await;
    }
    let primaries = link.call(command(&["SENTINEL", "MASTERS"])).await?;
    if let [only] = items(&primaries) {
        return address_of(&mut link, &name_of(only)?, settings).await;
    }
    let mut reasons = String::new();
    for primary in items(&primaries) {
        let name = name_of(primary)?;
        match with_data(&mut link, &name, settings).await {
            Ok(address) => return Ok(address),
            Err(error) => reasons += &format!("; {name}: {}", error.message),
        }
    }
    Err(Error::failed(format!(
        "none of the {} primaries of the Sentinel has the data{reasons}",
        items(&primaries).len()
    )))
}

/// The address of a primary, if the load has prepared its data there.
async fn with_data(sentinel: &mut Link, name: &str, settings: &Settings) -> Result<SocketAddr> {
    let address = address_of(sentinel, name, settings).await?;
    let mut link = Link::log_in(connect_tcp(address, settings).await?, settings).await?;
    if let Some(database) = &settings.target.database {
        link.call(command(&["SELECT", database])).await?;
    }
    match link.call(Commands { prefix: settings.table.clone() }.is_prepared()).await? {
        Reply::Int(1) => Ok(address),
        _ => Err(Error::failed("it has other data")),
    }
}

async fn address_of(link: &mut Link, name: &str, settings: &Settings) -> Result<SocketAddr> {
    let reply = link.call(command(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name])).await?;
    let [host, port] = items(&reply) else {
        return Err(Error::failed(format!("the Sentinel knows no primary {name:?}")));
    };
    let (host, port) = (text(host)?, text(port)?.parse().map_err(Error::failed)?);
    let addresses =
        names::resolve(settings, &host).await.map_err(|error| error.context(format!("resolving {host}")))?;
    let address = addresses.first().ok_or_else(|| Error::failed(format!("{host} has no address")))?;
    Ok(SocketAddr::new(*address, port))
}

/// A primary is a list of fields and their values.
fn name_of(primary: &Reply) -> Result<String> {
    let field = items(primary).as_chunks::<2>().0.iter().find(|field| text(&field[0]).is_ok_and(|key| key == "name"));
    text(&field.ok_or_else(|| Error::failed("the primary of the Sentinel has no name"))?[1])
}

fn items(reply: &Reply) -> &[Reply] {
    if let Reply::Array(items) = reply { items } else { &[] }
}
