//! The rules for config maps and secrets. No message quotes their data.

use super::field::Field;
use super::syntax::DATA_KEY;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

const DATA_BYTES_MAX: usize = 1 << 20;

fn check_keys(data: &Field<'_>) {
    data.entries().for_each(|(key, _)| data.key(key).key_is(key, DATA_KEY));
}

/// The size of a map's values once they are decoded from base64.
fn decoded_bytes(data: &Field<'_>) -> usize {
    data.entries().filter_map(|(_, value)| value.as_str()).map(|text| text.trim_end_matches('=').len() * 3 / 4).sum()
}

fn check_size(data: &Field<'_>, bytes: usize) {
    if bytes > DATA_BYTES_MAX {
        data.too_long(&format!("must have at most {DATA_BYTES_MAX} bytes"));
    }
}

pub(crate) fn check_config_map(map: &Field<'_>) {
    let texts = map.at("data");
    let binaries = map.at("binaryData");
    check_keys(&texts);
    check_keys(&binaries);
    for (key, _) in texts.entries().filter(|(key, _)| binaries.has(key)) {
        texts.key(key).with(&key.into()).invalid("the key is also in binaryData");
    }
    let bytes: usize = texts.entries().filter_map(|(_, text)| text.as_str()).map(str::len).sum();
    let bytes = bytes + decoded_bytes(&binaries);
    // Kubernetes reports the total at the path `[]`.
    check_size(&map.key("").with(&bytes.into()), bytes);
}

pub(crate) fn check_secret(secret: &Field<'_>) {
    let data = secret.at("data");
    check_keys(&data);
    check_size(&data, decoded_bytes(&data));
    let require = |key: &str| {
        if !data.has(key) {
            data.key(key).missing("");
        }
    };
    match secret.at("type").text() {
        "kubernetes.io/tls" => ["tls.crt", "tls.key"].into_iter().for_each(require),
        "kubernetes.io/basic-auth" if !data.has("username") && !data.has("password") => {
            ["username", "password"].into_iter().for_each(require);
        }
        "kubernetes.io/ssh-auth" => _ = data.key("ssh-privatekey").require(),
        "kubernetes.io/dockercfg" => check_json(&data.key(".dockercfg")),
        "kubernetes.io/dockerconfigjson" => check_json(&data.key(".dockerconfigjson")),
        "kubernetes.io/service-account-token" => {
            secret.at("metadata").at("annotations").key("kubernetes.io/service-account.name").require();
        }
        _ => {}
    }
}

fn check_json(entry: &Field<'_>) {
    let bytes = STANDARD.decode(entry.text()).unwrap_or_default();
    if !entry.is_set() {
        entry.missing("");
    } else if serde_json::from_slice::<BTreeMap<String, IgnoredAny>>(&bytes).is_err() {
        entry.invalid_secret("must be a JSON object");
    }
}
