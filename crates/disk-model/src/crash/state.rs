//! One state that a power loss can leave: its files, and how it has come about.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use super::choice::Choice;
use super::image::{Bytes, Listed, Node, Versions, hash_of};
use super::replay::{IN_MEMORY, Moment};
use crate::{Attributes, Change, LostData, LostFile, NodeKind, Operation, Recording, Step, Verb};

/// So many operations before and after the power loss are listed.
const BEFORE_MAX: usize = 8;
const AFTER_MAX: usize = 2;

#[derive(Clone, Debug)]
pub struct CrashState<'a> {
    /// The last time at which a power loss leaves it.
    pub at_ms: u64,
    /// Whether only POSIX allows it, and ext4 does not.
    pub is_posix_only: bool,
    pub(super) recording: &'a Recording,
    pub(super) moment: Arc<Moment>,
    pub(super) choice: Choice,
}

#[derive(Debug)]
pub struct StateEntry<'a> {
    /// From the root of the volume, whose own is empty.
    pub path: &'a Path,
    pub kind: &'a NodeKind,
    pub attributes: Attributes,
    pub len: u64,
    /// Bytes with their offsets. All others are zeros.
    pub data: Vec<(u64, &'a [u8])>,
}

#[derive(Clone, Debug)]
pub struct Explanation {
    pub before: Vec<Operation>,
    /// These would have come next.
    pub after: Vec<Operation>,
    pub files: Vec<LostFile>,
    pub undone: Vec<Operation>,
    /// The time of the first operation of which something is lost.
    pub first_loss_ms: Option<u64>,
    /// A later operation that stays. A sync before it would have ruled the state out.
    pub overtaking: Option<Operation>,
}

/// Consecutive writes count as one, because the kernel passes a large write on in parts.
fn operations(steps: &[Step]) -> Vec<Operation> {
    let mut all: Vec<Operation> = steps.iter().filter_map(|step| step.operation.clone()).collect();
    all.dedup_by(|next, earlier| earlier.absorb(next));
    all
}

const fn commits(step: &Step) -> bool {
    matches!(step.change, Change::Sync(_) | Change::SyncData(_) | Change::SyncAll | Change::Commit)
}

impl CrashState<'_> {
    /// Each directory comes before its entries. A file with several names is listed under each.
    pub fn entries(&self) -> Vec<StateEntry<'_>> {
        let changed = self.changed_files();
        let entries = self.moment.listing.iter().map(|Listed { path, node, kind, attributes, .. }| {
            let bytes = self.bytes(&changed, *node);
            let data = bytes.writes_in(0..u64::MAX).filter_map(|(range, index)| {
                let Step { change: Change::Write { range: written, .. }, data, .. } = &self.recording.steps[index]
                else {
                    unreachable!("invariant: only writes have bytes")
                };
                let [start, end] =
                    [range.start, range.end].map(|offset| data.len().min((offset - written.start) as usize));
                (start < end).then(|| (range.start, &data[start..end]))
            });
            StateEntry { path, kind, attributes: *attributes, len: bytes.len, data: data.collect() }
        });
        entries.collect()
    }

    pub fn explain(&self) -> Explanation {
        let (earlier, later) = self.recording.steps.split_at(self.moment.point);
        let changed = self.changed_files();
        let mut files = Vec::new();
        let mut lost_steps = BTreeSet::from_iter(self.moment.undone.iter().copied());
        let mut kept_writes = BTreeSet::new();
        for Listed { path, node, .. } in self.moment.listing.iter() {
            kept_writes.extend(self.bytes(&changed, *node).writes_in(0..u64::MAX).map(|(_, step)| step));
            if let Some((_, data)) = changed.get(node).filter(|(_, data)| !data.is_empty()) {
                let writes = data.ranges.iter().flat_map(|range| self.moment.files[*node].writes_in(range.clone()));
                lost_steps.extend(writes.map(|(_, step)| step));
                lost_steps.extend(self.moment.undone_truncations.get(node));
                files.push(LostFile { path: path.to_string_lossy().into_owned(), data: data.clone() });
            }
        }
        let overtaking = lost_steps.first().and_then(|first| {
            let stays = |index: &usize| match earlier[*index].operation.as_ref().map(|operation| operation.verb) {
                _ if lost_steps.contains(index) => false,
                // The kernel passes a large write on in parts, between which no program could sync.
                Some(Verb::Write) => kept_writes.contains(index) && !self.continues(*index),
                Some(Verb::Create | Verb::Remove | Verb::Rename) => true,
                Some(Verb::Truncate) => self.moment.is_committed || earlier[*index..].iter().any(commits),
                _ => false,
            };
            earlier[(*first..earlier.len()).find(stays)?].operation.clone()
        });
        let mut before = operations(earlier);
        before.drain(..before.len().saturating_sub(BEFORE_MAX));
        Explanation {
            before,
            after: operations(later).into_iter().take(AFTER_MAX).collect(),
            files,
            undone: self.moment.undone.iter().filter_map(|index| earlier[*index].operation.clone()).collect(),
            first_loss_ms: lost_steps.first().map(|first| earlier[*first].at_ms),
            overtaking,
        }
    }

    /// Whether a write begins where the step before it has ended.
    fn continues(&self, index: usize) -> bool {
        matches!(
            [index - 1, index].map(|index| &self.recording.steps[index].change),
            [Change::Write { id: a, range: earlier, .. }, Change::Write { id: b, range, .. }] if a == b && earlier.end == range.start
        )
    }

    /// Equal for states whose bytes come from the same writes.
    pub(super) fn hash(&self) -> u64 {
        let changed = self.changed_files();
        let entries =
            self.moment.listing.iter().flat_map(|listed| [listed.hash, self.bytes(&changed, listed.node).hash()]);
        hash_of(entries.collect::<Vec<u64>>())
    }

    fn changed_files(&self) -> BTreeMap<Node, (Bytes, LostData)> {
        let files = self.moment.unsynced.iter().map(|(node, (synced, file))| {
            let latest = &self.moment.files[*node];
            let earlier = self.moment.earlier_files.get(node);
            let mut versions = Versions::new(Arc::clone(synced), Bytes::clone(earlier.unwrap_or(latest)));
            let mut lost = file.roll_back(&mut versions, &self.choice.kept(&self.moment, *node)).expect(IN_MEMORY);
            if earlier.is_some() {
                lost = latest.lost_in(&versions.present);
            }
            (*node, (versions.present, lost))
        });
        files.collect()
    }

    fn bytes<'b>(&'b self, changed: &'b BTreeMap<Node, (Bytes, LostData)>, node: Node) -> &'b Bytes {
        changed.get(&node).map_or(&self.moment.files[node], |(bytes, _)| bytes)
    }
}
