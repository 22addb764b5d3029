//! Limits the texts and lists that agents report about their nodes and pods. Every server stores these reports, so a
//! node that reports nonsense would fill the memory of all servers. A registration beyond a limit is refused; a long
//! text about a pod is cut, because the rest of the report is still wanted.

use crate::command::Rejection;
use crate::csi::{DRIVERS_MAX, NodeDriver};
use crate::event::Registration;
use crate::id::{Name, NodeName, Uid};
use crate::object::{ContainerStatus, PodStatus};
use crate::spec::{Labels, Template};
use std::borrow::Cow;

/// The labels and the description of a node together.
const NODE_BYTES_MAX: usize = 256 << 10;
/// Each taint is compared with the tolerations of every pod.
const TAINTS_MAX: usize = 100;
/// The pods that an agent may have when it registers.
const RUNNING_MAX: usize = 100_000;
/// A reason is one word.
const REASON_BYTES_MAX: usize = 256;
/// A message is a sentence, perhaps with the output of a probe. Kubernetes has the same limit.
const MESSAGE_BYTES_MAX: usize = 4_096;
/// The termination messages of a pod's containers share this size equally, as in Kubernetes.
const EXIT_MESSAGES_BYTES_MAX: usize = 12 << 10;

/// Refuses a registration that is beyond a limit.
pub(super) fn check(node: &NodeName, registration: &Registration, running: &[Uid]) -> Result<(), Rejection> {
    let bytes = |labels: &Labels| -> usize {
        labels.iter().map(|(key, value)| key.as_str().len() + value.as_str().len()).sum()
    };
    let drivers = &registration.csi_drivers;
    let driver_bytes = |one: &NodeDriver| one.name.as_str().len() + one.node_id.as_str().len() + bytes(&one.topology);
    let counts = [
        (
            "labels",
            "bytes, its description included",
            bytes(&registration.labels) + bytes(&registration.info),
            NODE_BYTES_MAX,
        ),
        ("csiDrivers", "entries", drivers.len(), DRIVERS_MAX),
        ("csiDrivers", "bytes", drivers.iter().map(driver_bytes).sum(), NODE_BYTES_MAX),
        ("taints", "entries", registration.taints.len(), TAINTS_MAX),
        ("running", "pods", running.len(), RUNNING_MAX),
    ];
    match counts.into_iter().find(|(.., count, max)| max < count) {
        None => Ok(()),
        Some((field, unit, count, max)) => {
            let rule = format!("may have {max} {unit}, and has {count}");
            Err(Rejection::Invalid { kind: "node", name: node.to_string(), field, rule })
        }
    }
}

/// The status of a pod with this template, with all of its texts cut to their limits.
pub(super) fn shortened<'a>(status: &'a PodStatus, template: &Template) -> Cow<'a, PodStatus> {
    let exit_bytes_max = MESSAGE_BYTES_MAX.min(EXIT_MESSAGES_BYTES_MAX / template.every_container().count().max(1));
    let is_fine = |status: &ContainerStatus| {
        [&status.name, &status.runs, &status.reason].iter().all(|text| text.as_str().len() <= REASON_BYTES_MAX)
            && status.exit_message.as_str().len() <= exit_bytes_max
    };
    let all = || status.containers.iter().chain(&status.init_containers);
    let is_short = status.reason.as_str().len() <= REASON_BYTES_MAX
        && status.message.as_str().len() <= MESSAGE_BYTES_MAX
        && status.containers.len() <= template.containers.len()
        && status.init_containers.len() <= template.init_containers.len()
        && all().all(is_fine);
    if is_short {
        return Cow::Borrowed(status);
    }
    let mut short = status.clone();
    short.containers.truncate(template.containers.len());
    short.init_containers.truncate(template.init_containers.len());
    cut(&mut short.reason, REASON_BYTES_MAX);
    cut(&mut short.message, MESSAGE_BYTES_MAX);
    for container in short.containers.iter_mut().chain(&mut short.init_containers) {
        for text in [&mut container.name, &mut container.runs, &mut container.reason] {
            cut(text, REASON_BYTES_MAX);
        }
        cut(&mut container.exit_message, exit_bytes_max);
    }
    Cow::Owned(short)
}

fn cut(text: &mut Name, max: usize) {
    if max < text.as_str().len() {
        let end = (0..=max).rev().find(|end| text.as_str().is_char_boundary(*end)).unwrap_or_default();
        *text = text.as_str()[..end].into();
    }
}
