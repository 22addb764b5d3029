//! Random histories of a node. An agent that receives only the changes of its assignment does the same as one that
//! receives the whole assignment each time, and a pod without an event needs no work.

use agent_core::{AgentCore, Config, Failure, Input, Ledger, Output, ProbeResult};
use domain::agent::{
    AssignedConfig, AssignedPod, AssignedVolume, Assignment, AssignmentChange, FromAgent, ToAgent, VolumeRemoval,
};
use domain::config::{Blob, ConfigKind, ConfigRef, ConfigSpec};
use domain::id::{Fence, Incarnation, Key, Name, NodeName, Uid, VolumeName};
use domain::spec::{Container, EnvFrom, Hook, LocalSource, LocalVolume, Mount, Probe, Template};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;

/// One thing that happens.
#[derive(Clone, Debug)]
enum Step {
    /// Other work is assigned, all at once.
    Assign(Vec<Wish>),
    /// Something that was asked for is over, or a container ends by itself.
    Answer {
        which: usize,
        is_good: bool,
    },
    Pass {
        ms: u64,
    },
    Reconnect,
    ShutDown,
}

/// A change of the assignment.
#[derive(Clone, Debug)]
enum Wish {
    /// A pod in this place, and another one if there is one already.
    Put {
        place: usize,
        template: usize,
    },
    Stop {
        place: usize,
        within_ms: u64,
    },
    Drop {
        place: usize,
    },
    Configure {
        value: Option<u8>,
    },
    Remove {
        volume: usize,
        is_wanted: bool,
    },
}

fn wish() -> impl Strategy<Value = Wish> {
    prop_oneof![
        4 => (0..3_usize, 0..5_usize).prop_map(|(place, template)| Wish::Put { place, template }),
        2 => (0..3_usize, 0..5_000_u64).prop_map(|(place, within_ms)| Wish::Stop { place, within_ms }),
        2 => (0..3_usize).prop_map(|place| Wish::Drop { place }),
        1 => any::<Option<u8>>().prop_map(|value| Wish::Configure { value }),
        1 => (0..4_usize, any::<bool>()).prop_map(|(volume, is_wanted)| Wish::Remove { volume, is_wanted }),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        20 => prop::collection::vec(wish(), 1..4).prop_map(Step::Assign),
        60 => (any::<usize>(), prop::bool::weighted(0.8)).prop_map(|(which, is_good)| Step::Answer { which, is_good }),
        20 => prop_oneof![0..300_u64, 300..20_000_u64].prop_map(|ms| Step::Pass { ms }),
        2 => Just(Step::Reconnect),
        1 => Just(Step::ShutDown),
    ]
}

fn settings() -> ConfigRef {
    ConfigRef { kind: ConfigKind::ConfigMap, name: "settings".into(), is_optional: false }
}

/// Pods that need different things.
fn template(number: usize) -> Template {
    let named = |name: &str| Container { name: name.into(), ..Container::default() };
    let mut template = Template { containers: vec![named("main")], grace_ms: 30_000, ..Template::default() };
    let main = &mut template.containers[0];
    match number {
        1 => main.mounts.push(Mount { volume: "data".into(), path: "/data".to_owned(), ..Mount::default() }),
        2 => {
            let probe = Probe { period_ms: 1_000, success_threshold: 1, failure_threshold: 2, ..Probe::default() };
            main.startup = Some(probe.clone());
            main.readiness = Some(probe.clone());
            main.liveness = Some(probe);
            main.post_start = Some(Hook::Sleep { ms: 10 });
            main.pre_stop = Some(Hook::Sleep { ms: 10 });
        }
        3 => main.env_from.push(EnvFrom { prefix: String::new(), config: settings() }),
        4 => {
            template.init_containers = vec![named("init"), Container { is_sidecar: true, ..named("sidecar") }];
            let limited = LocalSource::EmptyDir { in_memory: false, size_max_bytes: 5 };
            let files = LocalSource::Config { config: settings(), items: Vec::new(), mode: 0o644 };
            template.local_volumes = vec![
                LocalVolume { name: "scratch".into(), source: limited },
                LocalVolume { name: "files".into(), source: files },
            ];
        }
        _ => {}
    }
    template
}

