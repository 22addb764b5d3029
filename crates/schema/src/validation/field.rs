//! A value with its path, and the report that collects the faults of such values.

use super::Cause;
use super::syntax::Syntax;
use crate::normalize::NAME_SHOWN_MAX;
use serde_json::Value;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::RangeInclusive;
use std::rc::Rc;

const CAUSES_MAX: usize = 100;
/// How many characters of a value a message quotes.
const QUOTED_MAX: usize = 80;

#[derive(Default)]
pub(super) struct Report {
    causes: RefCell<Vec<Cause>>,
    /// How often each fault may still occur without being reported, by fingerprint.
    excused: RefCell<BTreeMap<u64, usize>>,
    is_excusing: Cell<bool>,
    /// During a trial, whether it has found a fault.
    trial: Cell<Option<bool>>,
}

impl Report {
    /// Runs checks without reporting their faults. Each of those faults excuses one equal fault that is found later.
    pub(super) fn excuse(&self, checks: impl FnOnce()) {
        self.is_excusing.set(true);
        checks();
        self.is_excusing.set(false);
    }

    pub(super) fn into_causes(self) -> Vec<Cause> {
        self.causes.into_inner()
    }

    /// Runs checks without reporting their faults. Returns whether they found none.
    pub(super) fn passes(&self, checks: impl FnOnce()) -> bool {
        let outer = self.trial.replace(Some(false));
        checks();
        self.trial.replace(outer) == Some(false)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.causes.borrow().is_empty()
    }

    /// Whether further faults would change nothing.
    pub(super) fn is_settled(&self) -> bool {
        self.trial.get().unwrap_or_else(|| self.causes.borrow().len() == CAUSES_MAX && !self.is_excusing.get())
    }

    fn add(&self, fingerprint: impl FnOnce() -> u64, cause: impl FnOnce() -> Cause) {
        self.trial.set(self.trial.get().map(|_| true));
        if self.is_settled() {
            return;
        }
        let mut excused = self.excused.borrow_mut();
        let mut causes = self.causes.borrow_mut();
        if self.is_excusing.get() {
            *excused.entry(fingerprint()).or_default() += 1;
        } else if !excused.is_empty()
            && let Some(count) = excused.get_mut(&fingerprint()).filter(|count| **count > 0)
        {
            *count -= 1;
        } else {
            causes.push(cause());
        }
    }
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Field(&'a str),
    Key(&'a str),
    Index(usize),
}

/// The steps to a field, which become text only for a fault. Paths share their beginnings, so a step costs the same at any depth.
#[derive(Clone, Default)]
struct Path<'a> {
    outer: Option<Rc<Self>>,
    last: Option<Step<'a>>,
}

impl Path<'_> {
    /// The same steps, in the form that further steps can share.
    fn shared(&self) -> Option<Rc<Self>> {
        if self.last.is_some() { Some(Rc::new(self.clone())) } else { self.outer.clone() }
    }
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(outer) = &self.outer {
            write!(formatter, "{outer}")?;
        }
        let dot = if self.outer.is_some() { "." } else { "" };
        match self.last {
            Some(Step::Field(name)) => write!(formatter, "{dot}{}", cut(name, NAME_SHOWN_MAX)),
            Some(Step::Key(key)) => write!(formatter, "[{}]", cut(key, NAME_SHOWN_MAX)),
            Some(Step::Index(index)) => write!(formatter, "[{index}]"),
            None => Ok(()),
        }
    }
}

/// A field of an object. The value of an absent field is null, and passes every check but [`Field::require`].
#[derive(Clone)]
pub(crate) struct Field<'a> {
    pub(super) value: &'a Value,
    path: Path<'a>,
    pub(super) report: &'a Report,
}

/// Navigation.
impl<'a> Field<'a> {
    pub(super) fn root(value: &'a Value, report: &'a Report) -> Self {
        Self { value, path: Path::default(), report }
    }

    pub(crate) fn at(&self, name: &'a str) -> Self {
        self.child(Step::Field(name), &self.value[name])
    }

    pub(super) fn key(&self, key: &'a str) -> Self {
        self.child(Step::Key(key), &self.value[key])
    }

    /// Only a map or a list is likely to have children, so no other field allocates its path.
    fn child(&self, step: Step<'a>, value: &'a Value) -> Self {
        let path = Path { outer: self.path.shared(), last: Some(step) };
        let path = if value.is_object() || value.is_array() { Path { outer: path.shared(), last: None } } else { path };
        Self { value, path, report: self.report }
    }

