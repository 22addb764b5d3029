//! Checks the commands and flags that messages name against the command line. It reads the string literals of all crates.
//!
//! A flag that follows `holdfast VERB`, or a verb in backticks, must belong to that verb. Any other flag must belong to every
//! command that prints the message. For a file below `commands/` that is the command of its name; [`PRINTED_BY`] has the others.

use std::fs;
use std::path::Path;

use clap::{Command, CommandFactory as _};
use proc_macro2::{Delimiter, TokenStream, TokenTree};

use crate::args::Cli;

/// The commands that start a cluster. A scenario has fields for the flags of `up`, and `OwnOptions::in_fields` names these.
const STARTERS: &[&str] = &["up", "check"];
const RUNNERS: &[&str] = &["experiment run", "experiment search", "experiment random", "check"];
const IN_KUBERNETES: &[&str] = &["experiment run", "check"];
const SWEEPERS: &[&str] = &["experiment run", "experiment simulate"];
const SEARCHERS: &[&str] = &["experiment search", "check"];
/// Stands for all commands: only global flags are allowed.
const ANY: &[&str] = &["up", "get", "check", "experiment run"];
/// The flags are those of another program, or the text is no message.
const UNCHECKED: &[&str] = &[];

/// The beginning of a path below `crates/`, a part of the text, and the commands that print it. The first match counts. A command
/// with subcommands has the flags of all of them.
const PRINTED_BY: &[(&str, &str, &[&str])] = &[
    ("access/src/authority.rs", "", UNCHECKED),
    ("agent/src/workload.rs", "usage:", UNCHECKED),
    ("agent/src/pods/image.rs", "", ANY),
    ("agent/", "", &["agent"]),
    ("api/src/manifest/advice.rs", "--allow-privileged", &["agent"]),
    ("bench/src/machine.rs", "--release", UNCHECKED),
    ("bench/src/pull.rs", "", UNCHECKED),
    ("bench/", "", &["bench"]),
    ("cli/src/commands/network_daemon.rs", "usage:", UNCHECKED),
    ("cli/src/commands/up/default_class.rs", "", STARTERS),
    ("cli/src/commands/up/pod_runtime.rs", "--runtime=process says", &["up"]),
    ("cli/src/commands/up/pod_runtime.rs", "", STARTERS),
    ("cli/src/conflicts.rs", "", &["apply"]),
    ("cli/src/kubeconfig/", "", &["kubeconfig"]),
    ("cli/src/kubernetes_apply.rs", "", &["apply"]),
    ("cli/src/manifests.rs", "-R reads", &["apply", "create", "delete", "diff", "edit", "image pull"]),
    ("cli/src/output/filter.rs", "", &["get"]),
    ("cli/src/privileged.rs", "", &["up", "agent", "check", "experiment run", "experiment search"]),
    ("cli/src/targets.rs", "--all", &["delete", "label", "annotate", "scale", "wait"]),
    ("client/src/testing.rs", "", UNCHECKED),
    ("container-runtime/", "usage:", UNCHECKED),
    ("disk-fs/src/daemon.rs", "--device", UNCHECKED),
    ("disk-fs/src/daemon.rs", "--new-boot", &["fault restart"]),
    ("domain/", "--allow-privileged", &["agent"]),
    ("domain/src/images.rs", "started with --pull", &["up"]),
    ("fake-cluster/", "", UNCHECKED),
    ("faults/", "", &["fault"]),
    ("holdfast/src/commands/completion.rs", "", UNCHECKED),
    ("holdfast/src/hints.rs", "", UNCHECKED),
    ("lab/src/local/lone_server.rs", "--no-backoff", &["fault crash"]),
    ("lab/src/search/crash_states/", "", &["experiment search"]),
    ("image-pull/", "", &["image pull", "agent", "up", "check"]),
    ("images/", "--tag", &["image load"]),
    ("kube-cluster/src/lib.rs", "--clean-up", &["check"]),
    ("kube-cluster/src/helm.rs", "", UNCHECKED),
    ("kube-cluster/src/containers.rs", "read -r", UNCHECKED),
    ("kube-cluster/src/actions.rs", "--from-literal", UNCHECKED),
    ("kube-cluster/src/actions.rs", "--overwrite", UNCHECKED),
    ("kube-cluster/src/actions.rs", "--dry-run", UNCHECKED),
    ("kube-cluster/", "", IN_KUBERNETES),
    ("lab/src/kubernetes.rs", "", IN_KUBERNETES),
    ("lab/src/local/one_run.rs", "--context", IN_KUBERNETES),
    ("report/src/lib.rs", "--context", IN_KUBERNETES),
    ("lab/src/check/", "", &["check"]),
    ("lab/src/commands/page/http.rs", "--every", &["fault"]),
    ("lab/src/commands/share/repetition.rs", "cargo install", UNCHECKED),
    ("lab/src/commands/share/repetition.rs", "", &["experiment run"]),
    ("lab/src/commands/share/secrecy.rs", "", UNCHECKED),
    ("lab/src/experiment.rs", "--history", &["experiment judge"]),
    ("lab/src/sim/mod.rs", "choose one combination", SWEEPERS),
    ("lab/src/sweep/", "", SWEEPERS),
    ("report/src/sweep/", "", SWEEPERS),
    ("scenario/src/sweep.rs", "", SWEEPERS),
    ("report/", "", RUNNERS),
    ("", "--timeout of a check", &["check"]),
    ("lab/src/local/needs.rs", "--from servers", &["fault partition"]),
    ("lab/src/local/own_cluster.rs", "read -r", UNCHECKED),
    ("lab/src/local/process_group.rs", "read -r", UNCHECKED),
    ("lab/src/local/rounds.rs", "", &["experiment run"]),
    ("lab/src/local/", "", RUNNERS),
    ("runner/", "", RUNNERS),
    ("lab/src/save.rs", "", RUNNERS),
    ("scenario/src/archive/", "", &["experiment run"]),
    ("scenario/src/action.rs", "--version cannot", UNCHECKED),
    ("scenario/src/confinement/tools.rs", "", UNCHECKED),
    ("scenario/src/confinement/", "", &["experiment run"]),
    ("scenario/src/examples.rs", "", UNCHECKED),
    ("scenario/src/objects.rs", "", &["wait"]),
    ("scenario/src/source.rs", "--with", &["experiment run", "experiment search", "experiment simulate"]),
    ("scenario/src/source.rs", "archive", &["experiment run"]),
    ("scenario/src/step.rs", "do: ", &["fault"]),
    ("scenario/src/testing.rs", "", UNCHECKED),
    ("scenario/src/", "-l LABELS", UNCHECKED),
    ("lab/src/search/account/plans.rs", "", &["fault"]),
    ("lab/src/search/account/", "", &["experiment search"]),
    ("lab/src/search/kinds.rs", "--kinds {", &["experiment search"]),
    ("lab/src/search/kinds.rs", "--limit is 0", &["experiment search"]),
    ("lab/src/search/kinds.rs", "expected a kind", &["experiment search"]),
    ("lab/src/search/mod.rs", "--kinds {", &["experiment search"]),
    ("lab/src/search/targets.rs", "--limit allows", &["experiment search"]),
    ("lab/src/search/targets.rs", "needs --account", &["experiment search"]),
    ("lab/src/search/", "", SEARCHERS),
    ("lab/src/sim/mod.rs", "--out keeps", &["experiment simulate"]),
    ("lab/src/sim/options.rs", "", &["server"]),
    ("lab/src/sim/script.rs", "--new-boot", &["fault restart"]),
    ("lab/src/sim/script.rs", "--replicas", &["scale"]),
    ("lab/src/sim/", "", &["sim", "experiment simulate"]),
    ("verdict/src/cases.rs", "--accept", SEARCHERS),
    ("trace/src/step_writes.rs", "--at:", &["fault stale"]),
    ("scenario/src/waiting.rs", "--for=", &["wait"]),
    ("local-cluster/src/launcher/", "", &["fault"]),
    // `check` has no former cluster, and does not choose the network or Ceph.
    ("local-cluster/src/network/", "", &["up"]),
    ("local-cluster/src/network_choice.rs", "still run with", &["up"]),
    ("local-cluster/src/network_choice.rs", "and the network is", &["up"]),
    ("local-cluster/src/network_choice.rs", "--network=pods does not work", &["up"]),
    ("local-cluster/src/new_cluster.rs", "", &["up"]),
    ("local-cluster/src/up.rs", "", &["up"]),
    ("local-cluster/", "", STARTERS),
    ("pod-network/src/refusal.rs", "--privileged", UNCHECKED),
    ("server/", "", &["server"]),
    ("", "", ANY),
];