/// Two agents of one node, which live through the same.
struct World {
    /// Is told everything each time.
    whole: AgentCore,
    /// Receives only the changes.
    piecewise: AgentCore,
    now_ms: u64,
    told: Assignment,
    /// The inputs that result from outputs, and have not been delivered.
    pending: Vec<Input>,
    /// The volumes that each report said are removed.
    removed: BTreeMap<u64, Vec<VolumeName>>,
    last_uid: u64,
}

impl World {
    fn new() -> Self {
        let config = Config { node: NodeName::new("n1"), heartbeat_ms: 1_000, ..Config::default() };
        let core = AgentCore::recover(config, Ledger::default(), Vec::new());
        let told = Assignment { incarnation: Incarnation(1), ..Assignment::default() };
        let mut world = Self {
            whole: core.clone(),
            piecewise: core,
            now_ms: 1_000,
            told,
            pending: Vec::new(),
            removed: BTreeMap::new(),
            last_uid: 0,
        };
        world.connect();
        world
    }

    fn connect(&mut self) {
        self.happens(Input::SessionOpened);
        self.hears(ToAgent::Registered { incarnation: Incarnation(1) });
        self.told.revision.0 += 1;
        self.hears(ToAgent::Assign(self.told.clone()));
    }

    fn hears(&mut self, message: ToAgent) {
        self.happens(Input::FromServer(message));
    }

    fn happens(&mut self, input: Input) {
        self.happen(input.clone(), input);
    }

    /// The same happens to both, though they may be told of it in different words.
    fn happen(&mut self, to_whole: Input, to_piecewise: Input) {
        let expected = self.whole.step(self.now_ms, to_whole);
        let out = self.piecewise.step(self.now_ms, to_piecewise);
        assert_eq!(out, expected, "who is told what has changed does the same");
        assert_eq!(self.piecewise.next_tick_at_ms(), self.whole.next_tick_at_ms());
        let mut disturbed = self.piecewise.clone();
        for uid in 1..=self.last_uid {
            let nothing = Input::VolumeMeasured { uid: Uid(uid), volume: "nothing".into(), used_bytes: None };
            assert_eq!(disturbed.step(self.now_ms, nothing), [], "pod {uid} had something to do, and was asleep");
        }
        out.into_iter().for_each(|output| self.expect(output));
    }

    /// Records the input that will result from an output.
    fn expect(&mut self, output: Output) {
        let answer = match output {
            Output::AttachVolume { uid, volume, .. } => {
                Input::AttachDone { uid, volume: volume.volume, result: Ok(volume.capacity_bytes) }
            }
            Output::PlaceVolume { uid, volume, .. } => Input::VolumePlaced { uid, volume, result: Ok(()) },
            Output::MeasureVolume { uid, volume } => Input::VolumeMeasured { uid, volume, used_bytes: Some(1) },
            Output::StartContainer { uid, container, .. } => {
                Input::ContainerStarted { uid, container, pid: 41, runs: String::new(), started_at_ms: 1 }
            }
            Output::RunProbe { uid, container, attempt, kind, .. } => {
                Input::ProbeDone { uid, container, attempt, kind, result: ProbeResult::default() }
            }
            Output::RunHook { uid, container, attempt, kind, .. } => {
                Input::HookDone { uid, container, attempt, kind, result: Ok(()) }
            }
            Output::KillPod { uid } | Output::CleanPod { uid } => {
                self.pending.retain(|input| uid_of(input) != Some(uid));
                Input::PodCleaned { uid }
            }
            Output::ReleasePod { uid } => Input::PodReleased { uid },
            Output::RemoveVolume(removal) => Input::VolumeRemoved { volume: removal.volume, result: Ok(()) },
            Output::Send(FromAgent::Report { number, removed_volumes, .. }) => {
                self.removed.insert(number, removed_volumes);
                Input::FromServer(ToAgent::ReportAcked { number })
            }
            Output::Send(FromAgent::Heartbeat { sent_at_ms, .. }) => {
                Input::FromServer(ToAgent::HeartbeatAcked { sent_at_ms, seen: Default::default(), heartbeat_ms: 0 })
            }
            // The exit comes anyway, some time after the start.
            Output::StopContainer { .. }
            | Output::Send(_)
            | Output::SaveLedger(_)
            | Output::SaveMilestones { .. }
            | Output::ForceUnmount { .. }
            | Output::CsiCallsRecorded { .. }
            | Output::End => return,
            Output::CloseSession { .. } => return self.pending.push(Input::SessionClosed),
        };
        self.pending.push(answer);
    }

