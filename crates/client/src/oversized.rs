//! Finds the field that makes an object too large for a request. A server does not read such a request, so it could only name the
//! size of the whole message.

use std::collections::BTreeMap;

use messages::limits::{
    ANNOTATION_BYTES_MAX, CONFIG_BYTES_MAX, LABEL_BYTES_MAX, REQUEST_BYTES_MAX, TEMPLATE_BYTES_MAX,
};
use messages::object::{LAST_APPLIED, Object};
use messages::v1;
use prost::Message;

/// A field that is larger than its limit.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: may have {bytes_max} bytes, and has {bytes}")]
pub(crate) struct OversizedField {
    path: &'static str,
    bytes: usize,
    bytes_max: usize,
}

/// The first field over its limit in a config map, secret, service or set that is larger than a request. The server checks all
/// other objects.
pub(crate) fn oversized_field(object: &Object) -> Option<OversizedField> {
    if object.encoded_len() <= REQUEST_BYTES_MAX {
        return None;
    }
    let in_content = match object {
        Object::ConfigMap(map) => in_data(&map.data, &map.binary_data),
        Object::Secret(secret) => in_data(&secret.string_data, &secret.data),
        Object::Service(service) => check_message("spec", service.spec.as_ref(), REQUEST_BYTES_MAX),
        Object::StatefulSet(set) => {
            let template = set.spec.as_ref().and_then(|spec| spec.template.as_ref());
            check_message("spec.template", template, TEMPLATE_BYTES_MAX)
                .or_else(|| check_message("spec", set.spec.as_ref(), REQUEST_BYTES_MAX))
        }
        _ => return None,
    };
    object.metadata().and_then(in_metadata).or(in_content)
}

fn in_metadata(metadata: &v1::ObjectMeta) -> Option<OversizedField> {
    let pair_bytes = |(key, value): (&String, &String)| key.len() + value.len();
    let labels: usize = metadata.labels.iter().map(pair_bytes).sum();
    let annotations: usize = metadata.annotations.iter().map(pair_bytes).sum();
    // This annotation repeats the other fields, and has no limit of its own.
    let last_applied = metadata.annotations.get_key_value(LAST_APPLIED).map_or(0, pair_bytes);
    check("metadata.labels", labels, LABEL_BYTES_MAX)
        .or_else(|| check("metadata.annotations", annotations - last_applied, ANNOTATION_BYTES_MAX))
        .or_else(|| check("metadata", metadata.encoded_len() - last_applied, REQUEST_BYTES_MAX))
}

fn in_data(plain: &BTreeMap<String, String>, base64: &BTreeMap<String, String>) -> Option<OversizedField> {
    let decoded = base64.values().map(|text| {
        let digits = text.bytes().filter(|byte| !byte.is_ascii_whitespace() && *byte != b'=').count();
        digits * 3 / 4
    });
    check("data", plain.values().map(String::len).chain(decoded).sum(), CONFIG_BYTES_MAX)
}

fn check_message(path: &'static str, message: Option<&impl Message>, bytes_max: usize) -> Option<OversizedField> {
    check(path, message?.encoded_len(), bytes_max)
}

fn check(path: &'static str, bytes: usize, bytes_max: usize) -> Option<OversizedField> {
    (bytes > bytes_max).then_some(OversizedField { path, bytes, bytes_max })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    fn field<T: DeserializeOwned + Into<Object>>(json: Value) -> Option<OversizedField> {
        oversized_field(&serde_json::from_value::<T>(json).unwrap().into())
    }

    #[test]
    fn the_oversized_field_is_named() {
        let large = "x".repeat(REQUEST_BYTES_MAX);
        let template = json!({"spec": {"containers": [{"args": [large]}]}});
        for (found, path) in [
            (field::<v1::ConfigMap>(json!({"data": {"a": large}})), "data"),
            (field::<v1::ConfigMap>(json!({"metadata": {"name": large}})), "metadata"),
            (field::<v1::Secret>(json!({"metadata": {"labels": {"a": large}}})), "metadata.labels"),
            (field::<v1::Service>(json!({"metadata": {"annotations": {"a": large}}})), "metadata.annotations"),
            (field::<v1::Service>(json!({"spec": {"selector": {"a": large}}})), "spec"),
            (field::<v1::StatefulSet>(json!({"spec": {"template": template}})), "spec.template"),
            (field::<v1::StatefulSet>(json!({"spec": {"serviceName": large}})), "spec"),
        ] {
            assert_eq!(found.map(|found| found.path), Some(path));
        }
    }

    #[test]
    fn base64_counts_with_its_decoded_size() {
        let found = field::<v1::Secret>(json!({"data": {"a": "AAAA\n".repeat(1_000_000), "b": "AA=="}}));
        assert_eq!(found.unwrap().to_string(), "data: may have 1048576 bytes, and has 3000001");
    }

    #[test]
    fn the_last_applied_configuration_is_not_blamed() {
        let half = "x".repeat(REQUEST_BYTES_MAX / 2);
        let map = json!({"metadata": {"annotations": {LAST_APPLIED: half}}, "data": {"a": half}});
        assert_eq!(field::<v1::ConfigMap>(map).unwrap().path, "data");
    }

    #[test]
    fn an_object_that_fits_into_a_request_is_left_to_the_server() {
        assert_eq!(field::<v1::ConfigMap>(json!({"data": {"a": "x".repeat(2 << 20)}})), None);
    }
}
