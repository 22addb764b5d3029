use control_core::testing::request;
use control_core::{Config, Control, Input, Output, TICK_MS};
use domain::Command;
use journal::{DirDisk, Options};

use super::*;
use crate::{Owner, ServerStore};

/// A single server on real files, with tiny segments and a tiny ring. It remembers each of its states.
struct Server {
    dir: tempfile::TempDir,
    store: ServerStore<DirDisk>,
    control: Control,
    ring: Ring,
    states: Vec<State>,
    inputs: Vec<Input>,
    now_ms: u64,
}

impl Server {
    fn start(history_bytes: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let owner = Owner { server: 1, cluster: "test".to_owned() };
        let (store, recovered) =
            DataDir(dir.path()).open_store(&owner, Options { segment_bytes_max: 4_096 }, history_bytes).unwrap();
        let config = Config { snapshot_entries: 25, keep_entries: 0, ..Config::new(1, vec![1], "test".into(), 7) };
        let control = Control::recover(config, recovered).unwrap();
        let ring = Ring::new(Revision(0), 10);
        let mut server = Self { dir, store, control, ring, states: Vec::new(), inputs: Vec::new(), now_ms: 0 };
        (0..40).for_each(|_| server.step(Input::Tick));
        server
    }

    fn step(&mut self, input: Input) {
        self.now_ms += TICK_MS;
        self.inputs.push(input);
        for output in self.control.step(self.now_ms, self.now_ms, std::mem::take(&mut self.inputs)) {
            match output {
                Output::Persist { record, .. } => {
                    self.store.log.append(&record).unwrap();
                    self.store.log.sync().unwrap();
                }
                Output::WriteSnapshot { index, term, state } => {
                    self.store.snapshots.save(index, term, &codec::encode(&*state)).unwrap();
                    self.inputs.push(Input::SnapshotWritten { index });
                }
                Output::Compacted { index } => self.store.log.drop_covered(index).unwrap(),
                Output::Published(applied) => {
                    let mut state = self.states.last().cloned().unwrap_or_default();
                    state.apply_batch(&applied.batch);
                    self.states.push(state);
                    self.ring.push(applied);
                }
                _ => {}
            }
        }
    }

    fn change(&mut self, count: u64) {
        for _ in 0..count {
            let (spec, labels, annotations) = Default::default();
            let command = Command::ApplyClass { class: format!("c{}", self.now_ms).into(), spec, labels, annotations };
            self.step(Input::Call { ticket: self.now_ms, request: request(command), sent_after: None });
        }
    }

    fn past(&self) -> Past {
        Past::in_directory(DataDir(self.dir.path()))
    }

    fn recent(&self) -> Recent {
        let state = Arc::new(self.control.state().clone());
        Recent { state, applied: self.control.status().applied, ring: self.ring.clone() }
    }
}

fn digest(past: &Past, target: Target, recent: &Recent) -> Result<u64, Revision> {
    match past.seek(target, recent) {
        Ok(replay) => Ok(codec::state_digest(replay.state())),
        Err(PastError::Compacted { oldest }) => Err(oldest.revision),
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn every_kept_state_is_found_by_its_revision_and_its_time_in_any_order() {
    let mut server = Server::start(1 << 20);
    server.change(200);
    let (past, recent, states) = (server.past(), server.recent(), &server.states);
    assert_eq!(past.oldest(&recent).unwrap().revision, Revision(0));
    assert!(200 <= states.len());
    for state in (0..states.len()).map(|at| &states[at * 37 % states.len()]) {
        let at_that_time = states.iter().rfind(|other| other.at_ms <= state.at_ms).unwrap();
        for (target, expected) in [
            (Target::Containing(state.revision), state),
            (Target::NotBeyond(state.revision), state),
            (Target::Time(state.at_ms + 1), at_that_time),
        ] {
            assert_eq!(digest(&past, target, &recent), Ok(codec::state_digest(expected)), "{target:?}");
        }
    }
}

#[test]
fn a_short_history_says_where_it_begins() {
    for history_bytes in [0, 40_000] {
        let mut server = Server::start(history_bytes);
        server.change(500);
        let recent = server.recent();
        let oldest = server.past().oldest(&recent).unwrap().revision;
        assert!(Revision(100) < oldest, "{oldest}");
        for state in &server.states {
            let found = digest(&server.past(), Target::Containing(state.revision), &recent);
            // A snapshot may outlast the entries after it.
            let is_refused = state.revision < oldest && found == Err(oldest);
            assert!(is_refused || found == Ok(codec::state_digest(state)), "{}: {found:?}", state.revision);
        }
        assert_eq!(digest(&server.past(), Target::Containing(Revision(50)), &recent), Err(oldest));
    }
}

#[test]
fn a_slow_reader_gets_every_batch_or_an_error() {
    for (history_bytes, is_kept) in [(1 << 20, true), (0, false)] {
        let mut server = Server::start(history_bytes);
        server.change(1);
        let past = server.past();
        let mut replay = past.seek(Target::Containing(server.ring.revision()), &server.recent()).unwrap();
        let mut next = server.states.len();
        let outcome = [3, 200, 1, 70].into_iter().try_for_each(|count| {
            server.change(count);
            while past.step(&mut replay, &server.recent())?.is_some() {
                assert_eq!(codec::state_digest(replay.state()), codec::state_digest(&server.states[next]));
                next += 1;
            }
            assert_eq!(next, server.states.len());
            Ok(())
        });
        assert_eq!(matches!(outcome, Err(PastError::Compacted { .. })), !is_kept, "{outcome:?}");
        assert_eq!(outcome.is_ok(), is_kept);
    }
}
