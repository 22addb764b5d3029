//! Makes config maps and secrets of literals and files, for kustomizations and for `create`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use access::digest::{SHA256, digest};
use anyhow::{Context as _, anyhow, bail};
use api::manifest::{Allowance, Size};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Map, Value, json};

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
    let mut allowance = Allowance::BODY;
    let mut add = |key: &str, content: Vec<u8>| {
        let size = Size { values: 1, text_bytes: key.len() + content.len() };
        allowance.take(size).map_err(|excess| anyhow!("the data may have 1 MiB, and has {excess}"))?;
        match contents.insert(key.to_owned(), content) {
            None => Ok(()),
            Some(_) => bail!("key {key:?} is given twice"),
        }
    };
    for file in generator.envs.iter().chain(&generator.env) {
        let text = api::manifest::decode(&read(&find(file)?)?).with_context(|| format!("cannot read {file}"))?;
        let lines = text.lines().map(str::trim_start);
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

/// Gives the encoded values of a generated object the form that Kustomize writes, on which [`name_suffix`] depends.
pub(super) fn wrap_base64(object: &mut Value) {
    const LINE_LENGTH: usize = 70;
    let encoded = if object["kind"] == "Secret" { "data" } else { "binaryData" };
    if encoded == "data" && object[encoded].is_null() {
        object[encoded] = json!({});
    }
    for value in object.get_mut(encoded).and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut) {
        if let Some(text) = value.as_str().filter(|text| LINE_LENGTH <= text.len()) {
            let lines = text.as_bytes().chunks(LINE_LENGTH).map(|line| String::from_utf8_lossy(line) + "\n");
            *value = lines.collect::<String>().into();
        }
    }
}

/// Lets a generated object take the place of another one. It gets the name, labels and annotations of that, and its data if
/// they are merged, but no other field.
pub(super) fn inherit(new: &mut Value, old: &Value, is_merged: bool) {
    let merge = |new: &mut Value, old: &Value, field: &str| {
        let pairs = [old, &*new].into_iter().filter_map(|one| one[field].as_object()).flatten();
        let pairs: Map<_, _> = pairs.map(|(key, value)| (key.clone(), value.clone())).collect();
        if let Some(fields) = new.as_object_mut() {
            fields.remove(field);
            fields.extend((!pairs.is_empty()).then(|| (field.to_owned(), pairs.into())));
        }
    };
    for field in ["data", "binaryData"].into_iter().filter(|_| is_merged) {
        merge(new, old, field);
    }
    let (new, old) = (&mut new["metadata"], &old["metadata"]);
    for field in ["labels", "annotations"] {
        merge(new, old, field);
    }
    if let Some(fields) = new.as_object_mut() {
        fields.remove("namespace");
        fields.extend(
            ["name", "namespace"].into_iter().filter_map(|field| Some((field.to_owned(), old.get(field)?.clone()))),
        );
    }
}

/// The end of the name of a generated object. It changes with the content, so that the pods are replaced. Kustomize computes the
/// same one.
pub(super) fn name_suffix(object: &Value) -> String {
    let mut fields = BTreeMap::from([("name", json!("")), ("data", json!(""))]);
    for field in ["kind", "data", "binaryData", "stringData", "type"] {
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
