//! Filters of system calls. One holds `sync`, `syncfs` and `sync_file_range` until another process has seen them
//! (`seccomp_unotify(2)`). The other is the default profile of container runtimes.

use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd, FromRawFd as _, OwnedFd};

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_JSET, BPF_K, BPF_LD, BPF_RET, BPF_W, sock_filter};

/// For each architecture of `linux/audit.h`, the numbers of `sync` and `syncfs`: x86-64, i386, AArch64 and ARM.
const CALLS: [(u32, [u32; 2]); 4] =
    [(0xc000_003e, [162, 306]), (0x4000_0003, [36, 344]), (0xc000_00b7, [81, 267]), (0x4000_0028, [36, 373])];

/// The number of `sync_file_range`, on the 64-bit architectures.
const RANGE_CALLS: [(u32, u32); 2] = [(CALLS[0].0, 277), (CALLS[2].0, 84)];

/// A call that is held.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    /// The id for its response.
    pub id: u64,
    /// The calling thread.
    pub thread: u32,
    /// The descriptor of a `sync_file_range`; `None` for the other calls.
    pub descriptor: Option<u32>,
}

/// Installs the filter in the calling thread and its future children. Returns the listener, which receives their calls.
///
/// # Errors
/// `EACCES` without `CAP_SYS_ADMIN` or `no_new_privs`, and `EBUSY` if the thread has a filter with a listener already.
pub fn catch_syncs() -> io::Result<OwnedFd> {
    if !cfg!(any(target_arch = "x86_64", target_arch = "aarch64")) {
        return Err(io::ErrorKind::Unsupported.into());
    }
    let mut filter = Vec::new();
    for (architecture, [sync, syncfs]) in CALLS {
        filter.extend([
            load(std::mem::offset_of!(libc::seccomp_data, arch)),
            compare(architecture, 0, 4),
            load(std::mem::offset_of!(libc::seccomp_data, nr)),
            compare(sync, 1, 0),
            compare(syncfs, 0, 1),
            statement(BPF_RET | BPF_K, libc::SECCOMP_RET_USER_NOTIF),
        ]);
    }
    // Without these flags, the call only starts the writes.
    let waits = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    for (architecture, number) in RANGE_CALLS {
        filter.extend([
            load(std::mem::offset_of!(libc::seccomp_data, arch)),
            compare(architecture, 0, 5),
            load(std::mem::offset_of!(libc::seccomp_data, nr)),
            compare(number, 0, 3),
            load(std::mem::offset_of!(libc::seccomp_data, args) + 3 * size_of::<u64>()),
            sock_filter { jf: 1, ..statement(BPF_JMP | BPF_JSET | BPF_K, waits) },
            statement(BPF_RET | BPF_K, libc::SECCOMP_RET_USER_NOTIF),
        ]);
    }
    filter.push(statement(BPF_RET | BPF_K, libc::SECCOMP_RET_ALLOW));
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    // Signals do not interrupt a real `sync`. Linux has the flag for that since 5.19.
    let listener = match install(&mut filter, flags | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV) {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => install(&mut filter, flags),
        installed => installed,
    }?;
    // SAFETY: with these flags, the kernel returns a new descriptor, which nothing else owns.
    Ok(unsafe { OwnedFd::from_raw_fd(listener) })
}

