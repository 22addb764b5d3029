//! Finds out which servers of a stopped cluster have lost their data, and whether the others can go on without them. An empty
//! server that started under its old number would have forgotten its votes, and could overrule one that has everything.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use domain::State;
use domain::id::ServerId;
use faults::ProcessName;
use server_store::{DataFound, StoppedServer};

use crate::layout::{ClusterFile, Layout};
use crate::{Refused, shell_word, stop};

/// The directory that a new file system has.
const LOST_AND_FOUND: &str = "lost+found";

/// The data of one server.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Data {
    /// It can be read.
    Readable,
    /// It is damaged, or was written by a newer version.
    Unreadable { reason: String },
    /// The server has not joined the cluster yet.
    Joining,
    /// It is gone, or there never was any.
    Nothing,
}

/// The difference between the members of the control plane and the servers that have data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Loss {
    /// The members without data.
    pub(crate) lost: BTreeSet<u64>,
    /// The servers that are not members any more. Their removal was interrupted.
    pub(crate) removed: BTreeSet<u64>,
    /// Whether the members with readable data are a majority.
    pub(crate) has_majority: bool,
}

impl Loss {
    /// Compares the servers of the cluster's description with the members according to a state. If the state is older than
    /// the event that lists them, they are the founders.
    fn of(state: &State, founders: &[u64], found: &BTreeMap<u64, Data>) -> Self {
        let members: BTreeMap<u64, bool> = if state.servers.is_empty() {
            founders.iter().map(|&id| (id, true)).collect()
        } else {
            state.servers.iter().map(|(id, server)| (id.0, server.is_voter)).collect()
        };
        let voters: Vec<u64> = members.iter().filter(|(_, is_voter)| **is_voter).map(|(&id, _)| id).collect();
        let readable = voters.iter().filter(|&id| found.get(id) == Some(&Data::Readable)).count();
        let is_removed = |id: &u64| !members.contains_key(id) && ServerId(*id) <= state.last_server;
        Self {
            lost: members.keys().copied().filter(|id| found.get(id) == Some(&Data::Nothing)).collect(),
            removed: found.keys().copied().filter(is_removed).collect(),
            has_majority: voters.len() < 2 * readable,
        }
    }
}

/// The server with the most complete log.
#[derive(Debug)]
pub(crate) struct Survivor {
    pub(crate) id: u64,
    pub(crate) server: StoppedServer,
    pub(crate) loss: Loss,
}

/// The data of all servers of a cluster, none of which runs.
#[derive(Debug)]
pub(crate) struct Survey {
    found: BTreeMap<u64, Data>,
    /// `None` if no server has data that can be read.
    pub(crate) survivor: Option<Survivor>,
}

impl Survey {
    /// Reads the data of every server.
    pub(crate) fn of(layout: &Layout, file: &ClusterFile) -> Self {
        let mut best: Option<(u64, StoppedServer)> = None;
        let mut found = BTreeMap::new();
        for &id in file.servers.keys() {
            let directory = layout.process_dir(ProcessName::Server(id));
            let data = match DataFound::in_directory(&directory) {
                DataFound::Nothing => Data::Nothing,
                DataFound::Joining => Data::Joining,
                DataFound::Journal => match StoppedServer::open(&directory, id, &file.cluster_id) {
                    Ok(server) => {
                        let last = |server: &StoppedServer| (server.end().term, server.end().index);
                        if best.as_ref().is_none_or(|(_, best)| last(best) < last(&server)) {
                            best = Some((id, server));
                        }
                        Data::Readable
                    }
                    Err(error) => Data::Unreadable { reason: format!("{:#}", anyhow::Error::new(error)) },
                },
            };
            found.insert(id, data);
        }
        let survivor = best.map(|(id, server)| {
            let loss = Loss::of(&server.end().state, &file.founders(), &found);
            Survivor { id, server, loss }
        });
        Self { found, survivor }
    }

    /// Whether the cluster has run before. Otherwise its first start failed or was interrupted, and nothing is lost. An older
    /// program did not record that the cluster was ready, so the content of the directories counts, too.
    pub(crate) fn has_begun(&self, layout: &Layout, file: &ClusterFile) -> bool {
        let mut directories = file.nodes.keys().map(|&name| layout.process_dir(name)).chain([layout.storage()]);
        let has_content = match &self.survivor {
            Some(survivor) => survivor.server.end().state.revision.0 != 0,
            None => directories.any(|directory| has_content(&directory)),
        };
        has_content && !file.was_never_ready
    }

