//! Errors of fields: the path of a field in an object, and the rule that it breaks.

use domain::id::Name;
use domain::spec::Labels;
use messages::limits::{ANNOTATION_BYTES_MAX, LABEL_BYTES_MAX};
use messages::object::LAST_APPLIED;
use schema::size::parse_json;
use std::collections::BTreeMap;
use std::fmt::{self, Display};

use crate::name::{NameError, check_annotation_key, check_label_key, check_label_value};

/// The maximum size of the fields without effect in a specification, and the most parts in the path of one.
const KEPT_BYTES_MAX: usize = 64 << 10;
const KEPT_DEPTH_MAX: usize = 8;

/// A time without an end. Programs write the highest number of seconds for it.
const FOR_EVER_MS: u64 = u64::MAX;

/// A field that breaks a rule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {rule}")]
pub struct FieldError {
    /// Where, as Kubernetes writes it: `spec.template.spec.containers[0].name`.
    pub path: String,
    /// The rule that the field breaks.
    pub rule: String,
}

/// A place in an object; becomes text only when something is wrong there.
#[derive(Clone, Copy, Debug)]
pub(super) struct At<'a> {
    parent: Option<&'a At<'a>>,
    name: &'a str,
    index: Option<usize>,
}

impl<'a> At<'a> {
    /// A field of the object itself.
    pub(super) const fn root(name: &'a str) -> Self {
        Self { parent: None, name, index: None }
    }

    /// The path of a field of the object at this path.
    pub(super) const fn to(&'a self, name: &'a str) -> Self {
        Self { parent: Some(self), name, index: None }
    }

    /// The path of an element of a list in the object at this path.
    pub(super) const fn item(&'a self, name: &'a str, index: usize) -> Self {
        Self { parent: Some(self), name, index: Some(index) }
    }

    /// That a rule is broken here.
    pub(super) fn refuse(&self, rule: impl Display) -> FieldError {
        FieldError { path: self.to_string(), rule: rule.to_string() }
    }

    /// A part that must be there.
    pub(super) fn required<T>(&self, part: Option<T>) -> Result<T, FieldError> {
        part.ok_or_else(|| self.refuse("is required"))
    }

    /// Refuses a list of more entries than `max`, before any of them is read.
    pub(super) fn at_most(&self, max: usize, len: usize) -> Result<(), FieldError> {
        if len <= max { Ok(()) } else { Err(self.refuse(format_args!("may have {max} entries, and has {len}"))) }
    }

