//! Reads the bodies that Go clients send as protobuf. It knows the fields of access reviews: texts, flags, numbers and messages.

use crate::table::{Field, Message, Shape, Type};
use prost::encoding::{WireType, decode_key, decode_varint};
use serde_json::{Map, Value};

/// The media type of such a body.
pub const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";
/// Its first bytes.
const MAGIC: &[u8] = b"k8s\0";
/// How many fields a body may have. Each needs many times its size as JSON.
const FIELDS_MAX: usize = 100_000;

/// Why a body cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProtobufError {
    /// The bytes are no message.
    #[error("the body is not protobuf of Kubernetes")]
    Malformed,
    /// It has too many fields.
    #[error("the body has more than {FIELDS_MAX} fields")]
    TooLarge,
    /// The table lacks its kind.
    #[error("the kind {0:?} is not known")]
    UnknownKind(String),
    /// A field has a type that is not read.
    #[error("the field {0} cannot be read from protobuf: send JSON")]
    Unsupported(&'static str),
}

/// A field on the wire.
#[derive(Clone, Copy, Debug)]
enum Wire<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl<'a> Wire<'a> {
    fn bytes(self) -> Result<&'a [u8], ProtobufError> {
        if let Self::Bytes(bytes) = self { Ok(bytes) } else { Err(ProtobufError::Malformed) }
    }

    fn text(self) -> Result<&'a str, ProtobufError> {
        std::str::from_utf8(self.bytes()?).map_err(|_| ProtobufError::Malformed)
    }
}

/// The object in a body. Zeros are left out, because Go sends them for the fields that are not set. So are unknown fields, which newer
/// clients send.
///
/// # Errors
/// If the body is damaged, or of an unknown kind.
pub fn decode(body: &[u8]) -> Result<Value, ProtobufError> {
    let mut reader = Reader { fields_left: FIELDS_MAX };
    let [type_meta, raw] = reader.pair(body.strip_prefix(MAGIC).ok_or(ProtobufError::Malformed)?)?;
    let [api_version, kind] = reader.pair(type_meta.bytes()?)?;
    let (api_version, kind) = (api_version.text()?, kind.text()?);
    let message = Message::find(api_version, kind).ok_or_else(|| ProtobufError::UnknownKind(kind.to_owned()))?;
    let mut object = reader.message(raw.bytes()?, message)?;
    object.extend([("apiVersion".to_owned(), api_version.into()), ("kind".to_owned(), kind.into())]);
    Ok(object.into())
}

/// No type of the table contains itself, so the depth of a body needs no limit.
struct Reader {
    fields_left: usize,
}

