//! The numbers of all stored fields. New numbers may be added; an existing number never gets another meaning. `since 1`
//! marks what is written only once every server knows the events of level 1 (`domain::EventLevel`).

use super::table::{plain_enums, record, shared, variants};
use super::wire::{Decoder, Encoder, Field, Value};
use super::{CodecError, Record, Variants};
use domain::access::{Access, Authority, Role, Token};
use domain::address::AddressRange;
use domain::affinity::{NodeTerm, Operator, PodTerm, Requirement};
use domain::agent::{
    AssignedConfig, AssignedPod, AssignedVolume, Assignment, AssignmentChange, FromAgent, LedgerChange, ToAgent,
    VolumeRemoval,
};
use domain::api_access::ApiAccess;
use domain::command::{Command, PodReport, Request, VolumeSize};
use domain::config::{Config, ConfigKind, ConfigRef, ConfigSpec};
use domain::cron::{Concurrency, CronSpec, Schedule};
use domain::csi::{CsiVolume, MountCalls, NodeDriver, VolumeWait};
use domain::event::{Batch, Event, Registration, RemovalCause, Witness};
use domain::extra::{Details, Extra, Owner, Propagation, TemplateMeta};
use domain::facts::{Backend, Backends, Facts};
use domain::id::Key;
use domain::job::{IndexRange, JobSpec, Run, Step, Verdict};
use domain::names::{Endpoint, NamedPod, NamedService, NamesUpdate};
use domain::network_policy::{Isolation, Permit, Ports, Span};
use domain::notice::PodNotice;
use domain::object::{
    Attachment, Binding, Budget, Claim, Class, ContainerStatus, Deletion, Growth, Hold, LeftBehind, Meta, Namespace,
    Node, Phase, Pod, PodClaim, PodEnd, PodStatus, Server, Service, Set, Shutdown, Silence, Stall, Stored,
    TemplateRevision, Unplaced, Unreachable, Volume, VolumePhase, WrittenVolume,
};
use domain::places::Place;
use domain::profile::Rules;
use domain::roll_call::{Inventory, Memory, Past, RollCall, Seen};
use domain::security::{ContainerSecurity, PodSecurity, Sysctl};
use domain::spec::{
    AccessModes, Amount, AntiAffinity, BudgetBound, BudgetSpec, ClaimRetention, ClaimSpec, ClaimTemplate, ClassSpec,
    Container, EnvFrom, EnvValue, EnvVar, Exposure, FieldFile, Header, Hook, HostAlias, HttpOptions, KeyFile,
    LocalSource, LocalVolume, Mount, NamedClaim, PodManagement, PodOptions, Port, Probe, ProbeAction, Projection,
    Reclaim, Resources, RestartPolicy, Retention, ServicePort, ServiceSpec, SetSpec, Taint, TargetPort, Template,
    Toleration, UpdateStrategy, VolumeSpec,
};
use domain::status::{
    ActiveJob, ClaimStatus, DaemonSetStatus, FormerCopy, JobStatus, Noted, PodSurroundings, Progress, Remains,
    SetStatus, Status, WorkloadStatus,
};
use domain::storage_client::{Blocked, FormerClient, MountReport, StorageClient};
use domain::workload::{Rolling, Rollout, Workload, WorkloadKind, WorkloadSpec};
use domain::{AppliedBatch, AppliedRequest, BudgetState};
use prost::encoding::WireType;

record! {
    Key { 1: namespace, 2: name }
    Batch { 1: base, 2: at_ms, 3: actor, 4: request, 5: events, 6: planned, 7: caller since 1, 8: begins_term since 1, 9: is_plain since 6 }
    AppliedRequest { 1: id, 2: revision, 3: at_ms }
    AppliedBatch { 1: batch, 2: revision, 3: cluster, 4: subjects, 5: log_bytes }
    Request { 1: actor, 2: id, 3: expected, 4: command, 5: caller since 1, 6: is_plain since 6 }
    Registration {
        1: boot_id, 2: machine_id, 3: capacity, 4: pods_max, 5: labels, 6: taints, 7: info, 8: leftovers,
        // Field 9 was a list of the boots that had ended, oldest first. If a list is decoded, its last element is used.
        9: former_boot, 10: pod_range, 11: directory_id since 1, 12: memory since 1,
        13: csi_drivers since 4,
    }
    NodeDriver { 1: name, 2: node_id, 3: topology, 4: volumes_max }
    PodReport {
        1: pod, 2: uid, 3: status, 4: has_volumes, 5: is_gone, 6: grown, 7: is_released since 2,
        8: mounts since 2, 9: unmounted since 2, 10: notices since 5,
    }
    MountReport { 1: volume, 2: client, 3: fenced, 4: unblocked }
    Blocked { 1: address, 2: until }
    VolumeSize { 1: volume, 2: size_bytes }
    Memory { 1: seen, 2: incarnation, 3: inventory }
    Seen { 1: revision, 2: at_ms, 3: joins }
    Inventory { 1: pods, 2: fences }
}

