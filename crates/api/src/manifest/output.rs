//! Writes objects and lists as YAML or JSON.

use serde::Serialize;
use serde::ser::Error as _;

use super::Object;

/// The form in which a list of objects is printed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct List<'a, T> {
    api_version: &'static str,
    kind: &'static str,
    items: &'a [T],
}

impl<'a, T> List<'a, T> {
    const fn new(items: &'a [T]) -> Self {
        Self { api_version: "v1", kind: "List", items }
    }
}

/// Writes an object (or any answer) as YAML.
///
/// # Errors
/// If a value has no form in YAML; objects always have one.
pub fn to_yaml(value: &impl Serialize) -> Result<String, serde_json::Error> {
    let text = serde_saphyr::to_string(value).map_err(serde_json::Error::custom)?;
    if !has_block_that_begins_with_a_tab(&text) {
        return Ok(text);
    }
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    serde_saphyr::to_string_with_options(value, options).map_err(serde_json::Error::custom)
}

/// kubectl takes such a tab for a part of the indentation, and refuses the file.
fn has_block_that_begins_with_a_tab(yaml: &str) -> bool {
    let lines = yaml.lines().filter(|line| !line.is_empty());
    lines.clone().zip(lines.skip(1)).any(|(line, next)| {
        line.trim_end_matches(['+', '-']).ends_with(['|', '>']) && next.trim_start_matches(' ').starts_with('\t')
    })
}

/// Writes an object (or any answer) as JSON, indented as kubectl does.
///
/// # Errors
/// If a value has no form in JSON; objects always have one.
pub fn to_json(value: &impl Serialize) -> Result<String, serde_json::Error> {
    let mut bytes = Vec::new();
    let formatter = serde_json::ser::PrettyFormatter::with_indent(b"    ");
    value.serialize(&mut serde_json::Serializer::with_formatter(&mut bytes, formatter))?;
    bytes.push(b'\n');
    String::from_utf8(bytes).map_err(serde_json::Error::custom)
}

/// Writes several objects as one `List` in YAML.
///
/// # Errors
/// As [`to_yaml`].
pub fn list_to_yaml<T: Serialize>(items: &[T]) -> Result<String, serde_json::Error> {
    to_yaml(&List::new(items))
}

/// Writes several objects as one `List` in JSON.
///
/// # Errors
/// As [`to_json`].
pub fn list_to_json<T: Serialize>(items: &[T]) -> Result<String, serde_json::Error> {
    to_json(&List::new(items))
}

/// Writes a `List` page by page, with the same text as [`list_to_json`] or [`list_to_yaml`] give for all objects at once.
#[derive(Debug)]
pub struct ListWriter {
    is_yaml: bool,
    has_begun: bool,
}

impl ListWriter {
    const JSON_END: &str = "\n    ]\n}\n";

    /// A writer of YAML, or else of JSON.
    #[must_use]
    pub const fn new(is_yaml: bool) -> Self {
        Self { is_yaml, has_begun: false }
    }

    /// The text for the next objects.
    ///
    /// # Errors
    /// As [`to_json`].
    pub fn page<T: Serialize>(&mut self, items: &[T]) -> Result<String, serde_json::Error> {
        if items.is_empty() {
            return Ok(String::new());
        }
        let whole = self.whole(items)?;
        let (before_items, separator, end) =
            if self.is_yaml { ("items:\n", "", "") } else { ("[", ",", Self::JSON_END) };
        let text = whole.strip_suffix(end).unwrap_or(&whole);
        Ok(match text.split_once(before_items).filter(|_| std::mem::replace(&mut self.has_begun, true)) {
            Some((_, items)) => format!("{separator}{items}"),
            None => text.to_owned(),
        })
    }

    /// The text after the last object.
    ///
    /// # Errors
    /// As [`to_json`].
    pub fn end(self) -> Result<String, serde_json::Error> {
        match (self.has_begun, self.is_yaml) {
            (false, _) => self.whole::<Object>(&[]),
            (true, true) => Ok(String::new()),
            (true, false) => Ok(Self::JSON_END.to_owned()),
        }
    }

    fn whole<T: Serialize>(&self, items: &[T]) -> Result<String, serde_json::Error> {
        if self.is_yaml { list_to_yaml(items) } else { list_to_json(items) }
    }
}
