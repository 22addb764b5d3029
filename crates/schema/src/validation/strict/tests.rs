//! Compares the rules with the verdicts of kube-apiserver in `cases/`. `tests/conformance/record_checks.py` describes the format, and records them.

use crate::validation::{Cause, check_extension};
use crate::{Message, defaults};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;

struct Case {
    /// The file, and the line with its number.
    source: String,
    /// The path that `~` stands for.
    scope: String,
    object: Value,
    former: Option<Value>,
    recorded: String,
}

fn parse(text: &str) -> Value {
    let mut text = text.to_owned();
    while let Some((before, rest)) = text.split_once("<<") {
        let (repetition, after) = rest.split_once(">>").unwrap();
        let (count, part) = repetition.split_once(' ').unwrap();
        let parts: String =
            (0..count.parse::<u32>().unwrap()).map(|index| part.replace('#', &index.to_string())).collect();
        text = format!("{before}{parts}{after}");
    }
    serde_json::from_str(&text).or_else(|_| serde_saphyr::from_str(&text)).unwrap()
}

fn merge(target: &mut Value, patch: Value) {
    match patch {
        Value::Object(fields) if target.is_object() => {
            for (name, value) in fields {
                merge(&mut target[name], value);
            }
            target.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        }
        other => *target = other,
    }
}

fn descend<'a>(object: &'a mut Value, scope: &str) -> &'a mut Value {
    scope.split(['.', '[', ']']).filter(|step| !step.is_empty()).fold(object, |value, step| {
        if step != "0" {
            return &mut value[step];
        }
        if value.is_null() {
            *value = json!([null]);
        }
        &mut value[0]
    })
}

fn with_defaults(mut object: Value) -> Value {
    let message = Message::find(object["apiVersion"].as_str().unwrap(), object["kind"].as_str().unwrap()).unwrap();
    crate::normalize(&mut object, message).unwrap();
    defaults::fill(&mut object);
    object
}

fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for file in fs::read_dir("src/validation/strict/cases").unwrap().map(Result::unwrap) {
        let text = fs::read_to_string(file.path()).unwrap();
        let mut base = Value::Null;
        let mut verb = "";
        let mut scope = "";
        for (number, line) in (1..).zip(text.lines()) {
            match line.split_once(' ').unwrap_or((line, "")) {
                ("" | "#", _) => {}
                ("object", object) => {
                    base = json!({"metadata": {"name": "validation", "namespace": "validation"}});
                    merge(&mut base, parse(object));
                }
                heading @ ("create" | "update" | "status", _) => (verb, scope) = heading,
                _ => {
                    let (patch, recorded) = line.split_once(" => ").unwrap();
                    let mut object = base.clone();
                    let mut former = None;
                    if verb != "create" {
                        object["metadata"]["uid"] = "1".into();
                        object = with_defaults(object);
                        former = Some(object.clone());
                    }
                    merge(descend(&mut object, scope), parse(patch));
                    object = with_defaults(object);
                    if let Some(former) = &former {
                        defaults::after_update(&mut object, former);
                    }
                    let source = format!("{}:{number}: {line}", file.file_name().display());
                    cases.push(Case { source, scope: scope.into(), object, former, recorded: recorded.into() });
                }
            }
        }
    }
    cases
}

fn check(object: &Value, former: Option<&Value>) -> Vec<Cause> {
    let causes = crate::validation::check(object, former);
    if causes.is_empty() { check_extension(object, former) } else { causes }
}

/// The causes as `tests/conformance/record_checks.py` writes them.
fn verdict(causes: &[Cause], scope: &str) -> String {
    let is_missing = |cause: &Cause| cause.reason == "FieldValueRequired";
    let faults: BTreeSet<_> = causes
        .iter()
        .filter(|cause| {
            is_missing(cause) || !causes.iter().any(|other| is_missing(other) && other.field == cause.field)
        })
        .map(|cause| match cause.field.strip_prefix(scope) {
            Some(rest) if !scope.is_empty() => format!("{} ~{rest}", cause.reason),
            _ => format!("{} {}", cause.reason, cause.field),
        })
        .collect();
    if faults.is_empty() { "ok".into() } else { Vec::from_iter(faults).join(", ").replace("FieldValue", "") }
}

#[test]
fn reasons_and_fields_are_those_of_kubernetes() {
    let mut differences = Vec::new();
    for case in cases() {
        let found = verdict(&check(&case.object, case.former.as_ref()), &case.scope);
        if found != case.recorded {
            differences.push(format!("{}\n    found: {found}", case.source));
        }
    }
    assert!(differences.is_empty(), "\n{}", differences.join("\n"));
}

#[test]
fn an_object_that_breaks_a_rule_stays_editable() {
    for case in cases() {
        let mut edited = case.object.clone();
        edited["metadata"]["annotations"]["edited"] = "true".into();
        edited["metadata"]["finalizers"] = Value::Null;
        if edited["kind"] == "PodTemplate" {
            let container = json!({"image": "other", "securityContext": {"runAsNonRoot": true}, "resources": {"limits": {"a.b/other": "1"}}});
            merge(descend(&mut edited, "template.spec.containers[0]"), container);
        }
        assert_eq!(check(&edited, Some(&case.object)), [], "{}", case.source);
    }
}

#[test]
fn a_faulty_pod_can_get_tolerations() {
    let pod = with_defaults(parse(
        "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, envFrom: [{}]}]}}",
    ));
    assert_eq!(verdict(&check(&pod, None), "spec.containers[0]"), "Invalid ~.envFrom, Required ~.image");

    let mut tolerant = pod.clone();
    tolerant["spec"]["tolerations"] = json!([{"operator": "Exists"}]);
    assert_eq!(verdict(&check(&tolerant, Some(&pod)), ""), "ok");
}
