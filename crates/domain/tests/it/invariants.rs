//! Random commands, faults and agents. The invariants are checked after each batch. At the end all faults are healed,
//! and every set must get the pods that it asks for.

mod objects;

use crate::story::{self, Story, key, set, template};
use domain::access::Role;
use domain::agent::{AssignedPod, Assignment, AssignmentChange, VolumeRemoval};
use domain::config::{Blob, ConfigKind, ConfigRef, ConfigSpec};
use domain::event::{Batch, RemovalCause};
use domain::id::{Fence, Key, Name, NodeName, Ordinal, Revision, Uid, VolumeName};
use domain::object::{Phase, Pod, Set, VolumePhase};
use domain::spec::{
    Amount, AntiAffinity, ClaimRetention, ClassSpec, EnvFrom, Labels, PodManagement, Retention, SetSpec, UpdateStrategy,
};
use domain::{
    Assignments, Command, Draft, Event, EventLevel, ObjectKind, Outcome, Reason, Request, State, Touched, assignment,
    explain,
};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const NODES: [&str; 4] = ["n1", "n2", "n3", "n4"];
const SETS: [&str; 2] = ["web", "par"];
/// How long a rollout waits for a pod that was ready.
const PATIENCE_MS: u64 = 60_000;
/// A label of pods that some others avoid.
const LOUD: (&str, &str) = ("noise", "loud");

/// Tokens of each sort: for a person, for joining, and for an agent.
const TOKENS: [(&str, Role); 3] = [("anna", Role::View), ("n9", Role::JoinNode), ("node/n1", Role::Node)];

/// One thing that happens.
#[derive(Clone, Debug)]
enum Step {
    Apply {
        set: usize,
        spec: Wish,
    },
    Scale {
        set: usize,
        replicas: u32,
        force_unready: bool,
    },
    DeleteSet {
        set: usize,
        orphan: bool,
    },
    Undo {
        set: usize,
    },
    DeletePod {
        set: usize,
        ordinal: u32,
        force: bool,
    },
    Evict {
        set: usize,
        ordinal: u32,
    },
    DeleteClaim {
        set: usize,
        ordinal: u32,
    },
    Mark {
        set: usize,
        ordinal: u32,
        matches: bool,
        is_loud: bool,
    },
    /// The claims of a set are to be larger.
    Grow {
        set: usize,
    },
    /// The default class is changed.
    Class {
        waits_for_consumer: bool,
        may_expand: bool,
    },
    Unclass,
    Keep {
        set: usize,
        ordinal: u32,
        is_kept: bool,
    },
    KeepClaim {
        set: usize,
        ordinal: u32,
        is_kept: bool,
    },
    Break {
        set: usize,
        ordinal: u32,
    },
    Fail {
        set: usize,
        ordinal: u32,
    },
    Mend,
    Partition {
        node: usize,
    },
    Heal {
        node: usize,
    },
    Reboot {
        node: usize,
    },
    /// A node starts again while it is cut off, and the person who did it says so.
    ConfirmRestart {
        node: usize,
    },
    RemoveNode {
        node: usize,
    },
    Cordon {
        node: usize,
        is_cordoned: bool,
    },
    ShutDown {
        node: usize,
        is_going: bool,
    },
    /// A config map that some pods refer to.
    Configure {
        value: u8,
    },
    Unconfigure,
    Token {
        token: usize,
        change: TokenChange,
    },
    Object(objects::Change),
    AgentsAct,
    PassTime {
        ms: u64,
    },
}

/// A request about a token.
#[derive(Clone, Copy, Debug)]
enum TokenChange {
    /// Make it, for so long; 0 for no end.
    Create {
        for_ms: u64,
    },
    /// Use the newest one of this name, or an older one.
    Use {
        age: usize,
    },
    Revoke,
}

/// The parts of a spec that vary.
#[derive(Clone, Debug)]
struct Wish {
    replicas: u32,
    start: u32,
    image: usize,
    update: usize,
    min_ready_ms: u64,
    when_scaled: bool,
    when_deleted: bool,
    is_paused: bool,
    /// Whether its pods have a finalizer from the start.
    is_kept: bool,
}

fn wish() -> impl Strategy<Value = Wish> {
    let numbers = (0..5_u32, 0..3_u32, 0..3_usize, 0..5_usize, prop_oneof![3 => Just(0_u64), 1 => Just(50)]);
    let rarely = [0.2, 0.2, 0.1, 0.1].map(prop::bool::weighted);
    (numbers, rarely).prop_map(|((replicas, start, image, update, min_ready_ms), rarely)| {
        let [when_scaled, when_deleted, is_paused, is_kept] = rarely;
        Wish { replicas, start, image, update, min_ready_ms, when_scaled, when_deleted, is_paused, is_kept }
    })
}