variants! {
    Event {
        1: ClusterFormed { 1: cluster },
        2: EventLevelRaised { 1: level, 2: version } since 1,
        3: AuthorityAdded { 1: fingerprint, 2: pem } since 1,
        4: AuthorityRemoved { 1: fingerprint } since 1,
        5: TokenCreated { 1: token, 2: role, 3: expires_at_ms } since 1,
        6: TokenRevoked { 1: token } since 1,
        7: TokenUsed { 1: token } since 1,
        8: TokenForgotten { 1: token } since 1,
        9: TokensRequired since 1,

        10: SetCreated { 1: set, 2: labels, 3: annotations, 4: spec },
        11: SetUpdated { 1: set, 2: labels, 3: annotations, 4: spec },
        12: SetScaled { 1: set, 2: replicas },
        13: SetRemoved { 1: set },
        14: RevisionTargeted { 1: set, 2: revision, 3: number, 4: is_collision },
        15: RolloutCompleted { 1: set, 2: revision },
        16: RevisionForgotten { 1: set, 2: revision },
        22: RevisionOrphaned { 1: set, 2: revision } since 6,
        23: RevisionAdopted { 1: set, 2: revision, 3: number } since 6,

        30: PodCreated { 1: set, 2: ordinal, 3: revision, 4: claims },
        31: PodBound { 1: pod, 2: node, 3: address },
        32: PodUnplaced { 1: pod, 2: why },
        33: PodReported { 1: pod, 2: uid, 3: status },
        34: PodBecameAvailable { 1: pod, 2: uid },
        35: PodDeletionRequested { 1: pod, 2: uid, 3: grace_ms, 4: is_forced },
        36: PodRemoved { 1: pod, 2: uid, 3: cause },
        37: PodHeld { 1: pod, 2: uid, 3: node, 4: heard_at_ms },
        38: PodResumed { 1: pod, 2: uid },
        39: PodOrphaned { 1: pod, 2: uid },
        40: PodAdopted { 1: pod, 2: uid, 3: owner, 4: revision },
        41: PodBecameUnavailable { 1: pod, 2: uid },
        42: PodMarked { 1: pod, 2: uid, 3: labels, 4: annotations },
        43: PodFinalizersChanged { 1: pod, 2: uid, 3: finalizers },
        44: PodEnded { 1: pod, 2: uid, 3: cause },
        45: BarePodCreated { 1: pod, 2: template } since 1,
        46: OwnedPodCreated { 1: pod, 2: owner } since 2,
        47: PodDiscounted { 1: pod, 2: uid } since 2,
        48: JobPodCreated { 1: pod, 2: job, 3: index } since 2,
        49: DaemonPodCreated { 1: pod, 2: owner, 3: node, 4: revision } since 2,
        50: PodDismissed { 1: pod, 2: uid } since 2,
        51: PodReleased { 1: pod, 2: uid } since 2,
        52: PodGatesChanged { 1: pod, 2: uid, 3: open } since 4,
        53: PodTolerationsChanged { 1: pod, 2: uid, 3: tolerations, 4: kept, 5: spelling } since 4,
        54: PodPlaceKept { 1: pod, 2: uid } since 5,
        55: PodPlaceTaken { 1: pod, 2: uid, 3: predecessor } since 5,
        56: PodNoticed { 1: pod, 2: uid, 3: notice } since 5,

        60: ClaimCreated { 1: claim, 2: labels, 3: spec, 4: annotations },
        61: ClaimBound { 1: claim, 2: volume },
        62: ClaimDeletionRequested { 1: claim },
        63: ClaimRemoved { 1: claim },
        64: ClaimLost { 1: claim },
        65: ClaimUpdated { 1: claim, 2: labels, 3: annotations, 4: spec },
        66: ClaimFinalizersChanged { 1: claim, 2: finalizers },

        70: VolumeCreated { 1: volume, 2: labels, 3: spec, 4: annotations },
        71: VolumeReleased { 1: volume },
        72: VolumeDeletionRequested { 1: volume },
        73: VolumeRemoved { 1: volume },
        74: AttachmentRequested { 1: volume, 2: node, 3: fence },
        75: VolumeAttached { 1: volume, 2: node, 3: fence },
        76: AttachmentReleased { 1: volume, 2: node, 3: fence, 4: cause },
        77: VolumeUpdated { 1: volume, 2: labels, 3: annotations, 4: spec },
        78: VolumeGrowthBegan { 1: volume, 2: from_bytes },
        79: VolumeGrown { 1: volume },
        85: VolumeStorageKept { 1: volume, 2: fence } since 1,

        90: ClassApplied { 1: class, 2: spec, 3: labels, 4: annotations },
        91: ClassRemoved { 1: class },
        92: ServiceApplied { 1: service, 2: labels, 3: annotations, 4: spec, 5: address },
        93: ServiceRemoved { 1: service },
        94: BudgetApplied { 1: budget, 2: labels, 3: annotations, 4: spec },
        95: BudgetRemoved { 1: budget },
        96: ConfigApplied { 1: kind, 2: config, 3: labels, 4: annotations, 5: spec },
        97: ConfigRemoved { 1: kind, 2: config },
        98: NamespaceCreated { 1: namespace } since 2,
        99: StatusNoted { 1: object, 2: status } since 2,

        100: NodeRegistered { 1: node, 2: incarnation, 3: registration },
        101: NodeUpdated { 1: node, 2: registration },
        102: NodeUnreachable { 1: node, 2: heard_at_ms },
        103: NodeReturned { 1: node, 2: leftovers },
        104: LeftoversEnded { 1: node, 2: ended },
        105: NodeCordoned { 1: node },
        106: NodeUncordoned { 1: node },
        107: NodeRemoved { 1: node },
        108: NodeMarked { 1: node, 2: labels, 3: annotations },
        109: NodeShutdownBegan { 1: node, 2: grace_ms },
        110: NodeShutdownEnded { 1: node },
        111: RollCallBegan { 1: since } since 1,
        112: NodeAnswered { 1: node, 2: joins } since 1,
        113: RollCallEnded { 1: is_asserted } since 1,
        114: NodeTainted { 1: node, 2: taints } since 2,
        115: NodeStalled { 1: node } since 5,
        116: NodeStallEnded { 1: node } since 5,
        117: NodeSilent { 1: node } since 6,
        118: NodeSilenceEnded { 1: node } since 6,

        120: ServersFounded { 1: servers },
        121: ServerAdded { 1: server, 2: address },
        122: ServerPromoted { 1: server },
        123: ServerAddressed { 1: server, 2: address },
        124: ServerRemoved { 1: server },
        140: ServerNamed { 1: server, 2: name } since 1,
        141: ClusterIdentified { 1: identity } since 1,
        142: RulesChanged { 1: rules } since 5,

        150: OwnersChanged { 1: kind, 2: object, 3: owners } since 2,
        151: FinalizersChanged { 1: kind, 2: object, 3: finalizers } since 2,
        152: DeletionRequested { 1: kind, 2: object } since 2,
        153: DetailsChanged { 1: kind, 2: object, 3: details } since 2,
        160: NamespaceApplied { 1: namespace, 2: labels, 3: annotations } since 2,
        161: NamespaceRemoved { 1: namespace } since 2,
        162: AccountCreated { 1: namespace } since 2,
        163: StoredApplied { 1: kind, 2: object, 3: labels, 4: annotations, 5: body, 6: status, 7: facts } since 2,
        164: StoredRemoved { 1: kind, 2: object } since 2,
        165: BuiltInApplied { 1: kind, 2: object } since 2,
        170: WorkloadApplied { 1: kind, 2: workload, 3: labels, 4: annotations, 5: spec } since 2,
        171: WorkloadAnnotated { 1: kind, 2: workload, 3: annotations } since 2,
        172: ReplicaSetScaled { 1: set, 2: replicas, 3: desired, 4: total_max, 5: deployment, 6: deployment_uid } since 2,
        173: WorkloadRemoved { 1: kind, 2: workload } since 2,
        174: RunAdvanced { 1: kind, 2: workload, 3: step } since 2,
        180: ClientMounted { 1: volume, 2: node, 3: address } since 2,
        181: ClientFenced { 1: volume, 2: address, 3: until } since 2,
        182: ClientEnded { 1: volume, 2: address } since 2,
        183: ClientRemoved { 1: volume, 2: address } since 2,
        184: ClientGivenUp { 1: volume, 2: address } since 2,
    }

    Step {
        1: Started,
        2: Suspended,
        3: PodSucceeded { 1: pod, 2: uid, 3: index },
        4: PodFailed { 1: pod, 2: uid },
        5: BackOffEnded,
        6: Decided { 1: verdict },
        7: Finished { 1: verdict },
        8: Scheduled { 1: at_ms },
        9: Skipped { 1: at_ms },
        10: JobCompleted,
    }

    PodNotice {
        1: SignalIgnored { 1: container, 2: signal, 3: grace_ms, 4: has_waited },
        2: GraceExceeded { 1: container, 2: grace_ms },
        3: ModeChanged { 1: path, 2: before, 3: after },
        4: VolumeCovered { 1: container, 2: path },
    }

    RemovalCause {
        1: Stopped,
        2: NeverPlaced,
        3: ForceDeleted,
        4: NodeRemoved,
        5: NodeRestarted { 1: old, 2: new, 3: witness since 6 },
    }

    Command {
        1: FormCluster { 1: cluster },

        10: ApplySet { 1: set, 2: labels, 3: annotations, 4: spec },
        11: ScaleSet { 1: set, 2: replicas, 3: current, 4: force_unready },
        12: DeleteSet { 1: set, 2: orphan },
        13: UndoRollout { 1: set, 2: to },
        14: PauseRollout { 1: set, 2: is_paused },
        20: DeletePod { 1: pod, 2: grace_ms, 3: force, 4: uid },
        21: EvictPod { 1: pod, 2: grace_ms, 3: uid },
        22: MarkPod { 1: pod, 2: labels, 3: annotations, 4: finalizers },
        23: ApplyPod { 1: pod, 2: template } since 1,
        24: SetGates { 1: pod, 2: open } since 4,
        25: SetTolerations { 1: pod, 2: tolerations, 3: kept, 4: spelling } since 4,

        30: ApplyClaim { 1: claim, 2: labels, 3: spec, 4: annotations, 5: finalizers },
        31: DeleteClaim { 1: claim },
        32: ApplyVolume { 1: volume, 2: labels, 3: spec, 4: annotations, 5: drops_claim since 1 },
        33: DeleteVolume { 1: volume },
        34: ApplyClass { 1: class, 2: spec, 3: labels, 4: annotations },
        35: DeleteClass { 1: class },
        40: ApplyService { 1: service, 2: labels, 3: annotations, 4: spec, 5: address },
        41: DeleteService { 1: service },
        42: ApplyBudget { 1: budget, 2: labels, 3: annotations, 4: spec },
        43: DeleteBudget { 1: budget },
        44: ApplyConfig { 1: kind, 2: config, 3: labels, 4: annotations, 5: spec },
        45: DeleteConfig { 1: kind, 2: config },

        50: CordonNode { 1: node },
        51: UncordonNode { 1: node },
        52: RemoveNode { 1: node },
        53: MarkNode { 1: node, 2: labels, 3: annotations },
        54: ConfirmRestart { 1: node, 2: ended_boot, 3: new_boot, 4: is_proven since 6 } since 1,
        55: TaintNode { 1: node, 2: taints } since 2,
        60: RegisterNode { 1: node, 2: registration, 3: running },
        61: Report { 1: node, 2: incarnation, 3: reports, 4: ended, 5: removed_volumes },
        62: NoteSilence { 1: node, 2: incarnation, 3: heard_at_ms },
        63: PassTime,
        64: NoteShutdown { 1: node, 2: incarnation, 3: grace_ms },
        65: BeginRollCall { 1: since } since 1,
        66: EndRollCall since 1,
        67: NoteStall { 1: node, 2: incarnation, 3: is_stalled } since 5,
        68: NoteLapse { 1: node, 2: incarnation, 3: is_silent } since 6,

        70: FoundServers { 1: servers },
        71: AddServer { 1: server, 2: address },
        72: PromoteServer { 1: server },
        73: AddressServer { 1: server, 2: address },
        74: RemoveServer { 1: server },
        75: RaiseEventLevel { 1: level } since 1,

        80: AddAuthority { 1: fingerprint, 2: pem } since 1,
        81: RemoveAuthority { 1: fingerprint } since 1,
        82: CreateToken { 1: token, 2: role, 3: expires_at_ms } since 1,
        83: RevokeToken { 1: token, 2: by since 2 } since 1,
        84: UseToken { 1: token, 2: number } since 1,
        85: RequireTokens since 1,

        100: NameServer { 1: server, 2: name } since 1,
        101: IdentifyCluster { 1: identity } since 1,
        102: SetRules { 1: rules } since 5,

        110: Put { 1: kind, 2: object, 3: commands } since 2,
        111: Delete { 1: kind, 2: object, 3: propagation, 4: grace_ms, 5: force } since 2,
        112: SetOwners { 1: kind, 2: object, 3: owners } since 2,
        113: SetFinalizers { 1: kind, 2: object, 3: finalizers } since 2,
        114: SetDetails { 1: kind, 2: object, 3: details } since 2,
        115: ApplyNamespace { 1: namespace, 2: labels, 3: annotations } since 2,
        116: ApplyStored { 1: kind, 2: object, 3: labels, 4: annotations, 5: body, 6: status, 7: facts } since 2,
        117: ApplyWorkload { 1: kind, 2: workload, 3: labels, 4: annotations, 5: spec } since 2,

        130: ConfirmGrowth { 1: claim, 2: size_bytes } since 4,
    }

    FromAgent {
        1: Register { 1: node, 2: registration, 3: running, 4: takes_changes },
        2: Heartbeat { 1: sent_at_ms, 2: shutdown_within_ms, 3: looks_for_leader },
        3: Report { 1: number, 2: incarnation, 3: pods, 4: ended, 5: removed_volumes },
    }

    ToAgent {
        1: Registered { 1: incarnation },
        2: HeartbeatAcked { 1: sent_at_ms, 2: seen, 3: heartbeat_ms },
        3: ReportAcked { 1: number },
        4: Assign(1: assignment),
        5: Redirect { 1: leader },
        6: Refused { 1: reason },
        7: KnownIn { 1: boot_id },
        8: Change(1: change),
        9: RollCall,
    }

    UpdateStrategy { 1: RollingUpdate { 1: partition, 2: max_unavailable }, 2: OnDelete }
    Amount { 1: Count(1: count), 2: Percent(1: percent) }
    BudgetBound { 1: MinAvailable(1: amount), 2: MaxUnavailable(1: amount), 3: Unset since 2 }
    TargetPort { 1: Number(1: number), 2: Named(1: name) }
    EnvValue {
        1: Text(1: text),
        2: Field(1: path),
        3: Key { 1: config, 2: key },
        4: Resource { 1: container, 2: resource, 3: divisor },
    }
    LocalSource {
        1: EmptyDir { 1: in_memory, 2: size_max_bytes },
        2: Config { 1: config, 2: items, 3: mode },
        3: Fields { 1: items, 2: mode },
        4: HostPath { 1: path, 2: kind } since 1,
        5: Projected { 1: sources, 2: mode } since 1,
    }
    ProbeAction { 1: Exec(1: command), 2: HttpGet { 1: path, 2: port, 3: host }, 3: TcpSocket { 1: port }, 4: Grpc { 1: port, 2: service } }
    Hook { 1: Exec(1: command), 2: HttpGet { 1: path, 2: port, 3: host, 4: port_name since 1, 5: http since 1 }, 3: Sleep { 1: ms } }
}

