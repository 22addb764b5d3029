//! `__complete`: prints the kinds and the names of objects that may follow on a command line. The scripts of `completion`
//! call it whenever Tab is pressed; verbs and options are in the scripts themselves.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::time::Duration;

use api::kinds::{ApiResource, EVENT, NODE, POD, SERVICE, STATEFUL_SET};
use api::v1;
use api::v1::tokens_client::TokensClient;
use clap::{Args, CommandFactory as _};
use cli::kinds::{built_in_rows, names_of};
use client::{Client, ClusterAddress, Resource, objects, read};
use console::error::CliError;
use console::print;

use crate::args::Cli;

/// How long the servers may take. Nothing can be typed while the shell waits.
const ANSWER_MAX: Duration = Duration::from_millis(500);
/// Stands for the word at the cursor while clap parses the line. Nobody types it.
const CURSOR: &str = "\u{1}";

/// The kinds that `all` means before a name.
const ALL: [&str; 3] = ["pods", "services", "statefulsets"];

/// The flags of `__complete`.
#[derive(Debug, Args)]
pub(crate) struct Complete {
    /// The command line from its first word up to the cursor.
    line: String,
}

/// The objects that an argument takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// KIND NAME… or KIND/NAME….
    Objects,
    /// The same, or the name of a pod alone.
    ObjectsOrPod,
    /// The same as objects, for verbs that only take sets.
    Sets,
    /// POD, or a pod, set or service as KIND/NAME.
    Pod,
    /// Names of nodes.
    Nodes,
    /// Names of tokens.
    Tokens,
    /// Callers, as events name them.
    Callers,
}

/// The arguments that take objects: the verb, the id of the argument, and the form.
const ARGUMENTS: [(&str, &str, Expected); 22] = [
    ("get", "targets", Expected::Objects),
    ("describe", "targets", Expected::Objects),
    ("delete", "targets", Expected::Objects),
    ("wait", "targets", Expected::Objects),
    ("label", "words", Expected::Objects),
    ("annotate", "words", Expected::Objects),
    ("patch", "target", Expected::Objects),
    ("edit", "target", Expected::Objects),
    ("why", "target", Expected::ObjectsOrPod),
    ("scale", "targets", Expected::Sets),
    ("rollout", "target", Expected::Sets),
    ("set", "words", Expected::Sets),
    ("set", "target", Expected::Sets),
    ("logs", "target", Expected::Pod),
    ("exec", "pod", Expected::Pod),
    ("attach", "pod", Expected::Pod),
    ("port-forward", "target", Expected::Pod),
    ("cordon", "nodes", Expected::Nodes),
    ("uncordon", "nodes", Expected::Nodes),
    ("drain", "node", Expected::Nodes),
    ("token", "tokens", Expected::Tokens),
    ("events", "by", Expected::Callers),
];

/// Prints the candidates, one a line. If no object is expected at the cursor, the result is an error without a message, for
/// the exit code: then the script completes the line itself.
pub(crate) async fn run(args: &Complete) -> Result<(), CliError> {
    let place = Place::find(&split(&args.line)).ok_or_else(CliError::quiet)?;
    let (kinds, names) = place.candidates();
    kinds.iter().for_each(print::line);
    // An error would appear in the middle of the line that is being typed, so there are just no names.
    if let Ok(Ok(names)) = tokio::time::timeout(ANSWER_MAX, place.find_names(&names)).await {
        names.iter().for_each(print::line);
    }
    Ok(())
}

/// The words of a command line without their quotes and backslashes. The last is the word at the cursor, and may be empty.
fn split(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut chars = line.chars();
    while let Some(char) = chars.next() {
        if quote.is_none() && char.is_whitespace() {
            words.extend(word.take());
            continue;
        }
        let word = word.get_or_insert_default();
        match char {
            '\\' if quote != Some('\'') => word.extend(chars.next()),
            '"' | '\'' if quote.is_none() => quote = Some(char),
            _ if quote == Some(char) => quote = None,
            _ => word.push(char),
        }
    }
    words.push(word.unwrap_or_default());
    words
}

/// A place on a command line where objects are expected.
#[derive(Debug)]
struct Place {
    expected: Expected,
    /// The words of the same argument before the cursor.
    before: Vec<String>,
    /// The word at the cursor.
    current: String,
    address: ClusterAddress,
    namespace: String,
}

