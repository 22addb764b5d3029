//! Translates the requests of the kernel. Locks are left to the kernel, because all users of a volume share one mount.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use disk_model::{Change, PAGE_BYTES, Verb, WriteMode};
use fuser::{
    FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, Mode, OpenAccMode, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyData, ReplyDirectory,
    ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request, SecurityContext, SetAttr,
    WriteFlags, XattrFlags,
};
use rustix::fs::{self as os, AtFlags, CWD, OFlags, RawDir, SeekFrom};
use rustix::io::Errno;

use crate::Fault;
use crate::daemon::log;
use crate::files::clear_set_ids;
use crate::inodes::{Inode, proc_path};
use crate::recorder::attributes_of;
use crate::shared::Shared;
use crate::state::State;
use crate::undo::Undo;

/// How long the kernel caches names and attributes. An agent changes them directly for `fsGroup`.
const TTL: Duration = Duration::from_secs(1);
/// Other extended attributes would be set with the privileges of the daemon.
const XATTR_PREFIX: &[u8] = b"user.";
/// Linux's limit on the value of an extended attribute, and on the list of their names.
const XATTR_BYTES_MAX: usize = 64 << 10;
const FILE_TYPES: [(os::FileType, FileType); 7] = [
    (os::FileType::RegularFile, FileType::RegularFile),
    (os::FileType::Directory, FileType::Directory),
    (os::FileType::Symlink, FileType::Symlink),
    (os::FileType::Fifo, FileType::NamedPipe),
    (os::FileType::Socket, FileType::Socket),
    (os::FileType::CharacterDevice, FileType::CharDevice),
    (os::FileType::BlockDevice, FileType::BlockDevice),
];

#[derive(Debug)]
pub(crate) struct Fuse(pub(crate) Arc<Shared>);

impl Fuse {
    /// Adds an entry to a directory by calling `make`.
    fn create_entry(
        &self,
        parent: INodeNo,
        name: &OsStr,
        owner: Option<Owner>,
        reply: ReplyEntry,
        make: impl FnOnce(&mut State, &File) -> io::Result<()>,
    ) {
        let created = self.0.execute(|state| {
            let entry = state.inodes.entry(parent, name)?;
            make(state, &entry.dir.file)?;
            let inode = state.adopt(entry, owner)?;
            announce(state, &inode)
        });
        reply_entry(reply, created);
    }

    fn change_xattr(
        &self,
        ino: INodeNo,
        name: &OsStr,
        reply: ReplyEmpty,
        change: impl FnOnce(&File) -> Result<(), Errno>,
    ) {
        let changed = self.0.execute(|state| {
            if !name.as_bytes().starts_with(XATTR_PREFIX) {
                return Err(Errno::OPNOTSUPP.into());
            }
            let inode = state.inodes.get(ino)?;
            let former = match xattr_bytes(|bytes| os::fgetxattr(&inode.file, name, bytes)) {
                Err(Errno::NODATA) => None,
                read => Some(read?),
            };
            change(&inode.file)?;
            let operation = state.operation(Verb::Setattr, &inode);
            let attributes = attributes_of(&inode.file.metadata()?);
            state.record_operation(&operation, Change::SetAttributes { id: inode.id, attributes }, &[]);
            state.note_change(operation, Undo::ExtendedAttribute { inode, name: name.to_owned(), former });
            Ok(())
        });
        reply_empty(reply, changed);
    }

    fn read_xattr(
        &self,
        ino: INodeNo,
        read: impl FnOnce(&Path, &mut [u8]) -> Result<usize, Errno>,
    ) -> io::Result<Vec<u8>> {
        let inode = self.0.inspect(|state| state.inodes.get(ino))?;
        Ok(xattr_bytes(|bytes| read(&proc_path(&inode.file), bytes))?)
    }
}

fn xattr_bytes(read: impl FnOnce(&mut [u8]) -> Result<usize, Errno>) -> Result<Vec<u8>, Errno> {
    let mut bytes = vec![0; XATTR_BYTES_MAX];
    let len = read(&mut bytes)?;
    Ok(bytes[..len].to_vec())
}

