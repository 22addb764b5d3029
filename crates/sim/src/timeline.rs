//! Facts and actions as lines that people read. Owns wording, nothing else.

use crate::history::{Fact, Question, Reach, Response, What};
use crate::scenario::Action;
use domain::Batch;
use std::fmt::Write as _;

/// The line of a fact; `None` for frequent facts of little interest: states, and the lines that pods write.
#[must_use]
pub fn line(fact: &Fact) -> Option<String> {
    let text = words(&fact.what)?;
    Some(format!("{:>9}  {text}", seconds(fact.at_ms)))
}

/// The line of a step.
#[must_use]
pub fn action_line(at_ms: u64, action: &Action) -> String {
    format!("{:>9}  » {action:?}", seconds(at_ms))
}

fn seconds(at_ms: u64) -> String {
    format!("{}.{:03}", at_ms / 1_000, at_ms % 1_000)
}

fn words(what: &What) -> Option<String> {
    Some(match what {
        What::Installed { server, event_level } => {
            format!("s{server} has a program that knows event level {}", event_level.0)
        }
        What::ServerStarted { server, state } => format!("s{server} started with revision {}", state.revision),
        What::ServerStopped { server } => format!("s{server} ended"),
        What::Applied { server, batch, revision } => {
            format!("s{server} applied up to {revision}, by {}: {}", batch.actor, events(batch))
        }
        What::Restored { server, state } => format!("s{server} took a snapshot of revision {}", state.revision),
        What::Assigned { node, pods } => {
            let uids: Vec<String> = pods.iter().map(ToString::to_string).collect();
            format!("{node} is told that its pods are [{}]", uids.join(", "))
        }
        What::Led { server, term } => format!("s{server} leads in term {term}"),
        What::NodeBooted { node, boot } => format!("{node} booted as {boot}"),
        What::NodeDied { node } => format!("{node} went down"),
        What::AgentStarted { node } => format!("{node}'s agent started"),
        What::AgentDied { node } => format!("{node}'s agent died"),
        What::Attached { node, pod, uid, volume, fence } => {
            format!("{node} attached {volume} for {pod} ({uid}) under fence {fence}")
        }
        What::Cleaned { node, uid } => format!("{node} has nothing of pod {uid} any more"),
        What::ProcessStarted { node, pod, uid, container } => format!("{node} started {pod} ({uid}) {container}"),
        What::ProcessEnded { node, uid, container, was_stopped } => {
            let how = if *was_stopped { "as it was told" } else { "by itself" };
            format!("{node}: pod {uid} {container} ended {how}")
        }
        What::Killed { node, uid, container } => format!("{node} kills pod {uid} {container}"),
        What::WatchEnded { watcher } => format!("w{watcher} watches no more"),
        What::MountDied { node, uid } => format!("a mount of uid {uid} on {node} has died"),
        What::StopBegan { node, uid, container, grace_ms } => {
            format!("{node} tells pod {uid} {container} to end within {grace_ms} ms")
        }
        What::StorageRemoved { volume } => format!("the storage of {volume} is gone"),
        What::Asked { client, operation, question } => format!("c{client}-{operation} asks: {}", asked(question)),
        What::Answered { client, operation, answer } => format!("c{client}-{operation} hears: {}", heard(answer)),
        What::ObjectsListed { selection, revision, objects } => {
            format!("the informer of {selection:?} has listed {} objects at {revision}", objects.len())
        }
        What::WatchBegan { watcher, after } => format!("w{watcher} watches after {after}"),
        What::WatchCompacted { watcher, floor } => format!("w{watcher} is too late: {floor} is the oldest place"),
        What::ShutDown { node, grace_ms } => format!("{node} is to go down, its pods within {grace_ms} ms"),
        What::CutOff { node } => format!("{node} is cut off"),
        What::Reconnected { node } => format!("{node} is connected again"),
        What::Reaches { node, reach } => match reach {
            Reach::Servers(servers) => format!("{node} reaches a working majority by the servers {servers:?}"),
            Reach::Silent { term } => format!("{node} is silent beside the working majority of term {term}"),
            Reach::Uncertain => format!("{node} may not reach a working majority"),
        },
        What::DiskLost { owner } => format!("the disk of {owner} is lost"),
        What::WentBack { state } => format!("the servers go on from older data, at revision {}", state.revision),
        What::Calm => "nothing is broken any more".to_owned(),
        What::Rest => "the time to come to rest is over".to_owned(),
        What::Impersonated { server, caller, message, effects } if !effects.is_empty() => {
            format!("s{server} heeds {caller}, which sent {message}: {}", effects.join(", "))
        }
        What::TokenChecked { server, token, number, counts, .. } => {
            format!("s{server} {} token {token} {number}", if *counts { "accepts" } else { "refuses" })
        }
        What::AgentChecked { server, node, counts: false } => format!("s{server} refuses the tokens of {node}"),
        What::Shown { .. }
        | What::AgentChecked { .. }
        | What::Impersonated { .. }
        | What::ReportAccepted { .. }
        | What::Wrote { .. }
        | What::Stored { .. }
        | What::Found { .. }
        | What::ObjectChanged { .. }
        | What::ObjectsBookmarked { .. }
        | What::Watched { .. }
        | What::Bookmarked { .. } => return None,
    })
}

fn events(batch: &Batch) -> String {
    let mut text = String::new();
    for event in batch.events.iter().filter(|event| !event.is_note()) {
        let name = format!("{event:?}");
        let kind = name.split([' ', '{', '(']).next().unwrap_or_default();
        let (_, key) = event.object();
        let separator = if text.is_empty() { "" } else { ", " };
        // Writing to a text does not fail.
        let _ = write!(text, "{separator}{kind} {}", key.name);
    }
    text
}

fn asked(question: &Question) -> String {
    match question {
        Question::Change(request) => {
            let text = format!("{:?}", request.command);
            text.chars().take(120).collect()
        }
        Question::Read { stale: true } => "read, however old".to_owned(),
        Question::Read { stale: false } => "read".to_owned(),
    }
}

fn heard(answer: &Response) -> String {
    match answer {
        Response::Done { revision, changed: true } => format!("done at {revision}"),
        Response::Done { revision, changed: false } => format!("nothing to do as of {revision}"),
        Response::Rejected { rejection } => format!("no: {rejection}"),
        Response::State(state) => format!("the state at {}", state.revision),
        Response::Unknown => "nothing; it gives up".to_owned(),
    }
}