fn step() -> impl Strategy<Value = Step> {
    let (sets, ordinals, nodes) = (0..SETS.len(), 0..6_u32, 0..NODES.len());
    prop_oneof![
        4 => (sets.clone(), wish()).prop_map(|(set, spec)| Step::Apply { set, spec }),
        2 => (sets.clone(), 0..5_u32, any::<bool>())
            .prop_map(|(set, replicas, force_unready)| Step::Scale { set, replicas, force_unready }),
        1 => (sets.clone(), any::<bool>()).prop_map(|(set, orphan)| Step::DeleteSet { set, orphan }),
        1 => sets.clone().prop_map(|set| Step::Undo { set }),
        2 => (sets.clone(), ordinals.clone(), any::<bool>())
            .prop_map(|(set, ordinal, force)| Step::DeletePod { set, ordinal, force }),
        1 => (sets.clone(), ordinals.clone()).prop_map(|(set, ordinal)| Step::Evict { set, ordinal }),
        1 => (sets.clone(), ordinals.clone()).prop_map(|(set, ordinal)| Step::DeleteClaim { set, ordinal }),
        2 => (sets.clone(), ordinals.clone(), any::<bool>(), any::<bool>())
            .prop_map(|(set, ordinal, matches, is_loud)| Step::Mark { set, ordinal, matches, is_loud }),
        1 => sets.clone().prop_map(|set| Step::Grow { set }),
        1 => any::<[bool; 2]>()
            .prop_map(|[waits_for_consumer, may_expand]| Step::Class { waits_for_consumer, may_expand }),
        1 => Just(Step::Unclass),
        2 => (sets.clone(), ordinals.clone(), any::<bool>())
            .prop_map(|(set, ordinal, is_kept)| Step::Keep { set, ordinal, is_kept }),
        1 => (sets.clone(), ordinals.clone(), any::<bool>())
            .prop_map(|(set, ordinal, is_kept)| Step::KeepClaim { set, ordinal, is_kept }),
        1 => (sets.clone(), ordinals.clone()).prop_map(|(set, ordinal)| Step::Fail { set, ordinal }),
        2 => (sets, ordinals).prop_map(|(set, ordinal)| Step::Break { set, ordinal }),
        2 => Just(Step::Mend),
        2 => nodes.clone().prop_map(|node| Step::Partition { node }),
        2 => nodes.clone().prop_map(|node| Step::Heal { node }),
        1 => nodes.clone().prop_map(|node| Step::Reboot { node }),
        1 => nodes.clone().prop_map(|node| Step::ConfirmRestart { node }),
        1 => nodes.clone().prop_map(|node| Step::RemoveNode { node }),
        1 => (nodes.clone(), any::<bool>()).prop_map(|(node, is_cordoned)| Step::Cordon { node, is_cordoned }),
        1 => (nodes, any::<bool>()).prop_map(|(node, is_going)| Step::ShutDown { node, is_going }),
        2 => any::<u8>().prop_map(|value| Step::Configure { value }),
        1 => Just(Step::Unconfigure),
        5 => (0..TOKENS.len(), token_change()).prop_map(|(token, change)| Step::Token { token, change }),
        12 => Just(Step::AgentsAct),
        3 => (1..80_u64).prop_map(|ms| Step::PassTime { ms }),
        1 => Just(Step::PassTime { ms: PATIENCE_MS }),
    ]
}

fn token_change() -> impl Strategy<Value = TokenChange> {
    prop_oneof![
        2 => prop_oneof![Just(0), 1..40_u64].prop_map(|for_ms| TokenChange::Create { for_ms }),
        2 => (0..2_usize).prop_map(|age| TokenChange::Use { age }),
        1 => Just(TokenChange::Revoke),
    ]
}

/// One finalizer, or none.
fn finalizers(is_kept: bool) -> Vec<Name> {
    is_kept.then(|| Name::new("example.com/backup")).into_iter().collect()
}

fn spec_of(set_index: usize, wish: &Wish) -> SetSpec {
    let max = |max_unavailable| UpdateStrategy::RollingUpdate { partition: Ordinal(0), max_unavailable };
    let update = match wish.update {
        0 | 1 => UpdateStrategy::default(),
        2 => max(Amount::Count(2)),
        3 => UpdateStrategy::RollingUpdate { partition: Ordinal(2), max_unavailable: Amount::Percent(50) },
        _ => UpdateStrategy::OnDelete,
    };
    let retention = |is_deleted| if is_deleted { Retention::Delete } else { Retention::Retain };
    let mut template = (*template(["a", "b", "c"][wish.image])).clone();
    // Each set has labels of its own.
    template.labels = story::labels(&[("app", SETS[set_index])]);
    template.finalizers = finalizers(wish.is_kept);
    if wish.image == 2 {
        template.anti_affinity.push(AntiAffinity { labels: story::labels(&[LOUD]), weight: None });
    }
    if wish.image == 1 {
        let config = ConfigRef { kind: ConfigKind::ConfigMap, name: "settings".into(), is_optional: false };
        template.containers[0].env_from.push(EnvFrom { prefix: String::new(), config });
    }
    SetSpec {
        replicas: wish.replicas,
        start: Ordinal(wish.start),
        selector: story::labels(&[("app", SETS[set_index])]),
        policy: [PodManagement::OrderedReady, PodManagement::Parallel][set_index],
        update,
        template: template.into(),
        min_ready_ms: wish.min_ready_ms,
        revision_history_max: 2,
        retention: ClaimRetention {
            when_deleted: retention(wish.when_deleted),
            when_scaled: retention(wish.when_scaled),
        },
        is_paused: wish.is_paused,
        ..set(wish.replicas)
    }
}

/// The world: the leader's draft, a follower that only applies batches, and the processes that really run on each node.
struct World {
    draft: Draft,
    follower: State,
    now_ms: u64,
    boots: BTreeMap<&'static str, u32>,
    running: BTreeMap<&'static str, BTreeMap<Uid, Key>>,
    cut: BTreeSet<&'static str>,
    broken: BTreeSet<Key>,
    /// Those that are over, and do not start again.
    failed: BTreeSet<Uid>,
    /// Identities that a person, or a new boot, said are dead.
    given_up: BTreeSet<Uid>,
    uids: BTreeSet<Uid>,
    fences: BTreeMap<VolumeName, Fence>,
    numbers: BTreeMap<(Key, Uid), u64>,
    /// Every token that was ever made, by its name and number.
    tokens: BTreeMap<(Name, u64), Ticket>,
    touched: Touched,
    /// The last assignment of each node, once as the leader has it and once as its agent has it.
    told: BTreeMap<NodeName, (Assignment, Agent)>,
}

/// A token as its holder knows it.
#[derive(Clone, Copy, Debug, Default)]
struct Ticket {
    /// 0 for never.
    expires_at_ms: u64,
    /// Whether it was used or revoked.
    is_over: bool,
}

