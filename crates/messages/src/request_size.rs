//! The [limit on values](VALUES_MAX) for the requests of the public gRPC services. It is checked on the bytes of a request,
//! because two of them can stand for a message that takes more than a kilobyte in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::sync::LazyLock;

use bytes::Buf as _;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost::{Message, Name};
use prost_reflect::MessageDescriptor;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstDecoder, ProstEncoder};

use crate::limits::{MAP_VALUES, VALUES_MAX};
use crate::{reason, status};

const PUBLIC: &str = "holdfast.v1";
/// Each change in this request has the limit of a whole request.
const BATCH: &str = "CommitManyRequest";
/// How many fields the messages of one request may have together, whether they are set or not. Each takes about 24 bytes.
const FIELDS_MAX: usize = 2_000_000;
/// A request of this size is within all limits, and is not checked.
const SMALL_BYTES_MAX: usize = 8 << 10;

/// The requests of the public services by their names.
static REQUESTS: LazyLock<BTreeMap<String, Layout>> = LazyLock::new(|| {
    let services = crate::mask::MESSAGES.services().filter(|service| service.package_name() == PUBLIC);
    let methods: Vec<_> = services.flat_map(|service| service.methods().collect::<Vec<_>>()).collect();
    // Clients have the same codec, and their responses have no such limit.
    let responses: BTreeSet<_> = methods.iter().map(|method| method.output().name().to_owned()).collect();
    let requests = methods.iter().map(|method| method.input()).filter(|input| !responses.contains(input.name()));
    requests.map(|input| (input.name().to_owned(), Layout::of(&input))).collect()
});

/// Where a message stands in its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Position {
    Field,
    /// An element of a list or of a map.
    Element,
}

/// The parts of a message that count.
#[derive(Debug)]
struct Layout {
    /// Its fields, with those of the messages that it has inline.
    fields: usize,
    /// The messages in it by the numbers of their fields.
    messages: BTreeMap<u32, (Position, Self)>,
    /// The numbers of its lists of integers, which may be packed.
    packed: BTreeSet<u32>,
    is_map_entry: bool,
}

impl Layout {
    fn of(message: &MessageDescriptor) -> Self {
        let mut messages = BTreeMap::new();
        let mut fields = 0;
        let mut largest_choice = 0;
        for field in message.fields() {
            let inner = field.kind().as_message().map(Self::of);
            let position = if field.is_list() || field.is_map() { Position::Element } else { Position::Field };
            let inline = inner.as_ref().filter(|_| position == Position::Field).map_or(1, |inner| inner.fields);
            if field.containing_oneof().is_some_and(|choices| choices.fields().len() > 1) {
                largest_choice = largest_choice.max(inline);
            } else {
                fields += inline;
            }
            messages.extend(inner.map(|inner| (field.number(), (position, inner))));
        }
        let packed = message.fields().filter(|field| field.is_packed()).map(|field| field.number()).collect();
        Self { fields: fields + largest_choice, messages, packed, is_map_entry: message.is_map_entry() }
    }
}

/// The limit that a request exceeds.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum TooLarge {
    #[error("more than {VALUES_MAX} values, where a map counts as {MAP_VALUES}")]
    Values,
    #[error("more than {FIELDS_MAX} fields, with those that are not set")]
    Fields,
}

impl From<TooLarge> for Status {
    fn from(excess: TooLarge) -> Self {
        let limit = if excess == TooLarge::Fields { FIELDS_MAX } else { VALUES_MAX };
        let message = format!("request: has {excess}");
        let details = [("limit".to_owned(), limit.to_string())];
        status::with_reason(reason::code(reason::REQUEST_TOO_LARGE), reason::REQUEST_TOO_LARGE, &message, &details)
    }
}

#[derive(Default)]
struct Counter {
    values: usize,
    fields: usize,
}

impl Counter {
    /// Counts the content of a message. It stops at malformed bytes, which the decoder then refuses.
    fn count(&mut self, mut bytes: &[u8], layout: &Layout, is_batch: bool) -> Result<(), TooLarge> {
        while let Some((number, content)) = next_field(&mut bytes) {
            match layout.messages.get(&number) {
                Some((position, inner)) if !inner.is_map_entry => {
                    if is_batch {
                        self.values = 0;
                    }
                    // An empty element of a list counts in full, because defaults fill it.
                    self.add_values(if content.is_empty() && *position == Position::Field { 1 } else { MAP_VALUES })?;
                    self.add_fields(if *position == Position::Element { inner.fields } else { 1 })?;
                    self.count(content, inner, false)?;
                }
                _ => {
                    // A packed integer takes one byte at least.
                    let values = if layout.packed.contains(&number) { content.len().max(1) } else { 1 };
                    self.add_values(values)?;
                    self.add_fields(values)?;
                }
            }
        }
        Ok(())
    }

    fn add_values(&mut self, values: usize) -> Result<(), TooLarge> {
        self.values += values;
        if self.values > VALUES_MAX { Err(TooLarge::Values) } else { Ok(()) }
    }

