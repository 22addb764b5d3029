//! Connections from a server to a port of a pod. A server is not in the network of the pods, so they pass through the agent of the
//! pod. The faults of that pod and of its node cut them.

use crate::agents::containers::Container;
use crate::agents::tunnels::{Piece, Tunnel};
use api::ApiError;
use api::internal::tunnel_frame::Frame;
use api::internal::tunnel_request::What;
use api::internal::{PortWish, TunnelFrame};
use bytes::BytesMut;
use domain::State;
use domain::id::Key;
use domain::names::NamedService;
use std::cell::LazyCell;
use std::collections::HashMap;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::Instant;

/// The size of the buffer between a stream and its tunnel, in each direction.
const BUFFER_BYTES: usize = 32 << 10;

/// Connects to a port. The stream works while the future is polled, which ends only with the reason why the connection broke.
pub(crate) async fn open(
    container: &Container,
    port: u32,
    until: Instant,
) -> Result<(DuplexStream, impl Future<Output = String> + use<>), ApiError> {
    let tunnel = container.open(What::Port(PortWish { port, is_from_node: true }), until).await?;
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    Ok((near, carry(tunnel, far)))
}

/// A ready pod behind a port of a service, and its own port. `port` is a number or a name, and `choice` picks the pod.
pub(crate) fn backend(state: &State, key: &Key, port: &str, choice: u64) -> Result<(Key, u32), String> {
    let service = state.services.get(key).ok_or_else(|| format!("service {:?} not found", key.name.as_str()))?;
    let named = NamedService::of(&state.pods, key, service).with_backends(state, key);
    let index = named
        .ports
        .iter()
        .position(|own| (own.name.as_str() == port || own.port.to_string() == port) && own.protocol.as_str() == "TCP");
    let index = index.ok_or_else(|| format!("service {:?} has no port {port:?}", key.name.as_str()))?;
    let by_address = LazyCell::new(|| {
        let bound = state.pods.iter().filter_map(|(key, pod)| Some((pod.binding.as_ref()?.address, key)));
        bound.collect::<HashMap<_, _>>()
    });
    let ready: Vec<_> = named
        .pods
        .iter()
        .filter(|(_, endpoint)| endpoint.is_named && endpoint.ports[index] != 0)
        .filter_map(|(name, endpoint)| {
            let is_written = endpoint.uid.0 == 0;
            let pod = if is_written {
                Key::clone(by_address.get(&endpoint.address)?)
            } else {
                Key { name: name.clone(), ..key.clone() }
            };
            Some((pod, endpoint.ports[index]))
        })
        .collect();
    let chosen = choice.checked_rem(ready.len() as u64).and_then(|at| ready.into_iter().nth(at as usize));
    chosen.ok_or_else(|| format!("no endpoints available for service {:?}", key.name.as_str()))
}

/// Carries bytes between a stream and a tunnel. It ends only with the reason why the tunnel broke.
async fn carry(mut tunnel: Tunnel, stream: DuplexStream) -> String {
    let ((mut reader, mut writer), to_agent) = (tokio::io::split(stream), tunnel.sender());
    let sending = async {
        let mut buffer = BytesMut::with_capacity(BUFFER_BYTES);
        while reader.read_buf(&mut buffer).await.is_ok_and(|count| 0 < count)
            && let Some(to_agent) = to_agent.upgrade()
            && to_agent.send(TunnelFrame { frame: Some(Frame::Data(buffer.split().freeze())) }).await.is_ok()
        {
            buffer.reserve(BUFFER_BYTES);
        }
        std::future::pending().await
    };
    let receiving = async {
        loop {
            let passed = match tunnel.next().await {
                Ok(Piece::Data(data)) => writer.write_all(&data).await,
                Ok(Piece::DataEnd | Piece::End { .. }) => break,
                Ok(Piece::Errors(_) | Piece::Gap(_) | Piece::LogPosition(_)) => Ok(()),
                Err(why) => return why.message().to_owned(),
            };
            if let Err(why) = passed {
                return why.to_string();
            }
        }
        // The reader of the stream finds out whether the answer is complete.
        match writer.shutdown().await {
            Ok(()) => std::future::pending().await,
            Err(why) => why.to_string(),
        }
    };
    tokio::select! {
        why = sending => why,
        why = receiving => why,
    }
}
