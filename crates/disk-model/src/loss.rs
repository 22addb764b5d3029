//! The record of one volume's power loss, for reports.

use serde::{Deserialize, Serialize};

use crate::{LostData, Operation};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Loss {
    /// The operation at which the power was cut.
    pub trigger: Option<Operation>,
    /// The seed that chose the unsynced sectors that stayed.
    pub torn_seed: Option<u64>,
    /// Whether the kernel may have had changed pages of `mmap` that are not counted here.
    pub may_omit_mapped_pages: bool,
    /// The number of files that lost data, and of their lost bytes.
    pub file_count: usize,
    pub bytes: u64,
    /// The files that lost the most.
    pub files: Vec<LostFile>,
    /// The number of directory changes that were undone.
    pub undone_count: usize,
    /// The last of these, oldest first.
    pub undone: Vec<Operation>,
    /// The last operations, oldest first.
    pub last_operations: Vec<Operation>,
    /// The last rename of a file with unsynced data over another file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsynced_rename: Option<Operation>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostFile {
    /// The path before the power loss, from the root of the volume.
    pub path: String,
    #[serde(flatten)]
    pub data: LostData,
}

impl Loss {
    /// Such as `12 bytes in 1 file, and 2 directory changes`.
    pub fn summary(&self) -> String {
        let count = |number: u64, noun: &str| format!("{number} {noun}{}", if number == 1 { "" } else { "s" });
        let data = format!("{} in {}", count(self.bytes, "byte"), count(self.file_count as u64, "file"));
        let changes = count(self.undone_count as u64, "directory change");
        match (self.file_count, self.undone_count) {
            (0, 0) if self.may_omit_mapped_pages => "nothing, except perhaps memory-mapped pages".to_owned(),
            (0, 0) => "nothing".to_owned(),
            (_, 0) => data,
            (0, _) => changes,
            _ => format!("{data}, and {changes}"),
        }
    }
}
