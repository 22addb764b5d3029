//! Encodes and decodes single values. It knows only one type of the domain, the template, because a snapshot contains
//! each template once and refers to it by number.

use super::texts::RecentTexts;
use super::{CodecError, Record};
use domain::EventLevel;
use domain::config::Blob;
use domain::id::{ArcStr, Name, Uid};
use domain::small_map::SmallMap;
use domain::spec::{Labels, Template};
use imbl::OrdMap;
use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, encoded_len_varint, skip_field,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// How deeply messages may be nested.
const DEPTH_MAX: u8 = 48;

/// Collects the encoded bytes.
#[derive(Debug, Default)]
pub struct Encoder {
    bytes: Vec<u8>,
    /// The level that a program has to know to decode the bytes.
    level: EventLevel,
    /// Fields that need a higher level than this one are omitted.
    level_max: Option<EventLevel>,
    templates: Option<TemplateTable>,
    /// The memory of the elements of the encoded lists, without their texts.
    list_bytes: usize,
}

/// The templates of a snapshot, numbered in the order in which they are first encoded.
#[derive(Debug, Default)]
struct TemplateTable {
    /// Avoids encoding a template again that many pods share. Every template outlives the encoder, so an address always
    /// refers to the same content.
    by_address: BTreeMap<usize, u64>,
    by_content: BTreeMap<Vec<u8>, u64>,
}

impl TemplateTable {
    fn number(&mut self, template: &Arc<Template>) -> u64 {
        let address = Arc::as_ptr(template) as usize;
        if let Some(number) = self.by_address.get(&address) {
            return *number;
        }
        // Templates with equal content get the same number, too. The servers differ in which pods share an allocation,
        // and the encoded bytes must not.
        let next = self.by_content.len() as u64;
        let number = *self.by_content.entry(super::encode(&**template)).or_insert(next);
        self.by_address.insert(address, number);
        number
    }
}

impl Encoder {
    pub(super) fn with_capacity(len_bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(len_bytes), ..Self::default() }
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn len_bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) const fn list_bytes(&self) -> usize {
        self.list_bytes
    }

    pub(super) const fn level(&self) -> EventLevel {
        self.level
    }

    /// Removes all bytes, and keeps the allocation.
    pub(super) fn clear(&mut self) {
        self.bytes.clear();
        self.level = EventLevel::default();
    }

    /// An encoder that omits fields if they need a higher level than this one.
    pub(super) fn omit_above(level: EventLevel) -> Self {
        Self { level_max: Some(level), ..Self::default() }
    }

    /// Records that only a program that knows this level can decode the bytes.
    pub(super) fn needs(&mut self, level: u32) {
        self.level = self.level.max(EventLevel(level));
    }

    /// Adds a field that needs this level if it has another value than the default.
    pub(super) fn since(&mut self, level: u32, write: impl FnOnce(&mut Self)) {
        if self.level_max.is_some_and(|max| max < EventLevel(level)) {
            return;
        }
        let begin = self.bytes.len();
        write(self);
        if begin < self.bytes.len() {
            self.needs(level);
        }
    }

    /// Adds a byte that is not part of a field.
    pub(super) fn byte(&mut self, byte: u8) {
        self.bytes.push(byte);
    }

    /// Adds bytes that are encoded already.
    pub(super) fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Starts to encode templates as numbers.
    pub(super) fn begin_templates(&mut self) {
        self.templates = Some(TemplateTable::default());
    }

    /// The encoded templates, in the order of their numbers.
    pub(super) fn end_templates(&mut self) -> Vec<Vec<u8>> {
        let table = self.templates.take().unwrap_or_default();
        let mut numbered: Vec<_> = table.by_content.into_iter().map(|(bytes, number)| (number, bytes)).collect();
        numbered.sort_unstable_by_key(|(number, _)| *number);
        numbered.into_iter().map(|(_, bytes)| bytes).collect()
    }

    /// Adds a field with a number.
    pub(super) fn number(&mut self, field: u32, value: u64) {
        encode_key(field, WireType::Varint, &mut self.bytes);
        encode_varint(value, &mut self.bytes);
    }

    /// Adds a field with bytes.
    pub(super) fn bytes(&mut self, field: u32, value: &[u8]) {
        encode_key(field, WireType::LengthDelimited, &mut self.bytes);
        encode_varint(value.len() as u64, &mut self.bytes);
        self.bytes.extend_from_slice(value);
    }

    /// Adds a field with nested fields; returns whether any of them was written.
    pub(super) fn message(&mut self, field: u32, fields: impl FnOnce(&mut Self)) -> bool {
        encode_key(field, WireType::LengthDelimited, &mut self.bytes);
        // Nearly every length fits into one byte, so one is reserved, and more room is made only if it does not.
        let length_at = self.bytes.len();
        self.bytes.push(0);
        let begin = self.bytes.len();
        fields(self);
        let length = self.bytes.len() - begin;
        match u8::try_from(length) {
            Ok(byte) if byte < 0x80 => self.bytes[length_at] = byte,
            _ => {
                let (end, added) = (self.bytes.len(), encoded_len_varint(length as u64) - 1);
                self.bytes.resize(end + added, 0);
                self.bytes.copy_within(begin..end, begin + added);
                encode_varint(length as u64, &mut &mut self.bytes[length_at..]);
            }
        }
        0 < length
    }

    /// Like [`Self::message`], but adds nothing if no nested field was written.
    fn message_unless_empty(&mut self, field: u32, fields: impl FnOnce(&mut Self)) {
        let begin = self.bytes.len();
        if !self.message(field, fields) {
            self.bytes.truncate(begin);
        }
    }
}

