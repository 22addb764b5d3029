//! Removes the values of Secrets from the past. Deleting or changing a Secret must withdraw its value.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::HIDDEN;
use domain::State;
use domain::config::{Config, ConfigKind};
use domain::id::Key;
use domain::record::{Record, Store, StoreExt as _, Value};

/// Hides the values of all Secrets of a state.
pub fn hide_in_state(state: &mut State) {
    let secrets: Vec<_> = Store::Configs(ConfigKind::Secret).range(state, &Key::default()).collect();
    for Record { key, value } in secrets.into_iter().map(hidden) {
        if let Value::Config(kind, secret) = value {
            state.configs.insert((kind, key), secret);
        }
    }
}

/// Keeps the names of keys and annotations. Tools copy a whole manifest into an annotation, as `kubectl apply` does.
pub(crate) fn hidden(mut record: Record) -> Record {
    if let Value::Config(ConfigKind::Secret, secret) = &mut record.value {
        let Config { meta, spec } = Arc::make_mut(secret);
        let spec = Arc::make_mut(spec);
        for value in spec.data.values_mut().chain(spec.binary_data.values_mut()) {
            *value = HIDDEN.to_owned().into();
        }
        meta.annotations = meta.annotations.iter().map(|(name, _)| (name.clone(), HIDDEN.into())).collect();
    }
    record
}

/// The keys whose values differ between two versions of a Secret. Other objects have none.
pub(crate) fn changed_keys(versions: [Option<&Record>; 2]) -> Vec<String> {
    let [before, after] = versions.map(|record| match record.map(|record| &record.value) {
        Some(Value::Config(ConfigKind::Secret, secret)) => Some(&secret.spec.data),
        _ => None,
    });
    let keys: BTreeSet<_> = before.into_iter().chain(after).flat_map(|data| data.keys()).collect();
    let differs = |key: &_| before.and_then(|data| data.get(key)) != after.and_then(|data| data.get(key));
    keys.into_iter().filter(|key| differs(*key)).map(ToString::to_string).collect()
}
