//! Polls which pods match each pick of a scenario, so that the report can show when a role moved.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use console::print;
use scenario::Scenario;
use scenario::pod_pick::PodPick;
use timeline::facts::Role;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::observations::Observations;
use crate::picking::{self, Listed};
use crate::{Cluster, now_ms};

/// The pause between two polls of one pod. After a slow command, the pause is as long as the command took, up to a limit.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// If steps may wait for events, the pause after a quick command is this many times its duration.
const EAGER_PAUSE_FACTOR: u32 = 10;
/// How often the watcher checks for new pods and finished polls.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The timeout for listing pods while faults may be active.
const LIST_WITHIN: Duration = Duration::from_secs(1);
/// The maximum number of role periods that are recorded.
const ROLES_MAX: usize = 10_000;

/// Polls the pods for their roles, until it is finished or dropped.
#[derive(Debug)]
pub(crate) struct RoleWatcher {
    tasks: JoinSet<()>,
    /// This channel closes when each pod has been polled once.
    first_round: mpsc::Receiver<()>,
    record: Arc<Mutex<Record>>,
}

/// Merges the results of polls into periods.
#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) roles: Vec<Role>,
    /// For each pick and pod whose last poll succeeded, the index of the open period.
    open: BTreeMap<(String, String), usize>,
}

impl RoleWatcher {
    /// Starts polling. The pods that hold each role are recorded in `observations`.
    pub(crate) fn start(
        scenario: &Scenario,
        cluster: &Arc<dyn Cluster>,
        observations: Option<&Arc<Observations>>,
    ) -> Self {
        let (asking, first_round) = mpsc::channel(1);
        let mut watcher = Self { tasks: JoinSet::new(), first_round, record: Arc::default() };
        for (name, pick) in scenario.picks.roles() {
            let record = Arc::clone(&watcher.record);
            watcher.tasks.spawn(watch(
                name.clone(),
                Arc::new(pick.clone()),
                Arc::clone(cluster),
                record,
                observations.cloned(),
                Some(asking.clone()),
            ));
        }
        watcher
    }

    /// Waits until each pod has been asked once, so that the first holder of a role is not taken for a new one.
    pub(crate) async fn wait_for_answers(&mut self) {
        self.first_round.recv().await;
    }

    /// Returns the role periods that may have lasted until `at_ms` or later.
    pub(crate) fn since(&self, at_ms: u64) -> Vec<Role> {
        let record = self.record.lock().unwrap_or_else(PoisonError::into_inner);
        record.roles.iter().filter(|role| role.until_ms + PAUSE_MAX.as_millis() as u64 >= at_ms).cloned().collect()
    }

    pub(crate) async fn finish(&mut self) -> Vec<Role> {
        self.tasks.shutdown().await;
        std::mem::take(&mut self.record.lock().unwrap_or_else(PoisonError::into_inner).roles)
    }
}

/// Polls each pod in its own task, because a paused pod does not respond.
async fn watch(
    name: String,
    pick: Arc<PodPick>,
    cluster: Arc<dyn Cluster>,
    record: Arc<Mutex<Record>>,
    observations: Option<Arc<Observations>>,
    mut first_round: Option<mpsc::Sender<()>>,
) {
    let mut listed = Listed::default();
    let mut questions = JoinSet::new();
    let mut asked = BTreeSet::new();
    loop {
        // Keep the previous list while the API server is unreachable.
        if let Ok(Ok(newer)) = tokio::time::timeout(LIST_WITHIN, picking::list(&pick, &*cluster)).await {
            listed = newer;
        }
        let candidates = match picking::candidates(&pick, &listed, &*cluster) {
            Ok(candidates) => candidates,
            Err(error) => return print::note(format!("warning: the report shows {name} only up to here: {error:#}")),
        };
        while let Some(Ok(pod)) = questions.try_join_next() {
            asked.remove(&pod);
        }
        record.lock().unwrap_or_else(PoisonError::into_inner).open.retain(|(pick, pod), _| {
            let is_open = *pick != name || candidates.iter().any(|one| one.pod == *pod);
            if !is_open && let Some(observations) = &observations {
                observations.set_holder(pick, pod, None);
            }
            is_open
        });
        for candidate in candidates.into_iter().filter(|candidate| asked.insert(candidate.pod.clone())) {
            let (name, pick, record) = (name.clone(), Arc::clone(&pick), Arc::clone(&record));
            let observations = observations.clone();
            let asking = first_round.clone();
            questions.spawn(async move {
                let began = Instant::now();
                let fits = picking::ask(&pick, &candidate).await.is_ok();
                let mut pause = began.elapsed().clamp(PAUSE, PAUSE_MAX);
                if let Some(observations) = observations {
                    observations.set_holder(&name, &candidate.pod, fits.then_some(candidate.pod.as_str()));
                    pause = pause.min(began.elapsed() * EAGER_PAUSE_FACTOR);
                }
                record.lock().unwrap_or_else(PoisonError::into_inner).add(name, &candidate.pod, fits, now_ms());
                drop(asking);
                tokio::time::sleep(pause).await;
                candidate.pod
            });
        }
        first_round = None;
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

impl Record {
    pub(crate) fn add(&mut self, pick: String, pod: &str, fits: bool, at_ms: u64) {
        let key = (pick, pod.to_owned());
        match self.open.get(&key) {
            _ if !fits => {
                self.open.remove(&key);
            }
            Some(index) => self.roles[*index].until_ms = at_ms,
            None if self.roles.len() >= ROLES_MAX => {}
            None => {
                self.roles.push(Role { pick: key.0.clone(), pod: key.1.clone(), since_ms: at_ms, until_ms: at_ms });
                self.open.insert(key, self.roles.len() - 1);
            }
        }
    }
}