/// Decodes bytes.
#[derive(Debug)]
pub struct Decoder<'a> {
    input: &'a [u8],
    templates: &'a [Arc<Template>],
    /// Shares equal texts, if the input is large enough.
    texts: Option<&'a RecentTexts<'a>>,
    /// Whether an unknown field is an error.
    is_strict: bool,
    /// How many more messages may be nested. A command may contain commands.
    depth_left: u8,
    /// How many more bytes the decoded records may take, in all threads together.
    room: Option<&'a AtomicUsize>,
}

impl<'a> Decoder<'a> {
    pub(super) fn new(input: &'a [u8]) -> Self {
        Self { input, templates: &[], texts: None, is_strict: false, depth_left: DEPTH_MAX, room: None }
    }

    /// Continues at the same position, and counts the decoded records against this room.
    pub(super) const fn within(self, room: Option<&'a AtomicUsize>) -> Self {
        Self { room, ..self }
    }

    pub(super) const fn room(&self) -> Option<&'a AtomicUsize> {
        self.room
    }

    /// Counts a record that is about to be decoded.
    pub(super) fn reserve(&self, bytes: usize) -> Result<(), CodecError> {
        let Some(room) = self.room else { return Ok(()) };
        let taken = room.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(bytes));
        taken.map(drop).map_err(|_| CodecError::TooLarge)
    }

    /// Continues at the same position, and refuses unknown fields.
    pub(super) const fn strict(self) -> Self {
        Self { is_strict: true, ..self }
    }

    /// Continues at the same position, and shares the allocations of equal names.
    pub(super) fn with_texts<'b>(&self, texts: &'b RecentTexts<'b>) -> Decoder<'b>
    where
        'a: 'b,
    {
        Decoder { texts: Some(texts), ..*self }
    }

    /// Continues at the same position, and replaces template numbers by these templates.
    pub(super) fn with_templates<'b>(&self, templates: &'b [Arc<Template>]) -> Decoder<'b>
    where
        'a: 'b,
    {
        Decoder { templates, ..*self }
    }

    /// The bytes that are not decoded yet.
    pub(super) const fn rest(&self) -> &'a [u8] {
        self.input
    }

    /// The number and wire type of the next field; `None` at the end.
    pub(super) fn key(&mut self) -> Result<Option<(u32, WireType)>, CodecError> {
        if self.input.is_empty() {
            return Ok(None);
        }
        Ok(Some(decode_key(&mut self.input)?))
    }

    pub(super) fn skip(&mut self, field: u32, wire: WireType) -> Result<(), CodecError> {
        Ok(skip_field(wire, field, &mut self.input, DecodeContext::default())?)
    }

    /// Skips a field that this version does not know, or refuses it.
    pub(super) fn unknown(&mut self, kind: &'static str, field: u32, wire: WireType) -> Result<(), CodecError> {
        if self.is_strict {
            return Err(CodecError::FieldUnknown { kind, number: field });
        }
        self.skip(field, wire)
    }

    pub(super) fn number(&mut self, wire: WireType) -> Result<u64, CodecError> {
        expect_wire(WireType::Varint, wire)?;
        Ok(decode_varint(&mut self.input)?)
    }

    pub(super) fn bytes(&mut self, wire: WireType) -> Result<&'a [u8], CodecError> {
        expect_wire(WireType::LengthDelimited, wire)?;
        let length = usize::try_from(decode_varint(&mut self.input)?).map_err(|_| CodecError::CutShort)?;
        let (bytes, rest) = self.input.split_at_checked(length).ok_or(CodecError::CutShort)?;
        self.input = rest;
        Ok(bytes)
    }

    fn text(&mut self, wire: WireType) -> Result<&'a str, CodecError> {
        std::str::from_utf8(self.bytes(wire)?).map_err(|_| CodecError::NotUtf8)
    }

    /// A text that may share its allocation with equal ones.
    fn name(&mut self, wire: WireType) -> Result<ArcStr, CodecError> {
        let text = self.text(wire)?;
        Ok(self.texts.map_or_else(|| text.into(), |texts| texts.share(text)))
    }

    pub(super) fn message(&mut self, wire: WireType) -> Result<Self, CodecError> {
        let depth_left = self.depth_left.checked_sub(1).ok_or(CodecError::TooDeep)?;
        Ok(Self { input: self.bytes(wire)?, depth_left, ..*self })
    }
}

