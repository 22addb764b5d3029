//! Bodies that are small on the wire, and large in memory.

use super::{TEXT, VALUES};
use serde_json::Value;

pub(super) const JSON: &str = "application/json";
pub(super) const MERGE: &str = "application/merge-patch+json";
pub(super) const STRATEGIC: &str = "application/strategic-merge-patch+json";
pub(super) const OPERATIONS: &str = "application/json-patch+json";
pub(super) const APPLY: &str = "application/apply-patch+yaml";
/// Nearly as many bytes as a body may have.
const BYTES: usize = 3_000_000;
const LEVELS: &str = "more than 100 levels";

#[derive(Clone, Copy, Debug)]
pub(super) enum Encoding {
    Json,
    Yaml,
    Protobuf,
}

impl Encoding {
    pub(super) fn media_type(self) -> &'static str {
        match self {
            Self::Json => JSON,
            Self::Yaml => "application/yaml",
            Self::Protobuf => "application/vnd.kubernetes.protobuf",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    /// Maps within maps.
    Deep,
    /// A long list of empty maps.
    Wide,
    /// A long list of maps that are nested just within the limit.
    DeepAndWide,
    /// Many small values under one name.
    Repeated,
    /// A map with many fields.
    ManyFields,
}

pub(super) const SHAPES: [Shape; 5] =
    [Shape::Deep, Shape::Wide, Shape::DeepAndWide, Shape::Repeated, Shape::ManyFields];

impl Shape {
    /// A body, and the limit that it exceeds.
    pub(super) fn body(self, encoding: Encoding) -> (Vec<u8>, &'static str) {
        let body = match encoding {
            Encoding::Json => format!(r#"{{"spec": {}}}"#, self.text()).into(),
            Encoding::Yaml => format!("spec: {}", self.text()).into(),
            Encoding::Protobuf => self.protobuf(),
        };
        let limit = match (self, encoding) {
            (Self::Deep, _) => LEVELS,
            (Self::Repeated, Encoding::Protobuf) => "more than 500000 fields",
            _ => VALUES,
        };
        (body, limit)
    }

    /// JSON, which is also YAML.
    pub(super) fn text(self) -> String {
        let many = |element: &str| format!("[{}0]", format!("{element},").repeat(BYTES / (element.len() + 1)));
        match self {
            Self::Deep => chain(BYTES / 6),
            Self::Wide => many("{}"),
            Self::DeepAndWide => many(&chain(90)),
            Self::Repeated => many("0"),
            Self::ManyFields => map(200_000, |_| 0.into()).to_string(),
        }
    }

    fn protobuf(self) -> Vec<u8> {
        let pod = |spec: &[u8]| envelope("v1", "Pod", &field(2, spec));
        match self {
            Self::Deep => {
                // The field `not` of a schema.
                let schema = (0..5_000).fold(Vec::new(), |inner, _| field(28, &inner));
                let spec = field(7, &field(4, &field(1, &schema)));
                envelope("apiextensions.k8s.io/v1", "CustomResourceDefinition", &field(2, &spec))
            }
            Self::Wide => pod(&field(2, b"").repeat(400_000)),
            // The JSON of `metadata.managedFields`.
            Self::DeepAndWide => {
                envelope("v1", "Pod", &field(1, &field(17, &field(7, &field(1, self.text().as_bytes())))))
            }
            Self::Repeated => pod(&field(3, b"").repeat(BYTES / 2)),
            Self::ManyFields => {
                let entry = |number: usize| field(7, &field(1, number.to_string().as_bytes()));
                pod(&(0..200_000).flat_map(entry).collect::<Vec<_>>())
            }
        }
    }
}

/// The name of a body, the function that makes it, and the limit that it exceeds.
type Named = (&'static str, fn() -> String, &'static str);

pub(super) const ALIASED: [Named; 8] = [
    ("aliases in many documents", || format!("---\n{}", book()).repeat(30), "expected one value, not 30"),
    ("a list as a key", || format!("? [{}]\n: 1", "{a: b},".repeat(400_000)), VALUES),
    ("aliases of a text", book, TEXT),
    ("aliases of maps", || format!("a: &a {}\nb: [{}]", chain(25), "*a,".repeat(40_000)), VALUES),
    ("aliases of aliases", laughs, VALUES),
    (
        "merges of an alias",
        || format!("a: &a {}\nb: [{}]", map(1_000, |_| 0.into()), "{<<: *a},".repeat(9_000)),
        VALUES,
    ),
    (
        "merges within merges",
        || format!("a: {}{}{}", "{<<: ".repeat(25), map(70_000, |_| 0.into()), "}".repeat(25)),
        VALUES,
    ),
    (
        "anchors within anchors",
        || format!("a: {}{}{}", "&a [".repeat(90), "0,".repeat(99_000), "]".repeat(90)),
        "repeat too much text",
    ),
];

fn book() -> String {
    format!(
        "line: &line {}\npage: &page [{}]\nbook: [{}]\n",
        "x".repeat(1_000),
        "*line,".repeat(100),
        "*page,".repeat(150)
    )
}

fn laughs() -> String {
    let line = |level: usize| format!("a{level}: &a{level} [{}]\n", format!("*a{},", level - 1).repeat(10));
    "a0: &a0 x\n".to_owned() + &(1..12).map(line).collect::<String>()
}

/// Maps with one field each, within each other. No values take more memory.
pub(super) fn chain(levels: usize) -> String {
    format!("{}0{}", r#"{"a":"#.repeat(levels), "}".repeat(levels))
}

pub(super) fn list(count: usize, element: impl Fn(usize) -> Value) -> Value {
    (0..count).map(element).collect()
}

pub(super) fn map(count: usize, value: impl Fn(usize) -> Value) -> Value {
    (0..count).map(|number| (format!("k{number}"), value(number))).collect()
}

/// A field of protobuf with a length.
pub(super) fn field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::bytes::encode(number, &content.to_vec(), &mut bytes);
    bytes
}

fn envelope(api_version: &str, kind: &str, object: &[u8]) -> Vec<u8> {
    let type_meta = [field(1, api_version.as_bytes()), field(2, kind.as_bytes())].concat();
    [b"k8s\0", &field(1, &type_meta)[..], &field(2, object)].concat()
}
