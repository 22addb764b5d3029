//! Makes the calls that mount and unmount a path, and gives the core the evidence by which it decides when a call has ended.

use std::io;

use agent_core::{CsiCall, CsiEvent, CsiResponse, Ledger, only_waiting_helps};
use container_runtime::mounts::has_mounts_from;
use domain::csi::MountCalls;
use domain::id::Name;
use tonic::Code;

use super::{Caller, CsiVolumes};
use crate::csi::messages::VolumeAtPath;
use crate::csi::socket::DriverProcess;
use crate::csi::uses::Use;
use crate::csi::{CsiError, blocking, on_machine};

/// The state of a staging path or a target path.
struct PathState {
    is_mounted: bool,
    /// The calls that may still mount it.
    open: Vec<MountCalls>,
}

impl CsiVolumes {
    /// Makes a call that mounts a path. The ledger has it before it is sent.
    pub(super) async fn call_mount(
        &self,
        driver: &Caller<'_>,
        record: &Use,
        method: &'static str,
        path: &str,
        request: impl prost::Message + 'static,
    ) -> Result<(), CsiError> {
        let call = CsiCall { method: method.into(), path: path.into(), process: driver.process.name() };
        {
            let _records = self.turns.lock_records(record).await;
            self.check_wanted(record)?;
            let is_mounted = self.observe(record, path).await?.is_mounted;
            self.calls
                .record(&record.storage(), vec![CsiEvent::MountBegins { call: call.clone(), is_mounted }])
                .await?;
        }
        let result = driver.change(method, request).await;
        let _records = self.turns.lock_records(record).await;
        let returned = CsiEvent::Returned { call, response: response(&result) };
        let open = self.calls.record(&record.storage(), vec![returned]).await?;
        if result.is_ok() && open.iter().any(|calls| calls.path.as_str() == path) {
            tracing::warn!(
                volume = record.volume,
                driver = record.driver,
                "an earlier {method} has had no response, so the volume can leave this node only after a restart of the driver"
            );
        }
        self.record_disks(record).await?;
        result
    }

    /// Makes a call that unmounts a path. Fails while an earlier call may still mount it.
    pub(super) async fn call_unmount(
        &self,
        driver: &Caller<'_>,
        record: &Use,
        method: &'static str,
        path: &str,
    ) -> Result<(), CsiError> {
        {
            let _records = self.turns.lock_records(record).await;
            let state = self.observe(record, path).await?;
            self.record_disks(record).await?;
            if state.open.iter().any(only_waiting_helps) {
                return Err(CsiError::StillMounting);
            }
        }
        let request = VolumeAtPath { volume_id: record.handle.clone(), path: path.to_owned() };
        let result = match driver.change(method, request).await {
            // A driver that has deleted the volume meanwhile will never unmount it, so the agent goes on to do that.
            Err(error) if error.has_code(Code::NotFound) => Ok(()),
            result => result,
        };
        let _records = self.turns.lock_records(record).await;
        let call = CsiCall { method: method.into(), path: path.into(), process: driver.process.name() };
        let returned = CsiEvent::Returned { call, response: response(&result) };
        let open = self.calls.record(&record.storage(), vec![returned]).await?;
        result?;
        if open.iter().all(|calls| calls.path.as_str() != path) {
            return Ok(());
        }
        // The core must know that the path is empty, to recognise the mount of that call.
        self.observe(record, path).await?;
        Err(CsiError::StillMounting)
    }

    /// Unmounts a path without the driver. Returns whether a call may still mount it. The caller has locked the records.
    pub(super) async fn force_unmount(&self, record: &Use, path: &str) -> Result<bool, CsiError> {
        let state = self.observe(record, path).await?;
        // A mount that has appeared just now stays, as evidence for the next attempt.
        if state.is_mounted || state.open.is_empty() {
            self.record_disks(record).await?;
            self.clear(path, 0).await?;
        }
        Ok(!state.open.is_empty())
    }

    /// Looks at the processes of the driver, and then at a path: a driver may mount just before it dies. The caller has locked the
    /// records, so no call begins or returns meanwhile.
    async fn observe(&self, record: &Use, path: &str) -> Result<PathState, CsiError> {
        let storage = record.storage();
        let mut events = Vec::new();
        for calls in self.calls.record(&storage, Vec::new()).await? {
            if !self.is_alive(record, &calls.process).await {
                events.push(CsiEvent::DriverEnded { process: calls.process });
            }
        }
        let on_machine = on_machine(&self.data_dir, path);
        let is_mounted = blocking("reading the mounts", move || has_mounts_from(&on_machine)).await?;
        events.push(CsiEvent::Observed { path: path.into(), is_mounted });
        let mut open = self.calls.record(&storage, events).await?;
        open.retain(|calls| calls.path.as_str() == path);
        Ok(PathState { is_mounted, open })
    }

    async fn is_alive(&self, record: &Use, process: &Name) -> bool {
        match DriverProcess::parse(process) {
            Some(process) => process.is_alive(self.drivers.socket(&record.driver).ok().as_ref()).await,
            // A newer version has written it. A restart of the node ends the call.
            None => true,
        }
    }

    /// Adds the calls to a ledger that an earlier release has noted in the records of the volumes.
    pub(crate) fn import_calls(&self, ledger: &mut Ledger) -> io::Result<()> {
        for record in self.uses.select(|_, _| true)? {
            let Some(socket) = record.mounting else { continue };
            let path = Name::new(&record.target);
            if ledger.csi_calls.iter().all(|calls| calls.path != path) {
                ledger.csi_calls.push(MountCalls {
                    storage: record.storage().into(),
                    path,
                    process: DriverProcess::from_socket(socket).name(),
                    lost_count: 1,
                    ..MountCalls::default()
                });
            }
        }
        Ok(())
    }
}

fn response(result: &Result<(), CsiError>) -> CsiResponse {
    match result {
        Ok(()) => CsiResponse::Success,
        Err(CsiError::TimedOut { .. } | CsiError::Disconnected { .. }) => CsiResponse::Lost,
        Err(CsiError::Failed { code: Code::Aborted, .. }) => CsiResponse::Aborted,
        // After these codes the kubelet, too, takes the state of the volume as uncertain.
        Err(CsiError::Failed {
            code: Code::Cancelled | Code::DeadlineExceeded | Code::ResourceExhausted | Code::Unavailable,
            ..
        }) => CsiResponse::Deferred,
        Err(CsiError::Failed { .. } | CsiError::Final(_)) => CsiResponse::Failure,
        // The call was not sent, which says nothing about earlier ones.
        Err(_) => CsiResponse::Deferred,
    }
}