    fn answer(&mut self, which: usize, is_good: bool) {
        if self.pending.is_empty() {
            return;
        }
        let mut place = which % self.pending.len();
        // Reports are heard, and acknowledged, in their order.
        let is_ack = |input: &Input| matches!(input, Input::FromServer(ToAgent::ReportAcked { .. }));
        if is_ack(&self.pending[place]) {
            place = self.pending.iter().position(is_ack).unwrap_or(place);
        }
        let mut answer = self.pending.remove(place);
        let failure = Failure { reason: "Broken".into(), message: "it is broken".to_owned() };
        match &mut answer {
            Input::AttachDone { result, .. } if !is_good => *result = Err(failure),
            Input::VolumePlaced { result, .. } | Input::VolumeRemoved { result, .. } if !is_good => {
                *result = Err(failure)
            }
            Input::VolumeMeasured { used_bytes, .. } if !is_good => *used_bytes = Some(6),
            Input::ProbeDone { result, .. } => result.is_ok = is_good,
            Input::HookDone { result, .. } if !is_good => *result = Err("broken".to_owned()),
            Input::ContainerStarted { uid, container, .. } => {
                if !is_good {
                    answer = Input::StartFailed { uid: *uid, container: container.clone(), failure };
                } else {
                    let (uid, container, code) = (*uid, container.clone(), 0);
                    let (message, is_out_of_memory) = (String::new(), false);
                    self.pending.push(Input::ContainerExited {
                        uid,
                        container,
                        code,
                        message,
                        is_out_of_memory,
                        no_backoff: false,
                    });
                }
            }
            Input::ContainerExited { code, .. } => *code = i32::from(!is_good),
            _ => {}
        }
        self.happens(answer.clone());
        match answer {
            Input::SessionClosed => self.reconnect(),
            // The acknowledgement of a report covers those before it, and a known removal is not requested again.
            Input::FromServer(ToAgent::ReportAcked { number }) => {
                let later = self.removed.split_off(&(number + 1));
                let heard = std::mem::replace(&mut self.removed, later);
                let removed: Vec<VolumeName> = heard.into_values().flatten().collect();
                let mut next = self.told.clone();
                next.removals.retain(|removal| !removed.contains(&removal.volume));
                self.tell(next);
            }
            _ => {}
        }
    }

    fn reconnect(&mut self) {
        // Nothing that was on its way arrives.
        self.pending.retain(|input| !matches!(input, Input::FromServer(_) | Input::SessionClosed));
        self.connect();
    }

    fn assign(&mut self, wishes: Vec<Wish>) {
        let mut next = self.told.clone();
        for wish in wishes {
            self.fulfil(wish, &mut next);
        }
        self.tell(next);
    }

    fn tell(&mut self, mut next: Assignment) {
        next.revision.0 += 1;
        let change = difference(&self.told, &next);
        let is_nothing =
            change == AssignmentChange { base: change.base, revision: change.revision, ..unchanged(&self.told) };
        if !is_nothing {
            self.told = next.clone();
            let (whole, piecewise) = (ToAgent::Assign(next), ToAgent::Change(change));
            self.happen(Input::FromServer(whole), Input::FromServer(piecewise));
        }
    }

