//! `events`: shows the event log.

mod printer;
mod source;

use std::path::PathBuf;

use api::v1;
use clap::Args;
use client::{Client, ClusterAddress, reason, whole_history};
use console::error::CliError;
use console::print;
use regex_lite::Regex;
use trace::moment::{Moment, Range};

use self::printer::Printer;
use self::source::Source;
use crate::kinds::built_in_rows;
use crate::object_events::ObjectEvents;
use crate::output::Output;
use crate::past;
use crate::past::view::{At, View, for_servers};
use crate::targets::Targets;

#[derive(Debug, Args)]
pub struct Events {
    /// Also print new events, until Ctrl-C.
    #[arg(short, long)]
    watch: bool,
    /// Print only the events after this log revision.
    #[arg(long, value_name = "REVISION")]
    since: Option<u64>,
    /// Print only the events of this object.
    #[arg(long = "for", value_name = "KIND/NAME")]
    about: Option<String>,
    /// Print only the events that this caller asked for, such as token/anna, node/n1 or user/1000.
    #[arg(long, value_name = "CALLER")]
    by: Option<String>,
    /// Print only the events of the request with this id, which -o wide shows. If it changed a set, add the later events
    /// of that set, its pods, their claims and their volumes, up to the set's next change.
    #[arg(long, value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    request: Option<String>,
    /// Print every field that an event has changed, below the event. In JSON and YAML, add them as `changes`.
    #[arg(long)]
    diff: bool,
    /// Print only the events between two moments, as --at takes them: +14s..+17s, 300..327.
    #[arg(long, value_name = "FROM..TO", allow_hyphen_values = true, conflicts_with_all = ["since", "watch"])]
    pub(crate) between: Option<Range>,
    /// Print only events of these types; * stands for any letters: 'Pod*,NodeUnreachable'. Notes such as StatusNoted
    /// are printed only with this option. Writes of Leases and Events are printed only with this option, --for or --by.
    #[arg(long = "type", value_name = "TYPES", value_delimiter = ',', value_parser = parse_pattern)]
    types: Vec<Regex>,
    /// Leave out the events of these kinds of objects, such as configmaps.
    #[arg(long = "not", value_name = "KINDS", value_delimiter = ',', value_parser = parse_kind)]
    left_out: Vec<String>,
    /// Print the events of all namespaces.
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    /// Output format.
    #[arg(short, long, value_enum)]
    output: Option<Output>,
}

/// Parses a pattern in which `*` stands for any letters. Case does not matter.
fn parse_pattern(pattern: &str) -> Result<Regex, regex_lite::Error> {
    Regex::new(&format!("(?i)^{}$", regex_lite::escape(pattern).replace(r"\*", ".*")))
}

fn parse_kind(word: &str) -> Result<String, String> {
    let row = built_in_rows().find(|row| row.names().iter().any(|name| name == word));
    row.map(|row| row.kind.into_owned()).ok_or_else(|| "expected a kind, such as configmaps".to_owned())
}

impl Events {
    /// The server to ask, the revision after which events are wanted, and the last one.
    async fn open(
        &self,
        address: &ClusterAddress,
        past: Option<&PathBuf>,
    ) -> Result<(View, Option<u64>, u64), CliError> {
        let revision = |moment: Option<Moment>| {
            moment.map(|moment| if let Moment::Revision(number) = moment { Ok(number) } else { Err(()) }).transpose()
        };
        let Some(range) = self.between else {
            return Ok((View::open(address, past, At { at: None }).await?, self.since, u64::MAX));
        };
        if let (ClusterAddress::Servers(_), None) = (address, past) {
            let view = View::present(Client::new(address));
            let mut revisions = [None; 2];
            for (moment, found) in [range.from, range.to].into_iter().zip(&mut revisions) {
                *found = match moment.map(for_servers).transpose()? {
                    Some(client::Moment::Revision(revision)) => Some(revision),
                    Some(time) => match view.client.at(time).await {
                        // If all is kept, the time is before the cluster.
                        Err(error) if error.reason() == reason::COMPACTED && view.client.at(0).await.is_ok() => Some(0),
                        found => found?.moment().map(|last| last.revision),
                    },
                    None => None,
                };
            }
            let (from, to) = (revisions[0], revisions[1].unwrap_or(u64::MAX));
            return if from <= Some(to) { Ok((view, from, to)) } else { Err(trace::Error::ReversedRange.into()) };
        }
        let trace = past::read(&past::directory(past, address)?)?;
        let (from, to) = trace.find_range(range)?;
        let since = revision(range.from).ok().flatten().unwrap_or_else(|| trace.state_after(from.count).revision.0);
        Ok((View::of(&trace, to)?, Some(since), revision(range.to).ok().flatten().unwrap_or(u64::MAX)))
    }

