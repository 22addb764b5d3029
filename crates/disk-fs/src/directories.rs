//! The operations that change directories. The kernel has checked permissions and file types before.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;

use disk_model::{Change, Operation, Verb};
use fuser::Owner;
use rustix::fs::{Mode, RenameFlags};
use rustix::io::Errno;

use crate::inodes::{Entry, Inode, proc_path};
use crate::state::State;
use crate::undo::Undo;

impl State {
    /// Records an entry that the daemon has just created, and gives it to its owner. A hard link has none.
    pub(crate) fn adopt(&mut self, entry: Entry, owner: Option<Owner>) -> io::Result<Arc<Inode>> {
        let is_link = owner.is_none();
        let adopted = self.inodes.find(&entry).and_then(|inode| {
            if let Some(owner) = owner {
                give(&inode, &entry.dir, &owner)?;
            }
            Ok(inode)
        });
        match &adopted {
            Ok(inode) => {
                let operation = self.operation(Verb::Create, inode);
                if let Some(recorder) = &mut self.recorder {
                    recorder.record_creation(&entry, inode, is_link, operation.clone());
                }
                self.note_change(operation, Undo::Creation(entry));
            }
            Err(_) => Undo::Creation(entry).apply()?,
        }
        adopted
    }

    /// Removes a file or an empty directory.
    pub(crate) fn remove(&mut self, entry: Entry) -> io::Result<()> {
        let inode = self.inodes.find(&entry)?;
        if inode.file.metadata()?.is_dir() && fs::read_dir(proc_path(&inode.file))?.next().is_some() {
            return Err(Errno::NOTEMPTY.into());
        }
        let operation = self.operation(Verb::Remove, &inode);
        let stashed = self.undo_dir.take(&entry, inode)?;
        self.record_operation(&operation, Change::Remove(entry.to_name()), &[]);
        self.note_change(operation, Undo::Removal(entry, stashed));
        Ok(())
    }

    pub(crate) fn rename(&mut self, from: Entry, to: Entry, flags: RenameFlags) -> io::Result<()> {
        if flags.contains(RenameFlags::WHITEOUT) {
            return Err(Errno::INVAL.into());
        }
        let inode = self.inodes.find(&from)?;
        let old = self.operation(Verb::Rename, &inode);
        let target = match self.inodes.find(&to) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            found => Some(found?),
        };
        let is_exchange = flags.contains(RenameFlags::EXCHANGE);
        let replaced = match &target {
            Some(target) if !is_exchange && !target.file.metadata()?.is_dir() => {
                Some(self.undo_dir.link(&to, Arc::clone(target))?)
            }
            _ => None,
        };
        rustix::fs::renameat_with(&from.dir.file, &from.name, &to.dir.file, &to.name, flags)?;
        self.inodes.set_name(&inode, &to);
        let operation = Operation { to: Some(self.inodes.path(inode.id)), ..old };
        self.record_operation(&operation, Change::Rename { from: from.to_name(), to: to.to_name(), is_exchange }, &[]);
        if let Some(target) = target {
            if self.disk.is_dirty(inode.id) {
                self.unsynced_rename = Some(operation.clone());
            }
            self.disk.start_writeback(inode.id);
            if is_exchange {
                self.inodes.set_name(&target, &from);
            }
            // An exchange and a replaced directory are rare, so they are committed at once.
            if replaced.is_none() {
                self.disk.commit();
                self.record(Change::Commit);
                self.note(operation);
                return Ok(());
            }
        }
        self.note_change(operation, Undo::Rename { from, to, replaced });
        Ok(())
    }
}

fn give(inode: &Inode, dir: &Inode, owner: &Owner) -> io::Result<()> {
    let path = proc_path(&inode.file);
    let created = inode.file.metadata()?;
    let inherits_group = dir.file.metadata()?.mode() & Mode::SGID.bits() != 0;
    std::os::unix::fs::chown(&path, Some(owner.uid), (!inherits_group).then_some(owner.gid))?;
    // A change of the owner clears these bits.
    if created.mode() & (Mode::SUID | Mode::SGID).bits() != 0 {
        fs::set_permissions(path, created.permissions())?;
    }
    Ok(())
}