fn expect_wire(expected: WireType, actual: WireType) -> Result<(), CodecError> {
    if expected == actual {
        return Ok(());
    }
    Err(CodecError::WireType { expected: expected as u8, actual: actual as u8 })
}

/// A single value of a field.
pub(super) trait Value: Sized {
    /// Encodes the value, even if it is the default.
    fn write(&self, field: u32, out: &mut Encoder);

    /// Encodes the value, unless it is the one that [`Self::absent`] returns.
    fn write_unless_default(&self, field: u32, out: &mut Encoder);

    /// Decodes a value.
    fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError>;

    /// The value of a field that was not written.
    fn absent() -> Result<Self, CodecError>;
}

/// A field: a single value, an optional one, or many.
pub(super) trait Field: Sized {
    fn write_field(&self, field: u32, out: &mut Encoder);

    /// Adds one occurrence of the field.
    fn read_field(slot: &mut Option<Self>, wire: WireType, input: &mut Decoder<'_>) -> Result<(), CodecError>;

    /// The value of all occurrences together.
    fn finish(slot: Option<Self>) -> Result<Self, CodecError>;
}

impl<T: Value> Field for T {
    fn write_field(&self, field: u32, out: &mut Encoder) {
        self.write_unless_default(field, out);
    }

    fn read_field(slot: &mut Option<Self>, wire: WireType, input: &mut Decoder<'_>) -> Result<(), CodecError> {
        *slot = Some(T::read(wire, input)?);
        Ok(())
    }

    fn finish(slot: Option<Self>) -> Result<Self, CodecError> {
        slot.map_or_else(T::absent, Ok)
    }
}

impl<T: Value> Field for Option<T> {
    fn write_field(&self, field: u32, out: &mut Encoder) {
        if let Some(value) = self {
            value.write(field, out);
        }
    }

    fn read_field(slot: &mut Option<Self>, wire: WireType, input: &mut Decoder<'_>) -> Result<(), CodecError> {
        *slot = Some(Some(T::read(wire, input)?));
        Ok(())
    }

    fn finish(slot: Option<Self>) -> Result<Self, CodecError> {
        Ok(slot.flatten())
    }
}

impl<T: Value> Field for Vec<T> {
    fn write_field(&self, field: u32, out: &mut Encoder) {
        out.list_bytes += size_of_val(self.as_slice());
        for value in self {
            value.write(field, out);
        }
    }

    fn read_field(slot: &mut Option<Self>, wire: WireType, input: &mut Decoder<'_>) -> Result<(), CodecError> {
        push(slot.get_or_insert_default(), T::read(wire, input)?);
        Ok(())
    }

    fn finish(slot: Option<Self>) -> Result<Self, CodecError> {
        Ok(slot.unwrap_or_default())
    }
}

/// Each element is a number, so that a missing UID keeps its place: 0, or else the UID plus one.
impl Field for Vec<Option<Uid>> {
    fn write_field(&self, field: u32, out: &mut Encoder) {
        for uid in self {
            out.number(field, uid.map_or(0, |uid| uid.0.saturating_add(1)));
        }
    }

