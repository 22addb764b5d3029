//! The data directory of a server that does not run: tools find out whether it has data, read it, and let the server go on
//! without the others.

use crate::cluster::bootstrap::member_id::{JOINING, load};
use crate::storage::data_dir::{ServerStore, has_journal, open_store};
use crate::{ServerConfig, ServerError};
use control_core::{LogEnd, SnapshotBytes};
use domain::State;
use domain::id::ServerId;
use server_store::{OWNER_FILE, Owner};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

/// The term of the snapshot with which a new server begins.
const FIRST: u64 = 1;

/// The content of a server's data directory, as far as its files show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataFound {
    /// There is a journal.
    Journal,
    /// The server asked to be added to its cluster, and has not run yet.
    Joining,
    /// The directory has no data, or does not exist.
    Nothing,
}

impl DataFound {
    /// Looks into the data directory of a server, and changes nothing.
    #[must_use]
    pub fn in_directory(data_dir: &Path) -> Self {
        if has_journal(data_dir) {
            Self::Journal
        } else if data_dir.join(JOINING).exists() && !data_dir.join(OWNER_FILE).exists() {
            Self::Joining
        } else {
            Self::Nothing
        }
    }
}

/// The data of a server that does not run. The server cannot start while this exists.
#[derive(Debug)]
pub struct StoppedServer {
    store: ServerStore,
    end: LogEnd,
}

impl StoppedServer {
    /// Opens the data directory of a server, and reads its whole log.
    ///
    /// # Errors
    /// As for a server that starts with this directory.
    pub fn open(data_dir: &Path, id: u64, cluster_id: &str) -> Result<Self, ServerError> {
        if !data_dir.join(OWNER_FILE).exists() {
            return Err(ServerError::OwnerGone { path: data_dir.to_owned(), name: ServerId(id).name() });
        }
        let (store, recovered) = open_store(&config_of(data_dir, id, cluster_id))?;
        Ok(Self { store, end: LogEnd::read(recovered)? })
    }

    /// The same for the server that the directory names as its owner.
    ///
    /// # Errors
    /// As for a server that starts with this directory.
    pub fn in_directory(data_dir: &Path) -> Result<(ServerId, Self), ServerError> {
        let text = load(data_dir, OWNER_FILE)?.unwrap_or_default();
        let owner = Owner::from_text(&text).ok_or_else(|| ServerError::Record(format!("{OWNER_FILE}: {text:?}")))?;
        Ok((ServerId(owner.server), Self::open(data_dir, owner.server, &owner.cluster)?))
    }

    /// The end of its log.
    #[must_use]
    pub const fn end(&self) -> &LogEnd {
        &self.end
    }

    /// Lets the server go on with another state. This is one atomic write: the server starts with the former state or with
    /// the new one.
    ///
    /// # Errors
    /// If the disk refuses it.
    pub fn continue_from(mut self, state: &State) -> Result<(), ServerError> {
        let SnapshotBytes { index, term, bytes } = self.end.replaced_by(state);
        Ok(self.store.snapshots.save(index, term, &bytes)?)
    }
}

/// Makes the data directory of a new server, which begins with a state in which it is the only server.
///
/// # Errors
/// If the directory belongs to another server, or the disk refuses it.
pub fn create_server(data_dir: &Path, id: u64, cluster_id: &str, state: &State) -> Result<(), ServerError> {
    create_in_term(data_dir, id, cluster_id, FIRST, state)
}

pub(crate) fn create_in_term(
    data_dir: &Path,
    id: u64,
    cluster_id: &str,
    term: u64,
    state: &State,
) -> Result<(), ServerError> {
    let (mut store, _) = open_store(&config_of(data_dir, id, cluster_id))?;
    store.begin_with(id, term, &codec::encode(state))
}

pub(crate) fn now_ms() -> u64 {
    u64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or_default()
}