    /// The servers whose data is gone or cannot be read, with their directories, for a message.
    fn faults(&self, layout: &Layout) -> String {
        let describe = |(&id, data): (&u64, &Data)| {
            let name = ProcessName::Server(id);
            let directory = layout.process_dir(name);
            match data {
                Data::Readable | Data::Joining => None,
                Data::Nothing => Some(format!("{name} (no journal in {})", directory.display())),
                Data::Unreadable { reason } => Some(format!("{name} ({reason})")),
            }
        };
        self.found.iter().filter_map(describe).collect::<Vec<_>>().join(", ")
    }

    /// Whether a server has data that cannot be read.
    pub(crate) fn has_unreadable_data(&self) -> bool {
        self.found.values().any(|data| matches!(data, Data::Unreadable { .. }))
    }

    /// Refuses a copy in which no server has data that can be read.
    pub(crate) fn refuse_copy(&self, layout: &Layout, original: &Path) -> Refused {
        Refused::new(format!("the copy cannot be read: {}", self.faults(layout))).hint(format!(
            "stop the original, and copy its directory again: holdfast down --data-dir {}",
            shell_word(original)
        ))
    }

    /// Refuses a cluster that has no data of any server left.
    pub(crate) fn refuse_total_loss(&self, layout: &Layout) -> Refused {
        let data_dir = shell_word(layout.root());
        Refused::new(format!("all servers have lost their data: {}", self.faults(layout))).hint(format!(
            "put the directories back, use `holdfast backup restore`, or begin an empty cluster: holdfast up --new-cluster --data-dir {data_dir}"
        ))
    }

    /// The server from which the cluster goes on. Refuses a cluster in which no majority has readable data.
    pub(crate) fn survivor_of_majority(&self, layout: &Layout) -> Result<&Survivor, Refused> {
        let survivor = self.survivor.as_ref().ok_or_else(|| self.refuse_total_loss(layout))?;
        if survivor.loss.has_majority { Ok(survivor) } else { Err(self.refuse_lost_majority(layout, survivor)) }
    }

    /// Refuses a cluster that the remaining servers cannot continue.
    fn refuse_lost_majority(&self, layout: &Layout, survivor: &Survivor) -> Refused {
        let (name, revision) = (ProcessName::Server(survivor.id), survivor.server.end().state.revision);
        Refused::new(format!(
            "too many servers have lost their data: {}. {name} still has everything up to revision {revision}, and would be \
             overruled by empty servers, so nothing was started",
            self.faults(layout)
        ))
        .hint(format!(
            "put the directories back, or continue from {name}: holdfast recover --cluster {}",
            shell_word(layout.root())
        ))
    }
}

/// The last state of a stopped cluster, from its members alone, and whether that is certain to have every acknowledged change.
#[must_use]
pub fn last_state(layout: &Layout, file: &ClusterFile) -> (State, bool) {
    let survey = Survey::of(layout, file);
    let is_new = !survey.has_begun(layout, file) && !survey.has_unreadable_data();
    let is_whole = is_new || survey.survivor_of_majority(layout).is_ok();
    (survey.survivor.map(|survivor| survivor.server.end().state.clone()).unwrap_or_default(), is_whole)
}

/// Whether a directory has any content of a cluster.
pub(crate) fn has_content(directory: &Path) -> bool {
    // A directory that cannot be read counts as empty: most of them do not exist.
    fs::read_dir(directory).into_iter().flatten().flatten().any(|entry| entry.file_name() != LOST_AND_FOUND)
}

/// The servers that must not be started, because they have lost their data. Refuses to start a cluster without a majority of
/// its data, and forgets the servers whose removal was interrupted.
pub(crate) async fn find_lost_servers(
    layout: &Layout,
    progress: &mut impl FnMut(&str),
) -> anyhow::Result<BTreeSet<u64>> {
    let Some(file) = ClusterFile::read(layout)? else { return Ok(BTreeSet::new()) };
    let has_journal =
        |id: &u64| DataFound::in_directory(&layout.process_dir(ProcessName::Server(*id))) == DataFound::Journal;
    if file.servers.keys().all(has_journal) {
        return Ok(BTreeSet::new());
    }
    let layout = layout.clone();
    let lost = tokio::task::spawn_blocking(move || check(&layout, file)).await??;
    let names: Vec<String> = lost.iter().map(|&id| ProcessName::Server(id).to_string()).collect();
    match names.as_slice() {
        [] => {}
        [name] => progress(&format!(
            "{name} has lost its data: the cluster starts without it, and then adds a new server in its place"
        )),
        names => progress(&format!(
            "{} have lost their data: the cluster starts without them, and then adds new servers in their place",
            names.join(", ")
        )),
    }
    Ok(lost)
}

