//! Accepts clients that name several servers in one target, such as `ipv4:10.0.0.1:7000,10.0.0.2:7000`.
//!
//! gRPC's library for Python, Ruby and C++ sends the whole list as the `:authority` of each request, and the HTTP/2 library resets
//! such a stream before any service sees it. Nothing here reads the authority. So the bytes from its first comma on are overwritten
//! as they arrive. Its length stays, because both ends count it in their tables of headers. That library sends the header as plain
//! text, with its name; connections whose first request has no such list are not looked at any further.

use ::access::frames::{END_HEADERS, FIELD_BLOCKS, HEADER_BYTES, PREFACE};

/// The name of the header, after its length.
const NAME: &[u8] = b"\x0a:authority";
/// A length from this on continues in further bytes. A higher first byte announces a compressed value.
const LONG: u8 = 0x7f;

/// Mends the bytes that a client sends on one connection.
#[derive(Debug, Default)]
pub(crate) struct AddressLists {
    frame: Frame,
    header: Header,
    has_found: bool,
}

/// The position within the frames.
#[derive(Debug)]
enum Frame {
    Preface {
        read: usize,
    },
    Start {
        bytes: [u8; HEADER_BYTES],
        read: usize,
    },
    Content {
        left: usize,
        has_headers: bool,
        ends_headers: bool,
    },
    /// The connection needs no mending.
    Ignored,
}

impl Default for Frame {
    fn default() -> Self {
        Self::Preface { read: 0 }
    }
}

/// The position within the headers.
#[derive(Debug)]
enum Header {
    Name { matched: usize },
    Length,
    LongLength { length: usize, shift: u32 },
    Value { left: usize, is_list: bool },
}

impl Default for Header {
    fn default() -> Self {
        Self::Name { matched: 0 }
    }
}

impl AddressLists {
    /// Mends the next bytes.
    pub(crate) fn mend(&mut self, mut bytes: &mut [u8]) {
        const NEXT: Frame = Frame::Start { bytes: [0; HEADER_BYTES], read: 0 };
        while let Some(&first) = bytes.first() {
            let mut taken = 1;
            self.frame = match self.frame {
                Frame::Ignored => return,
                Frame::Preface { read } if PREFACE[read] != first => Frame::Ignored,
                Frame::Preface { read } if read + 1 < PREFACE.len() => Frame::Preface { read: read + 1 },
                Frame::Preface { .. } => NEXT,
                Frame::Start { bytes: mut start, read } => {
                    start[read] = first;
                    let [high, middle, low, kind, flags, ..] = start;
                    let (left, has_headers) =
                        (u32::from_be_bytes([0, high, middle, low]) as usize, FIELD_BLOCKS.contains(&kind));
                    match read + 1 {
                        HEADER_BYTES => {
                            Frame::Content { left, has_headers, ends_headers: has_headers && flags & END_HEADERS != 0 }
                        }
                        read => Frame::Start { bytes: start, read },
                    }
                }
                Frame::Content { left, has_headers, ends_headers } => {
                    taken = left.min(bytes.len());
                    if has_headers {
                        bytes[..taken].iter_mut().for_each(|byte| self.mend_header(byte));
                    }
                    match left - taken {
                        0 if ends_headers && !self.has_found => Frame::Ignored,
                        0 if ends_headers => {
                            self.header = Header::default();
                            NEXT
                        }
                        0 => NEXT,
                        left => Frame::Content { left, has_headers, ends_headers },
                    }
                }
            };
            bytes = &mut bytes[taken..];
        }
    }

    fn mend_header(&mut self, byte: &mut u8) {
        let value = |left| if left == 0 { Header::default() } else { Header::Value { left, is_list: false } };
        self.header = match self.header {
            Header::Name { matched } if NAME[matched] != *byte => Header::Name { matched: (NAME[0] == *byte).into() },
            Header::Name { matched } if matched + 1 < NAME.len() => Header::Name { matched: matched + 1 },
            Header::Name { .. } => Header::Length,
            Header::Length if *byte < LONG => value((*byte).into()),
            Header::Length if *byte == LONG => Header::LongLength { length: LONG.into(), shift: 0 },
            Header::LongLength { length, shift } if shift < 14 => {
                let length = length + (usize::from(*byte & LONG) << shift);
                if *byte <= LONG { value(length) } else { Header::LongLength { length, shift: shift + 7 } }
            }
            Header::Length | Header::LongLength { .. } => Header::default(),
            Header::Value { left, is_list } => {
                // Some versions write the comma as `%2C`.
                let is_list = is_list || b",%".contains(byte);
                if is_list {
                    (*byte, self.has_found) = (b'0', true);
                }
                if left == 1 { Header::default() } else { Header::Value { left: left - 1, is_list } }
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn frame(kind: u8, content: &[u8]) -> Vec<u8> {
        [&content.len().to_be_bytes()[5..], &[kind, END_HEADERS, 0, 0, 0, 1], content].concat()
    }

    fn authority(value: &str) -> Vec<u8> {
        let length = u8::try_from(value.len()).expect("it is short");
        let length = if length < LONG { vec![length] } else { vec![LONG, length - LONG] };
        [&[0x83, 0x40], NAME, &length, value.as_bytes(), b"\x40\x01a\x03b,c"].concat()
    }

    fn connection(authorities: [&str; 2]) -> Vec<u8> {
        let [first, second] = authorities.map(|value| frame(1, &authority(value)));
        [PREFACE, &frame(4, &[]), &first, &frame(0, &authority("data,data")), &second].concat()
    }

    fn mended(mut bytes: Vec<u8>, piece: usize) -> Vec<u8> {
        let mut lists = AddressLists::default();
        bytes.chunks_mut(piece).for_each(|piece| lists.mend(piece));
        bytes
    }

    #[test]
    fn only_lists_in_the_authority_are_overwritten_however_the_bytes_arrive() {
        let (long, long_mended) = (format!("a:1{}", ",b:2".repeat(40)), format!("a:1{}", "0000".repeat(40)));
        for (sent, expected) in [
            (["a:1,b:2", "[::1]:1%2C[::1]:2"], ["a:10000", "[::1]:10000000000"]),
            ([&*long, ""], [&*long_mended, ""]),
            (["a:1", "a:1,b:2"], ["a:1", "a:1,b:2"]),
        ] {
            for piece in 1..60 {
                assert_eq!(mended(connection(sent), piece), connection(expected), "{sent:?} in pieces of {piece}");
            }
        }
    }

    proptest! {
        #[test]
        fn damaged_frames_are_treated_alike_in_all_pieces(damage in proptest::collection::vec((0..150_usize, any::<u8>()), 0..6), piece in 1..40_usize) {
            let mut bytes = connection(["a:1,b:2", "a:1,b:2"]);
            for (at, byte) in damage {
                let at = at % bytes.len();
                bytes[at] = byte;
            }
            prop_assert_eq!(mended(bytes.clone(), piece), mended(bytes, usize::MAX));
        }
    }
}
