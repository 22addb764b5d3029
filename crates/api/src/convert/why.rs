//! How explanations are shown.

use crate::kinds::Kinds;
use crate::v1;
use domain::id::{Key, Revision};
use domain::why::Exit;
use domain::{Explanation, ObjectKind, Problem};

/// Writes an answer to `why`, as of a revision.
#[must_use]
pub fn why_to_wire(explanation: &Explanation, revision: Revision) -> v1::WhyReply {
    v1::WhyReply {
        revision: revision.0,
        reason: explanation.reason.word().to_owned(),
        sentence: explanation.sentence.clone(),
        blocked_by: explanation.blocking.as_ref().map(|(kind, key)| reference(*kind, key)),
        since_ms: explanation.since_ms.unwrap_or(0),
        since_revision: 0,
        evidence: explanation.evidence.clone(),
        exits: explanation.exits.iter().map(exit_to_wire).collect(),
    }
}

/// Writes a problem.
#[must_use]
pub fn problem_to_wire(problem: &Problem) -> v1::Problem {
    v1::Problem {
        reason: problem.reason.word().to_owned(),
        summary: problem.summary.clone(),
        first: Some(reference(problem.kind, &problem.first)),
        count: u32::try_from(problem.count).unwrap_or(u32::MAX),
    }
}

/// Refers to an object. Kinds that no manifest has are of no API version.
fn reference(kind: ObjectKind, key: &Key) -> v1::ObjectReference {
    let api_version = Kinds::built_in().get(kind.as_str()).map_or("", |row| &row.api_version);
    v1::ObjectReference {
        api_version: api_version.to_owned(),
        kind: kind.as_str().to_owned(),
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        ..v1::ObjectReference::default()
    }
}

/// Writes an exit.
pub(super) fn exit_to_wire(exit: &Exit) -> v1::Exit {
    let kind = match exit {
        Exit::RemoveNode(_) => "NodeRemoved",
        Exit::ForceDelete(_) | Exit::ForceUnmount(_) => "PodForceDeleted",
        Exit::RestartNode(_) => "NodeRestarted",
        Exit::Heal(_) | Exit::EndFormerCopies(_) | Exit::JoinAgain(_) => "NodeReturned",
        Exit::EndRollCall => "RollCallEnded",
        Exit::DeletePod(_)
        | Exit::RepairAgent(_)
        | Exit::RepairDriver(..)
        | Exit::RestartDriver(..)
        | Exit::FreeDisk(_)
        | Exit::Uncordon(_)
        | Exit::ReadLogs(..)
        | Exit::ResumeRollout(_)
        | Exit::DeleteInBackground(..)
        | Exit::RemoveFinalizers(..) => "",
    };
    v1::Exit { r#type: kind.to_owned(), command: exit.command().unwrap_or_default(), message: exit.meaning() }
}
