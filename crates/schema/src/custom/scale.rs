//! The subresource `scale` of a custom resource.

use super::{text, value_at};
use crate::normalize::Mismatch;
use serde_json::{Map, Value, json};

const METADATA: [&str; 5] = ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"];

/// The paths of the fields that a `Scale` shows.
#[derive(Clone, Debug)]
pub struct Scale {
    pub(crate) spec_replicas: String,
    pub(crate) status_replicas: String,
    pub(crate) selector: Option<String>,
}

impl Scale {
    pub(super) fn parse(scale: &Value) -> Self {
        Self {
            spec_replicas: text(&scale["specReplicasPath"]).to_owned(),
            status_replicas: text(&scale["statusReplicasPath"]).to_owned(),
            selector: scale["labelSelectorPath"].as_str().filter(|path| !path.is_empty()).map(str::to_owned),
        }
    }

    /// The wanted number of replicas. Kubernetes answers a GET of the scale of an object without it with 500.
    #[must_use]
    pub fn replicas(&self, object: &Value) -> Option<i64> {
        value_at(object, &self.spec_replicas).as_i64()
    }

    /// The `Scale` of `autoscaling/v1` for an object.
    #[must_use]
    pub fn read(&self, object: &Value) -> Value {
        let metadata = METADATA.into_iter().filter_map(|name| Some((name, object["metadata"].get(name)?.clone())));
        let current = value_at(object, &self.status_replicas).as_i64().unwrap_or(0);
        let mut scale = json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": metadata.collect::<Value>(),
            "spec": {}, "status": {"replicas": current}});
        if let Some(wanted) = self.replicas(object).filter(|wanted| *wanted != 0) {
            scale["spec"]["replicas"] = wanted.into();
        }
        let selector = self.selector.as_ref().map(|path| text(value_at(object, path)));
        if let Some(selector) = selector.filter(|selector| !selector.is_empty()) {
            scale["status"]["selector"] = selector.into();
        }
        scale
    }

    /// Sets the wanted number of replicas in a whole or partial object, and adds the objects on its path.
    ///
    /// # Errors
    /// If a value on that path is no object.
    pub fn write(&self, object: &mut Value, replicas: i64) -> Result<(), Mismatch> {
        let mut place = object;
        for name in self.spec_replicas.split('.').skip(1) {
            if place.is_null() {
                *place = Map::new().into();
            }
            let fields = place.as_object_mut().ok_or_else(|| Mismatch {
                path: self.spec_replicas.clone(),
                message: format!("expected an object around {name}"),
            })?;
            place = fields.entry(name).or_insert(Value::Null);
        }
        *place = replicas.into();
        Ok(())
    }
}
