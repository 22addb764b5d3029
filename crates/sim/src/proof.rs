//! Proof that the checkers can fail: a deliberate bug is run, seed after seed, until one of them objects.
//!
//! The checkers replay the log without the bug. `no-leader-check` causes only needless elections, so `steady-leader`
//! checks it. Two bugs cannot be seen from outside, and are left to unit tests: accepting evidence from another machine
//! of the same name, and a suspended server that counts its own pause as the silence of the nodes.

use crate::checker::{CsiOrder, SingleWriter, SteadyLeader, Violation};
use crate::{Ended, focus, generate, judged, judged_by, judged_quiet};
use mutants::Mutant;

/// The result for a deliberate bug.
#[derive(Clone, Debug)]
pub struct Proof {
    /// The bug.
    pub mutant: Mutant,
    /// How many seeds were run with it.
    pub seed_count: u64,
    /// How much time went by in their worlds.
    pub simulated_ms: u64,
    /// How often the bug made, or could have made, a difference.
    pub reached_count: u64,
    /// The checker that found it, if any.
    pub caught: Option<Caught>,
}

/// How a bug was noticed.
#[derive(Clone, Debug)]
pub struct Caught {
    /// With which seed.
    pub seed: u64,
    /// The violation that the checker found.
    pub violation: Violation,
}

/// Runs a bug with one seed after another until a checker finds a violation. A seed with a violation even without the
/// bug proves nothing, and is skipped.
#[must_use]
pub fn prove(mutant: Mutant, seeds: impl IntoIterator<Item = u64>) -> Proof {
    let mut proof = Proof { mutant, seed_count: 0, simulated_ms: 0, reached_count: 0, caught: None };
    for seed in seeds {
        let (ended, reached_count) = mutants::with(mutant, || (judge(mutant, seed), mutants::reached_count()));
        proof.seed_count += 1;
        proof.simulated_ms += ended.at_ms;
        proof.reached_count += reached_count;
        if let Some(violation) = ended.violation
            && judge(mutant, seed).violation.is_none()
        {
            proof.caught = Some(Caught { seed, violation });
            break;
        }
    }
    proof
}

/// Runs a seed with a bug. Bugs that random scenarios rarely show run in a scenario that makes them likely.
fn judge(mutant: Mutant, seed: u64) -> Ended {
    match mutant {
        Mutant::NoLeaderCheck => judged_quiet(&focus::returns(seed), SteadyLeader::beside_one_server()).ended,
        Mutant::FallbackHeartbeatsIgnored | Mutant::RelayNotRequested | Mutant::SlowStepsAddUp => {
            judged(&focus::partial_failures(seed), |_| {}).ended
        }
        Mutant::StaleFenceAccepted => judged(&focus::late_attachments(seed), |_| {}).ended,
        Mutant::LeftoversNotEndedFirst => judged(&focus::assertions(seed), |_| {}).ended,
        Mutant::AnswerUnconfirmed => judged(&focus::pauses(seed), |_| {}).ended,
        Mutant::PauseIgnored => judged(&focus::rollouts(seed), |_| {}).ended,
        Mutant::SecondAgentAccepted | Mutant::UnknownBootNamed => judged(&focus::namesakes(seed), |_| {}).ended,
        Mutant::EmptyMajorityBegins => judged(&focus::unmounts(seed), |_| {}).ended,
        Mutant::LossUnnoticed => judged(&focus::copies(seed), |_| {}).ended,
        Mutant::FailedProbeIsStuck | Mutant::FailingAllAtOnce => judged(&focus::probes(seed), |_| {}).ended,
        Mutant::LateClassOverlooked => judged(&focus::late_changes(seed), |_| {}).ended,
        Mutant::OptionsOverruleData => judged(&focus::wrong_options(seed), |_| {}).ended,
        Mutant::TokenUsedTwice => judged(&focus::tokens(seed), |_| {}).ended,
        Mutant::UnlistedTokenBelieved
        | Mutant::OldStateChecksTokens
        | Mutant::LastAdministratorRevoked
        | Mutant::FormerTokenDropped => judged(&focus::administrators(seed), |_| {}).ended,
        Mutant::PutIgnoresExpected
        | Mutant::OwnerFoundByName
        | Mutant::CollectorForces
        | Mutant::CreatedInEndingNamespace
        | Mutant::ClaimedPodReplaced => judged(&focus::objects(seed), |_| {}).ended,
        Mutant::HeldJobPodReplaced | Mutant::CountLostWithPod | Mutant::CronFiresTwice => {
            judged(&focus::jobs(seed), |_| {}).ended
        }
        // `replicas` would find some of these earlier, in the log. They are to show that `single-writer` sees the writes.
        Mutant::ReadOnlyModeLetsWrite
        | Mutant::StartedBesideFormerWriter
        | Mutant::EndingPodReplaced
        | Mutant::PlaceFoundBySelector
        | Mutant::PlaceLostWithDeletedSet => {
            judged_by(vec![Box::<SingleWriter>::default()], &focus::writers(seed), |_| {}).ended
        }
        Mutant::FormerClientsOmitted
        | Mutant::ShortBlockAccepted
        | Mutant::LateMountRecorded
        | Mutant::StartBeforeClientRecorded
        | Mutant::UnblockedWithoutEvidence => judged(&focus::blocklists(seed), |_| {}).ended,
        Mutant::CsiDetachOnTime => judged(&focus::csi(seed), |_| {}).ended,
        Mutant::CsiForceSkipsUnmount => judged_by(vec![Box::<CsiOrder>::default()], &focus::csi(seed), |_| {}).ended,
        Mutant::CsiCallForgotten | Mutant::CsiUnmountEndsLostCall => {
            judged_by(vec![Box::<CsiOrder>::default()], &focus::csi_calls(seed), |_| {}).ended
        }
        Mutant::VoteNotKept => judged(&focus::elections(seed), |_| {}).ended,
        Mutant::FormerBootUnchecked => judged(&focus::reboots(seed), |_| {}).ended,
        Mutant::SenderNotCompared | Mutant::AnyNumberAccepted | Mutant::AnyNodeRegistered => {
            judged(&focus::strangers(seed), |_| {}).ended
        }
        _ => judged(&generate::scenario(seed), |_| {}).ended,
    }
}