impl Place {
    /// `None` if the word at the cursor is something else than an object.
    fn find(words: &[String]) -> Option<Self> {
        let (current, before) = words.split_last()?;
        if current.starts_with('-') {
            return None;
        }
        let line = before.iter().map(String::as_str).chain([CURSOR]);
        let whole = Cli::command().ignore_errors(true).try_get_matches_from(line).ok()?;
        let (verb, mut matches) = whole.subcommand()?;
        while let Some((_, inner)) = matches.subcommand() {
            matches = inner;
        }
        let (expected, before) =
            ARGUMENTS.iter().filter(|(name, ..)| *name == verb).find_map(|(_, id, expected)| {
                let values: Vec<&str> = matches.try_get_raw(id).ok()??.filter_map(OsStr::to_str).collect();
                let (last, before) = values.split_last()?;
                (*last == CURSOR).then(|| (*expected, before.iter().map(|&word| word.to_owned()).collect()))
            })?;
        let option = |id| whole.try_get_one::<String>(id).ok().flatten();
        if let Ok(Some(file)) = whole.try_get_one::<PathBuf>("token_file") {
            client::use_token_file(file.clone());
        }
        Some(Self {
            expected,
            before,
            current: current.clone(),
            // If there is none that this user may use, the kinds are offered all the same.
            address: ClusterAddress::find(option("cluster").map(String::as_str)).unwrap_or(ClusterAddress::parse(None)),
            namespace: option("namespace").cloned().unwrap_or_else(|| "default".to_owned()),
        })
    }

    /// The kinds that may stand at the cursor, and the kinds whose objects may, each with the text before the name.
    fn candidates(&self) -> (Vec<String>, Vec<(ApiResource, String)>) {
        let known: Vec<ApiResource> = match self.expected {
            Expected::Objects | Expected::ObjectsOrPod => built_in_rows().collect(),
            Expected::Sets => vec![STATEFUL_SET.clone()],
            Expected::Pod => vec![POD.clone(), STATEFUL_SET.clone(), SERVICE.clone()],
            Expected::Nodes => vec![NODE.clone()],
            Expected::Tokens | Expected::Callers => return (Vec::new(), Vec::new()),
        };
        let plain = |rows: Vec<ApiResource>| rows.into_iter().map(|row| (row, String::new())).collect();
        if let Some((kind, _)) = self.current.split_once('/') {
            return (
                Vec::new(),
                named(&known, kind).map(|row| (row.clone(), format!("{kind}/"))).into_iter().collect(),
            );
        }
        match (self.expected, self.before.first()) {
            (Expected::Pod | Expected::Nodes, _) => (Vec::new(), plain(vec![known[0].clone()])),
            (Expected::ObjectsOrPod, None) => (self.kinds(&known), plain(vec![POD.clone()])),
            (_, None) => (self.kinds(&known), Vec::new()),
            // After KIND/NAME, another one follows.
            (_, Some(first)) if first.contains('/') => (Vec::new(), Vec::new()),
            (_, Some(first)) => {
                let words = first.split(',').flat_map(|word| if word == "all" { ALL.to_vec() } else { vec![word] });
                (Vec::new(), plain(words.filter_map(|word| named(&known, word)).cloned().collect()))
            }
        }
    }

    /// The kinds that begin like the word at the cursor, or like its part after the last comma.
    fn kinds(&self, known: &[ApiResource]) -> Vec<String> {
        let (listed, word) = self.current.split_at(self.current.rfind(',').map_or(0, |comma| comma + 1));
        let all = (1 < known.len()).then_some("all");
        let plurals = known.iter().map(|row| &*row.plural).chain(all).filter(|kind| kind.starts_with(word));
        // A short word such as "pvc" is complete.
        let short = named(known, word).filter(|row| row.plural != word);
        plurals.chain(short.map(|_| word)).map(|kind| format!("{listed}{kind}")).collect()
    }

    /// The objects of these kinds that begin like the word at the cursor, without those that are on the line already.
    async fn find_names(&self, kinds: &[(ApiResource, String)]) -> Result<Vec<String>, CliError> {
        let client = Client::new(&self.address);
        if self.expected == Expected::Tokens {
            let tokens = read!(client, TokensClient.list(v1::ListTokensRequest::default()))?.items.into_iter();
            let valid = tokens.filter(|token| token.status == "Valid").map(|token| token.name);
            return Ok(valid.filter(|name| name.starts_with(&self.current) && !self.before.contains(name)).collect());
        }
        if self.expected == Expected::Callers {
            let tokens = read!(client, TokensClient.list(v1::ListTokensRequest::default()))?.items.into_iter();
            // The names of agents' and servers' tokens are those of their callers.
            let callers = tokens.map(|token| match token.name.contains('/') {
                true => token.name,
                false => format!("token/{}", token.name),
            });
            let (_, nodes) = objects::list(&client, Resource::Node, "", "").await?;
            let callers: BTreeSet<String> =
                callers.chain(nodes.iter().map(|node| format!("node/{}", node.name()))).collect();
            return Ok(callers.into_iter().filter(|caller| caller.starts_with(&self.current)).collect());
        }
        let mut found = Vec::new();
        // Events have no names that a verb takes.
        for (row, before) in kinds.iter().filter(|(row, _)| *row != EVENT) {
            let names = names_of(&client, &row.plural, &self.namespace).await?;
            let words = names.iter().filter(|name| is_plain(name)).map(|name| format!("{before}{name}"));
            found.extend(words.filter(|word| word.starts_with(&self.current) && !self.before.contains(word)));
        }
        Ok(found)
    }
}

