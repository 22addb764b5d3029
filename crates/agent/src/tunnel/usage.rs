//! Measures how full a volume is. This happens only on request.

use api::internal::tunnel_frame::Frame;
use api::internal::{TunnelFrame, Usage, UsageWish};
use container_runtime::errors::with_causes;
use prost::Message as _;
use tokio::sync::mpsc;

use super::{End, send};
use crate::node_context::NodeContext;
use crate::volume::VolumeHandle;

/// Measures a volume that is attached to this node.
pub(crate) async fn usage(context: &NodeContext, wish: UsageWish, outgoing: &mpsc::Sender<TunnelFrame>) -> End {
    let volumes = context.volumes.clone();
    let measure = move || volumes.stats(&wish.driver, &VolumeHandle::new(wish.handle), wish.capacity_bytes);
    let failed = |message| End::failed(api::reason::NOT_MEASURED, message);
    let stats = match tokio::task::spawn_blocking(measure).await {
        Ok(Ok(stats)) => stats,
        Ok(Err(error)) => return failed(with_causes(&error)),
        Err(error) => return failed(error.to_string()),
    };
    let usage = Usage {
        capacity_bytes: stats.capacity_bytes,
        used_bytes: stats.used_bytes,
        available_bytes: stats.available_bytes,
    };
    send(outgoing, Frame::Data(usage.encode_to_vec().into())).await;
    End::good()
}