impl Filesystem for Fuse {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // With this, the kernel would send no sync after an asynchronous direct write with `O_DSYNC`.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        // Without this, it would ask for the capabilities of a file before each write.
        let wanted = config.capabilities() & InitFlags::FUSE_HANDLE_KILLPRIV_V2;
        config.add_capabilities(wanted).map_err(|flags| io::Error::other(format!("unsupported: {flags:?}")))
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let found = self.0.inspect(|state| {
            let entry = state.inodes.entry(parent, name)?;
            let inode = state.inodes.find(&entry)?;
            if let Some(recorder) = &mut state.recorder {
                recorder.record_if_new(Some(&entry), &inode);
            }
            announce(state, &inode)
        });
        reply_entry(reply, found);
    }

    fn forget(&self, _: &Request, ino: INodeNo, lookups: u64) {
        self.0.lock().inodes.forget(ino, lookups);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply_attr(reply, self.0.inspect(|state| attributes(&*state.inodes.get(ino)?)));
    }

    fn setattr(
        &self,
        _: &Request,
        ino: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        clears_set_ids: bool,
        reply: ReplyAttr,
    ) {
        let changed = self.0.execute(|state| {
            let inode = state.inodes.get(ino)?;
            if clears_set_ids {
                clear_set_ids(&inode)?;
            }
            state.set_attributes(&inode, &changes)?;
            attributes(&inode)
        });
        reply_attr(reply, changed);
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        let target = self.0.inspect(|state| Ok(os::readlinkat(&state.inodes.get(ino)?.file, "", Vec::new())?));
        reply_data(reply, target.map(Vec::from));
    }

    /// The kernel also creates regular files by this request, because `create` is not implemented.
    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        _: Mode,
        device: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        self.create_entry(parent, name, Some(owner), reply, |_, dir| {
            let (kind, _) = FILE_TYPES.into_iter().find(|(_, known)| *known == kind).ok_or(Errno::INVAL)?;
            Ok(os::mknodat(dir, name, kind, os::Mode::from_raw_mode(mode.bits().into()), device.into())?)
        });
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        self.create_entry(parent, name, Some(owner), reply, |state, dir| {
            if state.has(&Fault::Full) {
                return Err(state.reject(&Fault::Full, Errno::NOSPC));
            }
            Ok(os::mkdirat(dir, name, os::Mode::from_raw_mode(mode.bits().into()))?)
        });
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        self.create_entry(parent, name, Some(owner), reply, |_, dir| Ok(os::symlinkat(target, dir, name)?));
    }

    fn link(&self, _: &Request, ino: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        self.create_entry(parent, name, None, reply, |state, dir| {
            let inode = state.inodes.get(ino)?;
            Ok(os::linkat(CWD, proc_path(&inode.file), dir, name, AtFlags::SYMLINK_FOLLOW)?)
        });
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        reply_empty(
            reply,
            self.0.execute(|state| state.inodes.entry(parent, name).and_then(|entry| state.remove(entry))),
        );
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.unlink(request, parent, name, reply);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let flags = os::RenameFlags::from_bits_retain(flags.bits());
        let found = self.0.execute(|state| {
            let from = state.inodes.entry(parent, name)?;
            let to = state.inodes.entry(new_parent, new_name)?;
            let moved = state.inodes.find(&from)?.id.0;
            // The mapped pages of a file that replaces another are part of its data.
            let mapped = (state.mappable.contains_key(&moved) && state.inodes.find(&to).is_ok()).then_some(moved);
            Ok((from, to, mapped))
        });
        let shared = Arc::clone(&self.0);
        dispatch(matches!(found, Ok((_, _, Some(_)))), move || {
            let renamed = found.and_then(|(from, to, mapped)| {
                shared.flush(mapped.as_slice())?;
                shared.execute(|state| state.rename(from, to, flags))
            });
            reply_empty(reply, renamed);
        });
    }

    fn open(&self, _: &Request, ino: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        let mut options = FopenFlags::FOPEN_KEEP_CACHE;
        options.set(FopenFlags::FOPEN_NOFLUSH, flags.acc_mode() == OpenAccMode::O_RDONLY);
        let opened = self.0.execute(|state| {
            if flags.acc_mode() == OpenAccMode::O_RDWR {
                *state.mappable.entry(ino.0).or_default() += 1;
            }
            Ok(())
        });
        match opened {
            Ok(()) => reply.opened(FileHandle(0), options),
            Err(error) => reply.error(error.into()),
        }
    }

    fn release(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        flags: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        if flags.acc_mode() == OpenAccMode::O_RDWR {
            let mut state = self.0.lock();
            if let Some(count @ 2..) = state.mappable.remove(&ino.0) {
                state.mappable.insert(ino.0, count - 1);
            }
        }
        reply.ok();
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        // The lock is held, so that no program reads a file while a power loss sets it back.
        let read = self.0.execute(|state| {
            let inode = state.inodes.get(ino)?;
            let mut bytes = vec![0; inode.file.metadata()?.len().saturating_sub(offset).min(size.into()) as usize];
            inode.file.read_exact_at(&mut bytes, offset)?;
            Ok(bytes)
        });
        reply_data(reply, read);
    }

    fn write(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        flags: WriteFlags,
        open_flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let mode = if flags.contains(WriteFlags::FUSE_WRITE_CACHE) {
            WriteMode::Mapped
        } else if open_flags.0.cast_unsigned() & OFlags::DIRECT.bits() != 0 {
            WriteMode::Direct
        } else {
            WriteMode::Buffered
        };
        let write = |state: &mut State| {
            let inode = state.inodes.get(ino)?;
            if flags.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID) {
                clear_set_ids(&inode)?;
            }
            state.write(&inode, offset, data, mode)
        };
        let written = if mode == WriteMode::Mapped { self.0.write_back(write) } else { self.0.execute(write) };
        match written {
            Ok(()) => reply.written(data.len() as u32),
            Err(error) => reply.error(error.into()),
        }
    }

    fn fallocate(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        len: u64,
        flags: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let flags = os::FallocateFlags::from_bits_retain(flags.bits().cast_unsigned());
        let allocated = self.0.execute(|state| {
            let inode = state.inodes.get(ino)?;
            state.allocate(&inode, offset..offset + len, flags)
        });
        reply_empty(reply, allocated);
    }

    fn flush(&self, _: &Request, ino: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        let closed = self.0.inspect(|state| {
            let id = state.inodes.get(ino)?.id;
            if state.disk.is_dirty(id) {
                state.disk.close(id);
                state.record(Change::Close(id));
            }
            Ok(())
        });
        reply_empty(reply, closed);
    }

    fn fsync(&self, _: &Request, ino: INodeNo, _: FileHandle, is_only_data: bool, reply: ReplyEmpty) {
        let shared = Arc::clone(&self.0);
        let sync = move || reply_empty(reply, shared.sync(ino, is_only_data));
        let is_slow = !self.0.lock().sync_delay().is_zero();
        dispatch(is_slow, sync);
    }

    fn fsyncdir(&self, request: &Request, ino: INodeNo, handle: FileHandle, is_only_data: bool, reply: ReplyEmpty) {
        self.fsync(request, ino, handle, is_only_data, reply);
    }

    fn readdir(&self, _: &Request, ino: INodeNo, _: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let listed = self.0.execute(|state| {
            // Some file systems show an open directory only the entries that it had at its opening.
            let dir = File::open(proc_path(&state.inodes.get(ino)?.file))?;
            os::seek(&dir, SeekFrom::Start(offset))?;
            let mut buffer = [MaybeUninit::uninit(); PAGE_BYTES as usize];
            let mut entries = RawDir::new(&dir, &mut buffer);
            while let Some(entry) = entries.next().transpose()? {
                let name = OsStr::from_bytes(entry.file_name().to_bytes());
                let kind = match entry.file_type() {
                    os::FileType::Unknown => {
                        os::FileType::from_raw_mode(os::statat(&dir, name, AtFlags::SYMLINK_NOFOLLOW)?.st_mode)
                    }
                    known => known,
                };
                if reply.add(INodeNo(entry.ino()), entry.next_entry_cookie(), file_type(kind)?, name) {
                    break;
                }
            }
            Ok(())
        });
        match listed {
            Ok(()) => reply.ok(),
            Err(error) => reply.error(error.into()),
        }
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        match self.0.inspect(|state| Ok((os::fstatvfs(&state.inodes.root.file)?, state.has(&Fault::Full)))) {
            Ok((disk, is_full)) => {
                let (free, available) = if is_full { (0, 0) } else { (disk.f_bfree, disk.f_bavail) };
                let [block, name, fragment] = [disk.f_bsize, disk.f_namemax, disk.f_frsize].map(|size| size as u32);
                reply.statfs(disk.f_blocks, free, available, disk.f_files, disk.f_ffree, block, name, fragment);
            }
            Err(error) => reply.error(error.into()),
        }
    }

    fn setxattr(
        &self,
        _: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let flags = os::XattrFlags::from_bits_retain(flags.bits().cast_unsigned());
        self.change_xattr(ino, name, reply, |file| os::fsetxattr(file, name, value, flags));
    }

    fn removexattr(&self, _: &Request, ino: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.change_xattr(ino, name, reply, |file| os::fremovexattr(file, name));
    }

    fn getxattr(&self, _: &Request, ino: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        if !name.as_bytes().starts_with(XATTR_PREFIX) {
            return reply.error(fuser::Errno::ENODATA);
        }
        reply_xattr(reply, size, self.read_xattr(ino, |path, bytes| os::getxattr(path, name, bytes)));
    }

    fn listxattr(&self, _: &Request, ino: INodeNo, size: u32, reply: ReplyXattr) {
        let visible = self.read_xattr(ino, |path, bytes| os::listxattr(path, bytes)).map(|names| {
            let names = names.split_inclusive(|byte| *byte == 0);
            names.filter(|name| name.starts_with(XATTR_PREFIX)).flatten().copied().collect()
        });
        reply_xattr(reply, size, visible);
    }
}