/// The flags that follow these words are not ours.
const OTHER_PROGRAMS: [&str; 10] =
    ["cargo", "chown", "docker", "helm", "kubectl", "ps", "rm", "modprobe", "ulimit", "usermod"];
/// Words that follow `holdfast` in a sentence.
const PROSE: [&str; 4] = ["has", "is", "to", "was"];

/// The owner of the flags that follow.
#[derive(Clone, Copy)]
enum Owner<'a> {
    /// The commands that print the message.
    Printers,
    Named(&'a Command),
    Unknown,
}

fn has_flag(command: &Command, flag: &str) -> bool {
    let is_it = |arg: &clap::Arg| match flag.strip_prefix("--") {
        Some(long) => arg.get_long() == Some(long),
        None => arg.get_short() == flag.chars().nth(1),
    };
    command.get_arguments().any(is_it) || command.get_subcommands().any(|inner| has_flag(inner, flag))
}

fn find<'a>(whole: &'a Command, path: &str) -> Option<&'a Command> {
    path.split(' ').try_fold(whole, |above, word| above.find_subcommand(word))
}

/// The flag with which a word begins, without its value.
fn flag_in(word: &str) -> Option<&str> {
    let flag = word.split(|char: char| !char.is_ascii_alphanumeric() && char != '-').next()?;
    let is_flag = match flag.as_bytes() {
        [b'-', b'-', first, ..] => first.is_ascii_lowercase(),
        [b'-', letter] => letter.is_ascii_alphabetic(),
        _ => false,
    };
    is_flag.then_some(flag)
}

