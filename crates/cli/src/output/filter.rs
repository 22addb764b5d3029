//! `--field-selector` and `--sort-by`: selects and sorts fetched objects by the values of their fields.

use std::cmp::Ordering;
use std::str::FromStr;

use api::manifest::{self, KINDS};
use api::quantity::parse_bytes;
use console::error::CliError;
use serde::Serialize;
use serde_json::{Value, json};

use crate::output::jsonpath::{Path, text_of};

/// How many names a field can have. No object is nested as deeply.
const FIELD_DEPTH_MAX: usize = 32;

/// Conditions on fields, which must all be met: `status.phase=Running,spec.nodeName!=n1`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FieldSelector(Vec<Term>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Term {
    /// The path of the field, such as `status`, `phase`.
    field: Vec<String>,
    value: String,
    is_wanted: bool,
}

impl FromStr for FieldSelector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let term = |text: &str| {
            let (field, value) =
                text.split_once('=').ok_or_else(|| format!("invalid condition {text:?}: expected FIELD=VALUE"))?;
            let is_wanted = !field.ends_with('!');
            let field: Vec<String> =
                field.trim_end_matches('!').trim().trim_start_matches('.').split('.').map(str::to_owned).collect();
            if FIELD_DEPTH_MAX < field.len() {
                return Err(format!("invalid condition: a field can have at most {FIELD_DEPTH_MAX} names"));
            }
            let value = value.strip_prefix('=').unwrap_or(value).trim().to_owned();
            Ok::<_, String>(Term { field, value, is_wanted })
        };
        text.split(',').map(str::trim).filter(|text| !text.is_empty()).map(term).collect::<Result<_, _>>().map(Self)
    }
}

impl FieldSelector {
    /// Refuses fields that this kind does not have: a misspelled field would select all objects, or none.
    pub(crate) fn check(&self, kind: &str) -> Result<(), CliError> {
        let Some(known) = KINDS.iter().find(|known| known.kind == kind) else { return Ok(()) };
        for term in &self.0 {
            // A manifest with only this field, which is empty, has no other mistake.
            let mut object = term.field.iter().rev().fold(Value::Null, |inner, name| json!({ name: inner }));
            object["apiVersion"] = known.api_version.into();
            object["kind"] = known.kind.into();
            if let Err(errors) = manifest::parse_json(&object) {
                let why = errors.first().map_or("", |error| &error.message);
                return Err(CliError::usage(format!("--field-selector: {}: {why}", term.field.join("."))));
            }
        }
        Ok(())
    }

    /// Whether an object meets all conditions. A missing field has its default value: empty, false or 0.
    pub(crate) fn selects(&self, object: &impl Serialize) -> Result<bool, CliError> {
        if self.0.is_empty() {
            return Ok(true);
        }
        let object = serde_json::to_value(object)?;
        let has = |term: &Term| match term.field.iter().try_fold(&object, |inner, name| inner.get(name)) {
            Some(found) => text_of(found) == term.value,
            None => matches!(term.value.as_str(), "" | "false" | "0"),
        };
        Ok(self.0.iter().all(|term| has(term) == term.is_wanted))
    }
}

/// Sorts the objects of each list by the value at a path. Objects without a value come first, and equal ones keep their
/// order.
pub(crate) fn sort<T: Serialize>(lists: Vec<&mut Vec<T>>, path: &Path) -> Result<(), CliError> {
    let key = |object: T| {
        let key = path.values(&serde_json::to_value(&object)?).first().map(|&value| value.clone());
        Ok::<_, CliError>((key, object))
    };
    let mut keyed = Vec::new();
    for list in lists {
        let with_keys = list.drain(..).map(key).collect::<Result<Vec<_>, _>>()?;
        keyed.push((list, with_keys));
    }
    let keys = || keyed.iter().flat_map(|(_, objects)| objects).filter_map(|(key, _)| key.as_ref());
    if keyed.iter().any(|(_, objects)| !objects.is_empty()) && keys().next().is_none() {
        return Err(CliError::usage("--sort-by: no object has this field"));
    }
    let order = Order::of(keys());
    for (list, mut objects) in keyed {
        objects.sort_by(|(a, _), (b, _)| order.compare(a.as_ref(), b.as_ref()));
        list.extend(objects.into_iter().map(|(_, object)| object));
    }
    Ok(())
}

/// How values are compared. All values of a column must be compared in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    Numbers,
    /// Quantities: 512Mi before 10Gi.
    Amounts,
    /// Texts with numbers in them: web-2 before web-10.
    Texts,
}

