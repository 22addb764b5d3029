//! A part of a server's history: applied batches, encoded one after another and decoded together.

use super::state::{PIECE_BYTES, take_piece};
use super::texts::{RecentTexts, Texts};
use super::wire::Value;
use super::{CodecError, Decoder, Encoder, Record};
use domain::AppliedBatch;

/// The field number of each batch.
const BATCH: u32 = 1;

/// Encodes batches in pieces and passes each to `take`, because all of them together may be large.
///
/// # Errors
/// The first error of `take`.
pub fn encode_history<'a, E>(
    batches: impl IntoIterator<Item = &'a AppliedBatch>,
    mut take: impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut out = Encoder::with_capacity(PIECE_BYTES);
    for applied in batches {
        out.message(BATCH, |out| applied.encode_fields(out));
        take_piece(&mut out, &mut take)?;
    }
    take(out.as_bytes())
}

/// The batches of a part, in order. Equal names share one allocation, because the batches are kept in memory.
///
/// # Errors
/// If the bytes are no such part, or were written by a newer version.
pub fn decode_history(part: &[u8]) -> Result<Vec<AppliedBatch>, CodecError> {
    let all_texts = Texts::default();
    let texts = RecentTexts::new(Some(&all_texts), part.len());
    let mut input = Decoder::new(part).strict().with_texts(&texts);
    let mut batches = Vec::new();
    while let Some((number, wire)) = input.key()? {
        match number {
            BATCH => batches.push(AppliedBatch::read(wire, &mut input)?),
            _ => input.unknown("history", number, wire)?,
        }
    }
    Ok(batches)
}