plain_enums! {
    ConfigKind { 0: ConfigMap, 1: Secret }
    PodManagement { 0: OrderedReady, 1: Parallel }
    Reclaim { 0: Delete, 1: Retain }
    Retention { 0: Retain, 1: Delete }
    Phase { 0: Pending, 1: Running, 2: Succeeded, 3: Failed }
    VolumePhase { 0: Available, 1: Bound, 2: Released, 3: Deleting }
    Operator { 0: In, 1: NotIn, 2: Exists, 3: DoesNotExist, 4: Above, 5: Below }
    RestartPolicy { 0: Always, 1: OnFailure, 2: Never }
    Exposure { 0: ClusterIp, 1: NodePort, 2: LoadBalancer }
    WorkloadKind { 0: Deployment, 1: ReplicaSet, 2: DaemonSet, 3: Job, 4: CronJob }
    Concurrency { 0: Allow, 1: Forbid, 2: Replace }
    Verdict { 0: CompletionsReached, 1: BackoffLimitExceeded, 2: DeadlineExceeded }
    Propagation { 0: Unsaid, 1: Background, 2: Foreground, 3: Orphan }
    Progress { 0: Complete, 1: Updating, 2: TimedOut, 3: Paused }
    Witness { 0: Agent, 1: Launcher, 2: Person }
    Role { 0: View, 1: Admin, 2: Node, 3: Server, 4: JoinServer, 5: JoinNode }
}