    fn wants(&self, event: &v1::Event) -> bool {
        let has_type = match self.types.as_slice() {
            [] if self.about.is_some() || self.by.is_some() || self.request.is_some() => !event.is_note(),
            [] => !event.is_routine(),
            patterns => patterns.iter().any(|pattern| pattern.is_match(&event.r#type)),
        };
        has_type
            && self.by.as_ref().is_none_or(|by| *by == event.caller)
            && self.left_out.iter().all(|kind| *kind != event.kind)
    }
}

/// Prints the event log.
pub(crate) async fn run(
    address: &ClusterAddress,
    past: Option<&PathBuf>,
    args: &Events,
    namespace: Option<&str>,
) -> Result<(), CliError> {
    let (view, since, upto) = args.open(address, past).await?;
    let client = view.client_for(args.watch)?;
    let mut request = whole_history();
    request.from_oldest = since.is_none();
    request.since_revision = since;
    request.until_now = !args.watch;
    if !args.all_namespaces {
        request.namespace = namespace.unwrap_or_default().to_owned();
    }
    let mut object = None;
    if let Some(token) = args.about.as_ref().and_then(|about| about.strip_prefix("token/")) {
        // Other verbs do not know tokens as objects.
        (request.kinds, request.name) = (vec!["Token".to_owned()], token.to_owned());
        request.namespace.clear();
    } else if let Some(about) = &args.about {
        let (kind, _) = object.insert(Targets::resolve(client, std::slice::from_ref(about)).await?.one()?);
        if kind.is_namespaced() && !args.all_namespaces {
            request.namespace = namespace.unwrap_or("default").to_owned();
        }
    }
    let own = object.as_ref().map(|(kind, name)| ObjectEvents { kind, name });
    own.iter().for_each(|own| own.ask_for(&mut request));
    if let Some(by) = &args.by {
        check_caller(by)?;
        request.caller.clone_from(by);
    }
    let mut source = Source::open(client, request, args.request.as_deref(), upto).await?;
    let mut printer = Printer::new(&view, args.output, args.diff);
    let mut pending = Vec::new();
    let mut is_beginning = since.is_none() && !view.is_past && args.request.is_none();
    while let Some((revision, events)) = source.next().await? {
        if std::mem::take(&mut is_beginning) && revision != 0 {
            print::note(format!("events up to revision {revision} are no longer available"));
        }
        let events = events.into_iter().filter(|event| own.as_ref().is_none_or(|own| own.selects(event)));
        pending.extend(events.filter(|event| !event.derived && event.revision <= upto && args.wants(event)));
        if args.watch {
            printer.print(std::mem::take(&mut pending)).await?;
        }
        if print::is_closed() {
            return Ok(());
        }
    }
    printer.print(pending).await
}

/// The kinds of callers that events name.
const CALLERS: [&str; 5] = ["account", "node", "server", "token", "user"];

/// Refuses a text that no event has, because its result would always be empty.
fn check_caller(by: &str) -> Result<(), CliError> {
    match by.split_once('/') {
        Some((kind, name)) if CALLERS.contains(&kind) && !name.is_empty() => Ok(()),
        _ => Err(CliError::refused(format!(
            "invalid caller {by:?}: expected KIND/NAME, where KIND is one of {}",
            CALLERS.join(", ")
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_letters() {
        for (pattern, expected) in [
            ("PodHeld", true),
            ("pod*", true),
            ("*Held", true),
            ("P*d*d", true),
            ("*", true),
            ("Pod", false),
            ("PodH*Held", false),
        ] {
            assert_eq!(parse_pattern(pattern).unwrap().is_match("PodHeld"), expected, "{pattern}");
        }
    }
}
