//! Replays a recording on the model of the disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::image::{Bytes, Listed, Node, Tree, Versions};
use crate::disk::Timing;
use crate::file::UnsyncedFile;
use crate::{Change, Disk, FileId, Name, NodeKind, Step};

pub(super) const IN_MEMORY: &str = "invariant: a file in memory has no errors";

#[derive(Debug)]
pub(super) struct Replay {
    /// Whether a rename or a truncation that replaces a file's data starts a writeback, as on ext4.
    writes_replacements: bool,
    nodes: BTreeMap<FileId, Node>,
    tree: Arc<Tree>,
    /// The tree before the first change that is not committed.
    committed_tree: Arc<Tree>,
    files: Vec<Arc<Bytes>>,
    /// Of each regular file.
    inode_steps: BTreeMap<Node, InodeSteps>,
    /// The first truncation of each file since a commit. It counts only while the file [is shortened](UnsyncedFile::is_shortened).
    truncations: BTreeMap<Node, Truncation>,
    /// Its directory changes are the indexes of steps.
    disk: Disk<Versions, usize>,
}

/// `fdatasync` waits for the commit of the first of these steps, and `fsync` for that of the second.
#[derive(Clone, Copy, Debug)]
struct InodeSteps {
    created: usize,
    changed: usize,
}

#[derive(Debug)]
struct Truncation {
    step: usize,
    /// The file just before, if it had unsynced data.
    before: Option<(Arc<Bytes>, UnsyncedFile)>,
}

/// A volume at the moment of a power loss.
#[derive(Clone, Debug)]
pub(super) struct Moment {
    /// The number of the steps before it.
    pub(super) point: usize,
    pub(super) is_committed: bool,
    pub(super) listing: Arc<[Listed]>,
    /// As programs see them.
    pub(super) files: Vec<Arc<Bytes>>,
    /// The unsynced ones in the listing, each with the former values of its changed bytes.
    pub(super) unsynced: BTreeMap<Node, (Arc<Bytes>, UnsyncedFile)>,
    /// The steps whose directory changes are lost.
    pub(super) undone: Vec<usize>,
    /// The first truncation of each file that gets its longer length back.
    pub(super) undone_truncations: BTreeMap<Node, usize>,
    /// The files that were last written back before that truncation, each with its content at that time.
    pub(super) earlier_files: BTreeMap<Node, Arc<Bytes>>,
}

impl Moment {
    /// Whether another moment at the same point has the same states.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.is_committed == other.is_committed
            && self.undone == other.undone
            && self.unsynced == other.unsynced
            && self.earlier_files == other.earlier_files
    }
}

const fn id_of(node: Node) -> FileId {
    FileId(node as u64)
}

impl Replay {
    pub(super) fn of_posix() -> Self {
        Self { writes_replacements: false, ..Self::of_ext4(Timing::Usual) }
    }

    pub(super) fn of_ext4(timing: Timing) -> Self {
        Self {
            writes_replacements: true,
            nodes: BTreeMap::new(),
            tree: Arc::default(),
            committed_tree: Arc::default(),
            files: Vec::new(),
            inode_steps: BTreeMap::new(),
            truncations: BTreeMap::new(),
            disk: Disk::new(timing),
        }
    }

    pub(super) fn advance(&mut self, at_ms: u64) {
        self.disk.advance(Duration::from_millis(at_ms));
    }

    /// `None` if the step names a file that the recording has not created.
    pub(super) fn apply(&mut self, index: usize, step: &Step) -> Option<()> {
        match &step.change {
            Change::Create { id, name, kind, attributes } => {
                let node = self.change_tree(index).add_node(kind.clone(), *attributes);
                self.files.push(Arc::default());
                self.nodes.insert(*id, node);
                if *kind == NodeKind::File {
                    self.inode_steps.insert(node, InodeSteps { created: index, changed: index });
                }
                if let Some(name) = name {
                    self.replace(name, Some(node))?;
                }
            }
            Change::Link { id, name } => {
                self.change_tree(index);
                self.replace(name, Some(self.node(*id)?))?;
                self.touch(self.node(*id), index);
            }
            Change::Remove(name) => {
                self.change_tree(index);
                let removed = self.replace(name, None)?;
                self.touch(removed, index);
            }
            Change::Rename { from, to, is_exchange } => {
                self.change_tree(index);
                let node = self.replace(from, None)??;
                let replaced = self.replace(to, Some(node))?;
                if *is_exchange {
                    self.replace(from, replaced)?;
                }
                self.touch(replaced.into_iter().chain([node]), index);
                if replaced.is_some() && self.writes_replacements {
                    self.disk.start_writeback(id_of(node));
                }
            }
            Change::SetAttributes { id, attributes } => {
                let node = self.node(*id)?;
                self.change_tree(index).set_attributes(node, *attributes);
                self.touch([node], index);
            }
            Change::Resize { id, len } => {
                let (node, open) = self.open(*id)?;
                if *len < self.files[node].len {
                    self.note_truncation(node, index);
                }
                self.disk.resize(id_of(node), *len, || Ok(open), || Ok(())).expect(IN_MEMORY);
                self.change_file(node).set_len(*len);
            }
            Change::Write { id, range, mode } => {
                let (node, open) = self.open(*id)?;
                self.disk.write(id_of(node), range.clone(), *mode, || Ok(open), || Ok(())).expect(IN_MEMORY);
                self.change_file(node).write(range.clone(), index);
            }
            Change::Close(_) if !self.writes_replacements => {}
            Change::Close(id) => self.disk.close(id_of(self.node(*id)?)),
            Change::Order(id) => self.disk.order(id_of(self.node(*id)?)),
            Change::Sync(id) if self.skips_sync(self.node(*id)?, |steps| steps.changed) => {}
            Change::SyncData(id) if self.skips_sync(self.node(*id)?, |steps| steps.created) => {}
            Change::Sync(id) => self.disk.sync(id_of(self.node(*id)?)),
            Change::SyncData(id) => self.disk.sync_data(id_of(self.node(*id)?)),
            Change::SyncAll => self.disk.sync_all(),
            Change::Commit => self.disk.commit(),
        }
        Some(())
    }

