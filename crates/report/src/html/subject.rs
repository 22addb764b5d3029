//! The sections of a report that say what was tested.

use super::{code, escape, limited, prose, table};
use crate::config_maps::ConfigMap;
use crate::subject::{Container, Load, Manifest, Pick, Subject};

/// A command with more lines than this is shown collapsed.
const LINES_SHOWN_MAX: usize = 12;

fn block(title: &str, text: &str) -> String {
    let open = if text.lines().count() <= LINES_SHOWN_MAX { " open" } else { "" };
    format!("<details{open}><summary>{}</summary><pre>{}</pre></details>", escape(title), escape(text.trim_end()))
}

pub(super) fn clients(subject: &Subject) -> String {
    let load = |load: &Load| {
        let commands: String = load.commands.iter().map(|(name, text)| block(name, text)).collect();
        let versions: String = load.versions.iter().map(|one| format!("<p>Server: {}</p>", code(one))).collect();
        format!("<p><b>{}</b>: {}.</p>{versions}{commands}", escape(&load.name), escape(&load.about))
    };
    subject.loads.iter().map(load).collect()
}

pub(super) fn picks(subject: &Subject) -> String {
    let pick = |Pick { name, value, about }: &Pick| {
        let about = if about.is_empty() { String::new() } else { format!(": {}", prose(about)) };
        format!("<p>{} was {} before the first step{about}.</p>", code(&format!("{{{name}}}")), escape(value))
    };
    subject.picks.iter().map(pick).collect()
}

pub(super) fn programs(subject: &Subject) -> String {
    if subject.containers.is_empty() {
        return String::new();
    }
    let row = |one: &Container| {
        let command = match one.command.lines().count() {
            0 => "the image's default".to_owned(),
            1 => code(&one.command),
            _ => block("a script", &one.command),
        };
        vec![escape(&one.owner), escape(&one.name), escape(&one.image), escape(&one.runs), command]
    };
    let table = table(&["Pods of", "Container", "Image", "What ran", "Command"], subject.containers.iter().map(row));
    let scripts: String = subject.scripts.iter().map(|(name, text)| block(name, text)).collect();
    format!("<div class=long>{table}</div>{scripts}")
}

pub(super) fn manifests(subject: &Subject) -> String {
    if subject.manifests.is_empty() {
        return String::new();
    }
    let manifest = |Manifest { object, is_applied, yaml }: &Manifest| {
        let origin = if *is_applied { "" } else { ", as stored in the cluster" };
        format!("<details><summary>{}{origin}</summary><pre>{}</pre></details>", escape(object), escape(yaml))
    };
    let (all, more) = limited(subject.manifests.iter().map(manifest));
    format!("<div class=manifests>{all}</div>{more}")
}

pub(super) fn config_maps(maps: &[ConfigMap]) -> String {
    let files =
        maps.iter().flat_map(|map| map.files.iter().map(|(key, text)| block(&format!("{}: {key}", map.name), text)));
    let (all, more) = limited(files);
    all + &more
}