/// The kind that a word names.
fn named<'a>(known: &'a [ApiResource], word: &str) -> Option<&'a ApiResource> {
    known.iter().find(|row| row.names().iter().any(|name| name == word))
}

/// Whether a shell takes a name as it is. Others are not offered: bash would put them into the line without quotes.
fn is_plain(name: &str) -> bool {
    name.chars().all(|char| char.is_ascii_alphanumeric() || matches!(char, '-' | '.' | '_'))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The kinds, and the kinds of names with the text before them, all joined by spaces.
    fn candidates(line: &str) -> Option<String> {
        let (kinds, names) = Place::find(&split(line))?.candidates();
        let names = names.into_iter().map(|(row, before)| format!("{before}<{}>", row.singular()));
        Some(kinds.into_iter().chain(names).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn kinds_and_names_are_offered_where_they_are_expected() {
        let table = [
            ("holdfast get po", Some("pods poddisruptionbudgets podtemplates po")),
            ("holdfast get dep", Some("deployments")),
            ("holdfast why deploy/w", Some("deploy/<deployment>")),
            ("holdfast get pvc", Some("pvc")),
            ("holdfast get pods,no", Some("pods,nodes pods,no")),
            ("holdfast get -n blue -o wide pods ", Some("<pod>")),
            ("holdfast get sts/w", Some("sts/<statefulset>")),
            ("holdfast get pod/web-0 ", Some("")),
            ("holdfast delete --force pod web-", Some("<pod>")),
            ("holdfast delete pvc,pod web-0 ", Some("<persistentvolumeclaim> <pod>")),
            ("holdfast wait pod w", Some("<pod>")),
            ("holdfast why w", Some("<pod>")),
            ("holdfast scale st", Some("statefulsets")),
            ("holdfast scale pods ", Some("")),
            ("holdfast rollout status sts ", Some("<statefulset>")),
            ("holdfast set image sts/", Some("sts/<statefulset>")),
            ("holdfast logs ", Some("<pod>")),
            ("holdfast logs -f --tail 5 'we", Some("<pod>")),
            ("holdfast exec -it svc/", Some("svc/<service>")),
            ("holdfast logs nodes/", Some("")),
            ("holdfast drain n", Some("<node>")),
            ("holdfast token revoke an", Some("")),
            ("holdfast token create an", None),
            ("holdfast events --by tok", Some("")),
            ("holdfast --cluster 'my dir' get pod ", Some("<pod>")),
            // The rest is in the scripts.
            ("holdfast ", None),
            ("holdfast g", None),
            ("holdfast get -", None),
            ("holdfast get pods -n ", None),
            ("holdfast apply -f ", None),
            ("holdfast exec web-0 -- ls ", None),
            ("holdfast nonsense ", None),
        ];
        for (line, expected) in table {
            assert_eq!(candidates(line).as_deref(), expected, "{line}");
        }
    }

    #[test]
    fn the_cluster_and_the_namespace_are_those_of_the_line() {
        let place = Place::find(&split("holdfast logs --cluster a:1 -nblue w")).unwrap();
        assert_eq!((place.address, place.namespace.as_str()), (ClusterAddress::parse(Some("a:1")), "blue"));
    }

    #[test]
    fn every_argument_with_objects_exists() {
        let command = Cli::command();
        for (verb, id, _) in ARGUMENTS {
            let verb = command.find_subcommand(verb).unwrap_or_else(|| panic!("there is no verb {verb}"));
            let mut arguments =
                std::iter::once(verb).chain(verb.get_subcommands()).flat_map(|verb| verb.get_arguments());
            assert!(arguments.any(|argument| argument.get_id() == id), "{} has no argument {id}", verb.get_name());
        }
    }

    #[test]
    fn lines_are_split_as_a_shell_does() {
        assert_eq!(split(r#"a  "b c"'d' e\ f"#), ["a", "b cd", "e f"]);
        assert_eq!(split("a '' "), ["a", "", ""]);
        assert_eq!(split("a \"b"), ["a", "b"]);
    }

    #[test]
    fn a_name_that_a_shell_would_interpret_is_not_offered() {
        assert!(is_plain("web-0.example_1"));
        for name in ["a b", "$(reboot)", "a;b", "a'", "*", "~"] {
            assert!(!is_plain(name), "{name}");
        }
    }
}
