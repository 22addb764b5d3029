//! Requests of clients while some servers still run an older version of the program.

use domain::event::Witness;
use domain::extra::TEMPLATE_META_SINCE;
use domain::id::{Name, RequestId};
use domain::spec::{PodOptions, SetSpec};
use domain::status::NOTED_SINCE;
use domain::workload::WorkloadSpec;
use domain::{Command, EventLevel, Rejection, Request, Requests, State};
use std::sync::Arc;

/// Older servers do not know the callers of requests, and would take the checksum in an id for a part of its name.
const CALLERS_SINCE: EventLevel = EventLevel(1);
/// Older servers accept `mountPropagation: HostToContainer`, and drop it.
const RECEIVING_MOUNTS_SINCE: EventLevel = EventLevel(4);
/// Older servers accept `fsGroupChangePolicy: OnRootMismatch`, and drop it.
const GROUP_POLICY_SINCE: EventLevel = EventLevel(5);

/// Removes the caller of a request and the checksum in its id, if some server does not know them. Its events are then recorded
/// without these.
pub(crate) fn forget_unknown_caller(level: EventLevel, request: &mut Request) {
    if level < CALLERS_SINCE {
        request.caller = Name::default();
        request.id = request.id.as_ref().map(|id| RequestId::new(id.name()));
    }
}

/// Removes the options of a template, as older servers do.
fn forget_options(command: &mut Command) {
    if let Command::ApplySet { spec: SetSpec { template, .. }, .. } | Command::ApplyPod { template, .. } = command {
        Arc::make_mut(template).options = PodOptions::default();
    }
}

/// Removes the options of a template that servers of this level accept, and drop. The level is below [`GROUP_POLICY_SINCE`].
fn forget_later_options(level: EventLevel, command: &mut Command) {
    if let Command::Put { commands, .. } = command {
        commands.iter_mut().for_each(|command| forget_later_options(level, command));
    } else if let Command::ApplySet { spec: SetSpec { template, .. }, .. }
    | Command::ApplyWorkload { spec: WorkloadSpec { template, .. }, .. }
    | Command::ApplyPod { template, .. } = command
    {
        let options = &mut Arc::make_mut(template).options;
        if level < RECEIVING_MOUNTS_SINCE {
            options.receiving_mounts.clear();
        }
        options.checks_only_root = false;
    }
}

/// The request in a form that every server knows. If some server does not know the port names of probes and hooks,
/// these names are removed: only people read them, and the port numbers stay. The same holds for the caller, and for
/// the options and the further metadata of templates.
///
/// # Errors
/// If some server does not know something else in it.
pub fn known_to_all(state: &State, mut request: Request) -> Result<Request, Rejection> {
    if state.event_level == EventLevel::NEWEST {
        return Ok(request);
    }
    forget_unknown_caller(state.event_level, &mut request);
    request.is_plain &= state.event_level >= Requests::PLAIN_SINCE;
    if let Command::ConfirmRestart { is_proven, .. } = &mut request.command {
        *is_proven &= state.event_level >= Witness::LEVEL;
    }
    if state.event_level < NOTED_SINCE {
        forget_options(&mut request.command);
    }
    if state.event_level < TEMPLATE_META_SINCE
        && let Command::ApplySet { spec, .. } = &mut request.command
    {
        spec.forget_template_meta();
    }
    if state.event_level < GROUP_POLICY_SINCE {
        forget_later_options(state.event_level, &mut request.command);
    }
    let needed = |request: &Request| codec::encode_with_level(request).1;
    if state.event_level < needed(&request)
        && let Command::ApplySet { spec, .. } = &mut request.command
    {
        let template = Arc::make_mut(&mut spec.template);
        template.forget_port_names();
        template.hash = codec::template_hash(template);
    }
    state.check_level(needed(&request)).map(|()| request)
}