/// The assignment as an agent has it, after all changes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Agent {
    revision: Revision,
    pods: BTreeMap<Uid, Arc<AssignedPod>>,
    removals: BTreeMap<VolumeName, VolumeRemoval>,
    configs: BTreeMap<(ConfigKind, Key), Arc<ConfigSpec>>,
    is_shutting_down: bool,
}

impl Agent {
    fn of(whole: &Assignment) -> Self {
        let whole = whole.clone();
        Self {
            revision: whole.revision,
            pods: whole.pods.into_iter().map(|pod| (pod.uid, pod)).collect(),
            removals: whole.removals.into_iter().map(|removal| (removal.volume.clone(), removal)).collect(),
            configs: whole.configs.into_iter().map(|known| ((known.kind, known.config), known.spec)).collect(),
            is_shutting_down: whole.is_shutting_down,
        }
    }

    fn hear(&mut self, change: AssignmentChange) {
        assert_eq!(change.base, self.revision, "changes follow each other");
        self.revision = change.revision;
        change.gone_pods.iter().for_each(|uid| assert!(self.pods.remove(uid).is_some(), "{uid} was never there"));
        self.pods.extend(change.pods.into_iter().map(|pod| (pod.uid, pod)));
        self.removals.retain(|volume, _| !change.gone_removals.contains(volume));
        self.removals.extend(change.removals.into_iter().map(|removal| (removal.volume.clone(), removal)));
        self.configs.retain(|config, _| !change.gone_configs.contains(config));
        self.configs.extend(change.configs.into_iter().map(|known| ((known.kind, known.config), known.spec)));
        self.is_shutting_down = change.is_shutting_down;
    }
}

impl World {
    fn new() -> Self {
        let story = Story::with_nodes(0);
        let mut world = Self {
            follower: story.draft.state().clone(),
            draft: story.draft,
            now_ms: 10,
            boots: NODES.into_iter().map(|node| (node, 1)).collect(),
            running: NODES.into_iter().map(|node| (node, BTreeMap::new())).collect(),
            cut: BTreeSet::new(),
            broken: BTreeSet::new(),
            failed: BTreeSet::new(),
            given_up: BTreeSet::new(),
            uids: BTreeSet::new(),
            fences: BTreeMap::new(),
            numbers: BTreeMap::new(),
            // An agent may have a token that its launcher has signed.
            tokens: [((Name::new(TOKENS[2].0), 0), Ticket::default())].into(),
            touched: Touched::default(),
            told: BTreeMap::new(),
        };
        for node in NODES {
            world.register(node);
        }
        world.submit(Command::RaiseEventLevel { level: EventLevel::NEWEST });
        world
    }

    fn state(&self) -> &State {
        self.draft.state()
    }

    /// Submits a command, which may be refused, and checks the result.
    fn submit(&mut self, command: Command) {
        self.now_ms += 1;
        let request = Request::new("test", command);
        let Ok(Outcome::Committed(batch)) = self.draft.submit(&request, self.now_ms) else { return };
        let before = self.follower.clone();
        self.touched.note(&before, &batch);
        self.follow(&request.command, &batch);
        self.touched.note(&self.follower, &batch);
        // Several batches may come between two words to the agents.
        if !self.now_ms.is_multiple_of(3) {
            self.tell_nodes();
        }
        for (pod, record) in &before.pods {
            if let Some(now) = self.follower.pod(pod, record.meta.uid) {
                assert!(record.template.means_same(&now.template), "{pod} has its template for life");
                // Another set that adopts it may know the same template under a name of its own.
                let is_same = record.revision == now.revision || record.owner != now.owner;
                assert!(is_same, "{pod} has its revision for life");
            }
        }
        let same = format!("{:?}", self.follower.pods) == format!("{:?}", self.draft.state().pods)
            && self.follower.revision == self.draft.state().revision;
        assert!(same, "a follower that applies the batch has another state");
        assert_eq!(self.follower.access, self.draft.state().access);
        self.check_tokens();
        self.check_state();
    }

    /// Applies a batch event by event, and checks each against the state before it.
    fn follow(&mut self, command: &Command, batch: &Batch) {
        assert_eq!(batch.base, self.follower.revision);
        let asked = batch.events.len() - batch.planned as usize;
        self.follower.at_ms = self.follower.at_ms.max(batch.at_ms);
        for (index, event) in batch.events.iter().enumerate() {
            self.check_event(command, event, asked <= index);
            self.note_token(event);
            self.follower.apply(event);
        }
    }

    /// Sends every node the changes of its assignment, as a leader does. The leader computes them only from the touched
    /// objects. Checks that each agent then has the whole assignment of its node.
    fn tell_nodes(&mut self) {
        let assignments = Assignments::of(&self.follower);
        let mut touched = std::mem::take(&mut self.touched);
        touched.note_changed_removals(&assignments, self.told.iter().map(|(node, (told, _))| (node, told)));
        self.told.retain(|node, (told, _)| {
            self.follower.nodes.get(node).is_some_and(|record| record.incarnation == told.incarnation)
        });
        for (node, touch) in touched {
            let Some((told, agent)) = self.told.get_mut(&node) else { continue };
            if let Some(change) = assignments.change(&node, told, &touch) {
                agent.hear(change);
            }
        }
        for node in self.follower.nodes.keys() {
            let whole = assignment(&self.follower, node).expect("it is a member");
            let (told, agent) = self.told.entry(node.clone()).or_insert_with(|| (whole.clone(), Agent::of(&whole)));
            assert_eq!(Assignment { revision: whole.revision, ..told.clone() }, whole, "{node} was told otherwise");
            assert_eq!(
                *agent,
                Agent { revision: agent.revision, ..Agent::of(&whole) },
                "{node} was told something else"
            );
        }
    }