// The objects as users specify them.
record! {
    SetSpec {
        1: replicas, 2: start, 3: selector, 4: service_name, 5: policy, 6: update, 7: template, 8: claim_templates,
        9: min_ready_ms, 10: revision_history_max, 11: retention, 12: is_paused, 13: conditions since 4,
    }
    ClaimRetention { 1: when_deleted, 2: when_scaled }
    Template {
        1: hash, 2: labels, 3: annotations, 4: containers, 5: node_selector, 6: tolerations, 7: anti_affinity,
        8: grace_ms, 9: volumes, 10: local_volumes, 11: init_containers, 12: security, 13: finalizers,
        14: node_affinity since 1, 15: pod_affinity since 1, 16: has_node_network since 1, 17: shares_processes since 1,
        18: host_aliases since 1, 19: restart since 1, 20: kept since 1, 21: node_name since 2, 22: spelling since 2,
        23: options since 2, 24: ephemeral since 4, 25: deadline_ms since 4, 26: readiness_gates since 4,
    }
    WorkloadSpec { 1: replicas, 2: selector, 3: conditions, 4: template, 5: min_ready_ms, 6: rollout, 7: job, 8: cron }
    JobSpec {
        1: completions, 2: is_indexed, 3: backoff_limit, 4: deadline_ms, 5: ttl_ms, 6: is_suspended, 7: has_own_selector,
        8: awaits_result since 4,
    }
    CronSpec {
        1: schedule, 2: text, 3: concurrency, 4: starting_deadline_ms, 5: is_suspended, 6: completed_max, 7: failed_max,
        8: job_labels, 9: job_annotations,
    }
    Schedule { 1: minutes, 2: hours, 3: days, 4: months, 5: weekdays, 6: is_either_day }
    PodOptions { 1: pull_policies, 2: has_no_token, 3: has_no_service_links, 4: metadata since 3, 5: receiving_mounts since 4, 6: checks_only_root since 5 }
    TemplateMeta { 1: name, 2: generate_name, 3: namespace, 4: owners }
    Rollout { 1: rolling, 2: revision_history_max, 3: progress_deadline_ms, 4: is_paused }
    Rolling { 1: max_surge, 2: max_unavailable }
    Requirement { 1: key, 2: operator, 3: values }
    NodeTerm { 1: labels, 2: names, 3: weight }
    PodTerm { 1: labels, 2: conditions, 3: namespaces, 4: is_in_all_namespaces, 5: topology, 6: is_avoided, 7: weight }
    HostAlias { 1: address, 2: names }
    Projection { 1: config, 2: items, 3: fields }
    HttpOptions { 1: has_tls, 2: headers }
    Header { 1: name, 2: value }
    NamedClaim { 1: volume, 2: claim }
    Container {
        1: name, 2: image, 3: command, 4: args, 5: working_dir, 6: env, 7: ports, 8: requests, 9: limits, 10: mounts,
        11: readiness, 12: liveness, 13: env_from, 14: startup, 15: post_start, 16: pre_stop, 17: is_sidecar,
        20: has_stdin, 21: is_stdin_once, 22: has_terminal, 23: security, 24: storage_request_bytes since 1,
        25: storage_limit_bytes since 1,
    }
    PodSecurity { 1: run_as_user, 2: run_as_group, 3: run_as_non_root, 4: supplemental_groups, 5: fs_group, 6: sysctls since 4 }
    Sysctl { 1: name, 2: value }
    ContainerSecurity {
        1: run_as_user, 2: run_as_group, 3: run_as_non_root, 4: has_read_only_root, 5: allows_escalation,
        6: dropped_capabilities, 7: added_capabilities since 1, 8: is_privileged since 1,
    }
    LocalVolume { 1: name, 2: source }
    KeyFile { 1: key, 2: path, 3: mode }
    FieldFile { 1: path, 2: value, 3: mode }
    ConfigRef { 1: kind, 2: name, 3: is_optional }
    EnvFrom { 1: prefix, 2: config }
    EnvVar { 1: name, 2: value }
    Port { 1: name, 2: port, 3: protocol, 4: host_port since 1, 5: host_ip since 1 }
    Mount { 1: volume, 2: path, 3: read_only, 4: sub_path, 5: has_variables since 1, 6: is_bidirectional since 4 }
    Resources { 1: cpu_milli, 2: memory_bytes }
    Probe {
        1: action, 2: initial_delay_ms, 3: period_ms, 4: timeout_ms, 5: success_threshold, 6: failure_threshold,
        7: grace_ms, 8: port_name since 1, 9: http since 1,
    }
    Toleration { 1: key, 2: value, 3: effect }
    Taint { 1: key, 2: value, 3: effect }
    AntiAffinity { 1: labels, 2: weight }
    ClaimTemplate { 1: name, 2: labels, 3: spec, 4: annotations, 5: metadata since 3 }
    ClaimSpec { 1: access, 2: class, 3: request_bytes, 4: volume, 5: selector, 6: kept since 1 }
    AccessModes { 1: read_write_once, 2: read_write_once_pod, 3: read_only_many, 4: read_write_many }
    VolumeSpec {
        1: capacity_bytes, 2: access, 3: class, 4: driver, 5: handle, 6: reclaim, 7: nodes, 8: claim,
        9: node_affinity since 1, 10: kept since 1, 11: parameters since 2, 12: alias since 4,
        13: claim_uid since 4,
    }
    ClassSpec {
        1: provisioner, 2: reclaim, 3: waits_for_consumer, 4: may_expand, 5: is_default, 6: parameters, 7: kept since 1,
    }
    ServiceSpec { 1: selector, 2: ports, 3: publish_not_ready, 4: has_address, 5: exposure since 1, 6: kept since 1 }
    ServicePort { 1: name, 2: port, 3: protocol, 4: target, 5: node_port since 1 }
    BudgetSpec { 1: selector, 2: bound, 3: evicts_unready, 4: conditions since 2 }
}