    fn fulfil(&mut self, wish: Wish, next: &mut Assignment) {
        let key = |place: usize| Key::new("default", &format!("web-{place}"));
        match wish {
            Wish::Put { place, template: number } => {
                self.last_uid += 1;
                next.pods.retain(|pod| pod.pod != key(place));
                let volume = AssignedVolume {
                    name: "data".into(),
                    volume: format!("v{place}").into(),
                    // Now and then an old one.
                    fence: Fence(self.last_uid - u64::from(self.last_uid.is_multiple_of(5))),
                    ..AssignedVolume::default()
                };
                next.pods.push(Arc::new(AssignedPod {
                    pod: key(place),
                    uid: Uid(self.last_uid),
                    template: Arc::new(template(number)),
                    volumes: if number == 1 { vec![volume] } else { Vec::new() },
                    ..AssignedPod::default()
                }));
                next.pods.sort_by(|one, other| one.pod.cmp(&other.pod));
            }
            Wish::Stop { place, within_ms } => {
                if let Some(pod) = next.pods.iter_mut().find(|pod| pod.pod == key(place)) {
                    Arc::make_mut(pod).stop_within_ms = Some(within_ms);
                }
            }
            Wish::Drop { place } => next.pods.retain(|pod| pod.pod != key(place)),
            Wish::Configure { value } => {
                let spec = |value: u8| {
                    let data = [(Name::new("value"), Blob::from(value.to_string()))].into();
                    Arc::new(ConfigSpec { data, ..ConfigSpec::default() })
                };
                let config = |value| AssignedConfig {
                    kind: ConfigKind::ConfigMap,
                    config: Key::new("default", "settings"),
                    spec: spec(value),
                };
                next.configs = value.map(config).into_iter().collect();
            }
            Wish::Remove { volume, is_wanted } => {
                let volume: VolumeName = format!("v{volume}").into();
                next.removals.retain(|removal| removal.volume != volume);
                if is_wanted {
                    next.removals.push(VolumeRemoval { volume, ..VolumeRemoval::default() });
                }
            }
        }
    }
}

fn uid_of(input: &Input) -> Option<Uid> {
    match input {
        Input::AttachDone { uid, .. }
        | Input::VolumePlaced { uid, .. }
        | Input::VolumeMeasured { uid, .. }
        | Input::ContainerStarted { uid, .. }
        | Input::ContainerExited { uid, .. }
        | Input::ProbeDone { uid, .. }
        | Input::HookDone { uid, .. }
        | Input::PodCleaned { uid } => Some(*uid),
        _ => None,
    }
}

fn unchanged(told: &Assignment) -> AssignmentChange {
    AssignmentChange { is_shutting_down: told.is_shutting_down, ..AssignmentChange::default() }
}

fn difference(told: &Assignment, next: &Assignment) -> AssignmentChange {
    let new = |pod: &&Arc<AssignedPod>| !told.pods.contains(pod);
    let gone = |pod: &&Arc<AssignedPod>| next.pods.iter().all(|other| other.uid != pod.uid);
    let is_gone = |removal: &&VolumeRemoval| !next.removals.contains(removal);
    AssignmentChange {
        base: told.revision,
        revision: next.revision,
        pods: next.pods.iter().filter(new).cloned().collect(),
        gone_pods: told.pods.iter().filter(gone).map(|pod| pod.uid).collect(),
        removals: next.removals.iter().filter(|removal| !told.removals.contains(removal)).cloned().collect(),
        gone_removals: told.removals.iter().filter(is_gone).map(|removal| removal.volume.clone()).collect(),
        configs: next.configs.iter().filter(|config| !told.configs.contains(config)).cloned().collect(),
        gone_configs: match (told.configs.as_slice(), next.configs.as_slice()) {
            ([gone], []) => vec![(gone.kind, gone.config.clone())],
            _ => Vec::new(),
        },
        is_shutting_down: next.is_shutting_down,
        seen: next.seen,
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn it_makes_no_difference_how_an_agent_is_told_and_who_sleeps_has_nothing_to_do(
        steps in prop::collection::vec(step(), 1..120),
    ) {
        let mut world = World::new();
        for step in steps {
            match step {
                Step::Assign(wishes) => world.assign(wishes),
                Step::Answer { which, is_good } => world.answer(which, is_good),
                Step::Pass { ms } => {
                    world.now_ms += ms;
                    world.happens(Input::Tick);
                }
                Step::Reconnect => {
                    world.happens(Input::SessionClosed);
                    world.reconnect();
                }
                Step::ShutDown => world.happens(Input::ShutDown { grace_ms: 3_000 }),
            }
        }
    }
}
