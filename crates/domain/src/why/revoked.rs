//! Nodes that are not heard because their token was revoked. No link has to be healed for them, and a restart does not help.

use super::{Exit, Explanation};
use crate::state::State;

/// Names the revoked tokens of the nodes that an explanation waits for, and the way back.
pub(super) fn with_revoked_tokens(state: &State, mut found: Explanation) -> Explanation {
    let mut revoked = Vec::new();
    for exit in &mut found.exits {
        if let Exit::Heal(node) | Exit::EndFormerCopies(node) = exit
            && state.access.is_node_revoked(node.as_str())
        {
            revoked.push(node.clone());
            *exit = Exit::JoinAgain(node.clone());
        }
    }
    found.exits.retain(|exit| !matches!(exit, Exit::RestartNode(node) if revoked.contains(node)));
    revoked.dedup();
    let evidence = revoked.iter().map(|node| {
        format!("the token of node {node} was revoked: the servers refuse its agent, which may still run its pods")
    });
    found.evidence.splice(..0, evidence);
    found
}
