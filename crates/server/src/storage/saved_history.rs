//! The latest batches in files, so that a server shows the same events after a restart.
//!
//! The log after the newest snapshot has the newest batches. A snapshot lets the journal delete entries, so the batches
//! in them are saved before it. They are no state: without them, the server runs as well, and shows fewer events.

use codec::CodecError;
use control_core::watch::Ring;
use domain::AppliedBatch;
use domain::id::Revision;
use journal::{Damage, Disk, FileError, HistoryStore, Span};
use std::sync::Arc;

/// The files of a running server.
#[derive(Debug)]
pub(crate) struct SavedHistory<D> {
    store: HistoryStore<D>,
    /// The revision after the last saved batch.
    last: Revision,
}

/// The batches that the next file gets.
#[derive(Debug)]
pub(crate) struct Unsaved {
    batches: Vec<Arc<AppliedBatch>>,
    /// Nobody can ask for the batches up to this revision any more.
    floor: Revision,
}

impl<D: Disk> SavedHistory<D> {
    /// Continues after `last`, the revision of the newest snapshot.
    pub(crate) const fn new(store: HistoryStore<D>, last: Revision) -> Self {
        Self { store, last }
    }

    /// Takes the batches up to `upto` from the ring, as far as it still has them and no file does.
    pub(crate) fn unsaved(&self, ring: &Ring, upto: Revision) -> Unsaved {
        Unsaved { batches: ring.between(self.last, upto), floor: ring.floor() }
    }

    /// Writes the batches to a file. They are durable when this returns. After an error, the next file gets them, too.
    pub(crate) fn save(&mut self, unsaved: &Unsaved) -> Result<(), FileError> {
        let Unsaved { batches, floor } = unsaved;
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return Ok(()) };
        let span = Span { after: first.batch.base.0, upto: last.revision.0 };
        self.store.save_with(span, floor.0, |body| {
            codec::encode_history(batches.iter().map(|applied| &**applied), |piece| body.write(piece))
        })?;
        self.last = last.revision;
        Ok(())
    }
}

/// Why a file is not used.
#[derive(Debug, thiserror::Error)]
enum Unreadable {
    /// Unlike [`FileError`], this does not advise to keep the server stopped.
    #[error("{file} is damaged ({damage})")]
    Damaged { file: String, damage: Damage },
    #[error(transparent)]
    File(FileError),
    #[error("decoding {file}")]
    Codec {
        file: String,
        #[source]
        source: CodecError,
    },
    #[error("{file} has batches that do not follow one another")]
    Disordered { file: String },
}

impl From<FileError> for Unreadable {
    fn from(error: FileError) -> Self {
        match error {
            FileError::Damaged { file, damage } => Self::Damaged { file, damage },
            FileError::Disk(_) | FileError::UnknownFormat { .. } => Self::File(error),
        }
    }
}

/// Reads the batches up to `last`, the revision of the newest snapshot. If a file cannot be read, they begin after it.
pub(crate) fn read<D: Disk>(store: &HistoryStore<D>, last: Revision) -> Vec<Arc<AppliedBatch>> {
    let mut newest_first = Vec::new();
    if let Err(error) = read_parts(store, last, &mut newest_first) {
        let error = &error as &dyn std::error::Error;
        tracing::warn!(error, "old events are lost, because their file cannot be read");
    }
    newest_first.into_iter().rev().flatten().map(Arc::new).collect()
}

fn read_parts<D: Disk>(
    store: &HistoryStore<D>,
    last: Revision,
    newest_first: &mut Vec<Vec<AppliedBatch>>,
) -> Result<(), Unreadable> {
    for span in store.leading_to(last.0)? {
        newest_first.push(read_part(store, span)?);
    }
    Ok(())
}