    /// The volume now, just after a further commit, and with the data that a writeback before an undone truncation has left.
    pub(super) fn moments(&self, point: usize) -> impl Iterator<Item = Moment> {
        let uncommitted = self.moment(point, false);
        let earlier = self.before_truncations(&uncommitted);
        [uncommitted, self.moment(point, true)].into_iter().chain(earlier)
    }

    /// The volume now, or just after a further commit of its journal.
    pub(super) fn moment(&self, point: usize, is_committed: bool) -> Moment {
        let mut disk = self.disk.clone();
        if is_committed {
            disk.commit();
        }
        let undone = disk.uncommitted_changes().to_vec();
        let listing = Arc::clone(if undone.is_empty() { &self.tree } else { &self.committed_tree }.listing());
        let all: BTreeMap<_, _> = disk.unsynced_files().map(|(id, versions, file)| (id, (versions, file))).collect();
        let unsynced = listing.iter().filter_map(|listed| {
            let (versions, file) = all.get(&id_of(listed.node))?;
            Some((listed.node, (Arc::clone(&versions.synced), (*file).clone())))
        });
        let unsynced: BTreeMap<_, _> = unsynced.collect();
        let shortened = unsynced.iter().filter(|(_, (_, file))| file.is_shortened());
        let undone_truncations = shortened.map(|(node, _)| (*node, self.truncations[node].step)).collect();
        Moment {
            point,
            is_committed,
            listing,
            files: self.files.clone(),
            unsynced,
            undone,
            undone_truncations,
            earlier_files: BTreeMap::new(),
        }
    }

    /// `None` if no undone truncation has met unsynced data.
    fn before_truncations(&self, moment: &Moment) -> Option<Moment> {
        let mut earlier = None;
        for node in moment.undone_truncations.keys() {
            if let Some((bytes, file)) = &self.truncations[node].before {
                let earlier = earlier.get_or_insert_with(|| moment.clone());
                earlier.unsynced.entry(*node).and_modify(|(_, present)| present.clone_from(file));
                earlier.earlier_files.insert(*node, Arc::clone(bytes));
            }
        }
        earlier
    }

    fn note_truncation(&mut self, node: Node, step: usize) {
        let file = self.disk.unsynced_file(id_of(node));
        if !file.is_some_and(UnsyncedFile::is_shortened) {
            let before = file.filter(|file| file.is_dirty()).map(|file| (Arc::clone(&self.files[node]), file.clone()));
            self.truncations.insert(node, Truncation { step, before });
        }
    }

    fn touch(&mut self, nodes: impl IntoIterator<Item = Node>, index: usize) {
        for node in nodes {
            self.inode_steps.entry(node).and_modify(|steps| steps.changed = index);
        }
    }

    fn skips_sync(&self, node: Node, awaited: fn(&InodeSteps) -> usize) -> bool {
        let is_committed = |step| self.disk.uncommitted_changes().first().is_none_or(|first| step < *first);
        self.inode_steps.get(&node).map(awaited).is_some_and(is_committed) && self.disk.skips_sync(id_of(node))
    }

    fn node(&self, id: FileId) -> Option<Node> {
        self.nodes.get(&id).copied()
    }

    fn open(&self, id: FileId) -> Option<(Node, (Versions, u64))> {
        let node = self.node(id)?;
        Some((node, (Versions::default(), self.files[node].len)))
    }

    /// Call it after the model has seen the change.
    fn change_file(&mut self, node: Node) -> &mut Bytes {
        if let Some(versions) = self.disk.content_mut(id_of(node)) {
            versions.finish_saving(&self.files[node]);
        }
        Arc::make_mut(&mut self.files[node])
    }

    fn change_tree(&mut self, index: usize) -> &mut Tree {
        if self.disk.uncommitted_changes().is_empty() {
            self.committed_tree = Arc::clone(&self.tree);
        }
        self.disk.record(index);
        Arc::make_mut(&mut self.tree)
    }

    /// The inner value is the former node of the entry.
    fn replace(&mut self, name: &Name, node: Option<Node>) -> Option<Option<Node>> {
        let entry = (self.node(name.dir)?, name.name.clone());
        Some(Arc::make_mut(&mut self.tree).replace(entry, node))
    }
}
