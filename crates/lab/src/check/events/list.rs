//! Each event of a check, with its name, its requirements and its script. To add one, define it here, and put it into [`ALL`].

use console::error::CliError;
use faults::Injection;
use faults::arguments::{Links, ProcessOrPod};
use runner::Ability;
use scenario::planned::PlannedStep;

use super::script::picked_pod;
use super::{Definition, Event, Length, requirements as needs};
use crate::check::scenario_builder::{NODE, REPLICA, main_pick};

/// The events that a user can choose, in the order of the table.
pub(super) const ALL: &[Event] = &[
    Event::CRASH_PRIMARY,
    Event::CRASH_REPLICA,
    Event::CRASH_ALL,
    Event::DELETE_POD,
    Event::DELETE_ALL,
    Event::ROLLING_RESTART,
    Event::DRAIN,
    Event::PAUSE_PRIMARY,
    Event::PARTITION_PRIMARY,
    Event::POWER_LOSS,
    Event::UPGRADE,
    Event::LOSE_PRIMARY_VOLUME,
    Event::LOSE_REPLICA_VOLUME,
    Event::LOSE_NODE,
    Event::START_CUT_OFF,
    Event::SCALE,
    Event::POWER_LOSS_ALL,
    Event::LAGGING_FAILOVER,
    Event::OPERATOR_DOWN,
    Event::OPERATOR_CRASH,
    Event::CRASH_STATES,
];

/// The values of the fields that an event leaves out.
const USUAL: Definition = Definition {
    name: "",
    title: "",
    is_thorough: false,
    ability: Some(Ability::Everything),
    requirements: &[],
    length: Length::Short,
    quick_runs: 1,
    hits_operator: false,
    reason_for_miss: None,
    script: |_| Box::pin(async { Err(CliError::refused("the event has no script")) }),
};

impl Event {
    /// Each installation begins with it. It has a row only if it does not pass.
    pub(in crate::check) const NO_FAULT: Self = Self(&Definition {
        name: "no-fault",
        title: "no fault",
        ability: None,
        script: |script| Box::pin(script.wait()),
        ..USUAL
    });

    pub(in crate::check) const CRASH_PRIMARY: Self = Self(&Definition {
        name: "crash-primary",
        title: "crash of {pod}",
        ability: Some(Ability::PodFaults),
        quick_runs: 2,
        script: |script| {
            let main = main_pick(script.target);
            Box::pin(script.hit(vec![main], vec![script.crash(picked_pod("", main))]))
        },
        ..USUAL
    });

    const CRASH_REPLICA: Self = Self(&Definition {
        name: "crash-replica",
        title: "crash of a replica",
        ability: Some(Ability::PodFaults),
        requirements: &[needs::SEVERAL_PODS, needs::ROLES, needs::SOME_REPLICA],
        script: |script| {
            Box::pin(script.hit(vec![main_pick(script.target), REPLICA], vec![script.crash(picked_pod("", REPLICA))]))
        },
        ..USUAL
    });

    pub(in crate::check) const CRASH_ALL: Self = Self(&Definition {
        name: "crash-all",
        title: "crash of all pods",
        ability: Some(Ability::PodFaults),
        requirements: &[needs::SEVERAL_PODS_OF_ANY_KIND],
        quick_runs: 2,
        script: |script| Box::pin(script.crash_all()),
        ..USUAL
    });

    pub(in crate::check) const DELETE_POD: Self = Self(&Definition {
        name: "delete-pod",
        title: "deletion of {pod}",
        ability: None,
        requirements: &[needs::CONTROLLER],
        script: |script| {
            let main = main_pick(script.target);
            Box::pin(script.hit(vec![main], vec![script.command(&format!("delete pod {{{main}}}"))]))
        },
        ..USUAL
    });

    const DELETE_ALL: Self = Self(&Definition {
        name: "delete-all",
        title: "deletion of all pods",
        ability: None,
        requirements: &[needs::SEVERAL_PODS_OF_ANY_KIND, needs::CONTROLLER],
        script: |script| Box::pin(script.delete_all()),
        ..USUAL
    });