    fn add_fields(&mut self, fields: usize) -> Result<(), TooLarge> {
        self.fields += fields;
        if self.fields > FIELDS_MAX { Err(TooLarge::Fields) } else { Ok(()) }
    }
}

/// The number of the next field, and its bytes if it has a length. The brackets of a group are fields without content, so the fields
/// between them are counted, too.
fn next_field<'a>(bytes: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    let (number, wire) = decode_key(bytes).ok()?;
    let length = match wire {
        WireType::Varint => decode_varint(bytes).ok().map(|_| 0)?,
        WireType::LengthDelimited => usize::try_from(decode_varint(bytes).ok()?).ok()?,
        WireType::SixtyFourBit => 8,
        WireType::ThirtyTwoBit => 4,
        WireType::StartGroup | WireType::EndGroup => 0,
    };
    Some((number, bytes.split_off(..length)?))
}

/// Checks a message if it is a request of a public service.
fn check(package: &str, name: &str, bytes: &[u8]) -> Result<(), TooLarge> {
    if bytes.len() <= SMALL_BYTES_MAX || package != PUBLIC {
        return Ok(());
    }
    REQUESTS.get(name).map_or(Ok(()), |layout| Counter::default().count(bytes, layout, name == BATCH))
}

/// The codec of the generated services: that of prost, which checks a request before it decodes it.
pub(crate) struct CheckingCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for CheckingCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T: Message + 'static, U: Name + Default + 'static> Codec for CheckingCodec<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = CheckingDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::new(buffers())
    }

    fn decoder(&mut self) -> Self::Decoder {
        CheckingDecoder(ProstDecoder::new(buffers()))
    }
}

/// Each call allocates a buffer for each direction, and most messages need far less than tonic's 8 KiB. A buffer grows as needed.
fn buffers() -> BufferSettings {
    const FIRST_BYTES: usize = 1 << 10;
    /// The messages of a stream are sent when so many bytes wait, as by default.
    const SENT_AT_BYTES: usize = 32 << 10;
    BufferSettings::new(FIRST_BYTES, SENT_AT_BYTES)
}

pub(crate) struct CheckingDecoder<U>(ProstDecoder<U>);

impl<U: Name + Default> Decoder for CheckingDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // The buffer has the whole message in one piece.
        check(U::PACKAGE, U::NAME, buffer.chunk())?;
        self.0.decode(buffer)
    }

    fn buffer_settings(&self) -> BufferSettings {
        self.0.buffer_settings()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1;

    fn check_message<M: Name>(message: &M) -> Result<(), TooLarge> {
        check(M::PACKAGE, M::NAME, &message.encode_to_vec())
    }

    fn apply(containers: usize) -> v1::ApplyStatefulSetRequest {
        let mut set = v1::StatefulSet::default();
        let pod = set.spec.get_or_insert_default().template.get_or_insert_default().spec.get_or_insert_default();
        pod.containers = vec![v1::Container::default(); containers];
        v1::ApplyStatefulSetRequest { object: Some(set), ..Default::default() }
    }

    fn batch(changes: usize, containers: usize) -> v1::CommitManyRequest {
        let mutation = Some(v1::commit_request::Mutation::ApplyStatefulSet(Box::new(apply(containers))));
        v1::CommitManyRequest { changes: vec![v1::CommitRequest { mutation }; changes] }
    }

    #[test]
    fn a_full_batch_of_sets_is_taken_and_one_of_many_containers_is_not() {
        assert_eq!(check_message(&batch(4_096, 3)), Ok(()));
        assert_eq!(check_message(&batch(4_096, 20)), Err(TooLarge::Fields));
    }

    #[test]
    fn a_group_does_not_end_the_count() {
        let group = [0xfb, 0x07, 0xfc, 0x07];
        let bytes = [&group[..], &apply(40_000).encode_to_vec()].concat();
        assert!(check(PUBLIC, v1::ApplyStatefulSetRequest::NAME, &bytes).is_err());
    }

    #[test]
    fn a_small_request_cannot_exceed_a_limit() {
        fn most_fields(layout: &Layout) -> usize {
            layout.messages.values().map(|(_, inner)| most_fields(inner)).fold(layout.fields, usize::max)
        }
        // A message takes two bytes at least.
        let messages = SMALL_BYTES_MAX / 2;
        let fields = REQUESTS.values().map(most_fields).max().unwrap();
        assert!(messages * MAP_VALUES <= VALUES_MAX && messages * fields <= FIELDS_MAX, "{fields}");
    }

    #[test]
    fn every_request_that_has_a_list_is_checked() {
        for service in crate::mask::MESSAGES.services().filter(|service| service.package_name() == PUBLIC) {
            for input in service.methods().map(|method| method.input()) {
                let is_flat = input.fields().all(|field| !field.is_list() && field.kind().as_message().is_none());
                assert!(is_flat || REQUESTS.contains_key(input.name()), "{}", input.name());
            }
        }
    }
}