// The objects in the state.
record! {
    Meta { 1: uid, 2: generation, 3: modified, 4: created_at_ms, 5: labels, 6: annotations, 7: noted since 2, 8: extra since 2 }
    Extra { 1: owners, 2: finalizers, 3: deleting_at_ms, 4: details }
    Owner { 1: api_version, 2: kind, 3: known, 4: name, 5: uid, 6: foreign_uid, 7: is_controller, 8: blocks_deletion }
    Details { 1: generate_name, 2: spelling, 3: managed, 4: conditions, 5: endpoints since 4, 6: resize since 4 }
    Stored { 1: meta, 2: body, 3: status, 4: facts }
    Facts { 1: defines, 2: has_no_token, 3: expires_at_ms, 4: backends, 5: revision since 6 }
    Backends { 1: service, 2: all }
    Backend { 1: address, 2: hostname, 3: is_ready, 4: ports }
    ApiAccess { 1: has_address, 2: has_token, 3: has_service_links }
    Workload { 1: meta, 2: spec, 3: run }
    Run {
        1: started_at_ms, 2: is_suspended, 3: suspension_at_ms, 4: succeeded, 5: completed, 6: failed, 7: failed_in_a_row,
        8: backs_off_since_ms, 9: verdict, 10: decided_at_ms, 11: finished_at_ms, 12: scheduled_at_ms, 13: skipped_at_ms,
        14: succeeded_at_ms,
    }
    IndexRange { 1: first, 2: last }
    Namespace { 1: meta }
    Set {
        1: meta, 2: spec, 3: revisions, 4: current_revision, 5: update_revision, 6: incarnations, 7: collision_count,
    }
    TemplateRevision {
        1: name, 2: number, 3: template, 4: uid, 5: created_at_ms, 6: cause, 7: modified since 2, 8: own_labels since 6,
        9: own_annotations since 6,
    }
    Pod {
        1: meta, 2: set, 3: owner, 4: ordinal, 5: incarnation, 6: template, 7: revision, 8: service_name, 9: claims,
        10: binding, 11: status, 12: ready_at_ms, 13: is_available, 14: deletion, 15: hold, 16: unplaced,
        17: finalizers, 18: end, 19: released since 2, 20: api since 2, 21: open_gates since 4,
        22: predecessor since 5, 23: notices since 5,
    }
    Place { 1: pod, 2: owner, 3: template_hash, 4: node, 5: boot_id }
    Rules {
        1: silence_patience_ms, 2: default_toleration_ms, 3: waits_for_stuck_pods, 4: has_fixed_claim_templates,
        5: keeps_places, 6: hides_unstarted_pods, 7: admits_pods since 6,
    }
    PodEnd { 1: cause, 2: at_ms, 3: node }
    PodClaim { 1: volume, 2: claim }
    Binding { 1: node, 2: incarnation, 3: at_ms, 4: address, 5: host_address since 2 }
    PodStatus { 1: phase, 2: is_ready, 3: reason, 4: message, 5: started_at_ms, 6: containers, 7: init_containers }
    ContainerStatus {
        1: name, 2: is_running, 3: is_ready, 4: restart_count, 5: pid, 6: runs, 7: last_exit, 8: reason, 9: is_starting,
        10: was_out_of_memory, 11: exit_message since 2,
    }
    Deletion { 1: at_ms, 2: grace_ms, 3: is_forced, 4: is_dismissal since 2 }
    Hold {
        1: since, 2: at_ms, 3: node, 4: heard_at_ms, 5: is_discounted since 2, 6: replica_set since 4,
        7: deployment since 4,
    }
    LeftBehind { 1: node, 2: at_ms, 3: volumes since 4 }
    WrittenVolume { 1: name, 2: handle }
    Unplaced { 1: node_count, 2: reasons }
    Claim { 1: meta, 2: spec, 3: volume, 4: is_lost, 5: deleting_at_ms, 6: finalizers }
    Volume {
        1: meta, 2: spec, 3: claim, 4: phase, 5: fence, 6: attachments, 7: growth, 13: stored_fence since 1,
        14: clients since 2,
    }
    StorageClient { 1: address, 2: node, 3: boot, 4: fenced_since, 5: fenced_until, 6: has_ended, 7: is_former }
    Growth { 1: from_bytes, 2: at_ms }
    Attachment { 1: incarnation, 2: fence, 3: is_attached, 4: at_ms, 10: stored_fence since 1, 11: modified since 2 }
    Class { 1: meta, 2: spec }
    Service { 1: meta, 2: spec, 3: address }
    Budget { 1: meta, 2: spec }
    Server { 1: address, 2: is_voter, 3: name since 1 }
    Config { 1: meta, 2: spec }
    ConfigSpec { 1: data, 2: binary_data, 3: type_name, 4: is_immutable }
    Node {
        1: meta, 2: incarnation, 3: boot_id, 4: machine_id, 5: capacity, 6: reserved, 7: pod_count, 8: pods_max,
        9: taints, 10: is_cordoned, 11: unreachable, 12: leftovers, 13: info, 14: own_labels, 16: shutdown,
        17: pod_range, 18: directory_id since 1, 19: own_taints since 2, 20: csi_drivers since 4, 21: stall since 5,
        22: silence since 6;
        // The list of boots that had ended.
        skip 15
    }
    AddressRange { 1: first, 2: count }
    Unreachable { 1: since, 2: at_ms, 3: heard_at_ms }
    Shutdown { 1: since, 2: at_ms, 3: grace_ms }
    Stall { 1: since, 2: at_ms }
    Silence { 1: since, 2: at_ms }
    Past { 1: joins, 2: terms, 3: roll_call }
    RollCall { 1: since, 2: at_ms, 3: is_open, 4: awaited, 5: joins_known, 6: joins_seen, 7: found }
    Access { 1: is_required, 2: authorities, 3: tokens, 4: latest }
    Authority { 1: fingerprint, 2: pem, 3: since }
    Token {
        1: role, 2: number, 3: created_at_ms, 4: expires_at_ms, 5: revoked, 6: revoked_at_ms, 7: is_used,
    }
}