    fn read_field(slot: &mut Option<Self>, wire: WireType, input: &mut Decoder<'_>) -> Result<(), CodecError> {
        push(slot.get_or_insert_default(), input.number(wire)?.checked_sub(1).map(Uid));
        Ok(())
    }

    fn finish(slot: Option<Self>) -> Result<Self, CodecError> {
        Ok(slot.unwrap_or_default())
    }
}

/// Adds an element, and reserves no room for a second one: most lists have one element, and many of them are kept in
/// memory for long.
fn push<T>(values: &mut Vec<T>, value: T) {
    if values.is_empty() {
        values.reserve_exact(1);
    }
    values.push(value);
}

impl<T: Value> Field for Box<[T]> {
    fn write_field(&self, field: u32, out: &mut Encoder) {
        for value in self {
            value.write(field, out);
        }
    }

    fn read_field(slot: &mut Option<Self>, wire: WireType, input: &mut Decoder<'_>) -> Result<(), CodecError> {
        let mut values = slot.take().map(Vec::from);
        Field::read_field(&mut values, wire, input)?;
        *slot = values.map(Vec::into_boxed_slice);
        Ok(())
    }

    fn finish(slot: Option<Self>) -> Result<Self, CodecError> {
        Ok(slot.unwrap_or_default())
    }
}

/// Encodes an entry of a map as protobuf does: a message with the key in field 1 and the value in field 2.
pub(super) fn write_entry<K: Value, V: Value>(key: &K, value: &V, field: u32, out: &mut Encoder) {
    out.message(field, |out| {
        key.write_field(1, out);
        value.write_field(2, out);
    });
}

macro_rules! maps {
    ($($map:ident: $($bound:ident)*;)*) => {$(
        impl<K: Value + Ord $(+ $bound)*, V: Value $(+ $bound)*> Field for $map<K, V> {
            fn write_field(&self, field: u32, out: &mut Encoder) {
                for (key, value) in self {
                    write_entry(key, value, field, out);
                }
            }

            fn read_field(slot: &mut Option<Self>, wire: WireType, input: &mut Decoder<'_>) -> Result<(), CodecError> {
                let (key, value) = <(K, V)>::read(wire, input)?;
                slot.get_or_insert_default().insert(key, value);
                Ok(())
            }

            fn finish(slot: Option<Self>) -> Result<Self, CodecError> {
                Ok(slot.unwrap_or_default())
            }
        }
    )*};
}

maps! {
    BTreeMap:;
    OrdMap: Clone;
    SmallMap:;
}

impl Field for Labels {
    fn write_field(&self, field: u32, out: &mut Encoder) {
        (**self).write_field(field, out);
    }

    fn read_field(slot: &mut Option<Self>, wire: WireType, input: &mut Decoder<'_>) -> Result<(), CodecError> {
        let (key, value) = <(Name, Name)>::read(wire, input)?;
        slot.get_or_insert_default().insert(key, value);
        Ok(())
    }

    fn finish(slot: Option<Self>) -> Result<Self, CodecError> {
        Ok(slot.unwrap_or_default())
    }
}

impl<A: Value, B: Value> Record for (A, B) {
    fn encode_fields(&self, out: &mut Encoder) {
        self.0.write_field(1, out);
        self.1.write_field(2, out);
    }

    fn decode_fields(input: &mut Decoder<'_>) -> Result<Self, CodecError> {
        let (mut first, mut second) = (None, None);
        while let Some((number, wire)) = input.key()? {
            match number {
                1 => Field::read_field(&mut first, wire, input)?,
                2 => Field::read_field(&mut second, wire, input)?,
                _ => input.unknown("entry of a map", number, wire)?,
            }
        }
        Ok((Field::finish(first)?, Field::finish(second)?))
    }
}

impl<T: Record> Value for T {
    fn write(&self, field: u32, out: &mut Encoder) {
        out.message(field, |out| self.encode_fields(out));
    }

    fn write_unless_default(&self, field: u32, out: &mut Encoder) {
        out.message_unless_empty(field, |out| self.encode_fields(out));
    }

    fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
        T::decode_fields(&mut input.message(wire)?)
    }

    fn absent() -> Result<Self, CodecError> {
        super::decode(&[])
    }
}

