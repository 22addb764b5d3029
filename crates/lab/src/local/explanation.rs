//! Explains the objects of a step that has failed, before any fault is ended.

use std::time::Duration;

use api::v1;
use cli::commands::why::{ask, show_why};
use cli::kinds::Kind;
use cli::targets;
use cli::verb::Verb;
use client::{Client, Resource};
use console::error::CliError;
use console::print;
use scenario::action::Action;
use scenario::names::{self, ObjectName};

/// How many objects of a failed step are explained.
const EXPLAINED_MAX: usize = 5;
/// How long the explanations may take: a failed step may have cut off the servers.
const EXPLAIN_WITHIN: Duration = Duration::from_secs(10);

/// The objects of a step, to be explained if it fails.
pub(super) struct Explained {
    objects: Vec<(Resource, ObjectName)>,
    /// The kinds, flags and namespace by which the step selects further objects.
    selected: Option<(Vec<String>, targets::Selection, String)>,
}

impl Explained {
    pub(super) fn of(command: &Action) -> Self {
        let selected = match command.cluster_verb() {
            Some(Verb::Wait(args)) if args.selection.is_given() => {
                let namespace = command.globals.namespace().to_owned();
                Some((args.targets.clone(), args.selection.clone(), namespace))
            }
            _ => None,
        };
        Self { objects: names::objects(command), selected }
    }

    /// Prints the reasons for the present state of the objects. Returns their sentences, as the end of an error.
    pub(super) async fn explain(self, client: &Client) -> String {
        match tokio::time::timeout(EXPLAIN_WITHIN, self.read(client)).await {
            Ok(Ok(replies)) => {
                let sentences = replies.iter().map(|(_, reply)| format!("; {}", reply.sentence)).collect();
                for (name, reply) in &replies {
                    print::line(format!("why {name}, when the step failed:"));
                    show_why(reply);
                }
                sentences
            }
            Ok(Err(error)) => format!("; its objects cannot be explained: {}", error.message),
            Err(_) => "; its objects cannot be explained: no server answers".to_owned(),
        }
    }

    async fn read(self, client: &Client) -> Result<Vec<(String, v1::WhyReply)>, CliError> {
        let mut objects: Vec<_> =
            self.objects.into_iter().map(|(resource, name)| (Kind::Typed(resource), name)).collect();
        if let Some((words, selection, namespace)) = &self.selected {
            let found = targets::find_objects(client, words, selection, namespace).await?;
            objects.extend(found.into_iter().map(|(kind, name)| (kind, (namespace.clone(), name))));
        }
        let mut replies = Vec::new();
        for (kind, (namespace, name)) in objects.into_iter().take(EXPLAINED_MAX) {
            // The error of the step says if it does not exist.
            let reply = ask(client, &kind, &namespace, &name).await?;
            replies.extend(reply.map(|reply| (format!("{}/{name}", kind.word()), reply)));
        }
        Ok(replies)
    }
}
