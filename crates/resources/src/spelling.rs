//! Gives an object back as it was written. The typed fields lose the order of volumes, the form of a selector, and all that has no
//! effect. So a write stores where the JSON differs from the one that these fields give: both versions of each such part. The written
//! version is shown as long as the typed fields give the other. They always win, so a change over gRPC is seen, and keeps the rest.

use crate::json::{from_blob, put, take, to_blob};
use domain::config::Blob;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The fields whose parts depend on each other. Each is shown whole in one of its versions.
const WHOLE: [&str; 5] = ["affinity", "resources", "selector", "tolerations", "updateStrategy"];

/// The spelling of `written`, whose typed fields give `meant`. Empty if the two are equal.
pub(crate) fn of(mut meant: Value, mut written: Value) -> Blob {
    if meant == written {
        return Blob::default();
    }
    prune(&mut meant, &mut written);
    to_blob(&json!([meant, written]))
}

/// A spelling that changes nothing. An empty one would keep the former spelling of a set's template.
pub(crate) fn plain() -> Blob {
    to_blob(&json!([{}, {}]))
}

/// The spelling of a pod template with other tolerations.
pub(crate) fn with_tolerations(spelling: &Blob, meant: Value, written: Value) -> Blob {
    let mut both = if spelling.is_empty() { [json!({}), json!({})] } else { versions(spelling) };
    both[0]["spec"]["tolerations"] = meant;
    both[1]["spec"]["tolerations"] = written;
    to_blob(&json!(both))
}

/// Spells a value as it was written.
pub(crate) fn restore(now: &mut Value, spelling: &Blob) {
    if !spelling.is_empty() {
        let [meant, written] = versions(spelling);
        respell(now, &meant, &written);
    }
}

/// The parts that differ: as the typed fields gave them, and as they were written. The spelling must not be empty.
pub(crate) fn versions(spelling: &Blob) -> [Value; 2] {
    let mut both = from_blob(spelling);
    [0, 1].map(|at| both[at].take())
}

/// Whether a spelling has this word anywhere, which tells without parsing it that it has no such field.
pub(crate) fn mentions(spelling: &Blob, word: &str) -> bool {
    str::from_utf8(&spelling.0).is_ok_and(|text| text.contains(word))
}

/// The places of the elements of a list by their names, if each has one of its own.
fn by_name(list: &[Value]) -> Option<BTreeMap<String, usize>> {
    let named = list.iter().enumerate().map(|(at, element)| Some((element["name"].as_str()?.to_owned(), at)));
    named.collect::<Option<BTreeMap<_, _>>>().filter(|names| names.len() == list.len())
}

/// Whether two lists have their elements at the same places.
fn are_parallel(one: &[Value], other: &[Value]) -> bool {
    one.len() == other.len()
        && one
            .iter()
            .zip(other)
            .all(|(one, other)| one.is_object() && other.is_object() && one["name"] == other["name"])
}

/// Removes the fields in which two values agree. The elements of lists keep their names.
fn prune(meant: &mut Value, written: &mut Value) {
    match (meant, written) {
        (Value::Object(meant), Value::Object(written)) => meant.retain(|name, own| {
            let Some(other) = written.get_mut(name) else { return true };
            if own == other && name != "name" {
                written.remove(name);
                return false;
            }
            if !WHOLE.contains(&name.as_str()) {
                prune(own, other);
            }
            true
        }),
        (Value::Array(meant), Value::Array(written)) => {
            if let (Some(own), Some(others)) = (by_name(meant), by_name(written)) {
                for (at, other) in own.iter().filter_map(|(name, at)| Some((*at, *others.get(name)?))) {
                    prune(&mut meant[at], &mut written[other]);
                }
            } else if are_parallel(meant, written) {
                meant.iter_mut().zip(written).for_each(|(own, other)| prune(own, other));
            }
        }
        _ => {}
    }
}

