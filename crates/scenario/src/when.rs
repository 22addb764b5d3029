//! The lines of a step's `when`: conditions, events, and the recovery.

use api::selector::Selector;
use clap::Parser;
use regex_lite::Regex;

use super::condition::ConditionLine;
use super::file::Reader;
use crate::Error;

pub const SETTLES: &str = "settles";
pub const WRITES: &str = "writes";
/// The parameter that holds the name of the pod in which a step's event occurred.
pub const EVENT_POD: &str = "event-pod";
pub(crate) const EVENT_POD_IN_BRACES: &str = "{event-pod}";

#[derive(Debug)]
pub struct When {
    pub text: String,
    pub trigger: Trigger,
}

#[derive(Debug)]
pub enum Trigger {
    Condition(Box<ConditionLine>),
    Event(Event),
    /// The faults with `--for` have ended, the pods are back, and writes succeed.
    Recovery,
    /// Everything that `setup` has installed so far has settled.
    Settled,
    /// The next write of a load with a model is acknowledged.
    Write,
}

/// An event that a step can wait for. Only events after the start of the previous step count.
#[derive(Debug)]
pub enum Event {
    /// A container prints a line.
    Logs(EventPods, Regex),
    /// A container starts.
    Starts(EventPods),
    /// The role tracked by the named pick or load moves to another pod.
    Moves(String),
}

#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
pub struct EventPods {
    pub name: Option<String>,
    #[arg(short = 'l', long)]
    pub selector: Option<String>,
    #[arg(short, long, default_value = "default")]
    pub namespace: String,
}

impl When {
    pub(crate) fn read(line: &str, reader: &mut Reader) -> Result<Self, Error> {
        let text = reader.fill(line);
        if text.contains(EVENT_POD_IN_BRACES) {
            return Err(format!("{EVENT_POD_IN_BRACES} is known only in `do`").into());
        }
        let words = reader.words(line)?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let trigger = match words.as_slice() {
            ["logs", pods @ .., "matches", pattern] => {
                Trigger::Event(Event::Logs(EventPods::read(pods)?, compile(pattern)?))
            }
            ["logs", ..] => return Err("expected `logs PODS matches REGEX`, with REGEX in quotes".into()),
            ["starts", pods @ ..] => Trigger::Event(Event::Starts(EventPods::read(pods)?)),
            ["moves", role] => Trigger::Event(Event::Moves((*role).to_owned())),
            ["moves", ..] => return Err("expected `moves ROLE`".into()),
            [SETTLES] => Trigger::Settled,
            [WRITES] => Trigger::Write,
            ["recovers"] => Trigger::Recovery,
            ["recovers", ..] => return Err("`recovers` takes no arguments".into()),
            _ => Trigger::Condition(Box::new(reader.condition(line)?)),
        };
        Ok(Self { text, trigger })
    }

    pub fn condition(&self) -> Option<&ConditionLine> {
        if let Trigger::Condition(asked) = &self.trigger { Some(asked.as_ref()) } else { None }
    }

    pub const fn event(&self) -> Option<&Event> {
        if let Trigger::Event(event) = &self.trigger { Some(event) } else { None }
    }
}

impl Event {
    pub const fn pods(&self) -> Option<&EventPods> {
        match self {
            Self::Logs(pods, _) | Self::Starts(pods) => Some(pods),
            Self::Moves(_) => None,
        }
    }
}

impl EventPods {
    fn read(words: &[&str]) -> Result<Self, Error> {
        const EXPECTED: &str = "expected the pods as NAME, pod/NAME or `-l LABELS`, which may have `-n NAMESPACE`";
        let mut pods = Self::try_parse_from(words.iter().copied()).map_err(|_| EXPECTED)?;
        pods.name = pods.name.as_deref().map(|name| name.strip_prefix("pod/").unwrap_or(name).to_owned());
        match (&pods.name, &pods.selector) {
            (Some(name), None) if !name.is_empty() && !name.contains(['/', ',']) => {}
            (None, Some(labels)) => {
                Selector::parse(labels)?;
            }
            _ => return Err(EXPECTED.into()),
        }
        Ok(pods)
    }
}

fn compile(pattern: &str) -> Result<Regex, Error> {
    Regex::new(pattern).map_err(|error| format!("invalid regular expression {pattern:?}: {error}").into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Scenario;

    #[test]
    fn an_invalid_event_is_refused() {
        for (when, reason) in [
            ("logs db-0", "expected `logs PODS matches REGEX`"),
            ("logs db-0 matches two words", "in quotes"),
            ("logs db-0 matches (", "invalid regular expression"),
            ("logs matches a", "expected the pods"),
            ("starts db-0 -l app=db", "expected the pods"),
            ("starts sts/db", "expected the pods"),
            ("starts {event-pod}", "only in `do`"),
            ("moves", "expected `moves ROLE`"),
            ("moves nobody", "\"nobody\" must name"),
            ("moves other", "\"other\" must name"),
            ("recovers soon", "no arguments"),
        ] {
            let picks = "pick: {one: {pod: {}}, other: {pod: {except: [one]}}}";
            let error = Scenario::from_text(&format!("steps: [{{when: '{when}', do: get pods}}]\n{picks}"))
                .unwrap_err()
                .to_string();
            assert!(error.starts_with("line 1: steps[0]: when: ") && error.contains(reason), "{when}: {error}");
            assert_eq!(error.lines().count(), 1, "{error}");
        }
    }

    #[test]
    fn the_pod_of_an_event_is_filled_into_the_command() {
        let text = r#"steps: [{when: "logs pod/db-0 -n shop matches 'term [0-9]{2}'", within: 1s, do: "get pod {event-pod}"}]"#;
        let step = Scenario::from_text(text).unwrap().steps.remove(0);
        let step = step.refill_command(&[(EVENT_POD.to_owned(), "db-0".to_owned())].into()).unwrap();
        assert_eq!(step.text(), "get pod db-0");
        assert_eq!(step.pods_of_events().collect::<Vec<_>>(), [("shop".to_owned(), "db-0".to_owned())]);
        assert!(matches!(step.events().next(), Some(Event::Logs(_, regex)) if regex.is_match("in term 12")));
    }
}
