//! Reads the bodies that Go clients send as protobuf.

use crate::normalize::{Mismatch, normalize, omits_zero};
use crate::size::{Budget, DEPTH_MAX, Excess, MAP_VALUES, Position, ReadError};
use crate::table::{Alternative, Field, JSON_SCHEMA, Message, Shape, Type};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use prost::encoding::{WireType, decode_key, decode_varint};
use serde_json::{Map, Value};

/// The media type of such a body.
pub const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";
/// Its first bytes.
const MAGIC: &[u8] = b"k8s\0";
/// How many fields a body may have on the wire, with the zeros and the unknown fields that make no value. Go sends about 15 zeros
/// with each schema of a definition.
const FIELDS_MAX: usize = 500_000;

/// Why a body cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProtobufError {
    /// The bytes are no message.
    #[error("the body is not protobuf of Kubernetes")]
    Malformed,
    /// It has too many fields.
    #[error("the body has more than {FIELDS_MAX} fields")]
    TooManyFields,
    /// Its values exceed a limit.
    #[error("the body has {0}")]
    Excess(#[from] Excess),
    /// The table lacks its kind.
    #[error("the kind {0:?} is not known")]
    UnknownKind(String),
    /// A field has a value that its type does not allow.
    #[error(transparent)]
    Invalid(#[from] Mismatch),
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

    /// A field that is missing counts as no bytes, and so as 0.
    fn number(self) -> Result<i64, ProtobufError> {
        match self {
            Self::Number(number) => Ok(number.cast_signed()),
            Self::Bytes([]) => Ok(0),
            Self::Bytes(_) => Err(ProtobufError::Malformed),
        }
    }

    fn text(self) -> Result<&'a str, ProtobufError> {
        std::str::from_utf8(self.bytes()?).map_err(|_| ProtobufError::Malformed)
    }
}

/// The object in a body, in the form of [`normalize`]. Go sends zeros for the fields that are not set, so they are left out unless
/// they are meant. So are unknown fields, which newer clients send.
///
/// # Errors
/// If the body is damaged, or of an unknown kind.
pub fn decode(body: &[u8]) -> Result<Value, ProtobufError> {
    let mut reader = Reader { fields_left: FIELDS_MAX, depth: 1, budget: Budget::default() };
    let [type_meta, raw] = reader.first(body.strip_prefix(MAGIC).ok_or(ProtobufError::Malformed)?)?;
    let [api_version, kind] = reader.first(type_meta.bytes()?)?;
    let (api_version, kind) = (api_version.text()?, kind.text()?);
    let message = Message::find(api_version, kind).ok_or_else(|| ProtobufError::UnknownKind(kind.to_owned()))?;
    // The object itself, its `apiVersion` and its `kind`.
    reader.budget.add(MAP_VALUES + 2, 0)?;
    let mut object = Map::new();
    reader.message(raw.bytes()?, message, &[], &mut object)?;
    object.extend([("apiVersion".to_owned(), api_version.into()), ("kind".to_owned(), kind.into())]);
    let mut object = object.into();
    normalize(&mut object, message)?;
    Ok(object)
}

struct Reader {
    fields_left: usize,
    /// How many objects and lists surround the value that is being read.
    depth: usize,
    budget: Budget,
}

impl Reader {
    fn count_field(&mut self) -> Result<(), ProtobufError> {
        self.fields_left = self.fields_left.checked_sub(1).ok_or(ProtobufError::TooManyFields)?;
        Ok(())
    }

