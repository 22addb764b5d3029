//! When a call that mounts the volume of a CSI driver has ended. Until then the volume must not leave the node, because the call could
//! mount it beside its next node.
//!
//! A response ends its call. The response is *lost* if the agent restarts, the time limit passes, or the connection breaks. A driver
//! need not notice that, and need not keep other calls from overtaking, so neither time nor a successful unmount ends a lost call. Only
//! these do:
//!
//! * Its mount appears. A call mounts its path once.
//! * The driver responds to a method with `ABORTED`, which shows that it runs one call at a time, and that method later succeeds.
//! * The process of the driver ends.
//!
//! A new agent repeats the call for a pod that is still wanted, so the pod starts. If the first call stays open, the
//! agent logs a warning, and the pod's deletion waits until the driver's pod on that node is deleted.
//!
//! As in the kubelet, an unstage that outlives its agent may still hit the next pod of the same node, if the driver
//! lets calls overtake. It is not tracked, because only calls that mount can give a disk to two nodes.

use domain::csi::MountCalls;
use domain::id::Name;
use mutants::{Mutant, is_on};

/// A call that mounts or unmounts a path. The shell makes one at a time for each volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsiCall {
    /// The method of the node service.
    pub method: Name,
    /// The staging path, or the target path of a pod.
    pub path: Name,
    /// The process of the driver that receives it.
    pub process: Name,
}

/// The result of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CsiResponse {
    /// The driver has done it.
    Success,
    /// The driver has given up.
    Failure,
    /// The driver is busy with another call for the volume.
    Aborted,
    /// An error after which the driver may go on working. The driver knows of that work, so its next final response is believed.
    Deferred,
    /// No response has arrived.
    Lost,
}

/// A fact about the calls for one volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CsiEvent {
    /// A call that mounts is about to be sent. `is_mounted` is the present state of its path.
    MountBegins { call: CsiCall, is_mounted: bool },
    /// The agent has stopped waiting for that call, or for one that unmounts.
    Returned { call: CsiCall, response: CsiResponse },
    /// The shell has looked for mounts at and below a path.
    Observed { path: Name, is_mounted: bool },
    /// A process of the driver has ended.
    DriverEnded { process: Name },
}

/// Whether another call that unmounts the path is useless: the driver has accepted one, and there is no mount. It might even remove
/// the mount of a lost call before the agent has seen it.
#[must_use]
pub const fn only_waiting_helps(calls: &MountCalls) -> bool {
    calls.is_undone && calls.was_unmounted
}

/// Marks the running calls of a former agent as lost.
pub(crate) fn lose_running(open: &mut Vec<MountCalls>) {
    for calls in open.iter_mut() {
        if std::mem::take(&mut calls.is_running) && !is_on(Mutant::CsiCallForgotten) {
            calls.lost_count = calls.lost_count.saturating_add(1);
        }
    }
    open.retain(is_open);
}

/// Updates the open calls of a node. They have at most one entry for each path and process.
pub(crate) fn apply(open: &mut Vec<MountCalls>, storage: &Name, event: &CsiEvent) {
    match event {
        CsiEvent::MountBegins { call, is_mounted } => begin(open, storage, call, *is_mounted),
        CsiEvent::Returned { call, response } => {
            for calls in open.iter_mut().filter(|calls| calls.storage == *storage && calls.process == call.process) {
                on_returned(calls, call, *response);
            }
        }
        CsiEvent::Observed { path, is_mounted } => {
            let mut at_path: Vec<_> = open.iter_mut().filter(|calls| calls.path == *path).collect();
            // With calls in two processes, a mount does not show which one has made it.
            if let [calls] = at_path.as_mut_slice() {
                on_observed(calls, *is_mounted);
            }
        }
        CsiEvent::DriverEnded { process } => {
            open.retain(|calls| calls.storage != *storage || calls.process != *process)
        }
    }
    open.retain(is_open);
}

const fn is_open(calls: &MountCalls) -> bool {
    calls.is_running || calls.lost_count > 0 || calls.is_deferred
}

fn begin(open: &mut Vec<MountCalls>, storage: &Name, call: &CsiCall, is_mounted: bool) {
    if !open.iter().any(|calls| calls.path == call.path && calls.process == call.process) {
        open.push(MountCalls {
            storage: storage.clone(),
            path: call.path.clone(),
            process: call.process.clone(),
            ..MountCalls::default()
        });
    }
    let is_only_process = open.iter().filter(|calls| calls.path == call.path).count() == 1;
    for calls in open.iter_mut().filter(|calls| calls.path == call.path) {
        calls.is_running |= calls.process == call.process;
        calls.was_unmounted = is_only_process && !is_mounted;
        calls.is_undone = false;
    }
}

fn on_returned(calls: &mut MountCalls, call: &CsiCall, response: CsiResponse) {
    if response == CsiResponse::Aborted {
        calls.aborted_method = call.method.clone();
    } else if response == CsiResponse::Success && calls.aborted_method == call.method {
        calls.lost_count = 0;
        calls.is_deferred = false;
    }
    if calls.path != call.path {
        return;
    }
    if std::mem::take(&mut calls.is_running) {
        on_mount_returned(calls, response);
    } else if response == CsiResponse::Success {
        calls.is_deferred = false;
        calls.is_undone = true;
        if calls.lost_count > 0 && is_on(Mutant::CsiUnmountEndsLostCall) {
            calls.lost_count = 0;
        }
    }
}