    fn check_event(&mut self, command: &Command, event: &Event, is_planned: bool) {
        let state = &self.follower;
        match event {
            Event::PodCreated { set, ordinal, revision, claims } => {
                check_creation(state, set, *ordinal, revision.as_str());
                for claim in claims {
                    let record = state.claims.get(&claim.claim).expect("a pod after its claims");
                    assert!(record.deleting_at_ms.is_none(), "{} is on its way out", claim.claim);
                }
                assert!(self.uids.insert(Uid(state.revision.0 + 1)), "an identity is never given twice");
            }
            Event::OwnedPodCreated { owner, .. } => objects::check_creation(state, owner),
            Event::PodBound { node, .. } => {
                let record = &state.nodes[node];
                let is_free = !record.is_cordoned
                    && record.unreachable.is_none()
                    && record.shutdown.is_none()
                    && record.leftovers.is_empty();
                assert!(is_free, "{node} takes no pods");
            }
            Event::PodDeletionRequested { pod, uid, grace_ms, is_forced } => {
                assert!(!(is_planned && *is_forced), "no planner forces");
                let record = state.pod(pod, *uid).expect("the pod is there");
                if let Some(deletion) = &record.deletion {
                    assert!(*grace_ms <= deletion.grace_ms, "grace only shrinks");
                } else if is_planned && pod.namespace.as_str() != objects::NAMESPACE {
                    check_planned_deletion(state, pod, record);
                }
            }
            Event::PodEnded { pod, uid, cause } => {
                assert!(!state.pods[pod].finalizers.is_empty(), "{pod} waits for nothing");
                self.check_end(command, pod, *uid, cause);
            }
            Event::PodRemoved { pod, uid, cause } => {
                let record = state.pod(pod, *uid).expect("the pod is there");
                assert!(record.finalizers.is_empty(), "{pod} waits for {:?}", record.finalizers);
                match &record.end {
                    Some(end) => assert_eq!(end.cause, *cause, "what ended it is what is said of it"),
                    None => self.check_end(command, pod, *uid, cause),
                }
            }
            Event::AttachmentRequested { volume, fence, .. } => {
                let before = self.fences.insert(volume.clone(), *fence).unwrap_or_default();
                let is_joined = state.volumes.get(volume).is_some_and(|volume| volume.is_joined());
                let is_due = if is_joined { before == *fence } else { before < *fence };
                assert!(is_due, "fences of {volume} only go up: {fence} after {before}");
            }
            Event::ClaimRemoved { claim } => {
                let record = &state.claims[claim];
                assert!(record.deleting_at_ms.is_some(), "nobody deleted {claim}");
                let user = state.users(claim).find(|(_, pod)| pod.binding.is_some());
                assert!(user.is_none(), "{claim} is in use");
                assert!(record.finalizers.is_empty(), "{claim} waits for {:?}", record.finalizers);
            }
            Event::RevisionTargeted { set, number, .. } => {
                let uid = state.sets[set].meta.uid;
                let before = self.numbers.insert((set.clone(), uid), *number).unwrap_or_default();
                assert!(before < *number, "numbers of {set} only go up");
            }
            Event::RolloutCompleted { set, revision } => {
                let record = &state.sets[set];
                assert_eq!(record.update_revision, *revision, "a set completes only the rollout of its target");
                let all = state.members(set).all(|(_, pod)| pod.revision == *revision && pod.is_ready());
                assert!(
                    record.spec.replicas == 0 || all && state.members(set).count() == record.spec.replicas as usize,
                    "every pod has reached the target"
                );
            }
            _ => {}
        }
    }

    /// Notes what the holders of tokens know. The event is not applied yet.
    fn note_token(&mut self, event: &Event) {
        let state = &self.follower;
        match event {
            Event::TokenCreated { token, expires_at_ms, .. } => {
                let ticket = Ticket { expires_at_ms: *expires_at_ms, is_over: false };
                self.tokens.insert((token.clone(), state.revision.0 + 1), ticket);
            }
            Event::TokenRevoked { token } => {
                let same = self.tokens.iter_mut().filter(|((name, _), _)| name == token);
                same.for_each(|(_, ticket)| ticket.is_over = true);
            }
            Event::TokenUsed { token } => {
                let (_, ticket) = self.tokens.iter_mut().rfind(|((name, _), _)| name == token).expect("it was made");
                let has_expired = ticket.expires_at_ms != 0 && ticket.expires_at_ms <= state.at_ms;
                assert!(!ticket.is_over && !has_expired, "{token} works once, and in its time");
                ticket.is_over = true;
            }
            _ => {}
        }
    }

    /// Checks that each token that was used or revoked is refused for ever, and that no other one is refused in its time.
    fn check_tokens(&self) {
        let state = self.state();
        for ((name, number), ticket) in &self.tokens {
            let refusal = state.access.refusal(name.as_str(), *number);
            let has_expired = ticket.expires_at_ms != 0 && ticket.expires_at_ms <= state.at_ms;
            assert!(refusal.is_some() || !ticket.is_over, "{name} {number} counts again");
            assert!(refusal.is_none() || ticket.is_over || has_expired, "{name} {number}: {refusal:?}");
        }
    }

    /// Checks the reason for which a pod was removed: evidence that its processes have ended, or a person's assertion.
    fn check_end(&mut self, command: &Command, pod: &Key, uid: Uid, cause: &RemovalCause) {
        let record = self.follower.pod(pod, uid).expect("the pod is there");
        let (is_bound, is_held) = (record.binding.is_some(), record.hold.is_some());
        match cause {
            RemovalCause::NeverPlaced => assert!(!is_bound, "{pod} had a node"),
            RemovalCause::Stopped => {
                assert!(matches!(command, Command::Report { .. }), "only its agent can say so");
                assert!(!is_held, "a held pod is not reported");
            }
            RemovalCause::ForceDeleted => assert!(is_held, "only a held pod is given up"),
            RemovalCause::NodeRemoved | RemovalCause::NodeRestarted { .. } => {}
        }
        if !matches!(cause, RemovalCause::Stopped) {
            self.given_up.insert(uid);
        }
    }