    /// A text that must be there.
    pub(super) fn not_empty<'t>(&self, text: &'t str) -> Result<&'t str, FieldError> {
        if text.is_empty() { Err(self.refuse("is required")) } else { Ok(text) }
    }

    /// A name by its rule.
    pub(super) fn name(
        &self,
        name: &str,
        check: impl FnOnce(&str) -> Result<(), NameError>,
    ) -> Result<Name, FieldError> {
        self.not_empty(name)?;
        check(name).map_err(|error| self.refuse(error))?;
        Ok(name.into())
    }

    /// A number that must not be negative.
    pub(super) fn count(&self, number: i32) -> Result<u32, FieldError> {
        u32::try_from(number).map_err(|_| self.refuse(format_args!("must not be negative, and is {number}")))
    }

    /// Seconds that must not be negative, as milliseconds; [`FOR_EVER_MS`] if they are too many for these.
    pub(super) fn seconds(&self, seconds: i64) -> Result<u64, FieldError> {
        let seconds =
            u64::try_from(seconds).map_err(|_| self.refuse(format_args!("must not be negative, and is {seconds}")))?;
        Ok(if seconds < FOR_EVER_MS / 1000 { 1000 * seconds } else { FOR_EVER_MS })
    }

    /// The number of a port.
    pub(super) fn port(&self, number: i32) -> Result<u32, FieldError> {
        match u32::try_from(number) {
            Ok(port @ 1..=65_535) => Ok(port),
            _ => Err(self.refuse(format_args!("must be 1 to 65535, and is {number}"))),
        }
    }

    /// Parses one of a few words. An empty text stands for the first one.
    pub(super) fn word<T: Copy>(&self, word: &str, known: &[(&str, T)]) -> Result<T, FieldError> {
        if word.is_empty()
            && let Some((_, first)) = known.first()
        {
            return Ok(*first);
        }
        if let Some((_, value)) = known.iter().find(|(text, _)| *text == word) {
            return Ok(*value);
        }
        let words: Vec<_> = known.iter().map(|(text, _)| format!("{text:?}")).collect();
        Err(self.refuse(format_args!("must be {}, and is {word:?}", words.join(" or "))))
    }

    /// The protocol of a port.
    pub(super) fn protocol(&self, protocol: &str) -> Result<Name, FieldError> {
        self.word(protocol, &[("TCP", "TCP"), ("UDP", "UDP")]).map(Name::from)
    }

    pub(super) fn labels(&self, wire: &BTreeMap<String, String>) -> Result<Labels, FieldError> {
        self.within(LABEL_BYTES_MAX, wire.iter())?;
        self.pairs(wire, |key, value| check_label_key(key).and_then(|()| check_label_value(value)))
    }

    /// Keys as in labels but in any case, and values of any kind.
    pub(super) fn annotations(&self, wire: &BTreeMap<String, String>) -> Result<Labels, FieldError> {
        self.within(ANNOTATION_BYTES_MAX, wire.iter().filter(|(key, _)| *key != LAST_APPLIED))?;
        self.pairs(wire, |key, _| check_annotation_key(key))
    }

    /// Refuses keys and values of more than `max` bytes together.
    pub(super) fn within<'t>(
        &self,
        max: usize,
        pairs: impl Iterator<Item = (&'t String, &'t String)>,
    ) -> Result<(), FieldError> {
        match pairs.map(|(key, value)| key.len() + value.len()).sum::<usize>() {
            bytes if bytes <= max => Ok(()),
            bytes => Err(self.refuse(format_args!("may have {max} bytes in all, and has {bytes}"))),
        }
    }

    /// Fields without effect. Only their names and their syntax are checked.
    pub(super) fn kept(&self, wire: &BTreeMap<String, String>) -> Result<Labels, FieldError> {
        let at = self.to("keptFields");
        at.within(KEPT_BYTES_MAX, wire.iter())?;
        let field = |(path, json): (&String, &String)| {
            let parts: Vec<&str> = path.split('/').collect();
            let is_kept = path == crate::kept::GROUP_POLICY_PATH
                || parts.last().is_some_and(|last| crate::manifest::kept_field_names().any(|name| name == *last));
            if KEPT_DEPTH_MAX < parts.len() || !is_kept {
                return Err(at.refuse(format_args!("{} is no field without effect", crate::text::quoted(path))));
            }
            let value = parse_json(json.as_bytes()).map_err(|error| at.refuse(format_args!("{path} {error}")))?;
            Ok((path.as_str().into(), value.to_string().into()))
        };
        wire.iter().map(field).collect()
    }

    fn pairs(
        &self,
        wire: &BTreeMap<String, String>,
        check: impl Fn(&str, &str) -> Result<(), NameError>,
    ) -> Result<Labels, FieldError> {
        let pair = |(key, value): (&String, &String)| {
            check(key, value).map_err(|error| self.refuse(error))?;
            Ok((key.as_str().into(), value.as_str().into()))
        };
        wire.iter().map(pair).collect()
    }
}

impl Display for At<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(parent) = self.parent {
            write!(f, "{parent}.")?;
        }
        f.write_str(self.name)?;
        self.index.map_or(Ok(()), |index| write!(f, "[{index}]"))
    }
}

/// Milliseconds as the seconds that [`At::seconds`] reads as the same time.
pub(super) fn seconds_to_wire(ms: u64) -> i64 {
    if ms == FOR_EVER_MS { i64::MAX } else { i64::try_from(ms / 1000).unwrap_or(i64::MAX) }
}

/// How long something may take, as the end of a sentence.
pub(super) fn time_limit(ms: u64) -> String {
    if ms == FOR_EVER_MS { "and has unlimited time for that".to_owned() } else { format!("within {} s", ms / 1000) }
}

/// Labels as they are written.
pub(super) fn labels_to_wire(labels: &Labels) -> BTreeMap<String, String> {
    labels.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
}