/// Values that are encoded as a varint, with the conversions in both directions.
macro_rules! numbers {
    ($($type:ty: |$value:ident| $to:expr, |$number:ident| $from:expr;)*) => {$(
        impl Value for $type {
            fn write(&self, field: u32, out: &mut Encoder) {
                let $value = *self;
                out.number(field, $to);
            }

            fn write_unless_default(&self, field: u32, out: &mut Encoder) {
                if *self != Self::default() {
                    self.write(field, out);
                }
            }

            fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
                let $number = input.number(wire)?;
                $from
            }

            fn absent() -> Result<Self, CodecError> {
                Ok(Self::default())
            }
        }
    )*};
}

/// Values that are encoded as a text.
macro_rules! texts {
    ($read:ident: $($type:ty),* $(,)?) => {$(
        impl Value for $type {
            fn write(&self, field: u32, out: &mut Encoder) {
                out.bytes(field, self.as_str().as_bytes());
            }

            fn write_unless_default(&self, field: u32, out: &mut Encoder) {
                if !self.as_str().is_empty() {
                    self.write(field, out);
                }
            }

            fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
                input.$read(wire).map(Self::from)
            }

            fn absent() -> Result<Self, CodecError> {
                Ok(Self::default())
            }
        }
    )*};
}

/// Protobuf's zigzag encoding, which keeps small negative numbers short.
const fn zigzag(value: i32) -> u64 {
    ((value << 1) ^ (value >> 31)) as u32 as u64
}

const fn unzigzag(number: u32) -> i32 {
    (number >> 1) as i32 ^ -((number & 1) as i32)
}

pub(super) fn narrow(number: u64) -> Result<u32, CodecError> {
    u32::try_from(number).map_err(|_| CodecError::NumberTooLarge(number))
}

mod ids {
    use super::{CodecError, Decoder, Encoder, Value, WireType, narrow, unzigzag, zigzag};
    use domain::EventLevel;
    use domain::id::{
        BootId, ClassName, Fence, Generation, Incarnation, MachineId, Name, NodeName, Ordinal, RequestId, Revision,
        RevisionName, ServerId, Uid, VolumeName,
    };

    texts! { text: String }
    texts! { name: Name, NodeName, VolumeName, ClassName, BootId, MachineId, RequestId, RevisionName }

    numbers! {
        u64: |value| value, |number| Ok(number);
        u32: |value| u64::from(value), |number| narrow(number);
        usize: |value| value as u64, |number| usize::try_from(number).map_err(|_| CodecError::NumberTooLarge(number));
        i32: |value| zigzag(value), |number| narrow(number).map(unzigzag);
        bool: |value| u64::from(value), |number| Ok(number != 0);
        Revision: |value| value.0, |number| Ok(Self(number));
        Uid: |value| value.0, |number| Ok(Self(number));
        ServerId: |value| value.0, |number| Ok(Self(number));
        Generation: |value| value.0, |number| Ok(Self(number));
        Incarnation: |value| value.0, |number| Ok(Self(number));
        Fence: |value| value.0, |number| Ok(Self(number));
        Ordinal: |value| u64::from(value.0), |number| narrow(number).map(Self);
        EventLevel: |value| u64::from(value.0), |number| narrow(number).map(Self);
    }
}

impl Value for Blob {
    fn write(&self, field: u32, out: &mut Encoder) {
        out.bytes(field, &self.0);
    }

    fn write_unless_default(&self, field: u32, out: &mut Encoder) {
        if !self.0.is_empty() {
            self.write(field, out);
        }
    }

    fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
        input.bytes(wire).map(|bytes| Self(bytes.into()))
    }

    fn absent() -> Result<Self, CodecError> {
        Ok(Self::default())
    }
}

impl Value for Arc<Template> {
    fn write(&self, field: u32, out: &mut Encoder) {
        match &mut out.templates {
            Some(table) => {
                let number = table.number(self);
                out.number(field, number);
            }
            None => Value::write(&**self, field, out),
        }
    }

    fn write_unless_default(&self, field: u32, out: &mut Encoder) {
        match &out.templates {
            Some(_) => self.write(field, out),
            None => (**self).write_unless_default(field, out),
        }
    }

    fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
        if wire == WireType::LengthDelimited {
            return Template::read(wire, input).map(Arc::new);
        }
        let number = input.number(wire)?;
        let found = usize::try_from(number).ok().and_then(|at| input.templates.get(at));
        found.cloned().ok_or(CodecError::TemplateUnknown(number))
    }

    fn absent() -> Result<Self, CodecError> {
        Ok(Self::default())
    }
}