fn is_plain(word: &str) -> bool {
    word.starts_with(|first: char| first.is_ascii_lowercase())
        && word.chars().all(|char| char.is_ascii_lowercase() || char == '-')
}

/// The commands and flags in a text that do not exist.
fn mistakes_in(text: &str, printers: &[String], whole: &Command) -> Vec<String> {
    let words: Vec<&str> = text.split_whitespace().collect();
    // A command line without `holdfast`, such as a step, or the rest of one.
    let own_verb = words.first().and_then(|first| whole.find_subcommand(first));
    let is_fragment = !words.iter().any(|word| is_plain(word));
    let mut owner = if is_fragment { Owner::Named(whole) } else { Owner::Printers };
    let mut mistakes = Vec::new();
    let mut expects_verb = false;
    for raw in words {
        let word = raw.trim_matches(['`', '(', ')', '[', '"', ',', ';', ':', '.']);
        let is_verb = std::mem::take(&mut expects_verb) && is_plain(word);
        if word == "holdfast" || word.starts_with("holdfast{") {
            owner = Owner::Named(whole);
            expects_verb = true;
        } else if word == "--" || OTHER_PROGRAMS.contains(&word) {
            owner = Owner::Unknown;
        } else if let Some(flag) = flag_in(word) {
            let lacks = |name: &&String| !has_flag(find(whole, name).expect("the table names a command"), flag);
            match owner {
                Owner::Named(command) if !has_flag(command, flag) => {
                    mistakes.push(format!("{} has no {flag}", command.get_name()));
                }
                Owner::Printers if !own_verb.is_some_and(|verb| has_flag(verb, flag)) => {
                    mistakes.extend(printers.iter().find(lacks).map(|name| format!("{name} has no {flag}")));
                }
                _ => {}
            }
        } else if let (Owner::Named(above), true) = (owner, is_verb) {
            match above.find_subcommand(word) {
                Some(verb) => {
                    owner = Owner::Named(verb);
                    expects_verb = verb.has_subcommands();
                }
                None if PROSE.contains(&word) => owner = Owner::Printers,
                None => mistakes.push(format!("{} has no subcommand {word}", above.get_name())),
            }
        } else if let (Some(verb), true) = (whole.find_subcommand(word), raw.starts_with('`')) {
            owner = Owner::Named(verb);
            expects_verb = verb.has_subcommands();
        }
        if raw.ends_with(['`', ')', ',', ';', ':', '.']) && !is_fragment {
            owner = Owner::Printers;
            expects_verb = false;
        }
    }
    mistakes
}

