//! Tells the core when a container that waits for its image is worth another try, so that it need not wait out its back-off.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use agent_core::Input;
use domain::id::{Name, Uid};
use tokio::task::JoinSet;

use crate::node_context::NodeContext;

/// The reason of a container whose image is missing.
pub(super) const REASON_NO_IMAGE: &str = "ImageNotFound";
const LOOK_PAUSE: Duration = Duration::from_secs(1);

/// A task for each waiting container of a pod. They end when this is dropped.
#[derive(Debug, Default)]
pub(super) struct ImageWatches(BTreeMap<Name, JoinSet<()>>);

impl ImageWatches {
    /// Watches the store until it has the image.
    pub(super) fn begin(&mut self, context: &Arc<NodeContext>, uid: Uid, container: Name, image: Name) {
        let (context, name) = (Arc::clone(context), container.clone());
        let watch = async move {
            // The next start reports a store that cannot be read.
            while !context.images.find(image.as_str()).is_ok_and(|found| found.is_some()) {
                tokio::time::sleep(LOOK_PAUSE).await;
            }
            tracing::info!(pod = %uid, %container, %image, "the image has arrived");
            context.send_input(Input::ImageArrived { uid, container }).await;
        };
        self.0.insert(name, JoinSet::from_iter([watch]));
    }

    pub(super) fn end(&mut self, container: &Name) {
        self.0.remove(container);
    }
}
