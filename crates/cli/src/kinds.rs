//! Parses the kinds of objects that people type.

use api::manifest;
use client::Resource;

use crate::error::CliError;

/// Every kind with its shortest word, for the help of `get`.
pub(crate) fn list_of_kinds() -> String {
    let kinds = Resource::all().map(|resource| match resource.short() {
        short if short == resource.word() => format!("  {short}\n"),
        short => format!("  {} ({short})\n", resource.word()),
    });
    format!("Kinds:\n{}  all: pods, services and statefulsets", kinds.collect::<String>())
}

/// Parses one kind.
pub(crate) fn parse_kind(text: &str) -> Result<Resource, CliError> {
    let typed = text.to_ascii_lowercase();
    if let Some(resource) = Resource::of_word(&typed) {
        return Ok(resource);
    }
    if matches!(typed.as_str(), "namespace" | "namespaces" | "ns") {
        return Err(CliError::refused(
            "there are no Namespace objects: a namespace exists as soon as it contains an object",
        )
        .hint("holdfast get KIND -n NAMESPACE"));
    }
    if manifest::is_kind_elsewhere(&typed) {
        return Err(CliError::refused(format!("{text:?} is known to Kubernetes, not supported here"))
            .hint("holdfast get --help lists the kinds"));
    }
    let known = Resource::all().flat_map(|resource| resource.words().iter().copied()).chain(["all"]);
    let closest = known.map(|known| (strsim::damerau_levenshtein(known, &typed), known)).min();
    let error = CliError::refused(format!("there is no kind {text:?}"));
    Err(match closest {
        Some((distance, known)) if distance <= 1 + typed.len() / 4 => error.hint(format!("did you mean {known:?}?")),
        _ => error.hint("holdfast get --help"),
    })
}

/// Parses kinds joined by commas; `all` is pods, services and sets.
pub fn parse_kinds(text: &str) -> Result<Vec<Resource>, CliError> {
    let mut resources = Vec::new();
    for part in text.split(',').filter(|part| !part.is_empty()) {
        let found = match part {
            "all" => vec![Resource::Pod, Resource::Service, Resource::StatefulSet],
            _ => vec![parse_kind(part)?],
        };
        resources.extend(found.into_iter().filter(|resource| !resources.contains(resource)).collect::<Vec<_>>());
    }
    Ok(resources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelled_kind_gets_a_suggestion() {
        let error = parse_kind("statefulest").unwrap_err();
        assert_eq!(error.hint.as_deref(), Some("did you mean \"statefulset\"?"));
        assert!(parse_kind("podz").unwrap_err().hint.unwrap().contains("pod"));
    }
}