/// The commands that print a text of a file.
fn printers_of(file: &str, text: &str, whole: &Command) -> Vec<String> {
    let entry = PRINTED_BY.iter().find(|(path, part, _)| file.starts_with(path) && text.contains(part));
    let (path, _, listed) = entry.expect("the last entry matches everything");
    let of_name =
        [("cli/src/commands/", ""), ("lab/src/commands/", "experiment ")].into_iter().find_map(|(dir, above)| {
            let name = file.strip_prefix(dir)?.split(['/', '.']).next()?;
            Some(format!("{above}{}", name.replace('_', "-")))
        });
    match of_name {
        Some(name) if path.is_empty() && find(whole, &name).is_some() => vec![name],
        _ => listed.iter().map(ToString::to_string).collect(),
    }
}

/// Adds the string literals, except for those of attributes and tests.
fn collect_texts(code: TokenStream, texts: &mut Vec<String>) {
    let mut tokens = code.into_iter();
    while let Some(token) = tokens.next() {
        match token {
            TokenTree::Punct(mark) if mark.as_char() == '#' => {
                let attribute = tokens.find(|token| matches!(token, TokenTree::Group(_)));
                if attribute.is_some_and(|attribute| attribute.to_string().replace(' ', "") == "[cfg(test)]") {
                    tokens.find(|token| match token {
                        TokenTree::Group(body) => body.delimiter() == Delimiter::Brace,
                        other => other.to_string() == ";",
                    });
                }
            }
            TokenTree::Group(group) => collect_texts(group.stream(), texts),
            TokenTree::Literal(literal) => {
                let written = literal.to_string();
                let text = written.split_once('"').and_then(|(_, rest)| rest.rsplit_once('"'));
                texts.extend(text.map(|(text, _)| text.replace("\\\n", "").replace("\\n", "; ").replace('\n', "; ")));
            }
            TokenTree::Ident(_) | TokenTree::Punct(_) => {}
        }
    }
}

/// Adds the files of the product below a directory, by their paths from `root`.
fn collect_files(root: &Path, dir: &str, files: &mut Vec<String>) {
    for entry in fs::read_dir(root.join(dir)).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let path = format!("{dir}/{name}");
        if ["tests", "tests.rs", "released"].contains(&name.as_str()) {
            continue;
        }
        if root.join(&path).is_dir() {
            collect_files(root, &path, files);
        } else if name.ends_with(".rs") {
            files.push(path);
        }
    }
}

/// Each text of several words, with its file.
fn all_texts() -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut files = Vec::new();
    for entry in fs::read_dir(&root).unwrap() {
        collect_files(&root, &format!("{}/src", entry.unwrap().file_name().display()), &mut files);
    }
    let mut all = Vec::new();
    for file in files {
        let mut texts = Vec::new();
        collect_texts(fs::read_to_string(root.join(&file)).unwrap().parse().unwrap(), &mut texts);
        all.extend(texts.into_iter().filter(|text| text.trim().contains(' ')).map(|text| (file.clone(), text)));
    }
    all
}

fn whole() -> Command {
    let mut whole = Cli::command();
    whole.build();
    whole
}

#[test]
fn every_command_and_flag_that_a_message_names_exists() {
    let whole = whole();
    let texts = all_texts();
    assert!(texts.iter().filter(|(_, text)| text.contains(" --")).count() > 200, "too few texts were found");
    let mut found = Vec::new();
    for (file, text) in &texts {
        let printers = printers_of(file, text, &whole);
        if !printers.is_empty() {
            found.extend(
                mistakes_in(text, &printers, &whole).iter().map(|mistake| format!("{file}: {mistake}: {text}")),
            );
        }
    }
    assert!(found.is_empty(), "name the command in the message, or correct PRINTED_BY:\n{}", found.join("\n"));
}

#[test]
fn a_flag_must_belong_to_the_named_command_or_else_to_each_that_prints_it() {
    let whole = whole();
    let printers = STARTERS.iter().map(ToString::to_string).collect::<Vec<_>>();
    for (text, expected) in [
        ("add --pull=false", None),
        ("add --stand-in", Some("check has no --stand-in")),
        ("-R reads more", Some("up has no -R")),
        ("try `holdfast up --stand-in`", None),
        ("holdfast up --detach; then add --detach", Some("check has no --detach")),
        ("holdfast fault kill n1 --new-boot", Some("kill has no --new-boot")),
        ("holdfast fault mend n1", Some("fault has no subcommand mend")),
        ("expected `wait --until=…`", Some("wait has no --until")),
        ("or use kubectl apply --prune", None),
    ] {
        assert_eq!(mistakes_in(text, &printers, &whole).first().map(String::as_str), expected, "{text}");
    }
}