    const ROLLING_RESTART: Self = Self(&Definition {
        name: "rolling-restart",
        title: "rolling restart",
        ability: None,
        requirements: &[needs::WORKLOAD_OR_OPERATOR, needs::ROLLING_UPDATE_OR_OPERATOR],
        length: Length::Long,
        reason_for_miss: Some("the restart has replaced no pod with data"),
        script: |script| match &script.target.operator {
            Some(operator) => Box::pin(script.restart_through(operator)),
            None => Box::pin(script.restart_workloads()),
        },
        ..USUAL
    });

    pub(in crate::check) const DRAIN: Self = Self(&Definition {
        name: "drain",
        title: "drain of a node",
        ability: Some(Ability::Drain),
        requirements: &[needs::CONTROLLER],
        reason_for_miss: Some("the drain has evicted no pod with data"),
        script: |script| {
            let steps = vec![script.drain(), PlannedStep::command(&format!("uncordon {{{NODE}}}"))];
            Box::pin(script.hit(vec![main_pick(script.target), NODE], steps))
        },
        ..USUAL
    });

    pub(in crate::check) const PAUSE_PRIMARY: Self = Self(&Definition {
        name: "pause-primary",
        title: "pause of {pod}",
        ability: Some(Ability::PodFaults),
        length: Length::UntilTakeover,
        script: |script| {
            Box::pin(script.until_takeover(|target, timing| Injection::Pause(ProcessOrPod { target, timing })))
        },
        ..USUAL
    });

    pub(in crate::check) const PARTITION_PRIMARY: Self = Self(&Definition {
        name: "partition-primary",
        title: "partition of {pod}",
        ability: Some(Ability::PodFaults),
        requirements: &[needs::SEVERAL_PODS, needs::POD_NETWORKS],
        length: Length::UntilTakeover,
        reason_for_miss: Some("the pod exchanges no packets with others"),
        script: |script| Box::pin(script.until_takeover(|pod, timing| Injection::Partition(Links::of(pod, timing)))),
        ..USUAL
    });

    pub(in crate::check) const POWER_LOSS: Self = Self(&Definition {
        name: "power-loss",
        title: "power loss of a node",
        requirements: &[needs::CONTROLLER, needs::VOLUMES_LOSE_POWER],
        quick_runs: 3,
        script: |script| {
            let main = main_pick(script.target);
            Box::pin(script.hit(vec![main], vec![script.power_loss(vec![picked_pod("node of ", main)], None)]))
        },
        ..USUAL
    });

    pub(in crate::check) const UPGRADE: Self = Self(&Definition {
        name: "upgrade",
        title: "upgrade",
        ability: None,
        reason_for_miss: Some("the upgrade has replaced no pod with data"),
        script: |script| Box::pin(script.upgrade()),
        ..USUAL
    });

    const LOSE_PRIMARY_VOLUME: Self = Self(&Definition {
        name: "lose-primary-volume",
        title: "loss of {pod}'s volume",
        ability: None,
        is_thorough: true,
        requirements: &[needs::COPY_OF_DATA, needs::SET_OR_OPERATOR, needs::CLAIMS_OF_PRIMARIES],
        script: |script| {
            let target = script.target;
            Box::pin(script.lose_volume(vec![main_pick(target)], target.claim_prefixes(target.victims())))
        },
        ..USUAL
    });

    const LOSE_REPLICA_VOLUME: Self = Self(&Definition {
        name: "lose-replica-volume",
        title: "loss of a replica's volume",
        ability: None,
        is_thorough: true,
        requirements: &[
            needs::SEVERAL_PODS,
            needs::ROLES,
            needs::SOME_REPLICA,
            needs::SET_OR_OPERATOR,
            needs::CLAIMS_OF_REPLICAS,
        ],
        script: |script| {
            let target = script.target;
            Box::pin(script.lose_volume(vec![main_pick(target), REPLICA], target.claim_prefixes(target.replicas())))
        },
        ..USUAL
    });