    /// The same path with another value. Kubernetes reports some faults at a path other than the value's own.
    pub(super) fn with<'b>(&self, value: &'b Value) -> Field<'b>
    where
        'a: 'b,
    {
        Field { value, path: self.path.clone(), report: self.report }
    }

    /// The same value, with its fields reported as if they were at the top of the object.
    pub(super) fn without_path(&self) -> Self {
        Self::root(self.value, self.report)
    }

    /// The field `name`, reported as `shown`.
    pub(super) fn renamed(&self, name: &str, shown: &'a str) -> Self {
        self.at(shown).with(&self.value[name])
    }

    /// The same path without a value. A fault of a struct that is reported here stays excused while its other fields change.
    pub(super) fn without_value(&self) -> Self {
        self.with(&Value::Null)
    }

    /// The field `name`, if it is set.
    pub(super) fn get(&self, name: &'a str) -> Option<Self> {
        self.has(name).then(|| self.at(name))
    }

    /// The elements of this list, each reported at the path of the list.
    pub(super) fn items_without_index(&self) -> impl Iterator<Item = Field<'a>> + use<'a> {
        let list = self.clone();
        self.elements().map(move |value| list.with(value))
    }

    pub(super) fn items(&self) -> impl Iterator<Item = Field<'a>> + use<'a> {
        let list = self.clone();
        self.elements().enumerate().map(move |(index, value)| list.child(Step::Index(index), value))
    }

    pub(super) fn elements(&self) -> impl Iterator<Item = &'a Value> + use<'a> {
        self.value.as_array().into_iter().flatten()
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (&'a str, &'a Value)> + use<'a> {
        self.value.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
    }

    pub(super) fn is_root(&self) -> bool {
        self.path.outer.is_none() && self.path.last.is_none()
    }

    pub(super) fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    pub(super) fn has(&self, name: &str) -> bool {
        !self.value[name].is_null()
    }

    pub(super) fn text(&self) -> &'a str {
        self.value.as_str().unwrap_or_default()
    }

    /// The value as a whole number, or zero.
    pub(super) fn number(&self) -> i64 {
        self.value.as_i64().unwrap_or_default()
    }

    pub(super) fn count(&self) -> usize {
        self.value.as_array().map_or(0, Vec::len)
    }
}

/// Faults.
impl Field<'_> {
    fn fault(&self, reason: &'static str, detail: &str, heading: impl FnOnce() -> String) {
        // Indexes are left out, so that a value that only moves within its list has the same fault.
        let fingerprint = || {
            let mut hasher = DefaultHasher::new();
            for part in self.path.to_string().split(['[', ']']).filter(|part| part.parse::<usize>().is_err()) {
                part.hash(&mut hasher);
            }
            (reason, detail, self.value).hash(&mut hasher);
            hasher.finish()
        };
        self.report.add(fingerprint, || {
            let message = if detail.is_empty() { heading() } else { format!("{}: {detail}", heading()) };
            Cause { reason, field: self.path.to_string(), message }
        });
    }

    fn quoted(&self) -> String {
        match self.value {
            Value::Null => "\"\"".to_owned(),
            Value::String(text) => format!("{:?}", cut(text, QUOTED_MAX)),
            other => {
                // Writing fails when the buffer is full, so a large value takes no longer than a small one.
                let mut buffer = [0; 4 * (QUOTED_MAX + 1)];
                let mut room = &mut buffer[..];
                let left = serde_json::to_writer(&mut room, other).map_or(0, |()| room.len());
                cut(&String::from_utf8_lossy(&buffer[..buffer.len() - left]), QUOTED_MAX)
            }
        }
    }

    pub(super) fn invalid(&self, detail: &str) {
        self.fault("FieldValueInvalid", detail, || format!("Invalid value: {}", self.quoted()));
    }

    /// Like [`Field::invalid`], without quoting the value.
    pub(super) fn invalid_secret(&self, detail: &str) {
        self.fault("FieldValueInvalid", detail, || "Invalid value".to_owned());
    }

    pub(super) fn missing(&self, detail: &str) {
        self.with(&Value::Null).fault("FieldValueRequired", detail, || "Required value".to_owned());
    }

    pub(super) fn forbidden(&self, detail: &str) {
        self.fault("FieldValueForbidden", detail, || "Forbidden".to_owned());
    }

    pub(super) fn too_long(&self, detail: &str) {
        self.fault("FieldValueTooLong", detail, || "Too long".to_owned());
    }

    pub(super) fn too_many(&self, most: usize) {
        self.fault("FieldValueTooMany", &format!("must have at most {most} items"), || "Too many".to_owned());
    }

    pub(super) fn wrong_type(&self, expected: &str) {
        let detail = format!("must be of type {expected}");
        self.fault("FieldValueTypeInvalid", &detail, || format!("Invalid value: {}", self.quoted()));
    }

    pub(super) fn duplicate(&self) {
        self.fault("FieldValueDuplicate", "", || format!("Duplicate value: {}", self.quoted()));
    }

    pub(super) fn not_found(&self) {
        self.fault("FieldValueNotFound", "", || format!("Not found: {}", self.quoted()));
    }

    pub(super) fn unsupported(&self, supported: &[&str]) {
        let detail = format!("supported values: \"{}\"", supported.join("\", \""));
        self.fault("FieldValueNotSupported", &detail, || format!("Unsupported value: {}", self.quoted()));
    }
}