    /// The invariants of a single state.
    fn check_state(&self) {
        let state = self.state();
        for (name, volume) in &state.volumes {
            if !volume.spec.access.is_shared() {
                assert!(volume.attachments.len() <= 1, "{name} is attached to several nodes");
            }
            if let (VolumePhase::Bound, Some((claim, uid))) = (volume.phase, &volume.claim) {
                let record = state.claims.get(claim).expect("a bound volume has its claim");
                assert_eq!(
                    (record.volume.as_ref(), record.meta.uid),
                    (Some(name), *uid),
                    "the claim of {name} has another volume"
                );
            }
        }
        for (claim, record) in &state.claims {
            let users = state.users(claim).filter(|(_, pod)| pod.binding.is_some()).count();
            assert!(!record.spec.access.read_write_once_pod || users <= 1, "{claim} has {users} pods");
        }
        for (set_key, record) in &state.sets {
            let dead = record.revisions.iter().filter(|revision| {
                let is_used = state.members(set_key).any(|(_, pod)| pod.revision == revision.name);
                !is_used && revision.name != record.current_revision && revision.name != record.update_revision
            });
            assert!(dead.count() <= record.spec.revision_history_max as usize, "too many unused revisions are kept");
        }
        for (pod_key, pod) in &state.pods {
            if let Some(binding) = &pod.binding {
                assert!(state.nodes.contains_key(&binding.node), "{pod_key} is on a node that is none");
            }
        }
        self.check_processes();
        self.check_reasons();
        objects::check_reasons(state);
        assert!(self.draft.is_indexed(), "an index or a roster is wrong");
        assert_eq!(self.draft.overlooked(), [], "something waits for what is there");
    }

    /// `why` answers `AsWanted` for exactly those objects that are as wanted.
    fn check_reasons(&self) {
        let state = self.state();
        let check = |kind: ObjectKind, key: &Key, is_as_wanted: bool| {
            let found = explain(state, kind, key).unwrap_or_else(|| panic!("nobody explains {kind} {key}"));
            assert_eq!(found.reason == Reason::AsWanted, is_as_wanted, "{kind} {key}: {}", found.sentence);
        };
        let serves = |pod: &Pod| pod.is_ready() && pod.is_available && pod.deletion.is_none();
        state.pods.iter().for_each(|(key, pod)| check(ObjectKind::Pod, key, serves(pod)));
        for (key, record) in state.sets.iter().filter(|(_, set)| !set.meta.is_deleting()) {
            let member = |ordinal| state.pods.get(&key.pod(ordinal)).filter(|pod| pod.owner == Some(record.meta.uid));
            let are_there = record.spec.kept().all(|ordinal| member(ordinal).is_some_and(|pod| serves(pod)));
            let mut members = state.members(key);
            let are_wanted =
                members.all(|(_, pod)| record.spec.keeps(pod.ordinal) && pod.revision == record.update_revision);
            check(ObjectKind::StatefulSet, key, are_there && are_wanted);
            for ordinal in record.spec.kept().filter(|ordinal| !state.pods.contains_key(&key.pod(*ordinal))) {
                check(ObjectKind::Pod, &key.pod(ordinal), false);
            }
        }
        for (key, claim) in &state.claims {
            check(ObjectKind::PersistentVolumeClaim, key, claim.volume.is_some() && claim.deleting_at_ms.is_none());
        }
        for (name, node) in &state.nodes {
            let is_well = node.unreachable.is_none() && node.shutdown.is_none() && node.leftovers.is_empty();
            check(ObjectKind::Node, &key(name.as_str()), is_well && !node.is_cordoned);
        }
    }

    /// Two pods of one name never run at the same time, unless a person has asserted that the older one is dead.
    fn check_processes(&self) {
        let mut live: BTreeMap<&Key, Uid> = BTreeMap::new();
        for (uid, pod) in self.running.values().flatten() {
            if self.given_up.contains(uid) {
                continue;
            }
            if let Some(other) = live.insert(pod, *uid) {
                panic!("{pod} runs as {other} and as {uid}");
            }
        }
    }

    fn register(&mut self, node: &'static str) {
        let known = self.draft.state().nodes.get(&NodeName::from(node)).map(|known| known.boot_id.clone());
        let registration = domain::event::Registration {
            boot_id: format!("boot-{}", self.boots[node]).into(),
            former_boot: known.unwrap_or_default(),
            machine_id: format!("machine-{node}").as_str().into(),
            capacity: domain::spec::Resources { cpu_milli: 4_000, memory_bytes: 1 << 33 },
            pods_max: 110,
            ..Default::default()
        };
        let running = self.running[node].keys().copied().collect();
        self.submit(Command::RegisterNode { node: node.into(), registration, running });
    }

    fn agents_act(&mut self) {
        for node in NODES.into_iter().filter(|node| !self.cut.contains(node)).collect::<Vec<_>>() {
            let name = NodeName::new(node);
            let Some(assignment) = domain::assignment(self.state(), &name) else {
                self.register(node);
                continue;
            };
            let leftovers = self.state().nodes[&name].leftovers.clone();
            let mut processes = BTreeMap::new();
            let reports = assignment.pods.iter().map(|pod| {
                let is_gone = pod.stop_within_ms.is_some();
                if !is_gone {
                    processes.insert(pod.uid, pod.pod.clone());
                }
                let is_over = self.failed.contains(&pod.uid);
                let status = domain::object::PodStatus {
                    phase: if is_over { Phase::Failed } else { Phase::Running },
                    is_ready: !is_over && !self.broken.contains(&pod.pod),
                    ..Default::default()
                };
                domain::command::PodReport {
                    pod: pod.pod.clone(),
                    uid: pod.uid,
                    status,
                    has_volumes: true,
                    is_gone,
                    ..Default::default()
                }
            });
            let reports = reports.collect();
            // A node stops the pods that are not assigned before it starts new ones.
            self.running.insert(node, processes);
            self.submit(Command::Report {
                node: name,
                incarnation: assignment.incarnation,
                reports,
                ended: leftovers,
                removed_volumes: assignment.removals.iter().map(|removal| removal.volume.clone()).collect(),
            });
        }
    }

