//! Random values for tests.

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use serde_json::{Value, json};

/// Any JSON, with names that a pod has somewhere.
pub(crate) fn json() -> impl Strategy<Value = Value> {
    let names = ["metadata", "spec", "containers", "name", "labels", "annotations", "managedFields", "finalizers", "x"];
    let leaves = select(vec![json!(null), json!(0), json!(1.5), json!(""), json!("é"), json!(true), json!({})]);
    leaves.prop_recursive(4, 24, 3, move |inner| {
        let object = btree_map(select(names.to_vec()), inner.clone(), 0..3).prop_map(Value::from_iter);
        prop_oneof![3 => object, 1 => vec(inner, 0..3).prop_map(Value::from)]
    })
}

/// A part of a pod, with a map, a set, a list with keys and an atomic list.
pub(crate) fn pod() -> impl Strategy<Value = Value> {
    let words = || subsequence(vec!["a", "b", "c"], 0..=3).prop_shuffle();
    (words(), words(), words(), words(), "[12]").prop_map(|(labels, finalizers, names, args, value)| {
        let labels: Value = labels.into_iter().map(|label| (label, value.as_str())).collect();
        let containers: Value = names.iter().map(|name| json!({"name": name, "image": value, "args": args})).collect();
        json!({"metadata": {"name": "p", "labels": labels, "finalizers": finalizers}, "spec": {"containers": containers}})
    })
}
