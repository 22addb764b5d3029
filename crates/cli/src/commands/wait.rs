//! `wait`: waits until objects meet a condition, or are created or deleted.

use std::time::Duration;

use api::v1;
use api::v1::history_client::HistoryClient;
use clap::Args;
use client::{Client, Resource, read};
use console::error::CliError;
use console::{duration, print};
use futures_util::future::BoxFuture;
use serde_json::Value;
use tokio::time::Instant;

use crate::any_object;
use crate::commands::why;
use crate::deletion::PendingDeletion;
use crate::kinds::Kind;
use crate::output::jsonpath::{Path, outside_of_brackets, split_braces};
use crate::targets::{self, Selection};

/// The pause between two reads of an object.
const READ_PAUSE_MS: u64 = 100;

#[derive(Debug, Args)]
pub struct Wait {
    /// The objects: KIND NAME… or KIND/NAME…, or KIND with --selector or --all.
    #[arg(required = true)]
    pub targets: Vec<String>,
    #[command(flatten)]
    pub selection: Selection,
    /// condition=NAME[=VALUE], create, delete, or jsonpath='{.path}'[=VALUE].
    #[arg(long = "for", value_name = "CONDITION")]
    pub wanted: String,
    /// Time after which the command gives up.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration::parse_ms)]
    pub timeout: u64,
}

/// The value of `--for`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaitFor {
    Condition { name: String, value: String },
    Creation,
    Deletion,
    Field { path: Path, value: Option<String> },
}

impl WaitFor {
    pub fn parse(text: &str) -> Result<Self, CliError> {
        let wrong = || {
            CliError::usage(format!("invalid --for={text}: expected condition=NAME, create, delete or jsonpath=PATH"))
                .hint("examples: --for=condition=Ready, --for=delete, --for=jsonpath='{.status.phase}'=Running")
        };
        match text {
            "create" => return Ok(Self::Creation),
            "delete" => return Ok(Self::Deletion),
            _ => {}
        }
        if let Some(rest) = text.strip_prefix("condition=") {
            let (name, value) = rest.split_once('=').unwrap_or((rest, "True"));
            return Ok(Self::Condition { name: name.to_owned(), value: value.to_owned() });
        }
        let rest = text.strip_prefix("jsonpath=").ok_or_else(wrong)?;
        let (path, value) = match split_braces(rest).map_err(CliError::usage)? {
            Some((path, "")) => (path, None),
            Some((path, value)) => (path, Some(value.strip_prefix('=').ok_or_else(wrong)?)),
            None => match rest.split_once(outside_of_brackets('=')) {
                Some((path, value)) => (path, Some(value)),
                None => (rest, None),
            },
        };
        let value = value.map(|value| value.trim_matches(['\'', '"']).to_owned());
        Ok(Self::Field { path: Path::parse(path).map_err(CliError::usage)?, value })
    }

    /// Whether an object has the condition or the field at all, with any value.
    pub fn is_known_to(&self, object: &Value) -> bool {
        match self {
            Self::Creation | Self::Deletion => true,
            Self::Condition { name, .. } => condition_of(object, name).is_some(),
            Self::Field { path, .. } => !path.values(object).is_empty(),
        }
    }

    /// The value that an object has at the path of a JSONPath.
    pub fn value_in(&self, object: &Value) -> Option<String> {
        let Self::Field { path, .. } = self else { return None };
        Some(path.texts(object).join(" ")).filter(|text| !text.is_empty())
    }

    /// Whether the condition was set for an earlier spec than the object has now.
    pub fn is_stale(&self, object: &Value) -> bool {
        let Self::Condition { name, .. } = self else { return false };
        // Messages of protobuf have these numbers as text.
        let number = |value: &Value| value.as_i64().or_else(|| value.as_str()?.parse().ok());
        let observed = condition_of(object, name).and_then(|one| {
            number(&one["observedGeneration"]).or_else(|| number(&object["status"]["observedGeneration"]))
        });
        observed.zip(number(&object["metadata"]["generation"])).is_some_and(|(observed, wanted)| observed < wanted)
    }

    /// As in kubectl, a stale condition is not met.
    pub fn is_met(&self, object: &Value) -> bool {
        self.is_shown(object) && !self.is_stale(object)
    }

    /// Whether an object has the wanted value, for whichever spec.
    pub fn is_shown(&self, object: &Value) -> bool {
        match self {
            Self::Creation => true,
            Self::Deletion => false,
            Self::Condition { name, value } => {
                // A condition that an object does not have is false.
                let status =
                    condition_of(object, name).map_or("False", |one| one["status"].as_str().unwrap_or_default());
                status.eq_ignore_ascii_case(value)
            }
            Self::Field { path, value } => {
                let texts = path.texts(object);
                match value {
                    Some(value) => texts.contains(value),
                    None => texts.iter().any(|text| !text.is_empty()),
                }
            }
        }
    }
}

fn condition_of<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let conditions = object["status"]["conditions"].as_array()?;
    conditions.iter().find(|one| one["type"].as_str().is_some_and(|own| own.eq_ignore_ascii_case(name)))
}

