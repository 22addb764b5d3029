//! The frames of SPDY/3.1, as far as the clients of Kubernetes use them. Those ignore its flow control, and so does this.
//!
//! Over SPDY, `kubectl cp` can exit with 0 after a broken connection, and leave half a file in the pod. kubectl 1.30
//! and later use WebSocket, and report the failure.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use flate2::{Decompress, FlushDecompress};
use std::collections::BTreeMap;

const HEADER_BYTES: usize = 8;
/// The size of a control frame, and that of its headers when they are decompressed. Data is passed on as it arrives.
const CONTROL_BYTES_MAX: usize = 16 << 10;
/// The size of the data in a frame that is sent.
const DATA_BYTES_MAX: usize = 1 << 20;
/// The first bytes of a control frame of this version.
const CONTROL: u16 = 0x8003;
const SYN_STREAM: u16 = 1;
const SYN_REPLY: u16 = 2;
const RST_STREAM: u16 = 3;
const PING: u16 = 6;
const HEADERS: u16 = 8;
const FLAG_FIN: u8 = 1;
const STATUS_CANCEL: u32 = 5;

/// The dictionary of the protocol for the compression of headers: each of these words after its length, and then the rest.
const DICTIONARY_WORDS: &str = "options,head,post,put,delete,trace,accept,accept-charset,accept-encoding,accept-language,accept-ranges,age,\
    allow,authorization,cache-control,connection,content-base,content-encoding,content-language,content-length,\
    content-location,content-md5,content-range,content-type,date,etag,expect,expires,from,host,if-match,\
    if-modified-since,if-none-match,if-range,if-unmodified-since,last-modified,location,max-forwards,pragma,\
    proxy-authenticate,proxy-authorization,range,referer,retry-after,server,te,trailer,transfer-encoding,upgrade,\
    user-agent,vary,via,warning,www-authenticate,method,get,status,200 OK,version,HTTP/1.1,url,public,\
    set-cookie,keep-alive,origin";
const DICTIONARY_REST: &str = concat!(
    "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505203 Non-Authoritativ",
    "e Information204 No Content301 Moved Permanently400 Bad Request401 Unauthorized403 Forbidden404 Not Found500 I",
    "nternal Server Error501 Not Implemented503 Service UnavailableJan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec",
    " 00:00:00 Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMTchunked,text/html,image/png,image/jpg,image/gif,application/xm",
    "l,application/xhtml+xml,text/plain,text/javascript,publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset=",
    "iso-8859-1,utf-,*,enq=0."
);

fn dictionary() -> Vec<u8> {
    let mut bytes = Vec::new();
    for word in DICTIONARY_WORDS.split(',') {
        bytes.put_uint(word.len() as u64, 4);
        bytes.put_slice(word.as_bytes());
    }
    bytes.put_slice(DICTIONARY_REST.as_bytes());
    bytes
}

/// What a client says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Frame {
    /// It opens a stream.
    Open { stream: u32, headers: BTreeMap<String, String> },
    /// A data frame, or a part of one.
    Data { stream: u32, data: Bytes, is_last: bool },
    /// It gives a stream up.
    Reset { stream: u32 },
    /// It wants this number back, or returns it.
    Ping(u32),
}

/// The bytes are not SPDY/3.1, or beyond a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a frame of SPDY is damaged or too large")]
pub(super) struct Malformed;

/// Reads the bytes of a connection, however they are cut.
#[derive(Debug)]
pub(super) struct Decoder {
    buffer: BytesMut,
    /// The data frame that has begun: its stream, the bytes that it still has, and whether it ends the stream.
    data: Option<(u32, usize, bool)>,
    /// All headers of a connection are one stream of zlib.
    inflater: Decompress,
}

