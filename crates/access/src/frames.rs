//! Finds the frames in one direction of an HTTP/2 connection (RFC 9113, 4.1), however its bytes are cut.

/// The first bytes of every client.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The size of the header of a frame.
pub const HEADER_BYTES: usize = 9;
/// The types of the frames with a block of header fields: `HEADERS` and `CONTINUATION`.
pub const FIELD_BLOCKS: [u8; 2] = [0x1, 0x9];
/// Their flag that ends the block.
pub const END_HEADERS: u8 = 0x4;

/// The position in the bytes of one direction.
#[derive(Debug, Default)]
pub struct Frames {
    /// The bytes before the next frame: of the preface, or of the content of a frame.
    skipped: usize,
    /// What has passed of the header of that frame.
    header: Vec<u8>,
    /// Whether any frame may follow the last one. The first must be `SETTINGS`, and nothing may interrupt a block of fields.
    may_any_follow: bool,
}

impl Frames {
    /// Those that a client sends. The default is for those of a server.
    #[must_use]
    pub fn of_client() -> Self {
        Self { skipped: PREFACE.len(), ..Self::default() }
    }

    /// Goes past the next bytes, and reports the type of each frame that begins in them.
    pub fn pass(&mut self, mut bytes: &[u8], mut on_frame: impl FnMut(u8)) {
        while let Some((&byte, rest)) = bytes.get(self.skipped..).and_then(<[u8]>::split_first) {
            (bytes, self.skipped) = (rest, 0);
            self.header.push(byte);
            if let Ok([high, middle, low, kind, flags, ..]) = <[u8; HEADER_BYTES]>::try_from(&self.header[..]) {
                self.skipped = u32::from_be_bytes([0, high, middle, low]) as usize;
                self.may_any_follow = !FIELD_BLOCKS.contains(&kind) || flags & END_HEADERS != 0;
                self.header.clear();
                on_frame(kind);
            }
        }
        self.skipped -= bytes.len();
    }

    /// Whether a frame of any type may come next.
    #[must_use]
    pub const fn is_between_frames(&self) -> bool {
        self.may_any_follow && self.skipped == 0 && self.header.is_empty()
    }
}
