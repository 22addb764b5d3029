//! The part of a log that a run keeps.

use std::collections::VecDeque;
use std::sync::Arc;

/// How many bytes are kept from the start of a log, in addition to its tail. The cause of a failed start is often near the start.
const FIRST_BYTES_MAX: usize = 128 << 10;
const LAST_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub struct LogText {
    first: Vec<u8>,
    last: VecDeque<u8>,
    is_cut: bool,
}

impl LogText {
    /// Adds whole lines.
    pub fn extend(&mut self, bytes: impl IntoIterator<Item = u8>) {
        self.last.extend(bytes);
        // Cut only between lines, because redaction would not recognise a partial secret.
        while self.last.len() > LAST_BYTES_MAX {
            let length = self.last.iter().position(|byte| *byte == b'\n').map_or(self.last.len(), |end| end + 1);
            self.is_cut |= self.first.len() + length > FIRST_BYTES_MAX;
            let line = self.last.drain(..length);
            if !self.is_cut {
                self.first.extend(line);
            }
        }
    }

    pub fn finish(self) -> Arc<[u8]> {
        let note = if self.is_cut { "(lines are missing here)\n" } else { "" };
        self.first.into_iter().chain(note.bytes()).chain(self.last).collect()
    }
}
