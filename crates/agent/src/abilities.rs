//! Tests at the agent's start what its machine can do: sandboxes, control groups, volumes. A node never goes on with less than it
//! has had, because its pods would write beside their volumes or lose their limits.
//!
//! | test | the node has had the ability | it has not |
//! |---|---|---|
//! | fails for a cause that may pass | it keeps it; control groups are tested again | the tests are repeated |
//! | fails otherwise | the agent ends, and says why | the node goes without |

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use container_runtime::cgroups::{CGROUP_ROOT, Machine};
use container_runtime::files;
use container_runtime::refusal::Refusal;
use container_runtime::sandbox::SandboxKind;
use container_runtime::sandbox_probe::{self, Probed};
use domain::profile::Profile;
use serde::{Deserialize, Serialize};

use crate::config::{AgentError, RuntimeChoice};
use crate::layout;
use crate::node_context::NodeContext;
use crate::volume::{self, CephDriver, FuseDriver, LoopDriver, Support};

const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The start of an agent waits so long for Ceph.
const CEPH_WAIT_MAX: Duration = Duration::from_secs(5);
const LOOP_VOLUMES: &str = "volumes-loop";
const SUBORDINATE_IDS: &str = "subordinate ids";
const MEMORY_VOLUMES: &str = "memory-volumes";

/// The abilities with which the node runs.
#[derive(Debug)]
pub(crate) struct Abilities {
    pub(crate) sandbox: Probed,
    pub(crate) drivers: Vec<Support>,
    pub(crate) groups: Machine,
    /// Descriptions of the control groups and of volumes in memory.
    pub(crate) features: Vec<(&'static str, String)>,
}

/// The abilities that a node had at its last start.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    sandbox: Option<SandboxKind>,
    features: BTreeSet<String>,
}

/// Why the agent cannot begin.
#[derive(Debug, PartialEq, Eq)]
enum Obstacle {
    /// A test has no result yet.
    Undecided(String),
    Lost {
        ability: String,
        reason: String,
    },
}