/// Executes a request, on a thread of its own if it would keep one of the session's from other requests. Each such request has a waiting
/// task in a pod, which limits their number.
fn dispatch(waits: bool, request: impl FnOnce() + Send + 'static) {
    if !waits {
        request();
    } else if let Err(error) = std::thread::Builder::new().spawn(request) {
        log("starting the thread of a request", &error);
    }
}

/// The attributes for a response by which the kernel learns of a file.
fn announce(state: &mut State, inode: &Inode) -> io::Result<FileAttr> {
    let found = attributes(inode)?;
    state.inodes.remember(inode);
    Ok(found)
}

fn attributes(inode: &Inode) -> io::Result<FileAttr> {
    let metadata = inode.file.metadata()?;
    Ok(FileAttr {
        ino: INodeNo(inode.id.0),
        size: metadata.len(),
        blocks: metadata.blocks(),
        atime: metadata.accessed()?,
        mtime: metadata.modified()?,
        ctime: UNIX_EPOCH + Duration::new(metadata.ctime().unsigned_abs(), metadata.ctime_nsec() as u32),
        crtime: UNIX_EPOCH,
        kind: file_type(os::FileType::from_raw_mode(metadata.mode()))?,
        perm: (metadata.mode() & 0o7_777) as u16,
        nlink: inode.links(&metadata) as u32,
        uid: metadata.uid(),
        gid: metadata.gid(),
        rdev: metadata.rdev() as u32,
        blksize: PAGE_BYTES as u32,
        flags: 0,
    })
}

