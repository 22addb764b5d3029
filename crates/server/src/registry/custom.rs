//! Finds resources, also those that definitions add.

use super::Registry;
use api::ApiError;
use domain::State;
use resources::{Definitions, Resource};
use std::sync::Arc;
use tokio::time::Instant;

impl Registry {
    /// All resources of a state. It may take long.
    pub(crate) fn resources(&self, state: &State) -> Vec<Arc<Resource>> {
        self.definitions.all(state)
    }

    /// The custom resource that `find` finds. A write needs the present definition: a former one would drop its new fields.
    pub(crate) async fn custom(
        &self,
        is_for_write: bool,
        deadline: Instant,
        find: impl Fn(&Definitions, &State) -> Option<Arc<Resource>>,
    ) -> Result<Option<Arc<Resource>>, ApiError> {
        let find = |state: Arc<State>| find(&self.definitions, &state);
        match (!is_for_write).then(|| find(self.forward.core().state())).flatten() {
            None => Ok(find(self.forward.read(false, deadline).await?)),
            known => Ok(known),
        }
    }
}
