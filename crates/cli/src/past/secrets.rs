//! Removes the values of Secrets from a past state. Deleting or changing a Secret must withdraw its value.

use std::sync::Arc;

use domain::State;
use domain::config::{Config, ConfigKind};

/// The text in place of each value.
pub(crate) const HIDDEN: &str = "‹hidden›";

/// Keeps the names of keys and annotations. Tools copy a whole manifest into an annotation, as `kubectl apply` does.
pub(super) fn hide_values(state: &mut State) {
    let keys: Vec<_> = state.configs.keys().filter(|(kind, _)| *kind == ConfigKind::Secret).cloned().collect();
    for key in keys {
        let Some(Config { meta, spec }) = state.configs.get_mut(&key).map(Arc::make_mut) else { continue };
        let spec = Arc::make_mut(spec);
        for value in spec.data.values_mut().chain(spec.binary_data.values_mut()) {
            *value = HIDDEN.to_owned().into();
        }
        meta.annotations = meta.annotations.iter().map(|(name, _)| (name.clone(), HIDDEN.into())).collect();
    }
}