    fn silence(&mut self, node: &'static str) {
        self.cut.insert(node);
        let Some(record) = self.state().nodes.get(&NodeName::new(node)) else { return };
        let (incarnation, heard_at_ms) = (record.incarnation, self.now_ms);
        self.now_ms += 2_500;
        self.submit(Command::NoteSilence { node: node.into(), incarnation, heard_at_ms });
    }

    /// The agent reports a shutdown or its end, if the node is reachable.
    fn note_shutdown(&mut self, node: &'static str, is_going: bool) {
        let Some(record) = self.state().nodes.get(&NodeName::new(node)) else { return };
        let incarnation = record.incarnation;
        if !self.cut.contains(node) {
            self.submit(Command::NoteShutdown { node: node.into(), incarnation, grace_ms: is_going.then_some(5_000) });
        }
    }

    fn reboot(&mut self, node: &'static str) {
        *self.boots.get_mut(node).expect("every node has a boot") += 1;
        self.running.insert(node, BTreeMap::new());
    }

    /// A node starts again while it is cut off, and the person who did it says so.
    fn restart_unheard(&mut self, node: &'static str) {
        let Some(known) = self.state().nodes.get(&NodeName::new(node)) else { return };
        let ended_boot = known.boot_id.clone();
        self.silence(node);
        self.reboot(node);
        let new_boot = format!("boot-{}", self.boots[node]).into();
        self.submit(Command::ConfirmRestart { node: node.into(), ended_boot, new_boot, is_proven: true });
    }

    fn heal(&mut self, node: &'static str) {
        if self.cut.remove(node) {
            self.register(node);
        }
    }

    /// Adds a finalizer to a pod, or removes it.
    fn keep(&mut self, pod: &Key, is_kept: bool) {
        let Some(record) = self.state().pods.get(pod) else { return };
        let (labels, annotations) = (record.meta.labels.clone(), record.meta.annotations.clone());
        let finalizers = finalizers(is_kept);
        self.submit(Command::MarkPod { pod: pod.clone(), labels, annotations, finalizers });
    }

    fn keep_claim(&mut self, claim: &Key, is_kept: bool) {
        let Some(record) = self.state().claims.get(claim) else { return };
        let (labels, annotations) = (record.meta.labels.clone(), record.meta.annotations.clone());
        let (claim, spec, finalizers) = (claim.clone(), record.spec.clone(), finalizers(is_kept));
        self.submit(Command::ApplyClaim { claim, labels, spec, annotations, finalizers });
    }

    fn apply_class(&mut self, waits_for_consumer: bool, may_expand: bool) {
        let provisioner = domain::driver::DRIVER_DIR.into();
        let spec = ClassSpec { provisioner, is_default: true, waits_for_consumer, may_expand, ..ClassSpec::default() };
        let (labels, annotations) = (Labels::new(), Labels::new());
        self.submit(Command::ApplyClass { class: "standard".into(), spec, labels, annotations });
    }

    fn grow(&mut self, set: Key) {
        let Some(known) = self.state().sets.get(&set) else { return };
        let (labels, annotations, mut spec) = (Labels::new(), Labels::new(), known.spec.clone());
        spec.claim_templates[0].spec.request_bytes += 1 << 20;
        self.submit(Command::ApplySet { set, labels, annotations, spec });
    }

    /// Gives a pod labels that match the selector of its set or not, and the label that some pods avoid or not.
    fn mark(&mut self, pod: Key, app: &str, is_loud: bool) {
        let finalizers = self.state().pods.get(&pod).map(|pod| pod.finalizers.clone()).unwrap_or_default();
        let (mut labels, annotations) = (story::labels(&[("app", app)]), Labels::new());
        labels.extend(is_loud.then(|| (LOUD.0.into(), LOUD.1.into())));
        self.submit(Command::MarkPod { pod, labels, annotations, finalizers });
    }

    /// Removes the label that some pods avoid.
    fn silence_all(&mut self) {
        let is_loud = |pod: &Pod| pod.meta.labels.contains_key(&LOUD.0.into());
        let loud: Vec<_> =
            self.state().pods.iter().filter(|(_, pod)| is_loud(pod)).map(|(key, _)| key.clone()).collect();
        for pod in loud {
            let record = &self.state().pods[&pod];
            let (mut labels, annotations) = (record.meta.labels.clone(), record.meta.annotations.clone());
            labels.remove(&LOUD.0.into());
            let finalizers = record.finalizers.clone();
            self.submit(Command::MarkPod { pod, labels, annotations, finalizers });
        }
    }

    /// Removes all finalizers.
    fn release_all(&mut self) {
        let pods: Vec<Key> = self.state().pods.keys().cloned().collect();
        let claims: Vec<Key> = self.state().claims.keys().cloned().collect();
        pods.iter().for_each(|pod| self.keep(pod, false));
        claims.iter().for_each(|claim| self.keep_claim(claim, false));
    }

