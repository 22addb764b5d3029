//! An entry of the log: the batches that were decided one after another. Encoded and decoded as a whole.

use super::texts::RecentTexts;
use super::{CodecError, Decoder, Encoder, Record, decode_strictly};
use domain::{Batch, Event, EventLevel};

/// The first byte of an entry with many batches. It is not a valid key of a field, so a version that only knows entries
/// with one batch refuses such an entry, instead of misreading it.
const MANY_BATCHES: u8 = 0;
/// The field number of each batch after that byte.
const BATCH: u32 = 1;

/// Equal names share one allocation when an entry of at least this size is decoded. For smaller ones, the search is not
/// worth it.
const LARGE_BYTES_MIN: usize = 4 * 1024;

/// Encodes batches into an entry.
#[derive(Debug, Default)]
pub struct EntryWriter {
    out: Encoder,
}

impl EntryWriter {
    /// Adds the batch that was decided next.
    pub fn push(&mut self, batch: &Batch) {
        if self.len_bytes() == 0 {
            self.out.byte(MANY_BATCHES);
        }
        self.out.message(BATCH, |out| batch.encode_fields(out));
    }

    /// The event level that the entry needs so far: every server has to know it.
    #[must_use]
    pub fn level(&self) -> EventLevel {
        self.out.level()
    }

    /// The size of the entry so far.
    #[must_use]
    pub fn len_bytes(&self) -> usize {
        self.out.len_bytes()
    }

    /// The entry; `None` if no batch was added since the last call.
    pub fn take(&mut self) -> Option<Vec<u8>> {
        // The copy has no spare capacity, which matters because entries are kept in memory for long.
        let entry = self.out.as_bytes().to_vec();
        self.out.clear();
        (!entry.is_empty()).then_some(entry)
    }
}

/// The batches of an entry, in order, for a program that knows events up to this level. Also decodes the oldest format,
/// which has one batch per entry.
///
/// # Errors
/// If the bytes are not an entry, or if it takes a newer version to go on after it.
pub fn decode_entry(entry: &[u8], known: EventLevel) -> Result<Vec<Batch>, CodecError> {
    let Some((&MANY_BATCHES, many)) = entry.split_first() else { return Ok(vec![decode_strictly(entry)?]) };
    let texts;
    let mut input = Decoder::new(many).strict();
    if LARGE_BYTES_MIN <= many.len() {
        texts = RecentTexts::new(None, many.len());
        input = input.with_texts(&texts);
    }
    let mut batches = Vec::new();
    while let Some((number, wire)) = input.key()? {
        match number {
            BATCH => {
                let batch = Batch::decode_fields(&mut input.message(wire)?)?;
                check_level(&batch, known)?;
                batches.push(batch);
            }
            _ => input.unknown("entry", number, wire)?,
        }
    }
    Ok(batches)
}

/// Refuses the event after which the log may have events of a level that is not known. Every server gets to it before it
/// gets to them, so an entry need not say its level. The released program does not know the event, and refuses it, too.
fn check_level(batch: &Batch, known: EventLevel) -> Result<(), CodecError> {
    for event in &batch.events {
        if let Event::EventLevelRaised { level, version } = event
            && known < *level
        {
            return Err(CodecError::LevelUnknown { level: *level, version: version.to_string() });
        }
    }
    Ok(())
}
