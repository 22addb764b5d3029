//! Continues a stopped cluster from one server, after most of its servers have lost their data. The decisive step is one
//! atomic write in the directory of that server, and an interrupted recovery can be repeated.

use std::path::Path;

use anyhow::Context as _;
use domain::State;
use domain::id::{NodeName, ServerId};
use faults::ProcessName;
use journal::DirLock;

use crate::data_loss::{Survey, Survivor};
use crate::layout::{ClusterFile, Layout};
use crate::up::check_directory;
use crate::{Refused, new_cluster, shell_word, stop};

/// A stopped cluster that cannot start without a recovery. No other command can start it while this exists.
#[derive(Debug)]
pub struct Recovery {
    layout: Layout,
    _lock: DirLock,
    file: ClusterFile,
    survivor: Survivor,
}

impl Recovery {
    /// Finds the server with the most complete log. Refuses a cluster that runs, or that can start without a recovery.
    pub fn plan(data_dir: &Path) -> anyhow::Result<Self> {
        let (layout, file, lock) = lock_stopped(data_dir)?;
        let can_start = |reason: &str| {
            Refused::new(format!("the cluster in {} needs no recovery: {reason}", data_dir.display()))
                .hint(format!("holdfast up --data-dir {}", shell_word(data_dir)))
        };
        let mut survey = Survey::of(&layout, &file);
        if !survey.has_begun(&layout, &file) {
            return Err(can_start("it has not begun yet").into());
        }
        let Some(survivor) = survey.survivor.take() else { return Err(survey.refuse_total_loss(&layout).into()) };
        let is_only_member = survivor.server.end().state.servers.len() == 1;
        if survivor.loss.has_majority && (survivor.loss.removed.is_empty() || !is_only_member) {
            return Err(can_start("a majority of its servers still has data").into());
        }
        Ok(Self { layout, _lock: lock, file, survivor })
    }

    /// Gives a cluster whose servers have all lost their data a new one with the state of a backup, and returns it. The next
    /// start adds the others. Nothing counts before the description is replaced, so an interrupted attempt can be repeated.
    pub fn restore(saved: State, data_dir: &Path) -> anyhow::Result<ServerId> {
        let (layout, mut file, _lock) = lock_stopped(data_dir)?;
        if saved.cluster.as_str() != file.cluster_id {
            let (theirs, place, own) = (&saved.cluster, data_dir.display(), &file.cluster_id);
            return Err(
                Refused::new(format!("the backup is of cluster {theirs}, and {place} has cluster {own}")).into()
            );
        }
        if let Some(Survivor { id, server, .. }) = Survey::of(&layout, &file).survivor {
            let (name, revision) = (ProcessName::Server(id), server.end().state.revision);
            let hint =
                format!("to go back to the backup, move the directories of all servers out of {}", data_dir.display());
            return Err(Refused::new(format!("{name} still has data, up to revision {revision}")).hint(hint).into());
        }
        begin_from(saved, &layout, &mut file)
    }

    /// The server from which the cluster continues.
    pub fn server(&self) -> ProcessName {
        ProcessName::Server(self.survivor.id)
    }

    /// The revision of the last change that this server knows.
    pub fn revision(&self) -> u64 {
        self.survivor.server.end().state.revision.0
    }

    /// Whether an interrupted recovery has already made this server the only one.
    pub fn is_decided(&self) -> bool {
        self.survivor.loss.has_majority
    }

    /// Makes the server the only one of the cluster. Returns how many servers have to be added to replace the others.
    pub fn execute(self) -> anyhow::Result<u64> {
        let Self { layout, mut file, survivor: Survivor { id, server, loss }, .. } = self;
        // Lost changes may have moved pods to other nodes, so every process of the former pods has to end.
        stop::end_cluster(&layout, &mut file)?;
        let gone: Vec<u64> = if loss.has_majority {
            loss.removed.into_iter().collect()
        } else {
            let mut state = server.end().state.clone();
            state.continue_with(ServerId(id), file.nodes.keys().map(|name| NodeName::from(name.to_string())));
            server
                .continue_from(&state)
                .with_context(|| format!("changing the data of {}", ProcessName::Server(id)))?;
            file.servers.keys().copied().filter(|&other| other != id).collect()
        };
        let count = file.server_count();
        gone.into_iter().for_each(|id| file.remove_server(id));
        file.missing_servers = 0;
        file.write(&layout)?;
        Ok(count - file.server_count())
    }
}

/// Continues a copy as if it were a backup of its original, which may have run after it was copied. Otherwise it would use the
/// numbers of that time again. The caller must hold the launcher's lock.
pub(crate) fn take_over(layout: &Layout, file: &mut ClusterFile) -> anyhow::Result<()> {
    let survey = Survey::of(layout, file);
    let is_unreadable = survey.survivor.is_none() && survey.has_unreadable_data();
    if is_unreadable || survey.has_begun(layout, file) {
        begin_from(survey.survivor_of_majority(layout)?.server.end().state.clone(), layout, file)?;
    }
    Ok(())
}

