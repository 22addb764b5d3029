//! The requests with which a volume is staged, published and enlarged for a pod.
//!
//! A volume without `ReadOnlyMany` is staged in its own mode, as in Kubernetes, and published read-only for a reader.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::agent::{AssignedPod, AssignedVolume};
use domain::config::Blob;
use domain::csi::CsiVolume;
use domain::id::Name;
use domain::spec::{AccessModes, Labels};

use super::CsiError;
use super::messages::{
    AccessMode, Capabilities, Capability, CapacityRange, Expand, Mode, MountVolume, Publish, Stage, Texts,
    VolumeCapability,
};
use super::uses::Use;
use crate::volume::GroupPolicy;

/// A volume that a pod is to have.
#[derive(Clone, Debug)]
pub(crate) struct Publication {
    pub(crate) pod: Arc<AssignedPod>,
    pub(crate) volume: AssignedVolume,
    pub(crate) group_policy: GroupPolicy,
    csi: Arc<CsiVolume>,
    pub(super) record: Use,
}

impl Publication {
    /// `None` if the volume has a built-in driver.
    pub(crate) fn new(pod: &Arc<AssignedPod>, volume: &AssignedVolume) -> Option<Self> {
        let csi = volume.csi.clone()?;
        let group_policy = GroupPolicy::OnRootMismatch;
        Some(Self { pod: Arc::clone(pod), volume: volume.clone(), group_policy, csi, record: Use::of(pod, volume) })
    }

    /// This publication on a node that has the volume for another use already. The mode of a staged volume cannot change.
    pub(super) fn beside(&self, other: &Use) -> Result<Self, CsiError> {
        if other.only_reads && !self.csi.is_read_only {
            return Err(CsiError::StagedForReading);
        }
        let mut joined = self.clone();
        joined.record.only_reads = other.only_reads;
        if other.only_reads {
            Arc::make_mut(&mut joined.csi).access = AccessModes { read_only_many: true, ..AccessModes::default() };
        }
        Ok(joined)
    }

    pub(super) fn stage(&self, driver: &Capabilities) -> Result<Stage, CsiError> {
        Ok(Stage {
            volume_id: self.record.handle.clone(),
            publish_context: texts(&self.csi.publish_context),
            staging_target_path: self.staging(driver),
            volume_capability: Some(self.capability(driver)),
            secrets: secrets(&self.csi.stage_secrets)?,
            volume_context: texts(&self.csi.attributes),
        })
    }

    pub(super) fn publish(&self, driver: &Capabilities) -> Result<Publish, CsiError> {
        let mut volume_context = texts(&self.csi.attributes);
        if self.csi.needs_pod_info {
            let info = [
                ("pod.name", self.pod.pod.name.as_str()),
                ("pod.namespace", self.pod.pod.namespace.as_str()),
                ("pod.uid", self.pod.uid_text.as_str()),
                ("serviceAccount.name", self.pod.template.account()),
                ("ephemeral", "false"),
            ];
            volume_context.extend(info.map(|(key, value)| (format!("csi.storage.k8s.io/{key}"), value.to_owned())));
        }
        Ok(Publish {
            volume_id: self.record.handle.clone(),
            publish_context: texts(&self.csi.publish_context),
            staging_target_path: self.staging(driver),
            target_path: self.record.target.clone(),
            volume_capability: Some(self.capability(driver)),
            readonly: self.csi.is_read_only,
            secrets: secrets(&self.csi.publish_secrets)?,
            volume_context,
        })
    }

    pub(super) fn expand(&self, driver: &Capabilities) -> Result<Expand, CsiError> {
        let required_bytes = self.volume.capacity_bytes.try_into().unwrap_or(i64::MAX);
        Ok(Expand {
            volume_id: self.record.handle.clone(),
            volume_path: self.record.target.clone(),
            capacity_range: Some(CapacityRange { required_bytes }),
            staging_target_path: self.staging(driver),
            volume_capability: Some(self.capability(driver)),
            secrets: secrets(&self.csi.expand_secrets)?,
        })
    }

    /// Whether the volume grows through this pod. A read-only mount cannot be enlarged.
    pub(super) fn grows(&self) -> bool {
        self.volume.is_growing && !self.csi.is_read_only
    }

    /// The group to which the agent gives the files of the volume.
    pub(super) fn group_of_files(&self, driver: &Capabilities) -> Option<u32> {
        if !self.csi.takes_fs_group || self.csi.is_read_only || driver.has(Capability::MountGroup) {
            return None;
        }
        self.pod.template.security.fs_group
    }

    fn staging(&self, driver: &Capabilities) -> String {
        if driver.has(Capability::Stage) { self.record.staging() } else { String::new() }
    }

    fn capability(&self, driver: &Capabilities) -> VolumeCapability {
        let volume_mount_group = match self.pod.template.security.fs_group {
            Some(group) if driver.has(Capability::MountGroup) => group.to_string(),
            Some(_) | None => String::new(),
        };
        let mount_flags = self.csi.mount_options.iter().map(Name::to_string).collect();
        let mode = mode(self.csi.access, driver.has(Capability::SingleNodeMultiWriter));
        VolumeCapability {
            mount: Some(MountVolume { fs_type: self.csi.fs_type.to_string(), mount_flags, volume_mount_group }),
            access_mode: Some(AccessMode { mode: mode as i32 }),
        }
    }
}

/// `counts_pods`: the driver tells one writer on a node from several.
const fn mode(access: AccessModes, counts_pods: bool) -> Mode {
    if access.read_write_many {
        Mode::MultiNodeMultiWriter
    } else if access.is_read_only() {
        Mode::MultiNodeReaderOnly
    } else if !counts_pods {
        Mode::SingleNodeWriter
    } else if access.read_write_once_pod {
        Mode::SingleNodeSingleWriter
    } else {
        Mode::SingleNodeMultiWriter
    }
}

fn texts(labels: &Labels) -> Texts {
    labels.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
}

fn secrets(data: &BTreeMap<Name, Blob>) -> Result<Texts, CsiError> {
    let entry = |(key, value): (&Name, &Blob)| match str::from_utf8(&value.0) {
        Ok(text) => Ok((key.to_string(), text.to_owned())),
        Err(_) => Err(CsiError::BinarySecret(key.clone())),
    };
    data.iter().map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_driver_receives_only_the_access_modes_that_it_knows() {
        let none = AccessModes::default();
        let once = AccessModes { read_write_once: true, ..none };
        for (access, older, newer) in [
            (once, Mode::SingleNodeWriter, Mode::SingleNodeMultiWriter),
            (AccessModes { read_write_once_pod: true, ..none }, Mode::SingleNodeWriter, Mode::SingleNodeSingleWriter),
            (AccessModes { read_only_many: true, ..none }, Mode::MultiNodeReaderOnly, Mode::MultiNodeReaderOnly),
            (AccessModes { read_write_many: true, ..once }, Mode::MultiNodeMultiWriter, Mode::MultiNodeMultiWriter),
        ] {
            assert_eq!([mode(access, false), mode(access, true)], [older, newer], "{access:?}");
        }
    }
}
