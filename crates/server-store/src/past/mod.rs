//! Rebuilds the past states of a server that runs: takes the nearest earlier snapshot, and applies the later batches. These come from
//! the ring if it has them, and otherwise from the journal. All of it may take long, and none of it needs the core.

mod files;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use control_core::watch::{Poll, Ring};
use domain::id::Revision;
use domain::{Batch, EventLevel, State, revisions_of};
use journal::FileError;

use self::files::{Files, last_where, lock};
use crate::DataDir;

/// How many states are cached, so that a read of a nearby moment begins with one of them.
const CHECKPOINTS_MAX: usize = 4;
/// How many revisions lie between the states that one read caches.
const CHECKPOINT_DISTANCE: u64 = 10_000;

/// The end of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Its revision.
    pub revision: Revision,
    /// The latest time of any batch up to it.
    pub at_ms: u64,
}

impl Position {
    /// That of a state.
    #[must_use]
    pub const fn of(state: &State) -> Self {
        Self { revision: state.revision, at_ms: state.at_ms }
    }
}

/// The batch with which a replay ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The one that has this revision.
    Containing(Revision),
    /// The last one that has no later revision.
    NotBeyond(Revision),
    /// The last one up to this time.
    Time(u64),
}

impl Target {
    fn can_start_at(self, position: Position) -> bool {
        match self {
            Self::Containing(revision) | Self::NotBeyond(revision) => position.revision <= revision,
            Self::Time(at_ms) => position.at_ms <= at_ms,
        }
    }

    /// Whether no batch after a state can belong to it.
    fn is_reached(self, state: &State) -> bool {
        matches!(self, Self::Containing(revision) | Self::NotBeyond(revision) if revision <= state.revision)
    }

    fn includes(self, batch: &Batch) -> bool {
        match self {
            Self::Containing(revision) => batch.base < revision,
            Self::NotBeyond(revision) => batch.revision() <= revision,
            Self::Time(at_ms) => batch.at_ms <= at_ms,
        }
    }
}