fn on_mount_returned(calls: &mut MountCalls, response: CsiResponse) {
    match response {
        CsiResponse::Lost => calls.lost_count = calls.lost_count.saturating_add(1),
        // A lost call explains why the driver is busy.
        CsiResponse::Aborted => calls.is_deferred |= calls.lost_count == 0,
        CsiResponse::Success | CsiResponse::Failure | CsiResponse::Deferred => {
            calls.is_deferred = response == CsiResponse::Deferred;
            // This call may have made the mount.
            calls.was_unmounted = false;
        }
    }
}

fn on_observed(calls: &mut MountCalls, is_mounted: bool) {
    if calls.is_running {
        return;
    }
    if is_mounted {
        if calls.was_unmounted && !calls.is_deferred {
            calls.lost_count = calls.lost_count.saturating_sub(1);
        }
        calls.is_undone = false;
    }
    calls.was_unmounted = !is_mounted;
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn call(method: &str, path: &str, process: &str) -> CsiCall {
        CsiCall { method: method.into(), path: path.into(), process: process.into() }
    }

    fn note(open: &mut Vec<MountCalls>, event: &CsiEvent) {
        apply(open, &"disk".into(), event);
    }

    /// Whether a call is open after these steps. `METHOD:RESPONSE` is a whole call, and `stage` only begins one.
    fn is_open_after(steps: &str) -> bool {
        let mut open = Vec::new();
        let mut is_mounted = false;
        let mut process = "first";
        for step in steps.split(' ') {
            let (word, response) = step.split_once(':').unwrap_or((step, ""));
            let call = call(word, if word == "unpublish" { "/target" } else { "/staging" }, process);
            match word {
                "stage" => note(&mut open, &CsiEvent::MountBegins { call: call.clone(), is_mounted }),
                "restart" => lose_running(&mut open),
                "mounted" | "unmounted" => {
                    is_mounted = word == "mounted";
                    note(&mut open, &CsiEvent::Observed { path: "/staging".into(), is_mounted });
                }
                "second-driver" => process = "second",
                "first-ends" => note(&mut open, &CsiEvent::DriverEnded { process: "first".into() }),
                "second-ends" => note(&mut open, &CsiEvent::DriverEnded { process: "second".into() }),
                _ => assert!(matches!(word, "unstage" | "unpublish"), "{word}"),
            }
            let response = match response {
                "" => continue,
                "ok" => CsiResponse::Success,
                "failed" => CsiResponse::Failure,
                "aborted" => CsiResponse::Aborted,
                "deferred" => CsiResponse::Deferred,
                "lost" => CsiResponse::Lost,
                other => panic!("{other}"),
            };
            note(&mut open, &CsiEvent::Returned { call, response });
        }
        !open.is_empty()
    }

    #[test]
    fn evidence_ends_a_call() {
        for steps in [
            "stage:ok",
            "stage:failed",
            "stage:deferred stage:ok",
            "stage:deferred unstage:ok",
            "stage:aborted unstage:ok",
            "stage restart mounted",
            "stage:lost unstage:ok unmounted mounted",
            "stage restart stage:aborted mounted",
            "stage restart stage:aborted stage:ok",
            "stage restart unpublish:aborted unpublish:ok",
            "stage restart first-ends",
            "stage:lost stage:lost mounted unstage:ok unmounted mounted",
            "stage restart stage:ok mounted unstage:ok unmounted mounted",
        ] {
            assert!(!is_open_after(steps), "{steps}");
        }
    }

    #[test]
    fn a_call_stays_open_without_evidence() {
        for steps in [
            "stage",
            "stage mounted",
            "stage:deferred",
            "stage:deferred unstage:failed",
            "stage restart unpublish:ok unstage:ok",
            "stage:lost unstage:ok unmounted",
            "stage restart stage:ok mounted unstage:ok",
            "stage restart stage:failed mounted",
            "stage restart stage:deferred unmounted mounted unstage:ok",
            "stage restart stage:aborted unstage:ok",
            "stage restart unstage:aborted unstage:failed",
            "stage:lost stage:lost mounted mounted",
            "mounted stage restart mounted",
            "stage restart second-driver unstage:aborted unstage:ok",
            "stage restart second-driver stage:lost mounted second-ends mounted",
        ] {
            assert!(is_open_after(steps), "{steps}");
        }
    }

    proptest! {
        /// The model is a driver that starts any call at once, and finishes the lost ones at any time.
        #[test]
        fn no_call_runs_in_the_driver_while_none_is_open(steps in prop::collection::vec(0..7_u8, 0..40)) {
            let mut open = Vec::new();
            let mut running = 0_u32;
            let mut is_mounted = false;
            let stage = call("stage", "/staging", "first");
            for step in steps {
                match step {
                    0 | 1 => {
                        note(&mut open, &CsiEvent::MountBegins { call: stage.clone(), is_mounted });
                        if step == 0 {
                            running += 1;
                            lose_running(&mut open);
                        } else {
                            is_mounted = true;
                            note(&mut open, &CsiEvent::Returned { call: stage.clone(), response: CsiResponse::Success });
                        }
                    }
                    2 | 3 if running > 0 => {
                        running -= 1;
                        is_mounted |= step == 2;
                    }
                    4 => {
                        is_mounted = false;
                        let call = call("unstage", "/staging", "first");
                        note(&mut open, &CsiEvent::Returned { call, response: CsiResponse::Success });
                    }
                    _ => note(&mut open, &CsiEvent::Observed { path: "/staging".into(), is_mounted }),
                }
                prop_assert!(open.iter().map(|calls| calls.lost_count).sum::<u32>() >= running);
            }
        }
    }
}
