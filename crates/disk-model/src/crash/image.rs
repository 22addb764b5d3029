//! The directories and the files of a recorded volume at one moment.
//!
//! A file is a map from byte ranges to the steps that wrote them, so listing and comparing states copies no data.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use rangemap::{RangeMap, RangeSet};

use crate::{Attributes, Content, LostData, NodeKind};

/// The files and directories of a recording are numbered in the order of their creation, from its root.
pub(super) type Node = usize;

pub(super) fn hash_of(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

#[derive(Clone, Debug, Default)]
pub(super) struct Tree {
    nodes: Vec<(NodeKind, Attributes)>,
    entries: BTreeMap<(Node, OsString), Node>,
    listing: OnceLock<Arc<[Listed]>>,
}

#[derive(Debug)]
pub(super) struct Listed {
    pub(super) path: PathBuf,
    pub(super) node: Node,
    pub(super) kind: NodeKind,
    pub(super) attributes: Attributes,
    /// Of all fields but the node.
    pub(super) hash: u64,
}

impl Tree {
    pub(super) fn add_node(&mut self, kind: NodeKind, attributes: Attributes) -> Node {
        self.listing.take();
        self.nodes.push((kind, attributes));
        self.nodes.len() - 1
    }

    pub(super) fn set_attributes(&mut self, node: Node, attributes: Attributes) {
        self.listing.take();
        self.nodes[node].1 = attributes;
    }

    /// Sets or removes an entry, and returns its former node.
    pub(super) fn replace(&mut self, entry: (Node, OsString), node: Option<Node>) -> Option<Node> {
        self.listing.take();
        match node {
            Some(node) => self.entries.insert(entry, node),
            None => self.entries.remove(&entry),
        }
    }

    /// Everything that can be reached, each directory before its entries. The path of the root is empty.
    pub(super) fn listing(&self) -> &Arc<[Listed]> {
        self.listing.get_or_init(|| {
            let mut listing = Vec::new();
            let mut open = Vec::from_iter(self.nodes.first().map(|_| (PathBuf::new(), 0)));
            while let Some((path, node)) = open.pop() {
                let entries = self.entries.range((node, OsString::new())..(node + 1, OsString::new()));
                open.extend(entries.map(|((_, name), child)| (path.join(name), *child)));
                let (kind, attributes) = self.nodes[node].clone();
                listing.push(Listed { hash: hash_of((&path, &kind, attributes)), path, node, kind, attributes });
            }
            listing.into()
        })
    }
}

/// The content of a file, as the step that has written each byte. Other bytes are zeros.
#[derive(Clone, Debug, Default)]
pub(super) struct Bytes {
    pub(super) len: u64,
    writes: RangeMap<u64, usize>,
    hash: OnceLock<u64>,
}

impl PartialEq for Bytes {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.writes == other.writes
    }
}

impl Bytes {
    pub(super) fn write(&mut self, range: Range<u64>, step: usize) {
        self.hash.take();
        if !range.is_empty() {
            self.len = self.len.max(range.end);
            self.writes.insert(range, step);
        }
    }

    pub(super) fn set_len(&mut self, len: u64) {
        self.zero(len..u64::MAX);
        self.len = len;
    }

    fn zero(&mut self, range: Range<u64>) {
        self.hash.take();
        self.writes.remove(range);
    }

    fn copy_from(&mut self, source: &Self, range: Range<u64>) {
        self.zero(range.clone());
        source.writes_in(range).for_each(|(part, step)| self.write(part, step));
    }

    /// The parts of a range that were written, each with its step.
    pub(super) fn writes_in(&self, range: Range<u64>) -> impl Iterator<Item = (Range<u64>, usize)> {
        let (start, end) = (range.start, range.end);
        self.writes.overlapping(range).map(move |(part, step)| (part.start.max(start)..part.end.min(end), *step))
    }

    /// The written bytes that another version of the file lacks.
    pub(super) fn lost_in(&self, other: &Self) -> LostData {
        let mut lost = LostData { length_before: self.len, length_after: other.len, ..LostData::default() };
        for (range, step) in self.writes.iter() {
            let kept = other.writes_in(range.clone()).filter(|(_, own)| own == step);
            let kept: RangeSet<u64> = kept.map(|(part, _)| part).collect();
            kept.gaps(range).for_each(|gap| lost.add(gap));
        }
        lost
    }

    pub(super) fn hash(&self) -> u64 {
        *self.hash.get_or_init(|| hash_of((self.len, &self.writes)))
    }
}

/// An unsynced file for the model. `present` is only filled for a power loss.
#[derive(Clone, Debug, Default)]
pub(super) struct Versions {
    /// Only the bytes that were changed since the last sync, because a long log would be slow to copy after each.
    pub(super) synced: Arc<Bytes>,
    pub(super) present: Bytes,
    /// The ranges that wait for [`Self::finish_saving`].
    unsaved: Vec<Range<u64>>,
}

impl Versions {
    pub(super) const fn new(synced: Arc<Bytes>, present: Bytes) -> Self {
        Self { synced, present, unsaved: Vec::new() }
    }

    /// Copies the bytes that the model has asked to save. Call it before they change in `file`.
    pub(super) fn finish_saving(&mut self, file: &Bytes) {
        for range in self.unsaved.drain(..) {
            Arc::make_mut(&mut self.synced).copy_from(file, range);
        }
    }
}

impl Content for Versions {
    fn save(&mut self, range: Range<u64>) -> io::Result<()> {
        self.unsaved.push(range);
        Ok(())
    }

    fn restore(&mut self, range: Range<u64>) -> io::Result<()> {
        self.present.copy_from(&self.synced, range);
        Ok(())
    }

    fn zero(&mut self, range: Range<u64>) -> io::Result<()> {
        self.present.zero(range);
        Ok(())
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.present.set_len(len);
        Ok(())
    }
}