/// Common rules.
impl Field<'_> {
    /// Reports an absent or empty value. Returns the field if it has a value, for further checks.
    pub(super) fn require(&self) -> Option<&Self> {
        if self.is_set() && self.value != "" {
            return Some(self);
        }
        self.missing("");
        None
    }

    pub(super) fn forbid(&self, detail: &str) {
        if self.is_set() {
            self.forbidden(detail);
        }
    }

    pub(super) fn one_of(&self, supported: &[&str]) {
        if self.is_set() && !supported.contains(&self.text()) {
            self.unsupported(supported);
        }
    }

    pub(super) fn require_one_of(&self, supported: &[&str]) {
        if self.require().is_some() {
            self.one_of(supported);
        }
    }

    pub(super) fn is(&self, syntax: Syntax) {
        if self.is_set() {
            self.is_even_if_absent(syntax);
        }
    }

    /// Checks an absent value as the empty string.
    pub(super) fn is_even_if_absent(&self, syntax: Syntax) {
        if !(syntax.accepts)(self.text()) {
            self.invalid(syntax.rule);
        }
    }

    pub(super) fn require_as(&self, syntax: Syntax) {
        if self.require().is_some() {
            self.is(syntax);
        }
    }

    /// Checks a key of this map, and reports it at the map's path.
    pub(super) fn key_is(&self, key: &str, syntax: Syntax) {
        if !(syntax.accepts)(key) {
            self.with(&key.into()).invalid(syntax.rule);
        }
    }

    pub(super) fn at_most_bytes(&self, most: usize) {
        if self.text().len() > most {
            self.invalid(&format!("must have at most {most} bytes"));
        }
    }

    pub(super) fn at_least(&self, least: i64) {
        if self.is_set() && self.number() < least {
            self.invalid(&format!("must be at least {least}"));
        }
    }

    pub(super) fn within(&self, range: RangeInclusive<i64>) {
        if self.is_set() {
            self.within_even_if_absent(range);
        }
    }

    /// Checks an absent value as zero.
    pub(super) fn within_even_if_absent(&self, range: RangeInclusive<i64>) {
        if !range.contains(&self.number()) {
            let detail = format!("must be from {} to {}", range.start(), range.end());
            self.with(&self.number().into()).invalid(&detail);
        }
    }

    /// Reports each element of this list whose field `name` repeats that of an earlier one.
    pub(super) fn unique_by(&self, name: &str) {
        let mut seen = BTreeSet::new();
        for field in self.items().map(|item| item.at(name)) {
            if !field.text().is_empty() && !seen.insert(field.text()) {
                field.duplicate();
            }
        }
    }

    /// Reports each string of this list that repeats an earlier one.
    pub(super) fn unique(&self) {
        let mut seen = BTreeSet::new();
        self.items().filter(|item| !seen.insert(item.text())).for_each(|item| item.duplicate());
    }

    /// Requires exactly one of the fields `names`.
    pub(super) fn exactly_one<'n>(&self, names: impl IntoIterator<Item = &'n str>, noun: &str) {
        let mut present = names.into_iter().filter(|name| self.has(name));
        if present.next().is_none() {
            self.missing(&format!("needs one {noun}"));
        }
        present.for_each(|name| self.at(name).forbidden(&format!("only one {noun} is allowed")));
    }
}

fn cut(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
