//! The data directory of a server with a given configuration.

use crate::{ServerConfig, ServerError};
use journal::{DirDisk, Options};
use server_store::{DataDir, DataDirError, Directory as _, Founders, LogError, Owner, Part};
use std::path::{Path, PathBuf};

/// The opened files of a server.
pub(crate) type ServerStore = server_store::ServerStore<DirDisk>;

/// Opens the data directory of a server, and recovers its content.
pub(crate) fn open_store(config: &ServerConfig) -> Result<(ServerStore, control_core::Recovered), ServerError> {
    let options = Options { segment_bytes_max: config.segment_bytes_max };
    Ok(DataDir(&config.data_dir).open_store(&owner_of(config), options, config.history_bytes_max)?)
}

/// The first servers of the group according to the data directory. At the first start, it gets those of the configuration.
pub(crate) fn founders(config: &ServerConfig) -> Result<Founders, ServerError> {
    let options = Options { segment_bytes_max: config.segment_bytes_max };
    let given = config.founders.iter().map(|id| (*id, config.peers.get(id).cloned().unwrap_or_default())).collect();
    Ok(DataDir(&config.data_dir).founders(&owner_of(config), options, given)?)
}

/// The server that the data directory must belong to.
pub(crate) fn owner_of(config: &ServerConfig) -> Owner {
    Owner { server: config.id, cluster: config.cluster_id.clone() }
}

/// Opens a directory, and creates it if it does not exist.
pub(crate) fn open_dir(path: &Path) -> Result<DirDisk, ServerError> {
    DirDisk::open(path).map_err(|source| ServerError::Directory { path: path.to_owned(), source })
}

/// Whether a data directory has any file of a journal.
pub(crate) fn has_journal(data_dir: &Path) -> bool {
    DataDir(data_dir).has_journal()
}

/// The directory of one part of a data directory.
pub(crate) fn path_of(data_dir: &Path, part: Part) -> PathBuf {
    DataDir(data_dir).path(part)
}

impl From<LogError> for ServerError {
    fn from(error: LogError) -> Self {
        DataDirError::from(error).into()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;
    use control_core::{Control, Input, Output, TICK_MS};
    use domain::id::{Name, ServerId};
    use domain::{Command, Request, State};
    use server_store::{DataFound, StoppedServer, create_server};
    use std::collections::BTreeMap;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_server_whose_journal_is_gone_does_not_begin_again() {
        let directory = tempfile::tempdir().unwrap();
        let listen = ([127, 0, 0, 1], 0).into();
        let peers = [(1, "127.0.0.1:1".to_owned())].into();
        let config = ServerConfig::new(1, listen, directory.path().to_owned(), peers, "test");
        for _ in 0..2 {
            open_store(&config).unwrap();
            for name in ["journal", "snapshots", "history"] {
                let path = directory.path().join(name);
                assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o700, "{name}");
                // Older programs made them readable for everybody.
                std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
            }
        }
        let journal = directory.path().join("journal");
        std::fs::remove_dir_all(&journal).unwrap();
        let error = open_store(&config).unwrap_err();
        assert!(matches!(error, ServerError::DataDir(DataDirError::JournalGone { .. })), "{error}");
        assert!(error.to_string().contains("put it back"), "{error}");
        assert!(!journal.exists(), "a person can put the directory back in its place");
    }

    fn config_of(data_dir: &Path, id: u64, cluster_id: &str) -> ServerConfig {
        ServerConfig::new(id, ([127, 0, 0, 1], 0).into(), data_dir.to_owned(), BTreeMap::new(), cluster_id)
    }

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
        std::fs::write(directory.path().join(server_store::JOINING_FILE), "").unwrap();
        assert_eq!(DataFound::in_directory(directory.path()), DataFound::Joining);
    }
}