impl Decoder {
    pub(super) fn new() -> Self {
        Self { buffer: BytesMut::new(), data: None, inflater: Decompress::new(true) }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// The next frame; `None` if it needs more bytes.
    pub(super) fn next_frame(&mut self) -> Result<Option<Frame>, Malformed> {
        loop {
            if let Some((stream, left, ends)) = self.data {
                let data = self.buffer.split_to(left.min(self.buffer.len())).freeze();
                let left = left - data.len();
                self.data = (0 < left).then_some((stream, left, ends));
                let is_last = ends && left == 0;
                if is_last || !data.is_empty() {
                    return Ok(Some(Frame::Data { stream, data, is_last }));
                }
            }
            let Some(mut header) = self.buffer.get(..HEADER_BYTES) else { return Ok(None) };
            let (first, flags) = (header.get_u32(), header.get_u8());
            let length = usize::try_from(header.get_uint(3)).map_err(|_| Malformed)?;
            if first >> 31 == 0 {
                self.buffer.advance(HEADER_BYTES);
                self.data = Some((first, length, flags & FLAG_FIN != 0));
            } else if first >> 16 != u32::from(CONTROL) || CONTROL_BYTES_MAX < length {
                return Err(Malformed);
            } else if self.buffer.len() < HEADER_BYTES + length {
                return Ok(None);
            } else {
                let frame = self.buffer.split_to(HEADER_BYTES + length);
                let kind = u16::from_be_bytes([frame[2], frame[3]]);
                if let Some(frame) = self.control(kind, &frame[HEADER_BYTES..])? {
                    // The flag is the same as an empty last frame of data.
                    if let Frame::Open { stream, .. } = frame {
                        self.data = Some((stream, 0, flags & FLAG_FIN != 0));
                    }
                    return Ok(Some(frame));
                }
            }
        }
    }

    fn control(&mut self, kind: u16, mut content: &[u8]) -> Result<Option<Frame>, Malformed> {
        let number = content.try_get_u32().map_err(|_| Malformed)?;
        let stream = number & (u32::MAX >> 1);
        Ok(match kind {
            SYN_STREAM => Some(Frame::Open { stream, headers: self.headers(content.get(6..).ok_or(Malformed)?)? }),
            // Later headers may refer to these.
            SYN_REPLY | HEADERS => self.headers(content).map(|_| None)?,
            RST_STREAM => Some(Frame::Reset { stream }),
            PING => Some(Frame::Ping(number)),
            _ => None,
        })
    }

    fn headers(&mut self, compressed: &[u8]) -> Result<BTreeMap<String, String>, Malformed> {
        let block = self.inflate(compressed)?;
        let mut rest = &block[..];
        let count = rest.try_get_u32().map_err(|_| Malformed)?;
        let mut text = || {
            let length = rest.try_get_u32().map_err(|_| Malformed)? as usize;
            rest.split_off(..length).map(|text| String::from_utf8_lossy(text).into_owned()).ok_or(Malformed)
        };
        (0..count).map(|_| Ok((text()?.to_lowercase(), text()?))).collect()
    }

    fn inflate(&mut self, mut compressed: &[u8]) -> Result<Vec<u8>, Malformed> {
        let mut block = Vec::with_capacity(CONTROL_BYTES_MAX);
        while !compressed.is_empty() {
            let before = self.inflater.total_in();
            let outcome = self.inflater.decompress_vec(compressed, &mut block, FlushDecompress::Sync);
            let taken = usize::try_from(self.inflater.total_in() - before).map_err(|_| Malformed)?;
            compressed = compressed.get(taken..).ok_or(Malformed)?;
            match outcome {
                Err(error) if error.needs_dictionary().is_some() => {
                    self.inflater.set_dictionary(&dictionary()).map_err(|_| Malformed)?;
                }
                Ok(_) if 0 < taken && block.len() < CONTROL_BYTES_MAX => {}
                Ok(_) | Err(_) => return Err(Malformed),
            }
        }
        Ok(block)
    }
}

fn frame(first: u32, flags: u8, content: &[u8]) -> BytesMut {
    let mut bytes = BytesMut::with_capacity(HEADER_BYTES + content.len());
    bytes.put_u32(first);
    bytes.put_u8(flags);
    bytes.put_uint(content.len() as u64, 3);
    bytes.put_slice(content);
    bytes
}

fn control(kind: u16, content: &[&[u8]]) -> Bytes {
    frame(u32::from(CONTROL) << 16 | u32::from(kind), 0, &content.concat()).freeze()
}

/// Accepts a stream. The first reply of a connection begins its stream of zlib.
pub(super) fn reply(stream: u32, is_first: bool) -> Bytes {
    // A stored block with the count of no headers, and an empty one, which makes the reader pass it on.
    const NO_HEADERS: &[u8] = b"\x00\x04\x00\xfb\xff\0\0\0\0\x00\x00\x00\xff\xff";
    control(SYN_REPLY, &[&stream.to_be_bytes(), if is_first { b"\x78\x01" } else { b"" }, NO_HEADERS])
}

pub(super) fn data(stream: u32, data: &[u8]) -> impl Iterator<Item = Bytes> {
    data.chunks(DATA_BYTES_MAX).map(move |chunk| frame(stream, 0, chunk).freeze())
}

pub(super) fn end(stream: u32) -> Bytes {
    frame(stream, FLAG_FIN, &[]).freeze()
}

pub(super) fn reset(stream: u32) -> Bytes {
    control(RST_STREAM, &[&stream.to_be_bytes(), &STATUS_CANCEL.to_be_bytes()])
}

/// The numbers of a client's own pings are odd.
pub(super) fn ping(number: u32) -> Bytes {
    control(PING, &[&number.to_be_bytes()])
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;
    use flate2::{Compress, Compression, FlushCompress};
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    fn deflater() -> Compress {
        let mut deflater = Compress::new(Compression::best(), true);
        assert_eq!(deflater.set_dictionary(&dictionary()).unwrap(), 0xe3c6_a7c2, "the checksum that clients name");
        deflater
    }

    fn open(deflater: &mut Compress, stream: u32, headers: &BTreeMap<String, String>) -> Bytes {
        let mut block = u32::try_from(headers.len()).unwrap().to_be_bytes().to_vec();
        for text in headers.iter().flat_map(|(name, value)| [name, value]) {
            block.put_uint(text.len() as u64, 4);
            block.put_slice(text.as_bytes());
        }
        let mut compressed = Vec::with_capacity(CONTROL_BYTES_MAX);
        deflater.compress_vec(&block, &mut compressed, FlushCompress::Sync).unwrap();
        control(SYN_STREAM, &[&stream.to_be_bytes(), &[0; 6], &compressed])
    }

    /// The frames, with one for each byte of data and for each end.
    fn decode(bytes: &[u8], cut: usize) -> Result<Vec<Frame>, Malformed> {
        let (mut decoder, mut frames) = (Decoder::new(), Vec::new());
        for piece in bytes.chunks(cut) {
            decoder.push(piece);
            while let Some(frame) = decoder.next_frame()? {
                frames.extend(singly(frame));
            }
            assert!(decoder.buffer.len() < HEADER_BYTES + CONTROL_BYTES_MAX);
        }
        Ok(frames)
    }

    fn singly(frame: Frame) -> Vec<Frame> {
        let Frame::Data { stream, data, is_last } = frame else { return vec![frame] };
        let bytes = (0..data.len()).map(|at| Frame::Data { stream, data: data.slice(at..=at), is_last: false });
        bytes.chain(is_last.then_some(Frame::Data { stream, data: Bytes::new(), is_last })).collect()
    }

    fn frames() -> impl Strategy<Value = Vec<Frame>> {
        let frame = prop_oneof![
            (1..99_u32, btree_map("port|[a-z]{1,9}", "[a-z0-9é]{0,9}", 0..4))
                .prop_map(|(stream, headers)| Frame::Open { stream, headers }),
            (1..99_u32, vec(any::<u8>(), 0..40), any::<bool>()).prop_map(|(stream, data, is_last)| Frame::Data {
                stream,
                data: data.into(),
                is_last
            }),
            (1..99_u32).prop_map(|stream| Frame::Reset { stream }),
            any::<u32>().prop_map(Frame::Ping),
        ];
        vec(frame, 1..12)
    }

    fn encode(frames: &[Frame]) -> Vec<u8> {
        let mut deflater = deflater();
        let one = |one: &Frame| match one {
            Frame::Open { stream, headers } => open(&mut deflater, *stream, headers),
            Frame::Data { stream, data, is_last } => frame(*stream, u8::from(*is_last), data).freeze(),
            Frame::Reset { stream } => reset(*stream),
            Frame::Ping(number) => ping(*number),
        };
        frames.iter().map(one).collect::<Vec<_>>().concat()
    }

    #[test]
    fn headers_that_unpack_to_too_much_are_refused() {
        let headers = BTreeMap::from([("port".to_owned(), "8".repeat(CONTROL_BYTES_MAX))]);
        assert_eq!(decode(&open(&mut deflater(), 1, &headers), 99), Err(Malformed));
    }

    #[test]
    fn replies_are_one_stream_of_zlib_without_headers() {
        let mut decoder = Decoder::new();
        for is_first in [true, false, false] {
            assert_eq!(decoder.headers(&reply(1, is_first)[HEADER_BYTES + 4..]), Ok(BTreeMap::new()));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn frames_are_read_however_the_bytes_are_cut(frames in frames(), cut in 1..200_usize) {
            prop_assert_eq!(decode(&encode(&frames), cut), Ok(frames.into_iter().flat_map(singly).collect()));
        }

        #[test]
        fn damaged_bytes_give_one_result_however_they_are_cut(
            frames in frames(),
            damage in vec(any::<(prop::sample::Index, u8)>(), 1..4),
            cut in 1..50_usize,
        ) {
            let mut bytes = encode(&frames);
            damage.into_iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = byte);
            prop_assert_eq!(decode(&bytes, cut), decode(&bytes, bytes.len()));
        }
    }
}