/// Null is an absent field.
fn respell(now: &mut Value, meant: &Value, written: &Value) {
    match (&mut *now, meant, written) {
        (Value::Object(_), Value::Object(meant), Value::Object(written)) => {
            for name in meant.keys().chain(written.keys()).collect::<BTreeSet<_>>() {
                let [meant, written] = [meant, written].map(|fields| fields.get(name).unwrap_or(&Value::Null));
                let mut field = take(now, name);
                if !WHOLE.contains(&name.as_str()) {
                    respell(&mut field, meant, written);
                } else if field == *meant {
                    field.clone_from(written);
                }
                put(now, name, field);
            }
        }
        (Value::Array(now), Value::Array(meant), Value::Array(written)) => respell_list(now, meant, written),
        (now, ..) if now == meant => now.clone_from(written),
        _ => {}
    }
}

fn respell_list(now: &mut Vec<Value>, meant: &[Value], written: &[Value]) {
    let (Some(in_meant), Some(in_written)) = (by_name(meant), by_name(written)) else {
        if are_parallel(meant, written) && are_parallel(now, meant) {
            now.iter_mut()
                .zip(meant.iter().zip(written))
                .for_each(|(now, (meant, written))| respell(now, meant, written));
        } else if now == meant && !are_parallel(meant, written) {
            *now = written.to_vec();
        }
        return;
    };
    let Some(in_now) = by_name(now) else { return };
    let place = |places: &BTreeMap<String, usize>, element: &Value| places.get(element["name"].as_str()?).copied();
    let has_meant_order = now.iter().filter_map(|element| place(&in_meant, element)).is_sorted();
    for element in now.iter_mut() {
        if let (Some(own), Some(other)) = (place(&in_meant, element), place(&in_written, element)) {
            respell(element, &meant[own], &written[other]);
        }
    }
    // The typed fields lack these, such as a volume with the name of a claim template.
    now.extend(
        written
            .iter()
            .filter(|element| place(&in_meant, element).is_none() && place(&in_now, element).is_none())
            .cloned(),
    );
    if has_meant_order {
        // Elements that were added since keep their places.
        let slots: Vec<usize> = (0..now.len()).filter(|at| place(&in_written, &now[*at]).is_some()).collect();
        let mut known: Vec<Value> = slots.iter().map(|at| now[*at].take()).collect();
        known.sort_by_key(|element| place(&in_written, element));
        slots.into_iter().zip(known).for_each(|(at, element)| now[at] = element);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_written_form_is_shown_wherever_the_typed_fields_have_not_changed() {
        let pod = |policy: Value, image: &str, resources: Value, volumes: &[&str]| {
            let mut container = json!({"name": "main", "image": image, "resources": resources});
            put(&mut container, "imagePullPolicy", policy);
            json!({"containers": [container], "volumes": volumes.iter().map(|name| json!({"name": name})).collect::<Value>()})
        };
        let (limit, both) =
            (json!({"limits": {"cpu": "1"}}), |limit| json!({"limits": {"cpu": limit}, "requests": {"cpu": "1"}}));
        let meant = pod(Value::Null, "a", both("1"), &["claim", "config"]);
        let written = pod("Never".into(), "a", limit.clone(), &["config", "claim"]);
        let table = [
            (meant.clone(), written.clone()),
            (
                pod(Value::Null, "b", both("1"), &["claim", "config"]),
                pod("Never".into(), "b", limit.clone(), &["config", "claim"]),
            ),
            // Without the request, this would mean another pod.
            (pod(Value::Null, "a", both("2"), &["claim"]), pod("Never".into(), "a", both("2"), &["claim"])),
            (
                pod(Value::Null, "a", both("1"), &["new", "claim", "config"]),
                pod("Never".into(), "a", limit, &["new", "config", "claim"]),
            ),
        ];
        let spelling = of(meant.clone(), written);
        for (mut now, expected) in table {
            restore(&mut now, &spelling);
            assert_eq!(now, expected);
        }
        assert!(of(meant.clone(), meant).is_empty());
    }
}
