//! Jobs in a story, and the ends of their pods.

use super::objects::apply_workload;
use super::{Story, key, template};
use domain::Command;
use domain::command::PodReport;
use domain::job::{JobSpec, Run};
use domain::object::{Phase, PodStatus};
use domain::spec::{RestartPolicy, Template};
use domain::workload::{WorkloadKind, WorkloadSpec};
use std::sync::Arc;

/// A job whose pods are never restarted, and of which two may fail.
pub(crate) fn job(parallelism: u32, completions: Option<u32>) -> WorkloadSpec {
    let template = Arc::new(Template { restart: RestartPolicy::Never, ..Arc::unwrap_or_clone(template("a")) });
    let job = JobSpec { completions, backoff_limit: 2, ..JobSpec::default() };
    WorkloadSpec { replicas: parallelism, template, job, ..WorkloadSpec::default() }
}

impl Story {
    /// The claim `files` and the job `work`, whose first pods run.
    pub(crate) fn working(spec: WorkloadSpec) -> Self {
        let mut story = Self::at_newest_level();
        story.ask(super::objects::apply_claim(key("files")));
        story.change(apply_workload(WorkloadKind::Job, key("work"), spec));
        story.rest();
        story
    }

    pub(crate) fn run(&self) -> &Run {
        &self.draft.state().workloads[WorkloadKind::Job][&key("work")].run
    }

    #[track_caller]
    pub(crate) fn edit(&mut self, kind: WorkloadKind, name: &str, change: impl FnOnce(&mut WorkloadSpec)) {
        let mut spec = self.draft.state().workloads[kind][&key(name)].spec.clone();
        change(&mut spec);
        self.change(apply_workload(kind, key(name), spec));
    }

    /// The pods that may run, the oldest first.
    pub(crate) fn live(&self) -> Vec<String> {
        let mut pods: Vec<_> = self.draft.state().pods.iter().filter(|(_, pod)| pod.may_run()).collect();
        pods.sort_by_key(|(_, pod)| pod.meta.uid);
        pods.into_iter().map(|(key, _)| key.name.to_string()).collect()
    }

    /// The agent of a pod sends a report.
    #[track_caller]
    pub(crate) fn report(&mut self, pod: &str, report: PodReport) {
        let binding = self.pod(pod).and_then(|pod| pod.binding.clone()).expect("the pod has a node");
        self.change(Command::Report {
            node: binding.node,
            incarnation: binding.incarnation,
            reports: vec![PodReport { pod: key(pod), uid: self.uid(pod), ..report }],
            ended: Vec::new(),
            removed_volumes: Vec::new(),
        });
    }

    /// The oldest pod that may run ends, and the agents do all that follows. Returns its name.
    #[track_caller]
    pub(crate) fn finish(&mut self, phase: Phase) -> String {
        let pod = self.live().remove(0);
        self.report(&pod, PodReport { status: PodStatus { phase, ..PodStatus::default() }, ..PodReport::default() });
        self.rest();
        pod
    }
}