impl Order {
    fn of<'a>(mut values: impl Iterator<Item = &'a Value> + Clone) -> Self {
        let amount = |value: &Value| value.as_str().is_some_and(|text| parse_bytes(text).is_ok());
        let has_unit =
            |value: &Value| value.as_str().is_some_and(|text| text.ends_with(|char: char| char.is_alphabetic()));
        if values.clone().all(Value::is_number) {
            Self::Numbers
        } else if values.clone().all(amount) && values.any(has_unit) {
            Self::Amounts
        } else {
            Self::Texts
        }
    }

    fn compare(self, a: Option<&Value>, b: Option<&Value>) -> Ordering {
        let (Some(a), Some(b)) = (a, b) else { return a.is_some().cmp(&b.is_some()) };
        let number = |value: &Value| value.as_f64().unwrap_or_default();
        match self {
            Self::Numbers => number(a).total_cmp(&number(b)),
            Self::Amounts => parse_bytes(&text_of(a)).ok().cmp(&parse_bytes(&text_of(b)).ok()),
            Self::Texts => runs(&text_of(a)).cmp(runs(&text_of(b))),
        }
    }
}

/// Splits a text into numbers and single characters.
fn runs(text: &str) -> impl Iterator<Item = (Option<char>, u64)> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let first = rest.chars().next()?;
        let digits = rest.len() - rest.trim_start_matches(|char: char| char.is_ascii_digit()).len();
        let (run, after) = rest.split_at(digits.max(first.len_utf8()));
        rest = after;
        Some(match run.parse() {
            Ok(number) => (None, number),
            Err(_) => (Some(first), 0),
        })
    })
}

#[cfg(test)]
mod tests {
    use api::manifest::Object;
    use api::v1;

    use super::*;

    fn pod(name: &str, phase: &str) -> Object {
        v1::Pod {
            metadata: Some(v1::ObjectMeta { name: name.into(), ..v1::ObjectMeta::default() }),
            status: Some(v1::PodStatus { phase: phase.into(), ..v1::PodStatus::default() }),
            ..v1::Pod::default()
        }
        .into()
    }

    fn fields(text: &str) -> FieldSelector {
        text.parse().unwrap()
    }

    #[test]
    fn fields_select() {
        let pod = pod("web-1", "Running");
        let table = [
            ("", true),
            ("status.phase=Running", true),
            ("status.phase==Running, .metadata.name=web-1", true),
            ("status.phase=Running,metadata.name=web-2", false),
            ("status.phase!=Running", false),
            ("spec.nodeName=", true),
            ("spec.unschedulable=false", true),
            ("spec.nodeName=n1", false),
        ];
        for (selector, expected) in table {
            assert_eq!(fields(selector).selects(&pod).unwrap(), expected, "{selector}");
        }
        assert!("status.phase".parse::<FieldSelector>().is_err());
        assert!(format!("{}=b", "a.".repeat(100_000)).parse::<FieldSelector>().is_err());
    }

    #[test]
    fn fields_that_a_kind_never_has_are_refused() {
        fields("status.phase=a,spec.nodeName!=b,metadata.labels.app=c").check("Pod").unwrap();
        fields("involvedObject.name=web-0").check("Event").unwrap();
        let table = [("status.phse!=Running", "did you mean `phase`?"), ("phase=Running", "unknown field `phase`")];
        for (selector, why) in table {
            let error = fields(selector).check("Pod").unwrap_err();
            assert!(error.message.contains(why), "{}", error.message);
        }
    }

    #[test]
    fn objects_are_sorted_as_people_count() {
        let mut pods = vec![pod("web-10", "b"), pod("web-2", "b"), pod("db-7", "a")];
        let mut sorted_by = |path: &str| {
            sort(vec![&mut pods, &mut Vec::new()], &Path::parse(path).unwrap())?;
            Ok::<_, CliError>(pods.iter().map(|pod| pod.name().to_owned()).collect::<Vec<_>>())
        };
        assert_eq!(sorted_by(".metadata.name").unwrap(), ["db-7", "web-2", "web-10"]);
        assert_eq!(sorted_by("{.status.phase}").unwrap(), ["db-7", "web-2", "web-10"]);
        assert!(sorted_by(".status.nothing").is_err());
    }

    #[test]
    fn values_of_a_column_are_compared_in_one_way() {
        let sorted = |values: &[&str]| {
            let mut values: Vec<Value> = values.iter().map(|&text| text.into()).collect();
            let order = Order::of(values.iter());
            values.sort_by(|a, b| order.compare(Some(a), Some(b)));
            values.iter().map(|value| value.as_str().unwrap().to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(sorted(&["10Gi", "1", "512Mi"]), ["1", "512Mi", "10Gi"]);
        assert_eq!(sorted(&["1.10", "1.9", "1.2"]), ["1.2", "1.9", "1.10"], "versions are no amounts");
        assert_eq!(sorted(&["5x", "1k", "900"]), ["1k", "5x", "900"]);
        assert_eq!(sorted(&["2026-12-18T10:00:00Z", "2026-12-18T09:00:00Z"])[0], "2026-12-18T09:00:00Z");
    }
}