fn config_of(data_dir: &Path, id: u64, cluster_id: &str) -> ServerConfig {
    let nowhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    ServerConfig::new(id, nowhere, data_dir.to_owned(), BTreeMap::new(), cluster_id)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;
    use control_core::{Control, Input, Output, TICK_MS};
    use domain::id::Name;
    use domain::{Command, Request};

    /// Enough for an election.
    const TICKS: u64 = 40;

    /// Runs a server that needs no other one, and returns its state.
    fn run(data_dir: &Path, id: u64, cluster_id: &str, command: Option<Command>) -> State {
        let config = ServerConfig { founders: vec![id], ..config_of(data_dir, id, cluster_id) };
        let (mut store, recovered) = open_store(&config).unwrap();
        let mut control = Control::recover(config.for_core(7), recovered).unwrap();
        let request = |command| Request::new("user", command);
        let mut call = command.map(|command| Input::Call { ticket: 1, request: request(command), sent_after: None });
        for tick in 1..=TICKS {
            let leads = control.status().leader == Some(id);
            let inputs = [Some(Input::Tick), if leads { call.take() } else { None }];
            for output in control.step(tick * TICK_MS, tick * TICK_MS, inputs.into_iter().flatten()) {
                if let Output::Persist { record, .. } = output {
                    store.log.append(&record).unwrap();
                }
            }
        }
        store.log.sync().unwrap();
        assert_eq!(control.status().leader, Some(id), "it elects itself");
        assert_eq!(control.status().voters, [id]);
        control.state().clone()
    }

    fn class(name: &str) -> Command {
        let spec = domain::spec::ClassSpec::default();
        Command::ApplyClass { class: name.into(), spec, labels: Default::default(), annotations: Default::default() }
    }

    #[test]
    fn a_server_of_a_larger_group_goes_on_alone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        assert_eq!(DataFound::in_directory(path), DataFound::Nothing);
        run(path, 3, "c1", Some(class("kept")));
        assert_eq!(DataFound::in_directory(path), DataFound::Journal);

        // As if two others had been there.
        let server = StoppedServer::open(path, 3, "c1").unwrap();
        assert!(open_store(&config_of(path, 3, "c1")).is_err(), "the directory is in use");
        let mut state = server.end().state.clone();
        state.apply(&domain::Event::ServersFounded { servers: vec![ServerId(1), ServerId(2), ServerId(3)] });
        server.continue_from(&state).unwrap();
        let server = StoppedServer::open(path, 3, "c1").unwrap();
        let mut state = server.end().state.clone();
        assert_eq!(state.servers.len(), 3);
        state.continue_with(ServerId(3), []);
        server.continue_from(&state).unwrap();

        let state = run(path, 3, "c1", Some(class("new")));
        let classes: Vec<&str> = state.classes.keys().map(|class| class.as_str()).collect();
        assert_eq!(classes, ["kept", "new"]);
        assert_eq!(run(path, 3, "c1", None).classes.len(), 2, "the next start finds both");
        assert!(StoppedServer::open(path, 3, "c2").is_err(), "the data belongs to another cluster");
    }

    #[test]
    fn a_new_server_begins_with_a_state() {
        let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let mut state = run(first.path(), 1, "c1", Some(class("kept")));
        state.continue_with(ServerId(4), []);
        let state = state.in_new_cluster(Name::new("c2")).unwrap();
        create_server(second.path(), 4, "c2", &state).unwrap();
        let state = run(second.path(), 4, "c2", Some(class("new")));
        assert_eq!((state.cluster.as_str(), state.classes.len()), ("c2", 2));
        assert_eq!(run(first.path(), 1, "c1", None).classes.len(), 1, "the first cluster is as it was");
    }

    #[test]
    fn a_server_that_was_about_to_join_can_go_on() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(JOINING), "").unwrap();
        assert_eq!(DataFound::in_directory(directory.path()), DataFound::Joining);
    }
}