/// Waits until every object meets the condition.
pub fn run<'a>(client: &'a Client, args: &'a Wait, namespace: &'a str) -> BoxFuture<'a, Result<(), CliError>> {
    Box::pin(async move {
        let wanted = WaitFor::parse(&args.wanted)?;
        let find = || targets::find_objects(client, &args.targets, &args.selection, namespace);
        let mut objects = find().await?;
        let deadline = Instant::now() + Duration::from_millis(args.timeout);
        while objects.is_empty() && wanted == WaitFor::Creation && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(READ_PAUSE_MS)).await;
            objects = find().await?;
        }
        if objects.is_empty() && wanted != WaitFor::Deletion {
            return Err(CliError::refused("no matching objects found").inspect_with("holdfast get KIND --show-labels"));
        }
        if wanted == WaitFor::Deletion {
            let mut pending = Vec::new();
            for (kind, name) in objects {
                pending.push(PendingDeletion::find(client, kind, namespace, name).await?);
            }
            for pending in pending {
                pending.wait_gone(client, Some(deadline)).await?;
                print::line(format!("{} deleted", pending.kind.output_name(&pending.name)));
            }
            return Ok(());
        }
        let mut is_any_met = false;
        for (kind, name) in objects {
            let target = format!("{}/{name}", kind.word());
            if wait_until_met(client, args, &wanted, deadline, (&kind, namespace, &name)).await? {
                print::line(format!("{} condition met", kind.output_name(&name)));
                is_any_met = true;
            } else {
                print::note(format!("{target} was deleted meanwhile"));
            }
        }
        if is_any_met { Ok(()) } else { Err(CliError::refused("all matching objects were deleted meanwhile")) }
    })
}

/// Waits until one object meets the condition. Returns false if the object was selected, not named, and is gone for good:
/// for example a pod that was scaled away.
async fn wait_until_met(
    client: &Client,
    args: &Wait,
    wanted: &WaitFor,
    deadline: Instant,
    (kind, namespace, name): (&Kind, &str, &str),
) -> Result<bool, CliError> {
    // Selected objects have existed.
    let is_selected = args.selection.is_given();
    let is_pod = *kind == Kind::Typed(Resource::Pod);
    let mut has_existed = is_selected;
    loop {
        match any_object::find(client, kind, namespace, name).await? {
            Some(object) if wanted.is_met(&serde_json::to_value(&object)?) => return Ok(true),
            Some(_) => has_existed = true,
            None if *wanted == WaitFor::Creation && !is_selected => {}
            None if !has_existed => return Err(kind.not_found(name)),
            None if is_selected && !(is_pod && is_owed(client, namespace, name).await?) => return Ok(false),
            None if is_pod && !is_owed(client, namespace, name).await? => {
                return Err(CliError::refused(format!("pod/{name} was deleted meanwhile, and no set wants it")));
            }
            // It may be created again: a pod that is replaced, for example.
            None => {}
        }
        if deadline <= Instant::now() {
            let target = format!("{}/{name}", kind.word());
            let error = CliError::refused(format!("timed out: {target} does not meet --for={}", args.wanted));
            return Err(error.inspect_with(why::command(namespace, &target)));
        }
        tokio::time::sleep(Duration::from_millis(READ_PAUSE_MS)).await;
    }
}

/// Whether a pod that does not exist will be created again, because its set still wants it. The servers explain only those.
async fn is_owed(client: &Client, namespace: &str, name: &str) -> Result<bool, CliError> {
    let (kind, namespace, name) = (Resource::Pod.kind().to_owned(), namespace.to_owned(), name.to_owned());
    match read!(client, HistoryClient.why(v1::WhyRequest { kind, namespace, name, stale: false, at: None })) {
        Ok(_) => Ok(true),
        Err(error) if error.is_not_found() => Ok(false),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_condition_of_an_earlier_generation_is_not_met() {
        for (own, of_status, is_met) in
            [(None, None, true), (Some(1), Some(2), false), (Some(2), Some(1), true), (None, Some(1), false)]
        {
            let conditions = json!([{"type": "Ready", "status": "True", "observedGeneration": own}]);
            let object = json!({"metadata": {"generation": 2}, "status": {"observedGeneration": of_status, "conditions": conditions}});
            assert_eq!(WaitFor::parse("condition=Ready").unwrap().is_met(&object), is_met, "{object}");
        }
    }

    #[test]
    fn what_is_waited_for_is_understood() {
        let object = json!({"status": {"phase": "Running", "readyReplicas": 3,
            "conditions": [{"type": "Ready", "status": "True"}], "list": [{"a": "b"}]}});
        let met = [
            "condition=Ready",
            "condition=held=false",
            "jsonpath={.status.phase}=Running",
            "jsonpath='{.status.phase}'",
            "jsonpath={.status.readyReplicas}=3",
            "jsonpath={.status.list[0].a}=b",
            "jsonpath=.status.list[?(@.a==\"b\")].a=b",
            "jsonpath={.status.list[?(@.a!=\"}\")].a}=\"b\"",
        ];
        for text in met {
            let wanted = WaitFor::parse(&text.replace('\'', "")).unwrap();
            assert!(wanted.is_met(&object), "{text}");
        }
        for text in ["condition=Held", "delete", "jsonpath={.status.phase}=Pending", "jsonpath={.nothing}"] {
            assert!(!WaitFor::parse(text).unwrap().is_met(&object), "{text}");
        }
        for text in ["ready", "jsonpath={.status.phase", "jsonpath=.status.phase}", "jsonpath={.status.phase}Running"] {
            assert!(WaitFor::parse(text).is_err(), "{text}");
        }
    }
}
