//! The changes of a volume in their order, with their bytes.

use std::ffi::OsString;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{FileId, Operation, WriteMode};

/// Its first steps create the root, and the files that the volume had before.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    pub steps: Vec<Step>,
    /// Nothing else had changed until this time.
    pub ended_ms: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Step {
    pub at_ms: u64,
    pub change: Change,
    /// `None` if it is only a consequence of another step, or has not come from a program.
    pub operation: Option<Operation>,
    /// The bytes of a write, without the zeros at their end.
    #[serde(skip)]
    pub data: Vec<u8>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Change {
    /// The root has no name. The id may be that of a deleted file.
    Create {
        id: FileId,
        name: Option<Name>,
        kind: NodeKind,
        attributes: Attributes,
    },
    Link {
        id: FileId,
        name: Name,
    },
    Remove(Name),
    Rename {
        from: Name,
        to: Name,
        is_exchange: bool,
    },
    SetAttributes {
        id: FileId,
        attributes: Attributes,
    },
    Resize {
        id: FileId,
        len: u64,
    },
    Write {
        id: FileId,
        range: Range<u64>,
        mode: WriteMode,
    },
    /// These are the methods of [`crate::Disk`].
    Close(FileId),
    Order(FileId),
    Sync(FileId),
    SyncData(FileId),
    SyncAll,
    Commit,
}

/// An entry of a directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Name {
    pub dir: FileId,
    pub name: OsString,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum NodeKind {
    File,
    Directory,
    Symlink(OsString),
    /// A socket, a pipe or a device.
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Attributes {
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
}