/// Tests the machine until every test has a result.
pub(crate) async fn find(choice: RuntimeChoice, context: &NodeContext) -> Result<Abilities, AgentError> {
    let path = layout::abilities_file(&context.data_dir);
    let before: Record = files::read_json(&path)
        .map_err(|source| AgentError::Directory { path: path.clone(), source })?
        .unwrap_or_default();
    let mut logged = String::new();
    loop {
        match test(choice, context, &before).await? {
            Ok(Abilities { sandbox: Probed { kind: None, refusals }, .. }) if choice == RuntimeChoice::Sandbox => {
                return Err(AgentError::NoSandbox { refusals });
            }
            Ok(abilities) => {
                let kind = abilities.sandbox.kind.map_or("none", SandboxKind::describe);
                tracing::info!(sandbox = kind, refusals = ?abilities.sandbox.refusals, "runtime chosen");
                return Ok(abilities);
            }
            Err(Obstacle::Lost { ability, reason }) => return Err(AgentError::AbilityLost { ability, reason, path }),
            Err(Obstacle::Undecided(reason)) if reason == logged => {}
            Err(Obstacle::Undecided(reason)) => {
                tracing::warn!(reason, "the node is not ready until a test of its machine has a result");
                logged = reason;
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// The driver for the Ceph cluster of `dir`, and the description of the feature. A node whose Ceph has the wrong settings gets no
/// more such volumes, and keeps the driver for those that it has.
pub(crate) async fn find_ceph(
    dir: Option<&Path>,
    has_sandbox: bool,
) -> Result<(Option<Arc<CephDriver>>, String), AgentError> {
    let Some(dir) = dir else { return Ok((None, volume::NO_CEPH.to_owned())) };
    let dir = std::path::absolute(dir).map_err(|source| AgentError::Directory { path: dir.to_owned(), source })?;
    CephDriver::check_machine(&dir).map_err(|reason| AgentError::Ceph { reason })?;
    if !has_sandbox {
        return Err(AgentError::Ceph { reason: "without sandboxes, pods could read the key".to_owned() });
    }
    let driver = Arc::new(CephDriver::new(&dir));
    let asked = Arc::clone(&driver);
    let checked =
        tokio::time::timeout(CEPH_WAIT_MAX, tokio::task::spawn_blocking(move || asked.check_settings())).await;
    let description = match checked {
        Ok(Ok(Ok(()))) => "on".to_owned(),
        Ok(Ok(Err(error))) if error.is_wrong_setting() => {
            format!("off: {error}; then start the agent again")
        }
        // Each mount checks the settings again.
        Ok(Ok(Err(error))) => format!("on, but at the start of the agent: {error}"),
        Ok(Err(error)) => return Err(AgentError::Runtime { source: io::Error::other(error) }),
        // A busy machine needs longer than this for a sound Ceph, too.
        Err(_) => "on; Ceph was slow to answer, so its settings are checked at the first mount".to_owned(),
    };
    Ok((Some(driver), description))
}

/// The driver `fuse`. A node may lose it, because a container with such a volume does not start without its mount.
pub(crate) async fn find_fuse(context: &NodeContext) -> Result<FuseDriver, AgentError> {
    let root = context.volumes.storage_root().to_owned();
    let program = context.exe.clone();
    let has_sandbox = context.sandbox.is_some();
    let probed = tokio::task::spawn_blocking(move || FuseDriver::probe(root, program, has_sandbox)).await;
    probed.map_err(|error| AgentError::Runtime { source: io::Error::other(error) })
}

async fn test(
    choice: RuntimeChoice,
    context: &NodeContext,
    before: &Record,
) -> Result<Result<Abilities, Obstacle>, AgentError> {
    let data_dir = context.data_dir.clone();
    let failed = |error| AgentError::Runtime { source: io::Error::other(error) };
    // This may move the agent into another group, which the processes of the other tests must not be left behind in.
    let groups = tokio::task::spawn_blocking(|| Machine::probe(Path::new(CGROUP_ROOT))).await.map_err(failed)?;
    let volumes = tokio::task::spawn_blocking(move || {
        (
            LoopDriver::probe(&layout::volume_probe_dir(&data_dir)),
            volume::memory::probe(&layout::memory_probe_dir(&data_dir)),
        )
    });
    let sandbox = match choice {
        RuntimeChoice::Process => Ok(Probed { kind: None, refusals: vec!["not wanted".to_owned()] }),
        RuntimeChoice::Auto | RuntimeChoice::Sandbox => {
            before.judge_sandbox(sandbox_probe::probe(&context.runtime, &layout::probe_dir(&context.data_dir)).await)
        }
    };
    let (images, memory) = volumes.await.map_err(failed)?;
    Ok(sandbox.and_then(|sandbox| settle(context, before, sandbox, groups, images, memory)))
}

/// Judges the results of the tests, and records the abilities.
fn settle(
    context: &NodeContext,
    before: &Record,
    sandbox: Probed,
    groups: Machine,
    images: Result<(), Refusal>,
    memory: Result<(), Refusal>,
) -> Result<Abilities, Obstacle> {
    let images = before.judge(LOOP_VOLUMES, images)?;
    let memory = before.judge(MEMORY_VOLUMES, memory)?;
    let mut had = vec![(LOOP_VOLUMES, images.is_ok()), (MEMORY_VOLUMES, memory.is_ok())];
    // Without networks of pods there are none, and a person has chosen that.
    if context.network.is_some() && sandbox.kind.is_some_and(|kind| kind.has_user_namespace) {
        let lack = || {
            Refusal::lasting(
                "the cluster has got none, for lack of the package uidmap or of a range in /etc/subuid".to_owned(),
            )
        };
        let ids = context.runtime.subordinate_ids(sandbox.kind).map(drop).ok_or_else(lack);
        had.push((SUBORDINATE_IDS, before.judge(SUBORDINATE_IDS, ids)?.is_ok()));
    }
    let mut features =
        vec![("feature/memory-volumes", memory.map_or_else(|reason| format!("off: {reason}"), |()| "on".to_owned()))];
    for (feature, found) in groups.features() {
        let name = feature.trim_start_matches("feature/");
        had.push((name, found.is_ok()));
        let description = match found {
            Ok(version) => format!("on: {version}"),
            // Without a result, it is not known where the groups would be.
            Err(refusal) if refusal.is_passing => return Err(Obstacle::Undecided(format!("{name}: {refusal}"))),
            Err(refusal) => format!("off: {}", before.judge(name, Err(refusal))?.err().unwrap_or_default()),
        };
        features.push((feature, description));
    }
    let had = had.into_iter().filter(|(_, has)| *has).map(|(name, _)| name.to_owned());
    let record = Record { sandbox: sandbox.kind, features: had.collect() };
    if record != *before {
        let path = layout::abilities_file(&context.data_dir);
        files::write_json(&path, &record)
            .map_err(|error| Obstacle::Undecided(format!("writing {}: {error}", path.display())))?;
    }
    Ok(Abilities { sandbox, drivers: volume::drivers(context.volumes.storage_root(), images), groups, features })
}

impl Record {
    /// Whether the node runs with an ability, or the reason against it.
    fn judge(&self, ability: &str, tested: Result<(), Refusal>) -> Result<Result<(), String>, Obstacle> {
        let Err(Refusal { reason, is_passing }) = tested else { return Ok(Ok(())) };
        match (self.features.contains(ability), is_passing) {
            (true, true) => Ok(Ok(())),
            (true, false) => Err(Obstacle::Lost { ability: ability.to_owned(), reason }),
            (false, true) => Err(Obstacle::Undecided(format!("{ability}: {reason}"))),
            (false, false) => Ok(Err(reason)),
        }
    }

    fn judge_sandbox(&self, tested: Result<Probed, Refusal>) -> Result<Probed, Obstacle> {
        match (self.sandbox, tested) {
            (Some(had), Ok(found)) if found.kind.is_none_or(|kind| kind.is_weaker_than(had)) => Err(Obstacle::Lost {
                ability: format!("sandboxes ({})", had.describe()),
                reason: found.refusals.join("; "),
            }),
            (_, Ok(found)) => Ok(found),
            (Some(had), Err(_)) => Ok(Probed { kind: Some(had), refusals: Vec::new() }),
            (None, Err(refusal)) => Err(Obstacle::Undecided(format!("sandboxes: {refusal}"))),
        }
    }
}

/// The feature that says which parts of the profile `kubernetes` this node cannot follow. `None` with another profile.
pub(crate) fn of_profile(profile: Profile, context: &NodeContext) -> Option<(&'static str, String)> {
    let lacks = [
        (context.sandbox.is_none(), "without sandboxes, no container is PID 1, and none ignores its stop signal"),
        (context.network.is_none(), "without pod networks, a node without power is not silent"),
    ];
    let lacks: Vec<&str> = lacks.into_iter().filter_map(|(is_lacking, lack)| is_lacking.then_some(lack)).collect();
    let text = if lacks.is_empty() { "on".to_owned() } else { format!("on: {}", lacks.join("; ")) };
    (profile == Profile::Kubernetes).then_some((domain::profile::FEATURE, text))
}

#[cfg(test)]
mod tests {
    use container_runtime::sandbox::RootKind;

    use super::*;

    #[test]
    fn a_passing_error_is_no_answer_and_a_lost_ability_is_not_accepted() {
        let record = Record { sandbox: None, features: BTreeSet::from(["had".to_owned()]) };
        let [passing, lasting] = [Refusal::passing, Refusal::lasting].map(|make| Err(make("cause".to_owned())));
        assert_eq!(record.judge("had", passing.clone()), Ok(Ok(())));
        assert!(matches!(record.judge("had", lasting.clone()), Err(Obstacle::Lost { .. })));
        assert!(matches!(record.judge("new", passing), Err(Obstacle::Undecided(_))));
        assert_eq!(record.judge("new", lasting), Ok(Err("cause".to_owned())));
    }

    #[test]
    fn a_node_keeps_its_kind_of_sandbox_or_gets_a_better_one() {
        let kind = |root| Some(SandboxKind { has_user_namespace: false, root });
        let judged = |had, tested: Result<Option<SandboxKind>, Refusal>| {
            let tested = tested.map(|kind| Probed { kind, refusals: Vec::new() });
            Record { sandbox: had, ..Record::default() }.judge_sandbox(tested).map(|probed| probed.kind)
        };
        let [overlay, bind] = [RootKind::Overlay, RootKind::Bind].map(kind);
        let full = || Err(Refusal::passing("full".to_owned()));
        assert_eq!([judged(overlay, full()), judged(bind, Ok(overlay))], [Ok(overlay), Ok(overlay)]);
        assert!(matches!(judged(None, full()), Err(Obstacle::Undecided(_))));
        for found in [bind, None] {
            assert!(matches!(judged(overlay, Ok(found)), Err(Obstacle::Lost { .. })), "{found:?}");
        }
    }
}