/// Replaces all servers by a new one, which goes on from this state with higher numbers.
fn begin_from(mut saved: State, layout: &Layout, file: &mut ClusterFile) -> anyhow::Result<ServerId> {
    stop::end_cluster(layout, file)?;
    saved.last_server = saved.last_server.max(ServerId(file.highest_server()));
    if let Some(signer) = saved.access.authorities.first() {
        access::private_file::save(&layout.authority(), signer.pem.as_str()).context("saving the authority")?;
    }
    let now_ms = u64::try_from(std::time::UNIX_EPOCH.elapsed()?.as_millis())?;
    let (server, state) = saved.restored(None, now_ms)?;
    let directory = layout.process_dir(ProcessName::Server(server.0));
    let making = || format!("making {}", directory.display());
    container_runtime::files::remove_entry(&directory).with_context(making)?;
    server_store::create_server(&directory, server.0, &file.cluster_id, &state).with_context(making)?;
    file.replace_servers(server.0);
    file.write(layout)?;
    Ok(server)
}

/// Keeps a stopped cluster from starting. Refuses one that runs.
fn lock_stopped(data_dir: &Path) -> anyhow::Result<(Layout, ClusterFile, DirLock)> {
    check_directory(data_dir, false)?;
    let none = || Refused::new(format!("no cluster found in {}", data_dir.display()));
    let layout = Layout::open(data_dir).map_err(|_| none())?;
    let file = ClusterFile::read(&layout)?.ok_or_else(none)?;
    let runs = || {
        Refused::new(format!("the cluster in {} is running", data_dir.display()))
            .hint(format!("holdfast down --data-dir {}", shell_word(data_dir)))
    };
    let lock = layout.try_lock()?.ok_or_else(runs)?;
    // The servers of a launcher that was killed run on.
    if !stop::running(&layout, &file)?.is_empty() {
        return Err(runs().into());
    }
    new_cluster::refuse_original_of_running(&layout, &file)?;
    Ok((layout, file, lock))
}

#[cfg(test)]
mod tests {
    use domain::Event;
    use domain::id::ClassName;

    use super::*;
    use crate::layout::ANY_PORT;

    const CLASS: &str = "kept";

    /// A cluster of three servers, of which only the last one has data.
    fn fixture() -> (tempfile::TempDir, Layout, ClusterFile) {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        let mut file = ClusterFile::new(&layout).unwrap();
        file.servers.extend((1..=3).map(|id| (id, ANY_PORT)));
        file.was_never_ready = false;
        file.write(&layout).unwrap();
        let mut state = State::default();
        state.apply(&Event::ServersFounded { servers: vec![ServerId(1), ServerId(2), ServerId(3)] });
        state.apply(&Event::ClassApplied {
            class: CLASS.into(),
            spec: domain::spec::ClassSpec::default(),
            labels: domain::spec::Labels::new(),
            annotations: domain::spec::Labels::new(),
        });
        let directory = layout.process_dir(ProcessName::Server(3));
        server_store::create_server(&directory, 3, &file.cluster_id, &state).unwrap();
        (dir, layout, file)
    }

    fn refusal(result: anyhow::Result<Recovery>) -> String {
        result.unwrap_err().to_string()
    }

    #[test]
    fn a_copy_takes_nothing_over_without_a_readable_majority() {
        let (_dir, layout, mut file) = fixture();
        let mut refusal = || take_over(&layout, &mut file).unwrap_err().to_string();
        assert!(refusal().contains("too many servers have lost their data"));
        std::fs::write(layout.process_dir(ProcessName::Server(3)).join("journal/floor"), "damaged").unwrap();
        assert!(refusal().contains("all servers have lost their data"));
    }

    #[test]
    fn the_server_with_data_becomes_the_only_one() {
        let (dir, layout, former) = fixture();
        let recovery = Recovery::plan(dir.path()).unwrap();
        assert_eq!((recovery.server(), recovery.revision()), (ProcessName::Server(3), 2));
        assert!(!recovery.is_decided());
        assert!(refusal(Recovery::plan(dir.path())).contains("is running"), "it is locked");
        assert_eq!(recovery.execute().unwrap(), 2);
        let file = ClusterFile::read(&layout).unwrap().unwrap();
        assert_eq!(file.servers.keys().copied().collect::<Vec<_>>(), [3]);
        assert!(refusal(Recovery::plan(dir.path())).contains("a majority of its servers still has data"));

        // As if it had been killed before the description was written.
        former.write(&layout).unwrap();
        let again = Recovery::plan(dir.path()).unwrap();
        assert!(again.is_decided());
        let revision = again.revision();
        assert_eq!(again.execute().unwrap(), 2);
        let survivor = Survey::of(&layout, &file).survivor.unwrap();
        let state = &survivor.server.end().state;
        assert!(state.revision.0 == revision && state.classes.contains_key(&ClassName::from(CLASS)));
        assert_eq!(ClusterFile::read(&layout).unwrap().unwrap().servers.len(), 1);
    }
}