    pub(in crate::check) const LOSE_NODE: Self = Self(&Definition {
        name: "lose-node",
        title: "loss of a node",
        is_thorough: true,
        requirements: &[needs::CONTROLLER, needs::VOLUME_OR_OTHER_POD, needs::ANY_VOLUMES_LOSE_POWER],
        length: Length::UntilTakeover,
        script: |script| Box::pin(script.lose_node()),
        ..USUAL
    });

    const START_CUT_OFF: Self = Self(&Definition {
        name: "start-cut-off",
        title: "start while cut off",
        is_thorough: true,
        requirements: &[needs::SEVERAL_PODS, needs::SET, needs::POD_NETWORKS],
        length: Length::UntilTakeover,
        script: |script| Box::pin(script.start_cut_off()),
        ..USUAL
    });

    pub(in crate::check) const SCALE: Self = Self(&Definition {
        name: "scale",
        title: "scaling out and in",
        ability: None,
        is_thorough: true,
        requirements: &[needs::SEVERAL_PODS, needs::NO_SHARDS, needs::SCALE_SUBRESOURCE, needs::SET_OR_OPERATOR],
        reason_for_miss: Some("no further pod came and went; --nodes adds room for one"),
        script: |script| Box::pin(script.scale()),
        ..USUAL
    });

    const POWER_LOSS_ALL: Self = Self(&Definition {
        name: "power-loss-all",
        title: "power loss of all nodes",
        is_thorough: true,
        requirements: &[needs::SEVERAL_PODS_OF_ANY_KIND, needs::CONTROLLER, needs::VOLUMES_LOSE_POWER],
        quick_runs: 3,
        script: |script| Box::pin(script.lose_all_power()),
        ..USUAL
    });

    const LAGGING_FAILOVER: Self = Self(&Definition {
        name: "lagging-failover",
        title: "failover with a lagging replica",
        is_thorough: true,
        requirements: &[
            needs::SEVERAL_PODS,
            needs::ROLES,
            needs::SOME_REPLICA,
            needs::NO_SHARDS,
            needs::CONTROLLER,
            needs::POD_NETWORKS,
        ],
        length: Length::Long,
        script: |script| Box::pin(script.lagging_failover()),
        ..USUAL
    });

    const OPERATOR_DOWN: Self = Self(&Definition {
        name: "operator-down",
        title: "crash while the operator is down",
        ability: Some(Ability::PodFaults),
        is_thorough: true,
        requirements: &[needs::OPERATOR, needs::OPERATOR_IN_RELEASE],
        hits_operator: true,
        script: |script| Box::pin(script.crash_without_operator()),
        ..USUAL
    });

    const OPERATOR_CRASH: Self = Self(&Definition {
        name: "operator-crash",
        title: "operator's crash in a failover",
        is_thorough: true,
        requirements: &[
            needs::OPERATOR,
            needs::OPERATOR_IN_RELEASE,
            needs::SEVERAL_PODS,
            needs::ROLES,
            needs::SOME_REPLICA,
        ],
        length: Length::Long,
        hits_operator: true,
        reason_for_miss: Some("the operator took no part in the failover"),
        script: |script| Box::pin(script.crash_operator_in_failover()),
        ..USUAL
    });

    /// It comes after the others, in a cluster of its own.
    pub(in crate::check) const CRASH_STATES: Self = Self(&Definition {
        name: "crash-states",
        title: "states after a power loss",
        is_thorough: true,
        requirements: &[needs::SINGLE_POD, needs::FUSE_VOLUME, needs::CLIENT, needs::CONTROLLER],
        ..USUAL
    });

    /// The row of `--search`.
    pub(in crate::check) const SEARCH: Self =
        Self(&Definition { name: "search", title: "search for faults", is_thorough: true, ..USUAL });
}
