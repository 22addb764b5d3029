//! The file of `--config`: a map in YAML from long names of flags to their values. Values are read as text, so that an id such as
//! `0123` or `1e5` stays as it is written.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::path::Path;

use api::manifest::settings;
use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::Value;
use serde_saphyr::Spanned;
use serde_saphyr::options::{DuplicateKeyPolicy, NonFiniteFloatPolicy};

use super::{CONFIG, Options};

/// The maximum size of the file.
const FILE_MEBIBYTES_MAX: u64 = 1;
const EXPECTED: &str = "lines of the form `option: value`";

/// Adds the settings and the mistakes of a file.
pub(super) fn read(path: &Path, options: &mut Options) {
    let text = match File::open(path).and_then(|file| settings::read_text(file, FILE_MEBIBYTES_MAX)) {
        Ok(text) => text,
        Err(error) => return options.mistakes.push(format!("cannot read options from {}: {error}", path.display())),
    };
    if let Err(error) = parse(path, &text, options) {
        let line = error.location().map_or(1, |location| location.line());
        let (line, cause) = settings::explain(&text, &error).unwrap_or_else(|| (line, error.to_string()));
        options.mistakes.push(format!("{}:{line}: expected {EXPECTED}: {cause}", path.display()));
        // The error about a broken file belongs in the log, too, so its format is needed without a parser.
        if text.lines().filter_map(|line| line.strip_prefix("log-format:")).any(is_json) {
            let place = path.display().to_string();
            options.add("log-format", place.clone(), vec![(place, "json".into())]);
        }
    }
}

fn is_json(value: &str) -> bool {
    value.trim_start_matches([' ', '"', '\'']).starts_with("json")
}

/// Reads the text twice: first for the shape of each value, then for its exact text.
fn parse(path: &Path, text: &str, options: &mut Options) -> Result<(), Box<serde_saphyr::Error>> {
    let rules = || {
        serde_saphyr::options! {
            with_snippet: false,
            duplicate_keys: DuplicateKeyPolicy::PassThrough,
            non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        }
    };
    let Some(Shapes(shapes)) = serde_saphyr::from_str_with_options(text, rules())? else { return Ok(()) };
    let entries = Entries { path, shapes, options };
    Ok(serde_saphyr::with_deserializer_from_str_with_options(text, rules(), |yaml| yaml.deserialize_map(entries))?)
}

/// The values of the map in their order, with the types that YAML gives them.
struct Shapes(Vec<Value>);

impl<'de> Deserialize<'de> for Shapes {
    fn deserialize<D: Deserializer<'de>>(yaml: D) -> Result<Self, D::Error> {
        yaml.deserialize_map(Self(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Shapes {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(EXPECTED)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((IgnoredAny, value)) = map.next_entry()? {
            self.0.push(value);
        }
        Ok(self)
    }
}

struct Entries<'a> {
    path: &'a Path,
    shapes: Vec<Value>,
    options: &'a mut Options,
}

impl<'de> Visitor<'de> for Entries<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(EXPECTED)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let place = |text: &Spanned<String>| format!("{}:{}", self.path.display(), text.referenced.line());
        let (mut seen, mut shapes) = (BTreeSet::new(), self.shapes.into_iter());
        while let Some(key) = map.next_key::<Spanned<String>>()? {
            let (name, shape) = (&key.value, shapes.next().unwrap_or_default());
            let repeated = (!seen.insert(name.clone())).then(|| format!("{name} is given twice"));
            if let Some(reason) = refusal(self.options, name, &shape).or(repeated) {
                self.options.mistakes.push(format!("{}: {reason}", place(&key)));
                map.next_value::<IgnoredAny>()?;
                continue;
            }
            let mut values: Vec<Spanned<String>> =
                if shape.is_array() { map.next_value()? } else { vec![map.next_value()?] };
            // YAML has several spellings for true and false.
            if shape.is_boolean() && !self.options.flags[name].get_action().takes_values() {
                values[0].value = shape.to_string();
            }
            let values = values.into_iter().map(|text| (place(&text), text.value.into())).collect();
            self.options.add(name, place(&key), values);
        }
        Ok(())
    }
}

/// Why an entry with this name and a value of this shape is refused.
fn refusal(options: &Options, name: &str, shape: &Value) -> Option<String> {
    if !options.flags.contains_key(name) {
        let similar = options.similar(name).map(|name| format!("; did you mean {name}?")).unwrap_or_default();
        return Some(format!("unknown option {name:?} of holdfast {}{similar}", options.verb));
    }
    let is_single = |value: &Value| !matches!(value, Value::Null | Value::Array(_) | Value::Object(_));
    match shape {
        _ if name == CONFIG => Some("a file of options cannot name another one".to_owned()),
        _ if is_single(shape) => None,
        Value::Null => Some(format!("{name} has no value")),
        _ if !options.is_repeatable(name) => Some(format!("{name} takes a single value")),
        Value::Array(items) if items.iter().all(is_single) => None,
        _ => Some(format!("{name} takes a list of values, each written as on the command line")),
    }
}