fn check(layout: &Layout, mut file: ClusterFile) -> anyhow::Result<BTreeSet<u64>> {
    // The servers of a launcher that was killed run on, and have their directories open.
    stop::end_servers_and_agents(layout, &mut file)?;
    let survey = Survey::of(layout, &file);
    if !survey.has_begun(layout, &file) {
        return Ok(BTreeSet::new());
    }
    let Loss { lost, removed, .. } = &survey.survivor_of_majority(layout)?.loss;
    if !removed.is_empty() {
        removed.iter().for_each(|&id| file.remove_server(id));
        file.write(layout)?;
    }
    Ok(lost.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::Event;

    /// A state with these voters, in which numbers up to `last` were used.
    fn state(voters: &[u64], last: u64) -> State {
        let mut state = State::default();
        state.apply(&Event::ServersFounded { servers: (1..=last).map(ServerId).collect() });
        for id in (1..=last).filter(|id| !voters.contains(id)) {
            state.apply(&Event::ServerRemoved { server: ServerId(id) });
        }
        state
    }

    fn found(data: &[(u64, Data)]) -> BTreeMap<u64, Data> {
        data.iter().cloned().collect()
    }

    #[test]
    fn a_majority_of_the_members_with_data_can_go_on() {
        let damaged = || Data::Unreadable { reason: "damaged".to_owned() };
        for (data, lost, has_majority) in [
            (vec![(1, Data::Nothing), (2, Data::Readable), (3, Data::Readable)], vec![1], true),
            (vec![(1, Data::Nothing), (2, Data::Nothing), (3, Data::Readable)], vec![1, 2], false),
            (vec![(1, Data::Nothing), (2, damaged()), (3, Data::Readable)], vec![1], false),
        ] {
            let loss = Loss::of(&state(&[1, 2, 3], 3), &[1, 2, 3], &found(&data));
            assert_eq!(loss, Loss { lost: lost.into_iter().collect(), removed: BTreeSet::new(), has_majority });
        }
        let two = Loss::of(&state(&[1, 2], 2), &[], &found(&[(1, Data::Nothing), (2, Data::Readable)]));
        assert!(!two.has_majority, "one of two is no majority");
    }

    #[test]
    fn a_server_that_never_joined_has_lost_nothing_and_a_removed_one_is_forgotten() {
        let data =
            [(1, Data::Readable), (2, Data::Nothing), (3, Data::Readable), (4, Data::Nothing), (5, Data::Joining)];
        let loss = Loss::of(&state(&[1], 3), &[1, 2, 3], &found(&data));
        assert_eq!(loss, Loss { lost: BTreeSet::new(), removed: [2, 3].into(), has_majority: true });
    }

    #[test]
    fn a_state_without_a_list_of_servers_has_the_founders() {
        let data = [(1, Data::Readable), (2, Data::Readable), (3, Data::Nothing)];
        let loss = Loss::of(&State::default(), &[1, 2, 3], &found(&data));
        assert_eq!(loss, Loss { lost: [3].into(), removed: BTreeSet::new(), has_majority: true });
    }

    #[test]
    fn a_first_start_that_failed_is_no_loss() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        let mut file = ClusterFile::new(&layout).unwrap();
        file.add_node(ProcessName::Node(1)).unwrap();
        fs::create_dir_all(layout.process_dir(ProcessName::Node(1)).join("ledger")).unwrap();
        let survey = Survey::of(&layout, &file);
        assert!(!survey.has_begun(&layout, &file));
        file.was_never_ready = false;
        assert!(survey.has_begun(&layout, &file));
        fs::remove_dir_all(layout.process_dir(ProcessName::Node(1))).unwrap();
        assert!(!survey.has_begun(&layout, &file), "nothing is left of an earlier start");
    }
}
