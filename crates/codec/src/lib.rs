//! The stored form of events, commands, the state, and the messages between servers and agents: protobuf's wire format,
//! with one line per type in `records.rs`. Does not check whether a decoded value is meaningful.
//!
//! The bytes are canonical: equal values have equal bytes in every version. Fields with their default value are
//! omitted, and the number of a field never gets another meaning. What decides about the state (events, snapshots, and
//! commands from other servers) is refused if it has unknown fields: without them, a server would come to another state
//! than the others. In messages of agents they are skipped.

mod entry;
mod history;
mod kinds;
mod records;
mod state;
mod table;
#[expect(clippy::disallowed_types, reason = "a cache that is only looked up in: no result depends on its order")]
mod texts;
mod wire;

use domain::spec::Template;
use domain::{EventLevel, State};
pub use entry::{EntryWriter, decode_entry};
pub use history::{decode_history, encode_history};
pub use state::{decode_revision_and_time, decode_state, decode_state_within, encode_in_pieces};
use std::convert::Infallible;
pub use wire::{Decoder, Encoder};

/// Why bytes cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The bytes are not valid protobuf.
    #[error("reading protobuf")]
    Malformed(#[from] prost::DecodeError),
    /// The bytes end inside a field.
    #[error("the bytes end in the middle of a field")]
    CutShort,
    /// Messages are nested beyond the limit.
    #[error("messages are nested too deeply")]
    TooDeep,
    /// The records take more memory than the caller allows.
    #[error("its records take too much memory for its size")]
    TooLarge,
    /// A field has another wire type.
    #[error("a field has wire type {actual}, not {expected}")]
    WireType { expected: u8, actual: u8 },
    /// A number is too large for its field.
    #[error("number {0} does not fit its field")]
    NumberTooLarge(u64),
    /// A text is not valid UTF-8.
    #[error("a text is not UTF-8")]
    NotUtf8,
    /// A newer version wrote this variant.
    #[error("{kind} has no variant {number}: it was written by a newer version")]
    VariantUnknown { kind: &'static str, number: u64 },
    /// A newer version wrote this field.
    #[error("{kind} has no field {number}: it was written by a newer version")]
    FieldUnknown { kind: &'static str, number: u32 },
    /// A newer version wrote an object of this kind.
    #[error("there is no kind {0:?}: it was written by a newer version")]
    KindUnknown(String),
    /// The other servers write events that this program does not know.
    #[error("the cluster has events of level {}, which need version {version} or newer", level.0)]
    LevelUnknown { level: EventLevel, version: String },
    /// An enum without a variant.
    #[error("{kind} is missing")]
    Missing { kind: &'static str },
    /// A pod refers to a template that is not in the snapshot.
    #[error("template {0} is not in the snapshot")]
    TemplateUnknown(u64),
}

impl CodecError {
    /// Whether a newer version of the program can decode the bytes.
    #[must_use]
    pub const fn needs_newer_version(&self) -> bool {
        match self {
            Self::VariantUnknown { .. }
            | Self::FieldUnknown { .. }
            | Self::KindUnknown(_)
            | Self::LevelUnknown { .. } => true,
            Self::Malformed(_)
            | Self::CutShort
            | Self::TooDeep
            | Self::TooLarge
            | Self::WireType { .. }
            | Self::NumberTooLarge(_)
            | Self::NotUtf8
            | Self::Missing { .. }
            | Self::TemplateUnknown(_) => false,
        }
    }
}

/// A type with a stored form.
pub trait Record: Sized {
    /// Encodes the fields.
    fn encode_fields(&self, out: &mut Encoder);

    /// Decodes fields until the end of the input.
    ///
    /// # Errors
    /// If the bytes are not a value of this type.
    fn decode_fields(input: &mut Decoder<'_>) -> Result<Self, CodecError>;
}

/// An enum whose variants have names.
pub trait Variants {
    /// The names of all variants, in the order of their numbers.
    const NAMES: &'static [&'static str];

    /// The name of this variant.
    fn variant_name(&self) -> &'static str;
}

/// Encodes a value.
#[must_use]
pub fn encode<T: Record>(value: &T) -> Vec<u8> {
    // Most commands and messages fit into this, and growing takes as long as encoding them.
    let mut out = Encoder::with_capacity(512);
    value.encode_fields(&mut out);
    out.into_bytes()
}

/// Estimates the memory of a value: four times its encoding, or more if its lists have many small elements.
#[must_use]
pub fn size_in_memory<T: Record>(value: &T) -> usize {
    let mut out = Encoder::with_capacity(512);
    value.encode_fields(&mut out);
    (4 * out.len_bytes()).max(out.len_bytes() + out.list_bytes())
}

/// Encodes a value for another server. The server can decode it if it knows the events of the returned level.
#[must_use]
pub fn encode_with_level<T: Record>(value: &T) -> (Vec<u8>, EventLevel) {
    let mut out = Encoder::default();
    value.encode_fields(&mut out);
    let level = out.level();
    (out.into_bytes(), level)
}

/// The value without the fields that need a higher event level than this one: what a program of this level would decode.
///
/// # Errors
/// The level that it needs in any case, because of a variant.
pub fn without_fields_above<T: Record>(value: &T, level: EventLevel) -> Result<T, EventLevel> {
    let mut out = Encoder::omit_above(level);
    value.encode_fields(&mut out);
    if level < out.level() {
        return Err(out.level());
    }
    Ok(decode(out.as_bytes()).expect("invariant: what was encoded can be decoded"))
}

/// Decodes a value, and skips fields that this version does not know.
///
/// # Errors
/// If the bytes are not a value of this type, or have a variant of a newer version.
pub fn decode<T: Record>(bytes: &[u8]) -> Result<T, CodecError> {
    T::decode_fields(&mut Decoder::new(bytes))
}

/// Decodes a value, and refuses fields that this version does not know.
///
/// # Errors
/// If the bytes are not a value of this type, or were written by a newer version.
pub fn decode_strictly<T: Record>(bytes: &[u8]) -> Result<T, CodecError> {
    T::decode_fields(&mut Decoder::new(bytes).strict())
}

/// A digest of a whole state: equal on all servers that applied the same log.
#[must_use]
pub fn state_digest(state: &State) -> u64 {
    let mut digest = FNV_SEED;
    let Ok(()) = encode_in_pieces(state, |piece| {
        digest = fnv1a(digest, piece);
        Ok::<(), Infallible>(())
    });
    digest
}

/// A digest of a template's content, without its `hash` field, its spelling and its options.
#[must_use]
pub fn template_hash(template: &Template) -> u64 {
    fnv1a(FNV_SEED, &encode(&Template { hash: 0, ..template.written_like(&Template::default()) }))
}

/// The initial value of FNV-1a.
const FNV_SEED: u64 = 0xcbf2_9ce4_8422_2325;

/// The FNV-1a hash, which must never change. Used for names and comparisons, not for security.
fn fnv1a(seed: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(seed, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3))
}