impl Reader {
    fn fields<'a>(&mut self, mut bytes: &'a [u8]) -> Result<Vec<(u32, Wire<'a>)>, ProtobufError> {
        let mut fields = Vec::new();
        while !bytes.is_empty() {
            self.fields_left = self.fields_left.checked_sub(1).ok_or(ProtobufError::TooLarge)?;
            fields.push(next_field(&mut bytes).ok_or(ProtobufError::Malformed)?);
        }
        Ok(fields)
    }

    /// The fields 1 and 2 of a message.
    fn pair<'a>(&mut self, bytes: &'a [u8]) -> Result<[Wire<'a>; 2], ProtobufError> {
        let fields = self.fields(bytes)?;
        let last = |wanted| fields.iter().rfind(|(number, _)| *number == wanted).map(|(_, wire)| *wire);
        Ok([1, 2].map(|number| last(number).unwrap_or(Wire::Bytes(&[]))))
    }

    fn message(&mut self, bytes: &[u8], message: &Message) -> Result<Map<String, Value>, ProtobufError> {
        let mut object = Map::new();
        for (number, wire) in self.fields(bytes)? {
            let Some(field) = message.fields.iter().find(|field| field.number == Some(number)) else { continue };
            match field.shape {
                Shape::One => match self.value(wire, field)? {
                    zero if zero.is_null() || zero == "" || zero == 0 || zero == false => {}
                    value => drop(object.insert(field.name.to_owned(), value)),
                },
                Shape::List => {
                    if let Value::Array(items) = object.entry(field.name).or_insert_with(|| Value::Array(Vec::new())) {
                        items.push(self.value(wire, field)?);
                    }
                }
                Shape::Map => {
                    let [key, value] = self.pair(wire.bytes()?)?;
                    object.entry(field.name).or_insert(Value::Null)[key.text()?] = self.value(value, field)?;
                }
            }
        }
        Ok(object)
    }

    fn value(&mut self, wire: Wire<'_>, field: &Field) -> Result<Value, ProtobufError> {
        Ok(match (field.kind, wire) {
            (Type::Text, _) => wire.text()?.into(),
            (Type::Message(name), _) => self.message(wire.bytes()?, Message::named(name))?.into(),
            (Type::Flag, Wire::Number(number)) => (number != 0).into(),
            (Type::Int32 | Type::Int64, Wire::Number(number)) => number.cast_signed().into(),
            (Type::Flag | Type::Int32 | Type::Int64, Wire::Bytes(_)) => return Err(ProtobufError::Malformed),
            (_, Wire::Bytes([])) => Value::Null,
            (_, _) => return Err(ProtobufError::Unsupported(field.name)),
        })
    }
}

fn next_field<'a>(bytes: &mut &'a [u8]) -> Option<(u32, Wire<'a>)> {
    let (number, wire) = decode_key(bytes).ok()?;
    let length = match wire {
        WireType::Varint => return Some((number, Wire::Number(decode_varint(bytes).ok()?))),
        WireType::LengthDelimited => usize::try_from(decode_varint(bytes).ok()?).ok()?,
        WireType::SixtyFourBit => 8,
        WireType::ThirtyTwoBit => 4,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((number, Wire::Bytes(bytes.split_off(..length)?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::json;

    fn field(number: u32, content: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        prost::encoding::bytes::encode(number, &content.to_vec(), &mut bytes);
        bytes
    }

    fn review(verb: &str, name: &str) -> Vec<u8> {
        let type_meta = [field(1, b"authorization.k8s.io/v1"), field(2, b"SelfSubjectAccessReview")].concat();
        let attributes =
            [field(2, verb.as_bytes()), field(3, b""), field(7, name.as_bytes()), field(99, b"new")].concat();
        let raw = [field(1, &field(8, b"")), field(2, &field(1, &attributes))].concat();
        [MAGIC, &field(1, &type_meta), &field(2, &raw)].concat()
    }

    #[test]
    fn a_body_of_kubectl_is_read() {
        let hex = "6b3873000a0f0a0276311209436f6e6669674d6170121b0a110a016312001a0022002a0032003800420012060a016b1201761a002200";
        let body: Vec<u8> =
            (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect();
        let expected = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "data": {"k": "v"}});
        assert_eq!(decode(&body), Ok(expected));
        assert_eq!(decode(&[MAGIC, &[0x18, 0].repeat(FIELDS_MAX + 1)].concat()), Err(ProtobufError::TooLarge));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn texts_come_out_as_they_went_in(verb in ".+", name in ".+") {
            let spec = decode(&review(&verb, &name)).unwrap()["spec"].take();
            prop_assert_eq!(spec, json!({"resourceAttributes": {"verb": verb, "name": name}}));
        }

        #[test]
        fn a_damaged_body_is_an_object_or_refused(
            damage in proptest::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4),
            cut in 0..8usize,
        ) {
            let mut body = review("get", "web-0");
            damage.into_iter().for_each(|(at, byte)| *at.get_mut(&mut body) = byte);
            let decoded = decode(&body[..body.len() - cut]);
            prop_assert!(decoded.is_err() || decoded.is_ok_and(|object| object["kind"].is_string()));
        }
    }
}
