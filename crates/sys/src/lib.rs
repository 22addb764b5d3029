//! Safe interfaces to the few calls that no library offers to safe code. This is the only crate of the workspace with
//! unsafe code, and it contains nothing else.

pub mod ext4;
pub mod namespaces;
pub mod process;
pub mod seccomp;
pub mod signals;
pub mod sockets;
