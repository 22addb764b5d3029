//! The log of servers that have run, read from their disks and judged: history as far as a real cluster wrote it down.
//!
//! Such a history has only the log. It does not show, for example, on which node a process ran, so checkers that need
//! other facts have nothing to judge.

use crate::checker::{Violation, all_except};
use crate::history::{Fact, What};
use crate::judge::Judge;
use consensus::{ConsensusError, SnapshotMeta, Tail};
use domain::id::Revision;
use domain::{Batch, EventLevel, State};
use journal::{Disk, HistoryStore, Journal, Options, Seq, Snapshot, SnapshotStore};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

/// Copies of the files of a directory, as a disk in memory.
#[derive(Clone, Debug, Default)]
pub struct Files(pub BTreeMap<String, Vec<u8>>);

impl Files {
    fn file(&mut self, name: &str) -> io::Result<&mut Vec<u8>> {
        self.0.get_mut(name).ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, name.to_owned()))
    }
}

impl Disk for Files {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.0.keys().cloned().collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.0.get(name).cloned().ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, name.to_owned()))
    }

    fn create(&mut self, name: &str, len: u64) -> io::Result<()> {
        let len = usize::try_from(len).map_err(io::Error::other)?;
        self.0.insert(name.to_owned(), vec![0; len]);
        Ok(())
    }

    fn write_at(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let start = usize::try_from(offset).map_err(io::Error::other)?;
        let content = self.file(name)?;
        content.resize(content.len().max(start + bytes.len()), 0);
        content[start..start + bytes.len()].copy_from_slice(bytes);
        Ok(())
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        self.file(name).map(|_| ())
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let content = std::mem::take(self.file(from)?);
        self.0.remove(from);
        self.0.insert(to.to_owned(), content);
        Ok(())
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.file(name)?;
        self.0.remove(name);
        Ok(())
    }

    fn sync_dir(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The files of a server that contain its past.
#[derive(Clone, Debug, Default)]
pub struct ServerFiles {
    /// The journal.
    pub journal: Files,
    /// The snapshots.
    pub snapshots: Files,
    /// The batches from before the newest snapshot, as far as the server still shows them.
    pub history: Files,
    /// Segments that the server no longer needs.
    pub kept_journal: Files,
    /// The same for snapshots.
    pub kept_snapshots: Files,
}

/// The history of a server, as its disk has it.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    /// The state at the beginning: that of the newest snapshot, an earlier one that was known, or the empty state.
    pub start: Arc<State>,
    /// The batches that are known to be committed and that changed the state, from there on.
    pub batches: Vec<Arc<Batch>>,
    /// The state after them.
    pub end: Arc<State>,
    /// Committed batches that came too late for their base and did nothing.
    pub skipped_count: u64,
    /// The later batches. A server writes down that a batch is committed only with the next one.
    pub tail: Option<Tail<Arc<Batch>>>,
}

