//! The settings of a driver, from its CSIDriver. They are read from the JSON, because releases have stored such objects without facts.

use super::DETACH_FENCES;
use crate::id::{Key, Name};
use crate::object_kind::StoredKind;
use crate::state::State;

/// A driver without a CSIDriver has the defaults of Kubernetes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DriverSettings {
    /// `attachRequired`.
    pub(crate) needs_attachment: bool,
    /// `podInfoOnMount`.
    pub(crate) needs_pod_info: bool,
    pub(crate) group_policy: GroupPolicy,
    /// Whether it has the annotation [`DETACH_FENCES`].
    pub(crate) detach_fences: bool,
}

/// `fsGroupPolicy`: the volumes whose files are given to the `fsGroup` of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupPolicy {
    None,
    File,
    ReadWriteOnceWithFsType,
}

impl State {
    pub(crate) fn driver_settings(&self, driver: &Name) -> DriverSettings {
        let stored = self.stored.get(&(StoredKind::CSIDriver, Key::cluster_wide(driver.as_str())));
        let body = stored.map(|stored| stored.body.json()).unwrap_or_default();
        let spec = &body["spec"];
        let assertion = stored.and_then(|stored| stored.meta.annotations.get(&DETACH_FENCES.into()));
        DriverSettings {
            needs_attachment: spec["attachRequired"] != false,
            needs_pod_info: spec["podInfoOnMount"] == true,
            group_policy: match spec["fsGroupPolicy"].as_str() {
                Some("None") => GroupPolicy::None,
                Some("File") => GroupPolicy::File,
                _ => GroupPolicy::ReadWriteOnceWithFsType,
            },
            detach_fences: assertion.is_some_and(|value| value.as_str() == "true"),
        }
    }
}