fn read_part<D: Disk>(store: &HistoryStore<D>, span: Span) -> Result<Vec<AppliedBatch>, Unreadable> {
    let batches = codec::decode_history(&store.read(span)?)
        .map_err(|source| Unreadable::Codec { file: store.locate(span), source })?;
    let end = batches.iter().try_fold(Revision(span.after), |revision, applied| {
        (applied.batch.base == revision).then_some(applied.revision)
    });
    if end != Some(Revision(span.upto)) {
        return Err(Unreadable::Disordered { file: store.locate(span) });
    }
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::{Batch, Event, State};
    use journal::testing::MemDisk;

    /// How many events the ring of a test keeps.
    const EVENTS_MAX: usize = 8;

    /// A server that applies one event after another.
    struct Server {
        state: State,
        ring: Ring,
        history: SavedHistory<MemDisk>,
    }

    impl Server {
        /// Starts with the state of the newest snapshot.
        fn start(disk: &MemDisk, state: State) -> Self {
            let store = HistoryStore::open(disk.clone()).unwrap();
            let ring = Ring::of(read(&store, state.revision), state.revision, EVENTS_MAX);
            Self { history: SavedHistory::new(store, state.revision), state, ring }
        }

        fn apply(&mut self, count: u64) {
            for _ in 0..count {
                let events = vec![Event::NodeCordoned { node: "n1".into() }];
                let batch = Batch { base: self.state.revision, events, ..Batch::default() };
                assert!(self.state.apply_batch(&batch));
                self.ring.push(Arc::new(AppliedBatch::new(batch, &self.state, 100)));
            }
        }

        /// Saves the batches up to the present state, as before a snapshot of it.
        fn save(&mut self) -> State {
            let unsaved = self.history.unsaved(&self.ring, self.state.revision);
            self.history.save(&unsaved).unwrap();
            self.state.clone()
        }

        fn shown(&self) -> Vec<Arc<AppliedBatch>> {
            self.ring.between(Revision(0), self.state.revision)
        }
    }

    fn revisions(server: &Server) -> Vec<u64> {
        server.shown().iter().map(|applied| applied.revision.0).collect()
    }

    #[test]
    fn a_restarted_server_shows_the_same_batches() {
        let disk = MemDisk::new();
        let mut server = Server::start(&disk, State::default());
        for round in 0..12 {
            server.apply(1 + round % 4);
            let snapshot = server.save();
            let again = Server::start(&disk, snapshot);
            assert_eq!(again.shown(), server.shown(), "round {round}");
            if round % 3 == 0 {
                server = again;
            }
        }
        assert_eq!(server.shown().len(), EVENTS_MAX);
    }

    #[test]
    fn a_failed_write_is_made_up_for_by_the_next_one() {
        let disk = MemDisk::new();
        let mut server = Server::start(&disk, State::default());
        server.apply(2);
        disk.fill();
        let unsaved = server.history.unsaved(&server.ring, server.state.revision);
        assert!(server.history.save(&unsaved).is_err());
        disk.mend();
        assert!(revisions(&Server::start(&disk, server.state.clone())).is_empty());
        server.apply(1);
        let snapshot = server.save();
        assert_eq!(revisions(&Server::start(&disk, snapshot)), [1, 2, 3]);
    }

    #[test]
    fn a_snapshot_of_the_leader_begins_a_new_history() {
        let disk = MemDisk::new();
        let mut server = Server::start(&disk, State::default());
        server.apply(2);
        server.save();
        server.state.revision = Revision(5);
        server.ring.reset(Revision(5));
        assert!(revisions(&Server::start(&disk, server.state.clone())).is_empty());
        server.apply(2);
        let snapshot = server.save();
        assert_eq!(revisions(&Server::start(&disk, snapshot)), [6, 7]);
    }

    #[test]
    fn the_history_begins_after_a_file_that_cannot_be_read() {
        let disk = MemDisk::new();
        let mut server = Server::start(&disk, State::default());
        for _ in 0..3 {
            server.apply(2);
            server.save();
        }
        let files = disk.list().unwrap();
        assert_eq!(files.len(), 3);
        for (file, shown) in files.iter().zip([vec![3, 4, 5, 6], vec![5, 6], vec![]]) {
            let damaged = disk.fork();
            damaged.flip_bit(file, 50);
            assert_eq!(revisions(&Server::start(&damaged, server.state.clone())), shown, "{file}");
        }
    }

    #[test]
    fn a_file_of_a_newer_version_or_with_a_gap_is_not_used() {
        let mut store = HistoryStore::open(MemDisk::new()).unwrap();
        let mut server = Server::start(&MemDisk::new(), State::default());
        server.apply(3);
        let mut part = |upto: u64, kept: &[usize], more: &[u8]| {
            let span = Span { after: 0, upto };
            let shown = server.shown();
            let batches = kept.iter().map(|&at| &*shown[at]);
            store
                .save_with(span, 0, |body| {
                    codec::encode_history(batches, |piece| body.write(piece))?;
                    body.write(more)
                })
                .unwrap();
            read_part(&store, span).map(|batches| batches.len())
        };
        assert_eq!(part(3, &[0, 1, 2], &[]).unwrap(), 3);
        assert!(matches!(part(3, &[0, 2], &[]), Err(Unreadable::Disordered { .. })));
        assert!(matches!(part(3, &[0, 1], &[]), Err(Unreadable::Disordered { .. })));
        // Field 127 with the number 1.
        let newer = part(3, &[0, 1, 2], &[0xf8, 0x07, 1]);
        assert!(matches!(newer, Err(Unreadable::Codec { source, .. }) if source.needs_newer_version()));
    }
}