/// Why a past state cannot be rebuilt.
#[derive(Debug, thiserror::Error)]
pub enum PastError {
    /// The server does not keep it.
    #[error("the past is known from revision {} on", oldest.revision)]
    Compacted {
        /// From here on, the server has all.
        oldest: Position,
    },
    /// The cluster has lost changes, and a roll call has skipped their revisions.
    #[error("the cluster has lost changes before revision {next}")]
    Lost {
        /// The end of the batch with the roll call.
        next: Revision,
    },
    /// A file cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// A record of the journal cannot be decoded.
    #[error(transparent)]
    Record(#[from] consensus::RecordError),
    /// An entry or a snapshot cannot be decoded.
    #[error(transparent)]
    Codec(#[from] codec::CodecError),
}

/// A copy of the newest data of the core, taken before a read.
#[derive(Debug)]
pub struct Recent {
    /// The published state.
    pub state: Arc<State>,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The ring, or its first batches after the revision of a replay. A replay ends where this ends.
    pub ring: Ring,
}

/// A past state, and the batches after it that are already read.
#[derive(Clone, Debug)]
pub struct Replay {
    state: State,
    batches: VecDeque<Batch>,
    /// The log entry that has the last of these batches. `None` if they are from the ring.
    index: Option<u64>,
    /// The payloads of the entries after it.
    entries: VecDeque<Bytes>,
}

impl Replay {
    fn new(state: State, index: Option<u64>) -> Self {
        Self { state, batches: VecDeque::new(), index, entries: VecDeque::new() }
    }

    /// The state after the batches so far.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// Shares its memory with the present state, if it has caught up with that.
    pub fn share(&mut self, present: &State) {
        if self.state.revision == present.revision {
            self.state = present.clone();
        }
    }

    /// A copy that holds no segment in memory.
    fn checkpoint(&self) -> Self {
        let batches = if self.index.is_some() { self.batches.clone() } else { VecDeque::new() };
        Self { batches, ..Self::new(self.state.clone(), self.index) }
    }
}

/// The past of one server.
#[derive(Debug)]
pub struct Past {
    files: Option<Files>,
    /// The state before the first entry of the log.
    origin: State,
    /// The newest last.
    checkpoints: Mutex<VecDeque<Replay>>,
}

impl Past {
    /// The past of the server with this directory.
    #[must_use]
    pub fn in_directory(dir: DataDir<'_>) -> Self {
        Self { files: Some(Files::new(dir)), ..Self::without_files(State::default()) }
    }

    /// The past of a server whose ring has all batches after `origin`.
    #[must_use]
    pub fn without_files(origin: State) -> Self {
        Self { files: None, origin, checkpoints: Mutex::default() }
    }

    /// The state at a moment that is not after the recent state.
    ///
    /// # Errors
    /// If it is not kept, or its files cannot be read.
    pub fn seek(&self, target: Target, recent: &Recent) -> Result<Replay, PastError> {
        if target.can_start_at(Position::of(&recent.state)) {
            return Ok(Replay::new(State::clone(&recent.state), None));
        }
        let mut replay = self.start(target, recent)?;
        let mut cached_at = replay.state.revision;
        self.remember(&replay);
        while !target.is_reached(&replay.state)
            && self.peek(&mut replay, recent)?.is_some_and(|batch| target.includes(batch))
        {
            let batch = self.step(&mut replay, recent)?;
            if let (Some(batch), Target::Containing(revision)) = (batch, target)
                && revision < replay.state.revision
                && revisions_of(&batch).all(|(own, _)| own != revision)
            {
                return Err(PastError::Lost { next: replay.state.revision });
            }
            if cached_at.0 + CHECKPOINT_DISTANCE <= replay.state.revision.0 {
                cached_at = replay.state.revision;
                self.remember(&replay);
            }
        }
        self.remember(&replay);
        Ok(replay)
    }

    /// Moves a replay forward to the last batch that has no revision after this one.
    ///
    /// # Errors
    /// As [`Self::seek`].
    pub fn advance(&self, replay: &mut Replay, revision: Revision, recent: &Recent) -> Result<(), PastError> {
        let target = Target::NotBeyond(revision);
        if replay.state.revision.0 + CHECKPOINT_DISTANCE < revision.0 {
            self.remember(replay);
            *replay = self.seek(target, recent)?;
        }
        while !target.is_reached(&replay.state) && self.peek(replay, recent)?.is_some_and(|next| target.includes(next))
        {
            self.step(replay, recent)?;
        }
        Ok(())
    }

    /// Applies the next batch, and returns it. `None` at the end of the recent batches.
    ///
    /// # Errors
    /// As [`Self::seek`].
    pub fn step(&self, replay: &mut Replay, recent: &Recent) -> Result<Option<Batch>, PastError> {
        self.peek(replay, recent)?;
        let Some(batch) = replay.batches.pop_front() else { return Ok(None) };
        replay.state.apply_batch(&batch);
        Ok(Some(batch))
    }

    /// The oldest moment from which on every batch is kept.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn oldest(&self, recent: &Recent) -> Result<Position, PastError> {
        let complete_after = self.files.as_ref().map(Files::complete_after).transpose()?.flatten();
        let is_in_journal = |index: u64| complete_after.is_some_and(|after| after <= index);
        let floor = recent.ring.floor();
        if is_in_journal(0) || floor <= self.origin.revision {
            return Ok(Position::of(&self.origin));
        }
        let Some(files) = &self.files else { return Ok(Position::of(&recent.state)) };
        let ids = files.snapshots()?;
        let is_cut_off = |at: usize| {
            let position = files.position(ids[at])?;
            Ok(position.is_none_or(|position| position.revision < floor && !is_in_journal(ids[at].index)))
        };
        let first = ids.get(last_where(ids.len(), is_cut_off)?.map_or(0, |last| last + 1));
        Ok(first.map(|id| files.position(*id)).transpose()?.flatten().unwrap_or_else(|| Position::of(&recent.state)))
    }

    /// Caches a state for later reads.
    pub fn remember(&self, replay: &Replay) {
        let mut checkpoints = lock(&self.checkpoints);
        checkpoints.retain(|known| known.state.revision != replay.state.revision);
        checkpoints.push_back(replay.checkpoint());
        if CHECKPOINTS_MAX < checkpoints.len() {
            checkpoints.pop_front();
        }
    }

    /// Frees the cached states.
    pub fn forget(&self) {
        lock(&self.checkpoints).clear();
    }

    /// The latest checkpoint or snapshot from which the target can be reached.
    fn start(&self, target: Target, recent: &Recent) -> Result<Replay, PastError> {
        let is_usable = |replay: &&Replay| {
            target.can_start_at(Position::of(&replay.state))
                && (replay.index.is_some() || recent.ring.floor() <= replay.state.revision)
        };
        let cached = lock(&self.checkpoints).iter().filter(is_usable).max_by_key(|one| one.state.revision).cloned();
        if let Some(files) = &self.files {
            let ids = files.snapshots()?;
            let is_early = |at: usize| Ok(files.position(ids[at])?.is_none_or(|one| target.can_start_at(one)));
            if let Some(id) = last_where(ids.len(), is_early)?.map(|at| ids[at])
                && let Some(position) = files.position(id)?
                && cached.as_ref().is_none_or(|cached| cached.state.revision < position.revision)
                && let Some(state) = files.state(id)?
            {
                return Ok(Replay::new(state, Some(id.index)));
            }
        }
        match cached {
            Some(cached) => Ok(cached),
            None if target.can_start_at(Position::of(&self.origin)) => Ok(Replay::new(self.origin.clone(), Some(0))),
            None => Err(self.compacted(recent)),
        }
    }

    /// The next batch of a replay.
    fn peek<'a>(&self, replay: &'a mut Replay, recent: &Recent) -> Result<Option<&'a Batch>, PastError> {
        let revision = replay.state.revision;
        loop {
            // The server has ignored these, too.
            while replay.batches.pop_front_if(|batch| batch.base != revision).is_some() {}
            if !replay.batches.is_empty() {
                return Ok(replay.batches.front());
            }
            match (recent.ring.poll(revision), replay.index) {
                (Poll::UpToDate, _) => return Ok(None),
                (Poll::Next(next), _) if next[0].batch.base != revision => return Err(self.compacted(recent)),
                (Poll::Next(next), _) => {
                    (replay.index, replay.entries) = (None, VecDeque::new());
                    replay.batches.extend(next.iter().map(|applied| applied.batch.clone()));
                }
                (Poll::Compacted { .. }, Some(index)) => self.read_entry(replay, index, recent)?,
                (Poll::Compacted { .. }, None) => {
                    // The ring has moved on, and only a snapshot tells the place in the journal.
                    *replay = self.start(Target::NotBeyond(revision), recent)?;
                    while replay.state.revision < revision && self.step(replay, recent)?.is_some() {}
                }
            }
        }
    }

    /// Decodes the entry after `index`.
    fn read_entry(&self, replay: &mut Replay, index: u64, recent: &Recent) -> Result<(), PastError> {
        if let Some(files) = self.files.as_ref().filter(|_| replay.entries.is_empty()) {
            replay.entries = files.entries_after(index, recent.applied)?;
        }
        let payload = replay.entries.pop_front().ok_or_else(|| self.compacted(recent))?;
        if !payload.is_empty() {
            replay.batches = codec::decode_entry(&payload, EventLevel::NEWEST)?.into();
        }
        replay.index = Some(index + 1);
        Ok(())
    }

    fn compacted(&self, recent: &Recent) -> PastError {
        self.oldest(recent).map_or_else(|error| error, |oldest| PastError::Compacted { oldest })
    }
}