// The noted statuses.
record! {
    Noted { 1: revision, 2: status }
    SetStatus { 1: replicas, 2: ready, 3: available, 4: current, 5: updated, 6: held }
    BudgetState { 1: expected, 2: healthy, 3: desired, 4: allowed }
    ClaimStatus { 1: size_bytes, 2: access, 3: growth, 4: is_growing, 5: refusal }
    PodSurroundings { 1: host_address, 2: former }
    Remains { 1: kinds, 2: held, 3: finalizers since 4 }
    WorkloadStatus {
        1: generation, 2: replicas, 3: ready, 4: available, 5: held, 6: updated, 7: wanted, 8: newest, 9: has_minimum,
        10: minimum_at_ms, 11: progress, 12: progress_at_ms,
    }
    DaemonSetStatus { 1: generation, 2: desired, 3: current, 4: ready, 5: available, 6: updated, 7: misscheduled, 8: held }
    JobStatus { 1: active, 2: ready, 3: terminating, 4: held }
    ActiveJob { 1: name, 2: uid }
    FormerCopy { 1: pod, 2: uid, 3: node, 4: at_ms }
}

variants! {
    Status {
        1: Endpoints, 2: Set(1: counts), 3: Budget(1: counts), 4: Claim(1: volume), 5: Volume(1: refusal), 6: Pod(1: surroundings),
        7: Node(1: former), 8: Deployment(1: counts), 9: ReplicaSet(1: counts), 10: Namespace(1: remains),
        20: DaemonSet(1: counts), 21: Job(1: counts), 22: CronJob(1: active),
    }
}