/// Refuses the calls that containerd's default profile refuses, as far as a container without further capabilities could make them.
/// It applies to the calling thread and its future children, and to programs of the machine's own architecture.
///
/// # Errors
/// `EACCES` without `CAP_SYS_ADMIN` or `no_new_privs`.
pub fn refuse_like_runtime() -> io::Result<()> {
    const REFUSED: [libc::c_long; 15] = [
        libc::SYS_add_key,
        libc::SYS_bpf,
        libc::SYS_get_mempolicy,
        libc::SYS_kcmp,
        libc::SYS_keyctl,
        libc::SYS_mbind,
        libc::SYS_migrate_pages,
        libc::SYS_move_pages,
        libc::SYS_name_to_handle_at,
        libc::SYS_perf_event_open,
        libc::SYS_request_key,
        libc::SYS_set_mempolicy,
        libc::SYS_setns,
        libc::SYS_unshare,
        libc::SYS_userfaultfd,
    ];
    let own = if cfg!(target_arch = "aarch64") { CALLS[2].0 } else { CALLS[0].0 };
    let allow = statement(BPF_RET | BPF_K, libc::SECCOMP_RET_ALLOW);
    let fail = |errno: libc::c_int| statement(BPF_RET | BPF_K, libc::SECCOMP_RET_ERRNO | errno.cast_unsigned());
    let mut filter = vec![load(std::mem::offset_of!(libc::seccomp_data, arch)), compare(own, 1, 0), allow];
    filter.push(load(std::mem::offset_of!(libc::seccomp_data, nr)));
    filter.extend(REFUSED.into_iter().flat_map(|call| [compare(call as u32, 0, 1), fail(libc::EPERM)]));
    filter.extend([
        // A filter cannot read its flags. Libraries then use `clone`.
        compare(libc::SYS_clone3 as u32, 0, 1),
        fail(libc::ENOSYS),
        compare(libc::SYS_clone as u32, 0, 3),
        load(std::mem::offset_of!(libc::seccomp_data, args)),
        sock_filter { jf: 1, ..statement(BPF_JMP | BPF_JSET | BPF_K, libc::CLONE_NEWUSER.cast_unsigned()) },
        fail(libc::EPERM),
        allow,
    ]);
    install(&mut filter, libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW).map(drop)
}

const fn statement(code: u32, k: u32) -> sock_filter {
    sock_filter { code: code as u16, jt: 0, jf: 0, k }
}

const fn load(offset: usize) -> sock_filter {
    statement(BPF_LD | BPF_W | BPF_ABS, offset as u32)
}

/// Skips `jt` statements if the loaded word is `k`, and otherwise `jf`.
const fn compare(k: u32, jt: u8, jf: u8) -> sock_filter {
    sock_filter { jt, jf, ..statement(BPF_JMP | BPF_JEQ | BPF_K, k) }
}

fn install(filter: &mut [sock_filter], flags: libc::c_ulong) -> io::Result<libc::c_int> {
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    // SAFETY: the kernel copies the program during the call.
    match unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program) } {
        -1 => Err(io::Error::last_os_error()),
        result => Ok(result as libc::c_int),
    }
}

/// Waits for a call.
///
/// # Errors
/// `ENOENT` if the caller was interrupted meanwhile.
pub fn receive(listener: BorrowedFd<'_>) -> io::Result<Call> {
    let data = libc::seccomp_data { nr: 0, arch: 0, instruction_pointer: 0, args: [0; 6] };
    let mut call = libc::seccomp_notif { id: 0, pid: 0, flags: 0, data };
    // SAFETY: the request has the size of this structure in its number, and the kernel writes no more.
    match unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) } {
        -1 => Err(io::Error::last_os_error()),
        _ => {
            let is_range = RANGE_CALLS.contains(&(call.data.arch, call.data.nr.cast_unsigned()));
            Ok(Call { id: call.id, thread: call.pid, descriptor: is_range.then_some(call.data.args[0] as u32) })
        }
    }
}

/// Lets the kernel execute a call, or makes it fail with `EIO`.
///
/// # Errors
/// `ENOENT` if the caller was killed meanwhile.
pub fn respond(listener: BorrowedFd<'_>, id: u64, is_ok: bool) -> io::Result<()> {
    let (error, flags) = if is_ok { (0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32) } else { (-libc::EIO, 0) };
    let mut response = libc::seccomp_notif_resp { id, val: 0, error, flags };
    // SAFETY: the kernel reads one such structure during the call.
    match unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut response) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}