    fn take(&mut self, step: Step) {
        let pod_of = |set: usize, ordinal: u32| key(&format!("{}-{ordinal}", SETS[set]));
        match step {
            Step::Apply { set, spec } => {
                let (labels, annotations) = (Labels::new(), Labels::new());
                let mut spec = spec_of(set, &spec);
                // Claims never shrink.
                if let Some(known) = self.state().sets.get(&key(SETS[set])) {
                    spec.claim_templates.clone_from(&known.spec.claim_templates);
                }
                self.submit(Command::ApplySet { set: key(SETS[set]), labels, annotations, spec });
            }
            Step::Scale { set, replicas, force_unready } => {
                self.submit(Command::ScaleSet { set: key(SETS[set]), replicas, current: None, force_unready });
            }
            Step::DeleteSet { set, orphan } => self.submit(Command::DeleteSet { set: key(SETS[set]), orphan }),
            Step::Undo { set } => self.submit(Command::UndoRollout { set: key(SETS[set]), to: None }),
            Step::DeletePod { set, ordinal, force } => {
                let grace_ms = force.then_some(0);
                self.submit(Command::DeletePod { pod: pod_of(set, ordinal), grace_ms, force, uid: None });
            }
            Step::Evict { set, ordinal } => {
                self.submit(Command::EvictPod { pod: pod_of(set, ordinal), grace_ms: None, uid: None });
            }
            Step::DeleteClaim { set, ordinal } => {
                self.submit(Command::DeleteClaim { claim: key(&format!("www-{}-{ordinal}", SETS[set])) });
            }
            Step::Grow { set } => self.grow(key(SETS[set])),
            Step::Class { waits_for_consumer, may_expand } => self.apply_class(waits_for_consumer, may_expand),
            Step::Unclass => self.submit(Command::DeleteClass { class: "standard".into() }),
            Step::Mark { set, ordinal, matches, is_loud } => {
                self.mark(pod_of(set, ordinal), if matches { SETS[set] } else { "nobody" }, is_loud);
            }
            Step::Keep { set, ordinal, is_kept } => self.keep(&pod_of(set, ordinal), is_kept),
            Step::KeepClaim { set, ordinal, is_kept } => {
                self.keep_claim(&key(&format!("www-{}-{ordinal}", SETS[set])), is_kept);
            }
            Step::Fail { set, ordinal } => {
                self.failed.extend(self.draft.state().pods.get(&pod_of(set, ordinal)).map(|pod| pod.meta.uid));
            }
            Step::Break { set, ordinal } => drop(self.broken.insert(pod_of(set, ordinal))),
            Step::Mend => self.broken.clear(),
            Step::Partition { node } => self.silence(NODES[node]),
            Step::Heal { node } => self.heal(NODES[node]),
            Step::Reboot { node } => {
                self.reboot(NODES[node]);
                self.cut.remove(NODES[node]);
                self.register(NODES[node]);
            }
            Step::ConfirmRestart { node } => self.restart_unheard(NODES[node]),
            Step::RemoveNode { node } => self.submit(Command::RemoveNode { node: NODES[node].into() }),
            Step::Cordon { node, is_cordoned: true } => self.submit(Command::CordonNode { node: NODES[node].into() }),
            Step::Cordon { node, .. } => self.submit(Command::UncordonNode { node: NODES[node].into() }),
            Step::ShutDown { node, is_going } => self.note_shutdown(NODES[node], is_going),
            Step::Configure { value } => {
                let data = [(Name::new("value"), Blob::from(value.to_string()))].into();
                let spec = Arc::new(ConfigSpec { data, ..ConfigSpec::default() });
                let (kind, config) = (ConfigKind::ConfigMap, key("settings"));
                let (labels, annotations) = (Labels::new(), Labels::new());
                self.submit(Command::ApplyConfig { kind, config, labels, annotations, spec });
            }
            Step::Unconfigure => {
                self.submit(Command::DeleteConfig { kind: ConfigKind::ConfigMap, config: key("settings") });
            }
            Step::Token { token, change } => self.change_token(TOKENS[token], change),
            Step::Object(change) => self.change_object(change),
            Step::AgentsAct => self.agents_act(),
            Step::PassTime { ms } => {
                self.now_ms += ms;
                self.submit(Command::PassTime);
            }
        }
    }

    fn change_token(&mut self, (token, role): (&str, Role), change: TokenChange) {
        let token = Name::new(token);
        match change {
            TokenChange::Create { for_ms } => {
                let expires_at_ms = if for_ms == 0 { 0 } else { self.now_ms + 1 + for_ms };
                self.submit(Command::CreateToken { token, role, expires_at_ms });
            }
            TokenChange::Use { age } => {
                let made = self.tokens.keys().rev().filter(|(made, _)| *made == token).nth(age);
                if let Some(&(_, number)) = made {
                    self.submit(Command::UseToken { token, number: Revision(number) });
                }
            }
            TokenChange::Revoke => self.submit(Command::RevokeToken { token, by: Name::default() }),
        }
    }

    /// Removes finalizers and taints, and lets agents act and time pass, until nothing more happens.
    fn come_to_rest(&mut self) {
        for round in 0.. {
            let before = self.state().revision;
            self.release_all();
            self.release_objects();
            self.agents_act();
            let has_ending_namespace = self.state().namespaces.values().any(|namespace| namespace.meta.is_deleting());
            self.now_ms += if has_ending_namespace { domain::NAMESPACE_GRACE_MS } else { 1_000 };
            self.submit(Command::PassTime);
            if before == self.state().revision {
                break;
            }
            assert!(round < 500, "the cluster does not come to rest");
        }
    }

