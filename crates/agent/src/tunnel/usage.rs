//! Measures how full a volume is. This happens only on request.

use api::internal::tunnel_frame::Frame;
use api::internal::{TunnelFrame, Usage, UsageWish};
use container_runtime::errors::with_causes;
use domain::driver::DriverInfo;
use prost::Message as _;
use tokio::sync::mpsc;

use super::{End, send};
use crate::node_context::NodeContext;
use crate::volume::VolumeHandle;

/// Measures a volume that is attached to this node.
pub(crate) async fn usage(context: &NodeContext, wish: UsageWish, outgoing: &mpsc::Sender<TunnelFrame>) -> End {
    let measured = if DriverInfo::of(&wish.driver.as_str().into()).is_csi {
        let stats = context.csi.stats(&wish.driver, &wish.handle).await;
        stats.map_err(|error| format!("driver {}: {error}", wish.driver))
    } else {
        let volumes = context.volumes.clone();
        let measure = move || {
            let stats = volumes.stats(&wish.driver, &VolumeHandle::new(wish.handle), wish.capacity_bytes);
            stats.map_err(|error| with_causes(&error))
        };
        tokio::task::spawn_blocking(measure).await.unwrap_or_else(|error| Err(error.to_string()))
    };
    let stats = match measured {
        Ok(stats) => stats,
        Err(message) => return End::failed(api::reason::NOT_MEASURED, message),
    };
    let usage = Usage {
        capacity_bytes: stats.capacity_bytes,
        used_bytes: stats.used_bytes,
        available_bytes: stats.available_bytes,
    };
    send(outgoing, Frame::Data(usage.encode_to_vec().into())).await;
    End::good()
}