/// Why a disk could not be read.
#[derive(Debug, thiserror::Error)]
pub enum RecordingError {
    /// The journal is damaged.
    #[error("reading the journal")]
    Journal(#[from] journal::JournalError),
    /// A snapshot is damaged.
    #[error("reading the newest snapshot")]
    Snapshot(#[from] journal::FileError),
    /// The log cannot be put together.
    #[error("putting the log together")]
    Log(#[from] ConsensusError),
    /// This version cannot decode a part of it.
    #[error("decoding {0}")]
    Codec(&'static str, #[source] codec::CodecError),
}

/// The result of judging a history.
#[derive(Clone, Debug, Default)]
pub struct Judged {
    /// How many batches the log had.
    pub batch_count: usize,
    /// The revisions that were judged: those after the first one of a pair, up to the second one. There are several pairs if
    /// the logs of the servers have a gap.
    pub ranges: Vec<(Revision, Revision)>,
    /// How often each checker had something to judge.
    pub counts: Vec<(&'static str, u64)>,
}

impl Recording {
    /// Reads the files of a server. The recording begins with the first change of the cluster, or else with `known`, a state
    /// from the past, or with a snapshot: with the earliest of these from which on the files have every batch.
    ///
    /// # Errors
    /// They cannot be read.
    pub fn read(files: ServerFiles, known: Option<&Arc<State>>) -> Result<Self, RecordingError> {
        let ServerFiles { journal, snapshots, history, mut kept_journal, mut kept_snapshots } = files;
        // Segments that are no longer needed are removed one by one.
        kept_journal.0.extend(journal.0.clone());
        kept_snapshots.0.extend(snapshots.0.clone());
        let snapshot = SnapshotStore::open(snapshots)?.latest()?;
        let (_, recovered) = Journal::open(journal, Options::default())?;
        let first = recovered.records.first().map_or(Seq(0), |(seq, _)| *seq);
        let records: Vec<_> = recovered.records.into_iter().map(|(_, record)| record).collect();
        let recording = Self::fold(snapshot, records.clone())?;
        let earlier = read_history(history, recording.start.revision);
        let recording = recording.begin_earlier(earlier, known);
        if recording.start.revision == Revision(0) {
            return Ok(recording);
        }
        let older = journal::records_before(&kept_journal, first).unwrap_or_default();
        drop(kept_journal);
        let records: Vec<_> = older.into_iter().map(|(_, record)| record).chain(records).collect();
        Ok(recording.begin_with_kept(kept_snapshots, &records))
    }

    /// Begins with the oldest snapshot that the records continue, if that is earlier than the present beginning. Kept files are
    /// no state, so those that cannot be read only make the past shorter.
    fn begin_with_kept(self, snapshots: Files, records: &[Vec<u8>]) -> Self {
        let Ok(store) = SnapshotStore::open(snapshots) else { return self };
        let mut ids = store.list().unwrap_or_default();
        ids.sort_by_key(|id| id.index);
        let starts = std::iter::once(None).chain(ids.into_iter().filter_map(|id| store.read(id).ok()).map(Some));
        let mut longer = starts.filter_map(|start| Self::fold(start, records.to_vec()).ok());
        let longer =
            longer.find(|longer| longer.end.revision == self.end.revision && longer.end.at_ms == self.end.at_ms);
        longer.filter(|longer| longer.start.revision < self.start.revision).unwrap_or(self)
    }

    fn fold(snapshot: Option<Snapshot>, records: Vec<Vec<u8>>) -> Result<Self, RecordingError> {
        let mut start = State::default();
        let mut meta = None;
        if let Some(found) = snapshot {
            start = codec::decode_state(&found.bytes, EventLevel::NEWEST)
                .map_err(|source| RecordingError::Codec("a snapshot", source))?;
            meta = Some(SnapshotMeta { index: found.index, term: found.term, ..SnapshotMeta::default() });
        }
        let (payloads, tail) = consensus::Recovered { records, snapshot: meta }.payloads_with_tail()?;
        let mut recording = Self { start: Arc::new(start.clone()), ..Self::default() };
        let mut state = start;
        for payload in payloads {
            let batches = codec::decode_entry(&payload, EventLevel::NEWEST);
            for batch in batches.map_err(|source| RecordingError::Codec("an entry of the log", source))? {
                if state.apply_batch(&batch) {
                    recording.batches.push(Arc::new(batch));
                } else {
                    recording.skipped_count += 1;
                }
            }
        }
        recording.end = Arc::new(state);
        recording.tail = tail.map(|Tail { term, items }| {
            let entries = items.iter().map_while(|payload| codec::decode_entry(payload, EventLevel::NEWEST).ok());
            Tail { term, items: entries.flatten().map(Arc::new).collect() }
        });
        Ok(recording)
    }

    /// The part after the last batch up to this revision.
    #[must_use]
    pub fn after(&self, revision: Revision) -> Self {
        let (earlier, later) =
            self.batches.split_at(self.batches.partition_point(|batch| batch.revision() <= revision));
        let mut start = State::clone(&self.start);
        for batch in earlier {
            start.apply_batch(batch);
        }
        Self {
            start: Arc::new(start),
            batches: later.to_vec(),
            end: Arc::clone(&self.end),
            skipped_count: 0,
            tail: None,
        }
    }

    /// The recording of these batches.
    #[must_use]
    pub fn of(start: Arc<State>, mut batches: Vec<Arc<Batch>>) -> Self {
        let (mut end, count) = (State::clone(&start), batches.len());
        batches.retain(|batch| end.apply_batch(batch));
        Self { start, skipped_count: (count - batches.len()) as u64, batches, end: Arc::new(end), tail: None }
    }

    /// Adds the batches that lead to the present beginning, from the first one on before which the state is known.
    fn begin_earlier(self, earlier: Vec<Arc<Batch>>, known: Option<&Arc<State>>) -> Self {
        let empty = Arc::new(State::default());
        for start in [Some(&empty), known].into_iter().flatten() {
            if let Some(index) = earlier.iter().position(|batch| batch.base == start.revision) {
                let batches = earlier[index..].iter().cloned().chain(self.batches).collect();
                return Self { start: Arc::clone(start), batches, ..self };
            }
        }
        self
    }

    fn facts(&self, server: u64) -> impl Iterator<Item = Fact> {
        let started = What::ServerStarted { server, state: Arc::clone(&self.start) };
        let applied = self.batches.iter().map(move |batch| {
            let revision = batch.revision();
            Fact { at_ms: batch.at_ms, what: What::Applied { server, batch: Arc::clone(batch), revision } }
        });
        let shown = What::Shown { server, state: Arc::clone(&self.end) };
        let last_ms = self.end.at_ms;
        std::iter::once(Fact { at_ms: self.start.at_ms, what: started })
            .chain(applied)
            .chain(std::iter::once(Fact { at_ms: last_ms, what: shown }))
    }
}

/// The batches that lead to a revision without a gap. The files are no state, and a server runs without them, so the batches
/// begin after a file that cannot be read.
fn read_history(files: Files, end: Revision) -> Vec<Arc<Batch>> {
    let Ok(store) = HistoryStore::open(files) else { return Vec::new() };
    let spans = store.leading_to(end.0).unwrap_or_default();
    let read = |span| codec::decode_history(&store.read(span).ok()?).ok();
    let newest_first: Vec<_> = spans.into_iter().map_while(read).collect();
    newest_first.into_iter().rev().flatten().map(|applied| Arc::new(applied.batch)).collect()
}

/// Adds to each log those batches of its tail that a majority of the voters has from the same leader: they are committed.
pub fn complete(servers: &mut [(u64, Recording)]) {
    let reach = |(server, log): &(u64, Recording)| {
        let tail = log.tail.as_ref()?;
        Some((*server, tail.term, tail.items.last().map_or(log.end.revision, |batch| batch.revision())))
    };
    let reaches: Vec<(u64, u64, Revision)> = servers.iter().filter_map(reach).collect();
    for (_, log) in servers {
        let Some(tail) = log.tail.take() else { continue };
        let mut end = State::clone(&log.end);
        for batch in tail.items {
            let voters = || end.servers.iter().filter(|(_, server)| server.is_voter).map(|(id, _)| id.0);
            let has_it = |voter: &u64| {
                reaches
                    .iter()
                    .any(|(server, term, last)| server == voter && *term == tail.term && batch.revision() <= *last)
            };
            if 2 * voters().filter(has_it).count() <= voters().count() || !end.apply_batch(&batch) {
                break;
            }
            log.batches.push(batch);
        }
        log.end = Arc::new(end);
    }
}

/// Judges the logs of several servers of one cluster together. Logs that have no revision in common are judged
/// separately.
///
/// # Errors
/// A promise was broken.
pub fn judge(servers: &[(u64, Recording)]) -> Result<Judged, Violation> {
    judge_except(servers, &[])
}

/// The same without the checkers that have these names.
///
/// # Errors
/// A promise was broken.
pub fn judge_except(servers: &[(u64, Recording)], excused: &[String]) -> Result<Judged, Violation> {
    let mut order: Vec<&(u64, Recording)> = servers.iter().collect();
    order.sort_by_key(|(number, recording)| (recording.start.revision, *number));
    let mut judged = Judged::default();
    let mut judge: Option<Judge> = None;
    for (number, recording) in order {
        let meets = judge.as_ref().is_some_and(|judge| recording.start.revision <= judge.scene().log.revision());
        if !meets {
            finish(judge.take(), &mut judged)?;
        }
        let current = judge.get_or_insert_with(|| Judge::since((*recording.start).clone(), all_except(excused)));
        for fact in recording.facts(*number) {
            current.see(&fact)?;
        }
    }
    finish(judge, &mut judged)?;
    Ok(judged)
}

fn finish(judge: Option<Judge>, judged: &mut Judged) -> Result<(), Violation> {
    let Some(mut judge) = judge else { return Ok(()) };
    let at_ms = judge.scene().log.state().at_ms;
    judge.see(&Fact { at_ms, what: What::Calm })?;
    let log = &judge.scene().log;
    judged.batch_count += log.batches().len();
    judged.ranges.push((log.first_revision(), log.revision()));
    for (name, count) in judge.counts() {
        match judged.counts.iter_mut().find(|(known, _)| *known == name) {
            Some((_, total)) => *total += count,
            None => judged.counts.push((name, count)),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::spec::Labels;
    use domain::{Command, Draft, Event, Outcome, Request};

    fn recording(commands: Vec<Command>) -> Recording {
        let mut draft = Draft::default();
        let mut recording = Recording::default();
        for command in commands {
            let request = Request::new("user", command);
            if let Ok(Outcome::Committed(batch)) = draft.submit(&request, 1) {
                recording.batches.push(Arc::new(batch));
            }
        }
        recording.end = Arc::new(draft.state().clone());
        recording
    }

    fn commands() -> Vec<Command> {
        let (labels, annotations) = (Labels::new(), Labels::new());
        let spec = crate::checker::story::spec(2, domain::spec::PodManagement::Parallel);
        let set = crate::checker::story::key("web");
        vec![
            Command::FormCluster { cluster: "00c0ffee".into() },
            Command::ApplySet { set: set.clone(), labels, annotations, spec },
            Command::ScaleSet { set, replicas: 4, current: None, force_unready: false },
        ]
    }

    #[test]
    fn servers_that_agree_and_kept_promises_are_praised() {
        let whole = recording(commands());
        let mut late = whole.clone();
        let first = late.batches.remove(0);
        let mut start = State::default();
        start.apply_batch(&first);
        late.start = Arc::new(start);
        let judged = judge(&[(1, whole.clone()), (2, whole), (3, late)]).unwrap();
        assert_eq!(judged.batch_count, 3);
        assert_eq!(judged.ranges, [(Revision(0), judged.ranges[0].1)]);
    }

    #[test]
    fn a_recording_begins_with_the_earliest_state_that_is_known() {
        let whole = recording(commands());
        let mut states = vec![Arc::new(State::default())];
        for batch in &whole.batches {
            let mut state = (**states.last().unwrap()).clone();
            assert!(state.apply_batch(batch));
            states.push(Arc::new(state));
        }
        let from_snapshot =
            Recording { start: Arc::clone(&states[2]), batches: whole.batches[2..].to_vec(), ..whole.clone() };
        let (none, all, some) = (Vec::new(), whole.batches[..2].to_vec(), whole.batches[1..2].to_vec());
        for (earlier, known, expected) in [
            (&none, None, 2),
            (&all, None, 0),
            (&all, Some(&states[1]), 0),
            (&some, None, 2),
            (&some, Some(&states[1]), 1),
            // This state is older than the batches that are left.
            (&some, Some(&states[0]), 2),
        ] {
            let found = from_snapshot.clone().begin_earlier(earlier.clone(), known);
            assert_eq!(
                (found.start.revision, &found.batches[..]),
                (states[expected].revision, &whole.batches[expected..])
            );
            let judged = judge(&[(1, found)]).unwrap();
            assert_eq!(judged.ranges, [(states[expected].revision, whole.end.revision)]);
        }
    }

    #[test]
    fn the_last_batch_counts_if_a_majority_has_it_from_one_leader() {
        let founding = Command::FoundServers { servers: (1..=3).map(domain::id::ServerId).collect() };
        let whole = recording([vec![founding], commands()].concat());
        let (last, earlier) = whole.batches.split_last().unwrap();
        for (tails, is_committed) in
            [([(2, 1), (2, 1), (2, 0)], true), ([(2, 1), (2, 0), (2, 0)], false), ([(2, 1), (3, 1), (3, 0)], false)]
        {
            let log = |(term, count)| {
                let tail = Some(Tail { term, items: vec![Arc::clone(last); count] });
                Recording { tail, ..Recording::of(Arc::default(), earlier.to_vec()) }
            };
            let mut servers: Vec<_> = (1..).zip(tails.map(log)).collect();
            complete(&mut servers);
            assert_eq!(servers[0].1.end.revision == whole.end.revision, is_committed, "{tails:?}");
        }
    }

    #[test]
    fn servers_that_differ_are_noticed() {
        let one = recording(commands());
        let mut other = one.clone();
        let mut batch = (*other.batches[2]).clone();
        batch.events.push(Event::NodeRemoved { node: "n1".into() });
        other.batches[2] = Arc::new(batch);
        let violation = judge(&[(1, one), (2, other)]).unwrap_err();
        assert_eq!(violation.checker, crate::judge::ONE_HISTORY);
    }

    #[test]
    fn an_empty_directory_has_no_past() {
        let empty = Recording::read(ServerFiles::default(), None).unwrap();
        assert!(empty.batches.is_empty());
    }

    #[test]
    fn copies_behave_like_a_disk() {
        let (mut journal, _) = Journal::open(Files::default(), Options { segment_bytes_max: 4_096 }).unwrap();
        for _ in 0..100 {
            journal.append(&[7; 100]).unwrap();
        }
        journal.sync().unwrap();
    }
}