    /// Ends all faults, and checks that every set then has all of its pods, except where a user has prevented it.
    fn check_liveness(&mut self) {
        self.broken.clear();
        self.apply_class(false, true);
        self.silence_all();
        for node in NODES {
            self.heal(node);
            self.submit(Command::UncordonNode { node: node.into() });
            self.note_shutdown(node, false);
        }
        self.come_to_rest();
        self.check_objects_at_rest();
        let state = self.state();
        assert!(state.pods.values().all(|pod| pod.deletion.is_none()), "what was to go is gone");
        for (claim, _) in state.claims.iter().filter(|(_, record)| record.deleting_at_ms.is_some()) {
            assert!(state.users(claim).next().is_some(), "{claim} waits for nobody, and is there");
        }
        // An orphaned pod keeps its name until it is deleted, and its set waits for that.
        let is_foreign = |key: &Key| state.pods.get(key).is_some_and(|pod| pod.owner.is_none());
        for (set_key, record) in &state.sets {
            if record.spec.kept().any(|ordinal| is_foreign(&set_key.pod(ordinal))) {
                continue;
            }
            for ordinal in record.spec.kept() {
                let pod_key = set_key.pod(ordinal);
                let pod = state.pods.get(&pod_key).unwrap_or_else(|| panic!("{pod_key} is missing"));
                assert!(pod.is_available && pod.is_ready(), "{pod_key} is not available: {pod:?}");
                check_revision(record, pod);
            }
            let surplus = state.members(set_key).find(|(_, pod)| !record.spec.keeps(pod.ordinal));
            assert!(surplus.is_none(), "{set_key} has too many pods: {surplus:?}");
        }
    }
}

fn check_revision(set: &Set, pod: &Pod) {
    if let UpdateStrategy::RollingUpdate { partition, .. } = set.spec.update
        && partition <= pod.ordinal
        && !set.spec.is_paused
    {
        assert_eq!(pod.revision, set.update_revision, "{} was not reached", pod.ordinal);
    }
}

/// Checks a new pod: its set exists and wants the ordinal, its name is free, its revision follows from its ordinal, and
/// in an ordered set all lower pods are available.
fn check_creation(state: &State, set: &Key, ordinal: Ordinal, revision: &str) {
    let record = state.sets.get(set).expect("a set that is there");
    assert!(record.spec.keeps(ordinal), "{ordinal} is outside the range");
    assert!(!state.pods.contains_key(&set.pod(ordinal)), "the name is taken");
    let wanted = match record.spec.update {
        UpdateStrategy::RollingUpdate { partition, .. } if ordinal < partition => &record.current_revision,
        _ => &record.update_revision,
    };
    assert_eq!(wanted.as_str(), revision, "the template follows from the ordinal");
    if record.spec.policy == PodManagement::OrderedReady {
        for lower in record.spec.kept().take_while(|lower| *lower < ordinal) {
            let pod = state.pods.get(&set.pod(lower)).expect("the lower ones are there");
            assert!(pod.is_available && pod.deletion.is_none(), "{lower} is not available");
        }
    }
}

/// Checks the reason for which a planner stops a pod, and that it is this pod's turn.
fn check_planned_deletion(state: &State, key: &Key, pod: &Pod) {
    let set_key = Key { namespace: key.namespace.clone(), name: pod.set.clone() };
    let Some(record) = state.sets.get(&set_key).filter(|record| pod.owner == Some(record.meta.uid)) else {
        assert!(pod.owner.is_some(), "an orphan is left alone");
        return;
    };
    let kept = || record.spec.kept().map(|ordinal| state.pods.get(&set_key.pod(ordinal)));
    let serves = |pod: &Pod| pod.is_ready() && pod.is_available && pod.deletion.is_none();
    if !record.spec.keeps(pod.ordinal) {
        if record.spec.policy == PodManagement::OrderedReady {
            let highest =
                state.members(&set_key).map(|(_, member)| member.ordinal).filter(|o| !record.spec.keeps(*o)).max();
            assert_eq!(highest, Some(pod.ordinal), "the highest first");
            assert!(kept().all(|kept| kept.is_some_and(|kept| serves(kept))), "a kept pod is not available");
        }
        return;
    }
    if matches!(pod.status.phase, Phase::Failed | Phase::Succeeded) {
        let mut lower = record.spec.kept().take_while(|lower| *lower < pod.ordinal);
        let is_there = |lower: Ordinal| state.pods.get(&set_key.pod(lower)).is_some_and(|pod| serves(pod));
        let is_in_turn = record.spec.policy == PodManagement::Parallel || lower.all(is_there);
        assert!(is_in_turn, "{key} is replaced before a lower one is available");
        return;
    }
    let UpdateStrategy::RollingUpdate { partition, max_unavailable } = record.spec.update else {
        panic!("{key} is left alone under OnDelete");
    };
    assert!(!record.spec.is_paused, "{key} is left alone while the rollout rests");
    let is_outdated = pod.revision != record.update_revision && partition <= pod.ordinal;
    if pod.is_ready() {
        assert!(is_outdated, "{key} is as it should be");
        let away = kept().filter(|kept| kept.is_none_or(|kept| !serves(kept)));
        assert!(away.count() < max_unavailable.of(record.spec.replicas) as usize, "too many are away");
        let condemned = state.members(&set_key).any(|(_, member)| !record.spec.keeps(member.ordinal));
        assert!(record.spec.policy == PodManagement::Parallel || !condemned, "scaling first");
    } else {
        assert!(pod.hold.is_none(), "a held pod is left alone");
        let unready_since_ms = pod.ready_at_ms;
        let is_given_up = unready_since_ms == 0 || unready_since_ms + PATIENCE_MS <= state.at_ms;
        assert!(is_given_up, "{key} was ready until {unready_since_ms} ms, and it is {} ms", state.at_ms);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 192, max_shrink_iters: 4_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn whatever_happens_the_invariants_hold_and_the_wishes_come_true(steps in prop::collection::vec(step(), 1..90)) {
        let mut world = World::new();
        for step in steps {
            world.take(step);
        }
        world.check_liveness();
    }

    #[test]
    fn the_same_holds_with_workloads_owners_and_finalizers(
        steps in prop::collection::vec(prop_oneof![step(), objects::change().prop_map(Step::Object)], 1..120),
    ) {
        let mut world = World::new();
        for step in steps {
            world.take(step);
        }
        world.check_liveness();
    }
}
