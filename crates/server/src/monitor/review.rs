//! Finds the problems that last, for the log and for `holdfast status`.

use super::Monitor;
use super::members::Member;
use domain::State;
use domain::id::ServerId;
use monitoring::{Line, Problems, REVIEW_INTERVAL, clock};
use std::time::Instant;

/// How many nodes a line names.
const NAMES_MAX: usize = 5;
/// The time of the cluster may be ahead of this server's clock by this much without a warning.
const AHEAD_SECONDS_MAX: f64 = 5.0;

impl Monitor {
    pub(super) async fn log_problems(&self) {
        let mut problems = Problems::default();
        loop {
            let now = Instant::now();
            let warnings = self.find_problems(now, &mut problems);
            self.core.metrics().observed().warnings = warnings;
            problems.review(now).iter().for_each(Line::log);
            tokio::time::sleep(REVIEW_INTERVAL).await;
        }
    }

    /// Notes all problems, and returns those that the tables of `holdfast status` do not show.
    fn find_problems(&self, now: Instant, problems: &mut Problems) -> Vec<String> {
        let (own, leader, state) = (ServerId(self.id).name(), self.core.status().leader, self.core.state());
        let (members, mut warnings) = (self.members(), Vec::new());
        for Member { name, contact_at, failure, clock_offset, .. } in &members {
            if let Some(reason) = failure {
                let sentence = format!("server {name} cannot be reached: {reason}");
                warnings.extend(leader.is_none().then(|| sentence.clone()));
                problems.note(&format!("unreachable/{name}"), *contact_at, sentence);
            }
            if let Some(sentence) = clock_offset.and_then(|offset| clock::complaint(name, &own, offset)) {
                warnings.push(sentence.clone());
                problems.note(&format!("clock/{name}"), now, sentence);
            }
        }
        let ahead = seconds_ahead(&state);
        if AHEAD_SECONDS_MAX < ahead {
            let sentence = format!(
                "the time of the cluster is {ahead:.0} s ahead of the clock of {own}: that clock is behind, or a leader's was ahead"
            );
            warnings.push(sentence.clone());
            problems.note("cluster-time", now, sentence);
        }
        if leader.is_none() {
            let is_founding = self.core.metrics().observed().stepped_at.is_none();
            problems.note("no-leader", now, no_leader(&members, is_founding));
        }
        if let Some(sentence) = (leader == Some(self.id)).then(|| unreachable_nodes(&state)).flatten() {
            problems.note("unreachable-nodes", now, sentence);
        }
        if let Some(sentence) = silent_nodes(&state) {
            warnings.push(sentence.clone());
            problems.note("silent-nodes", now, sentence);
        }
        if let Some(sentence) = (leader == Some(self.id)).then(|| stalled_nodes(&state)).flatten() {
            problems.note("stalled-nodes", now, sentence);
        }
        if let Err(sentence) = self.health() {
            problems.note("stalled", now, sentence);
        }
        warnings
    }
}

/// How far the stamp of the last batch is in the future.
pub(super) fn seconds_ahead(state: &State) -> f64 {
    state.at_ms.saturating_sub(clock::wall_ms()) as f64 / 1_000.0
}

fn no_leader(members: &[Member], is_founding: bool) -> String {
    let missing: Vec<&str> =
        members.iter().filter(|member| member.failure.is_some()).map(|member| &*member.name).collect();
    let need =
        if is_founding { "this server waits for the other first servers" } else { "an election needs a majority" };
    match missing.as_slice() {
        [] => format!("no leader is known: {need}; the other servers answer, so check that they can reach this one"),
        _ => format!("no leader is known: {need}, and {} cannot be reached", missing.join(", ")),
    }
}

fn unreachable_nodes(state: &State) -> Option<String> {
    let nodes = state.nodes.iter().filter(|(_, node)| node.unreachable.is_some());
    let names: Vec<&str> = nodes.map(|(name, _)| name.as_str()).collect();
    let first = names.chunks(NAMES_MAX).next()?.join(", ");
    let (count, held) = (names.len(), state.held().count());
    Some(format!("unreachable nodes: {count} ({}); held pods: {held}; see holdfast why", first.escape_debug()))
}

fn silent_nodes(state: &State) -> Option<String> {
    let nodes = state.nodes.iter().filter(|(_, node)| node.silence.is_some());
    let names: Vec<&str> = nodes.map(|(name, _)| name.as_str()).collect();
    let first = names.chunks(NAMES_MAX).next()?.join(", ");
    Some(format!("silent nodes that still show as Ready: {} ({}); see holdfast why", names.len(), first.escape_debug()))
}

fn stalled_nodes(state: &State) -> Option<String> {
    let nodes = state.nodes.iter().filter(|(_, node)| node.stall.is_some());
    let names: Vec<&str> = nodes.map(|(name, _)| name.as_str()).collect();
    let first = names.chunks(NAMES_MAX).next()?.join(", ");
    Some(format!("nodes with a stalled agent: {} ({}); see holdfast why", names.len(), first.escape_debug()))
}