// The assignments of agents, and the ledger that an agent keeps on its disk.
record! {
    Assignment { 1: revision, 2: incarnation, 3: pods, 4: removals, 5: configs, 6: is_shutting_down, 7: seen }
    AssignmentChange {
        1: base, 2: revision, 3: pods, 4: gone_pods, 5: removals, 6: gone_removals, 7: configs, 8: gone_configs,
        9: is_shutting_down, 10: seen,
    }
    LedgerChange {
        1: is_whole, 2: boot_id, 3: incarnation, 4: fences, 5: gone_fences, 6: assignment, 7: directory_id,
        8: former_boots, 9: csi_calls,
    }
    MountCalls {
        1: storage, 2: path, 3: process, 4: is_running, 5: lost_count, 6: is_deferred, 7: was_unmounted, 8: is_undone,
        9: aborted_method,
    }
    AssignedConfig { 1: kind, 2: config, 3: spec }
    AssignedPod {
        1: pod, 2: uid, 3: uid_text, 4: ordinal, 5: set, 6: address, 7: service_name, 8: labels, 9: template,
        10: volumes, 11: stop_within_ms, 12: annotations,
        20: is_finished,
        21: has_api_address, 22: links_since, 23: pull_secrets, 24: pull_policies, 25: volume_wait,
        26: forces_unmount, 27: predecessor, 28: checks_only_root,
    }
    AssignedVolume {
        1: name, 2: volume, 3: driver, 4: handle, 5: fence, 6: capacity_bytes, 7: is_growing, 13: stored_fence,
        14: parameters, 15: client, 16: former_clients, 17: csi,
    }
    CsiVolume {
        1: access, 2: fs_type, 3: mount_options, 4: attributes, 5: publish_context, 6: stage_secrets, 7: publish_secrets,
        8: expand_secrets, 9: is_read_only, 10: needs_pod_info, 11: takes_fs_group,
    }
    VolumeWait { 1: reason, 2: message }
    FormerClient { 1: address, 2: is_fenced, 3: has_ended }
    VolumeRemoval { 1: volume, 2: driver, 3: handle, 4: parameters, 5: unfenced }
    NamesUpdate { 1: revision, 2: is_whole, 3: services, 4: removed, 5: has_more, 6: pods, 7: gone_pods, 8: isolations, 9: gone_isolations }
    Isolation {
        1: pods, 2: isolates_ingress, 3: isolates_egress, 4: ingress, 5: egress, 6: permits_dns_udp, 7: permits_dns_tcp, 8: permits_api,
    }
    Permit { 1: peers, 2: ports }
    Ports { 1: protocol, 2: numbers, 3: address }
    Span { 1: first, 2: last }
    NamedService { 1: address, 2: ports, 3: pods, 4: selector, 5: publish_not_ready, 6: has_client_affinity }
    NamedPod { 1: uid, 2: address, 3: node, 4: is_ready, 5: service_name, 6: labels, 7: ports, 8: is_draining, 9: has_node_network, 10: hostname }
    Endpoint { 1: uid, 2: address, 3: node, 4: is_named, 5: is_member, 6: ports, 7: is_draining, 8: has_node_network, 9: hostname }
}

shared! { Backends, Binding, CronSpec, CsiVolume, Extra, Stored, Workload, Noted, Namespace, Access, Memory, Past, AssignedPod, TemplateRevision, Set, Pod, PodEnd, Deletion, Hold, Unplaced, Claim, Volume, Growth, Class, Service, Budget, Config, ConfigSpec, Node, NamedPod, NamedService, Isolation, Token }
