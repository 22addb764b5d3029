//! Makes config maps and secrets of literals and files, for kustomizations and for `create`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use access::digest::{SHA256, digest};
use anyhow::{Context as _, bail};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::file::Generator;
use crate::manifests::read_file;

/// The object of the kind `ConfigMap` or `Secret` that a generator describes. `find` gives the place of a file.
pub(crate) fn generate(
    kind: &str,
    generator: &Generator,
    find: impl Fn(&str) -> anyhow::Result<PathBuf>,
) -> anyhow::Result<Value> {
    let read = |path: &Path| read_file(path).with_context(|| format!("cannot read {}", path.display()));
    let mut contents = BTreeMap::new();
    let mut add = |key: &str, content: Vec<u8>| match contents.insert(key.to_owned(), content) {
        None => Ok(()),
        Some(_) => bail!("key {key:?} is given twice"),
    };
    for file in generator.envs.iter().chain(&generator.env) {
        let text = api::manifest::decode(read(&find(file)?)?).with_context(|| format!("cannot read {file}"))?;
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim_start);
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (key, value) = line.split_once('=').unwrap_or((line, ""));
            add(key, value.into())?;
        }
    }
    for literal in &generator.literals {
        let (key, value) = literal.split_once('=').context("invalid literal: expected KEY=VALUE")?;
        add(key, value.into())?;
    }
    for source in &generator.files {
        let (key, file) = source.split_once('=').map_or((None, source.as_str()), |(key, file)| (Some(key), file));
        let mut paths = vec![find(file)?];
        if key.is_none() && paths[0].is_dir() {
            paths = std::fs::read_dir(&paths[0])?.map(|entry| Ok(entry?.path())).collect::<anyhow::Result<_>>()?;
            paths.retain(|path| path.is_file());
        }
        for path in paths {
            add(key.unwrap_or(&path.file_name().unwrap_or_default().to_string_lossy()), read(&path)?)?;
        }
    }
    let mut object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": generator.name}});
    if !generator.namespace.is_empty() {
        object["metadata"]["namespace"] = json!(generator.namespace);
    }
    if kind == "Secret" {
        object["type"] = json!(generator.r#type.as_deref().unwrap_or("Opaque"));
    }
    for (key, content) in contents {
        match std::str::from_utf8(&content) {
            _ if kind == "Secret" => object["data"][key] = json!(BASE64_STANDARD.encode(content)),
            Ok(text) => object["data"][key] = json!(text),
            Err(_) => object["binaryData"][key] = json!(BASE64_STANDARD.encode(content)),
        }
    }
    Ok(object)
}

/// The end of the name of a generated object. It changes with the content, so that the pods are replaced. Kustomize computes the
/// same one.
pub(super) fn name_suffix(object: &Value) -> String {
    let mut fields = BTreeMap::from([("name", json!("")), ("data", json!(""))]);
    for field in ["kind", "data", "binaryData", "type"] {
        fields.extend(object.get(field).map(|value| (field, value.clone())));
    }
    let escapes =
        [('<', r"\u003c"), ('>', r"\u003e"), ('&', r"\u0026"), ('\u{2028}', r"\u2028"), ('\u{2029}', r"\u2029")];
    let text = escapes.iter().fold(json!(fields).to_string(), |text, (char, escape)| text.replace(*char, escape));
    let digest = digest(&SHA256, text.as_bytes());
    // Hexadecimal digits, without vowels and the digits that look like them.
    let digit = |number: u8| char::from(b"gh2k456789mbcdtf"[usize::from(number)]);
    digest.as_ref()[..5].iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 0xf)]).collect()
}