    fn fields<'a>(&mut self, mut bytes: &'a [u8]) -> Result<Vec<(u32, Wire<'a>)>, ProtobufError> {
        let mut fields = Vec::new();
        while !bytes.is_empty() {
            self.count_field()?;
            fields.push(next_field(&mut bytes).ok_or(ProtobufError::Malformed)?);
        }
        Ok(fields)
    }

    /// The fields 1 to `N` of a message.
    fn first<'a, const N: usize>(&mut self, bytes: &'a [u8]) -> Result<[Wire<'a>; N], ProtobufError> {
        let mut first = [Wire::Bytes(&[]); N];
        for (number, wire) in self.fields(bytes)? {
            if let Some(place) = (1..).zip(&mut first).find(|(own, _)| *own == number) {
                *place.1 = wire;
            }
        }
        Ok(first)
    }

    /// Adds the fields of a message to `object`. `outer` has the numbers that lead to it, if JSON inlines it in `message`.
    fn message(
        &mut self,
        bytes: &[u8],
        message: &Message,
        outer: &[u32],
        object: &mut Map<String, Value>,
    ) -> Result<(), ProtobufError> {
        for (number, wire) in self.fields(bytes)? {
            let is_at =
                |field: &&Field| field.numbers.strip_prefix(outer).is_some_and(|rest| rest.first() == Some(&number));
            let Some(field) = message.fields.iter().find(is_at) else { continue };
            if field.numbers.len() > outer.len() + 1 {
                self.message(wire.bytes()?, message, &field.numbers[..=outer.len()], object)?;
                continue;
            }
            if field.shape == Shape::One && omits_zero(field) && matches!(wire, Wire::Number(0) | Wire::Bytes([])) {
                object.remove(field.name);
                continue;
            }
            let place = object.entry(field.name).or_insert(Value::Null);
            if field.shape == Shape::One {
                *place = self.value(wire, field.kind, Position::Field)?;
            } else {
                self.nested(|reader| reader.add_element(wire, field, place))?;
            }
        }
        Ok(())
    }

    /// Reads the content of an object or a list.
    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, ProtobufError>) -> Result<T, ProtobufError> {
        if self.depth == DEPTH_MAX {
            return Err(Excess::Depth.into());
        }
        self.depth += 1;
        let content = read(self);
        self.depth -= 1;
        content
    }

    fn add_element(&mut self, wire: Wire<'_>, field: &Field, place: &mut Value) -> Result<(), ProtobufError> {
        if place.is_null() {
            self.budget.add(if field.shape == Shape::Map { MAP_VALUES } else { 1 }, 0)?;
        }
        match (field.shape, place) {
            (Shape::Map, place) => {
                let [key, value] = self.first(wire.bytes()?)?;
                self.budget.add(0, key.bytes()?.len())?;
                // The table calls a list of texts `any` if it is the value of a map.
                place[key.text()?] = if field.kind == Type::Any {
                    let fields = self.fields(value.bytes()?)?;
                    self.texts(&fields, 1)?
                } else {
                    self.value(value, field.kind, Position::Field)?
                };
            }
            (_, Value::Array(items)) => items.extend(self.elements(wire, field.kind)?),
            (_, place) => *place = self.elements(wire, field.kind)?.into(),
        }
        Ok(())
    }

    /// A message with one field for a schema and one for its alternative.
    fn schema_or(&mut self, wire: Wire<'_>, alternative: Alternative) -> Result<Value, ProtobufError> {
        let schema = Type::Message(JSON_SCHEMA);
        let (of_schema, of_other) = if alternative == Alternative::Flag { (2, 1) } else { (1, 2) };
        let fields = self.fields(wire.bytes()?)?;
        if let Some((_, wire)) = fields.iter().rfind(|(number, _)| *number == of_schema) {
            return self.value(*wire, schema, Position::Field);
        }
        let mut others = fields.iter().filter(|(number, _)| *number == of_other).map(|(_, wire)| *wire);
        match alternative {
            Alternative::Flag => self.value(others.next_back().unwrap_or(Wire::Number(0)), Type::Flag, Position::Field),
            Alternative::Texts => self.texts(&fields, of_other),
            Alternative::Schemas => {
                self.budget.add(1, 0)?;
                self.nested(|reader| others.map(|wire| reader.value(wire, schema, Position::Element)).collect())
            }
        }
    }

    /// JSON in the first field of a message.
    fn json(&mut self, wire: Wire<'_>) -> Result<Value, ProtobufError> {
        let [json] = self.first(wire.bytes()?)?;
        let json = if json.bytes()?.is_empty() { b"null" } else { json.bytes()? };
        self.budget.read_json(json, self.depth).map_err(|error| match error {
            ReadError::Excess(excess) => excess.into(),
            ReadError::Syntax(_) => ProtobufError::Malformed,
        })
    }

    /// One element of a list, or several numbers that are packed.
    fn elements(&mut self, wire: Wire<'_>, kind: Type) -> Result<Vec<Value>, ProtobufError> {
        let (Type::Int32 | Type::Int64, Wire::Bytes(mut packed)) = (kind, wire) else {
            return Ok(vec![self.value(wire, kind, Position::Element)?]);
        };
        let mut numbers = Vec::new();
        while !packed.is_empty() {
            self.budget.add(1, 0)?;
            numbers.push(decode_varint(&mut packed).map_err(|_| ProtobufError::Malformed)?.cast_signed().into());
        }
        Ok(numbers)
    }

    /// A list of the texts in the fields with this number.
    fn texts(&mut self, fields: &[(u32, Wire<'_>)], number: u32) -> Result<Value, ProtobufError> {
        self.budget.add(1, 0)?;
        let texts = fields.iter().filter(|(own, _)| *own == number);
        texts.map(|(_, text)| self.value(*text, Type::Text, Position::Element)).collect()
    }

    fn value(&mut self, wire: Wire<'_>, kind: Type, position: Position) -> Result<Value, ProtobufError> {
        let value: Value = match kind {
            Type::Text => wire.text()?.into(),
            Type::Bytes => STANDARD.encode(wire.bytes()?).into(),
            Type::Flag => (wire.number()? != 0).into(),
            Type::Int32 | Type::Int64 => wire.number()?.into(),
            Type::Time | Type::MicroTime if wire.bytes()?.is_empty() => Value::Null,
            Type::Time | Type::MicroTime => {
                let [seconds, nanos] = self.first(wire.bytes()?)?;
                let nanos = i32::try_from(nanos.number()?).map_err(|_| ProtobufError::Malformed)?;
                let time = Timestamp::new(seconds.number()?, nanos).map_err(|_| ProtobufError::Malformed)?;
                format!("{time:.6}").into()
            }
            Type::Quantity => {
                let [text] = self.first(wire.bytes()?)?;
                if text.text()?.is_empty() { "0".into() } else { text.text()?.into() }
            }
            Type::IntOrText => {
                let [is_text, number, text] = self.first(wire.bytes()?)?;
                if is_text.number()? == 0 { number.number()?.into() } else { text.text()?.into() }
            }
            Type::Any | Type::Json => return self.json(wire),
            Type::Float => f64::from_le_bytes(wire.bytes()?.try_into().map_err(|_| ProtobufError::Malformed)?).into(),
            Type::Empty => Map::new().into(),
            Type::SchemaOr(alternative) => return self.schema_or(wire, alternative),
            Type::Message(name) => {
                let while_empty = position.map_values(true);
                self.budget.add(while_empty, 0)?;
                let mut object = Map::new();
                self.nested(|reader| reader.message(wire.bytes()?, Message::named(name), &[], &mut object))?;
                self.budget.add(position.map_values(object.is_empty()) - while_empty, 0)?;
                return Ok(object.into());
            }
        };
        self.budget.add_value(&value, position)?;
        Ok(value)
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
        assert_eq!(decode(&[MAGIC, &[0x18, 0].repeat(FIELDS_MAX + 1)].concat()), Err(ProtobufError::TooManyFields));
    }

    fn body(api_version: &str, kind: &str, raw: &[u8]) -> Vec<u8> {
        let type_meta = [field(1, api_version.as_bytes()), field(2, kind.as_bytes())].concat();
        [MAGIC, &field(1, &type_meta), &field(2, raw)].concat()
    }

    /// Has every wrapper, and structs that JSON inlines.
    fn pod() -> Vec<u8> {
        let volume = [field(1, b"v"), field(2, &field(19, &field(1, &field(1, b"c"))))].concat();
        let limit = [field(1, b"memory"), field(2, &field(1, b"1024Mi"))].concat();
        let probe = field(1, &field(3, &field(1, &[8, 0, 16, 80, 26, 0])));
        let container = [field(1, b"a"), field(5, b""), field(8, &field(1, &limit)), field(11, &probe)].concat();
        let groups = [&[32, 1][..], &field(4, &[2, 3])].concat();
        // The numbers are `terminationGracePeriodSeconds` and `hostNetwork`.
        let spec = [field(1, &volume), field(2, &container), vec![32, 0, 88, 0], field(14, &groups)].concat();
        let metadata = [field(8, &[8, 60]), field(17, &field(7, &field(1, b"{}")))].concat();
        body("v1", "Pod", &[field(1, &metadata), field(2, &spec)].concat())
    }

    #[test]
    fn wrappers_are_unwrapped_and_only_meant_zeros_stay() {
        let container = json!({"name": "a", "resources": {"limits": {"memory": "1Gi"}},
            "readinessProbe": {"tcpSocket": {"port": 80}}});
        let expected = json!({"apiVersion": "v1", "kind": "Pod",
            "metadata": {"creationTimestamp": "1970-01-01T00:01:00Z", "managedFields": [{"fieldsV1": {}}]},
            "spec": {"volumes": [{"name": "v", "configMap": {"name": "c"}}], "containers": [container],
                "terminationGracePeriodSeconds": 0, "securityContext": {"supplementalGroups": [1, 2, 3]}}});
        assert_eq!(decode(&pod()), Ok(expected));
        let secret = body("v1", "Secret", &field(2, &[field(1, b"k"), field(2, &[255, 0])].concat()));
        assert_eq!(decode(&secret).unwrap()["data"], json!({"k": "/wA="}));
        assert_eq!(decode(&body("apps/v1", "DeleteOptions", &[8, 0])).unwrap()["gracePeriodSeconds"], 0);
    }

    #[test]
    fn the_depth_of_a_schema_is_limited() {
        let definition = |levels| {
            let schema = (0..levels).fold(Vec::new(), |inner, _| field(28, &inner));
            body("apiextensions.k8s.io/v1", crate::custom::KIND, &field(2, &field(7, &field(4, &field(1, &schema)))))
        };
        let deepest = decode(&definition(94)).unwrap().to_string();
        assert!(crate::size::parse_json(deepest.as_bytes()).is_ok());
        assert_eq!(crate::size::parse_json(format!("[{deepest}]").as_bytes()), Err(Excess::Depth.into()));
        assert_eq!(decode(&definition(95)), Err(Excess::Depth.into()));
    }

    #[test]
    fn a_body_has_as_many_values_as_its_json() {
        // Each container has a `workingDir` that is not set, which is no value.
        let pod = |arguments: usize| {
            let first = field(2, &field(4, b"a").repeat(arguments));
            body("v1", "Pod", &field(2, &[first, field(2, &field(5, b"")).repeat(30_000)].concat()))
        };
        let room = crate::size::VALUES_MAX - crate::size::count(&decode(&pod(1)).unwrap());
        assert!(decode(&pod(1 + room)).is_ok());
        assert_eq!(decode(&pod(2 + room)), Err(Excess::Values.into()));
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
            let mut body = pod();
            damage.into_iter().for_each(|(at, byte)| *at.get_mut(&mut body) = byte);
            let decoded = decode(&body[..body.len() - cut]);
            prop_assert!(decoded.is_err() || decoded.is_ok_and(|object| object["kind"].is_string()));
        }
    }
}