fn file_type(kind: os::FileType) -> io::Result<FileType> {
    Ok(FILE_TYPES.into_iter().find(|(known, _)| *known == kind).ok_or(Errno::IO)?.1)
}

fn reply_empty(reply: ReplyEmpty, result: io::Result<()>) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(error.into()),
    }
}

fn reply_entry(reply: ReplyEntry, result: io::Result<FileAttr>) {
    match result {
        Ok(attributes) => reply.entry(&TTL, &attributes, Generation(0)),
        Err(error) => reply.error(error.into()),
    }
}

fn reply_attr(reply: ReplyAttr, result: io::Result<FileAttr>) {
    match result {
        Ok(attributes) => reply.attr(&TTL, &attributes),
        Err(error) => reply.error(error.into()),
    }
}

fn reply_data(reply: ReplyData, result: io::Result<Vec<u8>>) {
    match result {
        Ok(bytes) => reply.data(&bytes),
        Err(error) => reply.error(error.into()),
    }
}

/// A size of 0 asks for the size that is needed.
fn reply_xattr(reply: ReplyXattr, size: u32, result: io::Result<Vec<u8>>) {
    match result {
        Ok(bytes) if size == 0 => reply.size(bytes.len() as u32),
        Ok(bytes) if bytes.len() > size as usize => reply.error(fuser::Errno::ERANGE),
        Ok(bytes) => reply.data(&bytes),
        Err(error) => reply.error(error.into()),
    }
}
