//! The list of deliberate bugs. The sentence of each describes the wrong behaviour, which breaks a promise of the
//! design.

use std::fmt;

macro_rules! mutants {
    ($($(#[doc = $what:literal])+ $variant:ident = $name:literal,)+) => {
        /// A deliberate bug.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Mutant {
            $($(#[doc = $what])+ $variant,)+
        }

        impl Mutant {
            /// All of them, in the order of the list.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// Its name.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),+ }
            }

            /// The wrong behaviour, in a sentence.
            #[must_use]
            pub const fn what(self) -> &'static str {
                match self { $(Self::$variant => concat!($($what),+)),+ }
            }
        }
    };
}

mutants! {
    // Durability and agreement (`consensus`).
    /// Entries are acknowledged, and changes answered, before they are on disk.
    ReplyBeforeSync = "reply-before-sync",
    /// A vote is sent before it is on disk: after a crash another may get it, too.
    VoteBeforeSync = "vote-before-sync",
    /// The commit index is written, and synced, before the entries that it covers.
    HardStateBeforeEntries = "hard-state-before-entries",
    /// What a follower acknowledges is sent before it is written.
    PersistedMessageEarly = "persisted-message-early",
    /// Members neither ask before an election whether there is a leader, nor stick to one that they hear.
    NoLeaderCheck = "no-leader-check",
    /// A term and a vote that come without entries are not written at all.
    VoteNotKept = "vote-not-kept",
    /// A server follows a leader although its directory lacks entries that it acknowledged.
    LossUnnoticed = "loss-unnoticed",
    /// A message counts for the member that it names, and not for the one that sent it.
    SenderNotCompared = "sender-not-compared",

    // The servers' disks (`journal`).
    /// A sync that failed is taken for one that succeeded.
    SyncErrorIgnored = "sync-error-ignored",
    /// The end of a write that was interrupted is taken for a whole record.
    TornTailAccepted = "torn-tail-accepted",
    /// The checksum of a record is not compared: rot goes unnoticed.
    RecordNotChecked = "record-not-checked",
    /// A file that is written aside gets its name before its bytes are on disk.
    FileNotSynced = "file-not-synced",
    /// The journal lets go of what a snapshot covers before that snapshot is on disk.
    JournalCutTooEarly = "journal-cut-too-early",

    // The servers' brains (`control-core`).
    /// A snapshot does not carry the requests that were applied: a retry is applied twice.
    RequestsForgottenOnSnapshot = "requests-forgotten-on-snapshot",
    /// A snapshot is that of the state before its last entry.
    SnapshotMissesLast = "snapshot-misses-last",
    /// What a leader had in flight when it lost the leadership stays in its state.
    DraftKept = "draft-kept",
    /// A leader decides before it has applied what earlier leaders committed.
    DecidesTooEarly = "decides-too-early",
    /// A batch is applied to another state than the one that it was decided on.
    BatchAtWrongBase = "batch-at-wrong-base",
    /// A read is answered without asking whether this server still leads.
    StaleRead = "stale-read",
    /// What changes nothing is answered without asking whether this server still leads.
    AnswerUnconfirmed = "answer-unconfirmed",
    /// A watcher whose place is forgotten gets what is there, and misses the rest in silence.
    WatchSkipsOnCompaction = "watch-skips-on-compaction",
    /// A pod that is replaced within a batch is shown to watchers as one pod that has changed.
    ChangeKeyedByName = "change-keyed-by-name",
    /// A watcher is not told when an object begins or ceases to match its selector.
    SelectorIgnoresBefore = "selector-ignores-before",
    /// Later pages of a list show the present objects, and not those of the first page's revision.
    PageFromPresent = "page-from-present",
    /// The noted status of a set does not count its held pods.
    HoldNotNoted = "hold-not-noted",
    /// A leader calls nodes unreachable without waiting for their leases to end.
    ImpatientLeader = "impatient-leader",
    /// Only the heartbeats in a session with the leader renew a lease.
    FallbackHeartbeatsIgnored = "fallback-heartbeats-ignored",
    /// An agent that cannot reach the leader asks no follower to relay its session.
    RelayNotRequested = "relay-not-requested",
    /// Each slow step of the leader extends the leases further.
    SlowStepsAddUp = "slow-steps-add-up",
    /// The event level is raised although a server that is down has not said which one it knows.
    SilentServerIgnored = "silent-server-ignored",
    /// A server sends messages with the number of another one.
    AnyNumberAccepted = "any-number-accepted",
    /// An agent registers another node than its own.
    AnyNodeRegistered = "any-node-registered",
    /// A majority of empty servers begins a new group beside a server that has data.
    EmptyMajorityBegins = "empty-majority-begins",
    /// A server that starts again counts its majorities among the servers that its options name.
    OptionsOverruleData = "options-overrule-data",

    // The refusal (`domain::decide`).
    /// The pods of a silent node are released, and made anew elsewhere.
    RescheduleOnSilence = "reschedule-on-silence",
    /// The volumes of a silent node are detached.
    DetachOnTime = "detach-on-time",
    /// The attacher of a CSI driver is asked to detach the volumes of a silent node, as in Kubernetes.
    CsiDetachOnTime = "csi-detach-on-time",
    /// A force-deleted pod leaves a reachable node that has not unmounted its volume of a CSI driver.
    CsiForceSkipsUnmount = "csi-force-skips-unmount",
    /// A restarted agent forgets the calls that a CSI driver has not responded to.
    CsiCallForgotten = "csi-call-forgotten",
    /// A successful unmount by a CSI driver is taken for the end of an earlier call whose response was lost.
    CsiUnmountEndsLostCall = "csi-unmount-ends-lost-call",
    /// A node that comes back with the same boot is taken for one that was restarted.
    OldBootAsRestart = "old-boot-as-restart",
    /// A boot that does not name the one that it follows is taken for the next one, however late its word comes.
    FormerBootUnchecked = "former-boot-unchecked",
    /// A second agent that uses the name of a live node takes its place.
    SecondAgentAccepted = "second-agent-accepted",
    /// The word of an agent about a former incarnation counts for whoever has the name now.
    SupersededReport = "superseded-report",
    /// A node is removed though it is heard and runs pods.
    LiveNodeRemoved = "live-node-removed",
    /// A pod that is force-deleted is gone at once, though its node can still be told.
    ForcedWhileReachable = "forced-while-reachable",
    /// The pods of a node that comes back are replaced instead of going on.
    ResumedPodReplaced = "resumed-pod-replaced",
    /// A pod whose end was asked for is gone before its agent says so.
    GoneBeforeStopped = "gone-before-stopped",
    /// A request that was applied is applied again by the leader that hears its retry.
    RequestAppliedTwice = "request-applied-twice",
    /// An eviction does not ask the disruption budgets.
    EvictionIgnoresBudget = "eviction-ignores-budget",

    // Sets (`domain::plan`).
    /// Pods of an ordered set are made without waiting for the lower ones.
    CreateWithoutWaiting = "create-without-waiting",
    /// A scale-down ends the lowest surplus pod first.
    DeleteFromBottom = "delete-from-bottom",
    /// A scale-down does not wait for the pods that stay to be available.
    ScaleDownIgnoresKept = "scale-down-ignores-kept",
    /// A rollout begins with the lowest ordinal.
    WrongVictim = "wrong-victim",
    /// A rollout takes one pod more than it may.
    BudgetOffByOne = "budget-off-by-one",
    /// A rollout does not stop at its partition.
    PartitionIgnored = "partition-ignored",
    /// Pods are replaced though the set waits for somebody to delete them.
    OnDeleteReplaces = "on-delete-replaces",
    /// A rollout goes on while it is paused.
    PauseIgnored = "pause-ignored",
    /// A pod counts as available as soon as it is ready.
    MinReadyIgnored = "min-ready-ignored",
    /// A pod is stopped without its grace.
    GraceZero = "grace-zero",
    /// Under `OnDelete` the current revision stays the old one when all pods have been replaced.
    OnDeleteNeverEnds = "on-delete-never-ends",
    /// A pod that was ready is stuck as soon as its probe fails.
    FailedProbeIsStuck = "failed-probe-is-stuck",
    /// All failing pods of a parallel set are replaced at once.
    FailingAllAtOnce = "failing-all-at-once",
    /// The claim of a surplus pod stays, unless the set itself deletes the pod.
    SurplusClaimKept = "surplus-claim-kept",
    /// A revision that becomes the target again keeps its old number.
    RevisionNumberKept = "revision-number-kept",
    /// The rollout of a parallel set does not count the pods that are away already.
    ParallelIgnoresUnavailable = "parallel-ignores-unavailable",

    // Claims, volumes and places (`domain::plan`).
    /// A claim goes while a pod still uses it.
    ClaimDeletedUnderPod = "claim-deleted-under-pod",
    /// A volume whose claim is gone and whose data is to be kept is given to the next claim.
    RetainedVolumeRebound = "retained-volume-rebound",
    /// A second pod gets the claim that only one may use.
    TwoPodsOnOneClaim = "two-pods-on-one-claim",
    /// A volume is attached to a second node while the first still has it.
    AttachedTwice = "attached-twice",
    /// A mode that lets several nodes read a volume lets them write, too.
    ReadOnlyModeLetsWrite = "read-only-mode-lets-write",
    /// A pod starts on a claim that is not shared, while a held or ending pod may still write to it.
    StartedBesideFormerWriter = "started-beside-former-writer",
    /// A volume is attached anew under the fence that it had before.
    FenceNotRaised = "fence-not-raised",
    /// A node gets pods while it still ends those of a former assignment.
    WorkDespiteLeftovers = "work-despite-leftovers",
    /// A node that is cordoned gets pods.
    CordonIgnored = "cordon-ignored",
    /// A node that is not heard gets pods.
    SilentNodeChosen = "silent-node-chosen",
    /// A node that is being shut down gets pods.
    LeavingNodeChosen = "leaving-node-chosen",
    /// Pods that wait for a storage class are not checked again when it comes.
    LateClassOverlooked = "late-class-overlooked",
    /// A token for joining can be used again.
    TokenUsedTwice = "token-used-twice",
    /// A token that is newer than the state counts, also if it was made in changes that are lost.
    UnlistedTokenBelieved = "unlisted-token-believed",
    /// A server that has just started accepts tokens that were revoked while it was down.
    OldStateChecksTokens = "old-state-checks-tokens",
    /// The token of the last administrator can be revoked.
    LastAdministratorRevoked = "last-administrator-revoked",
    /// An agent drops its token as soon as it has one of a new authority.
    FormerTokenDropped = "former-token-dropped",
    /// Pods get nodes before all nodes have answered the roll call.
    PlacedDuringRollCall = "placed-during-roll-call",
    /// Servers with old directories ignore that an agent remembers more.
    OldDataUnnoticed = "old-data-unnoticed",

    // Agents (`agent-core`).
    /// An agent forgets what it was told before it does it: after a crash it does not know its own pods.
    LedgerNotSaved = "ledger-not-saved",
    /// An agent begins pods before it has ended those that are not its own any more.
    LeftoversNotEndedFirst = "leftovers-not-ended-first",
    /// An agent does not end what is not assigned to it any more.
    LeftoversKept = "leftovers-kept",
    /// Containers are started before their volumes are attached.
    StartBeforeAttach = "start-before-attach",
    /// A volume is attached under a fence older than one that was seen here.
    StaleFenceAccepted = "stale-fence-accepted",
    /// After a restart of its machine an agent goes on with the pods of the former boot.
    FormerBootResumed = "former-boot-resumed",
    /// An agent says that a boot has ended which it does not remember, because the control plane asks for it.
    UnknownBootNamed = "unknown-boot-named",
    /// An agent says that a pod is gone when its stop begins.
    GoneWhenStopBegins = "gone-when-stop-begins",
    /// What is found on a node is taken for the pod that was there, without asking when it was started.
    AdoptedUnchecked = "adopted-unchecked",

    // Writes of whole objects, owners and workloads (`domain`).
    /// A write is carried out although its object has changed since it was read.
    PutIgnoresExpected = "put-ignores-expected",
    /// A new object with the name of an owner that is gone counts as that owner.
    OwnerFoundByName = "owner-found-by-name",
    /// The collector removes a held pod as if a person had force-deleted it.
    CollectorForces = "collector-forces",
    /// A namespace that is being deleted takes new objects.
    CreatedInEndingNamespace = "created-in-ending-namespace",
    /// A replica set starts another pod beside a held one that has a claim.
    ClaimedPodReplaced = "claimed-pod-replaced",
    /// A replica set replaces a deleted pod with a claim before that has stopped.
    EndingPodReplaced = "ending-pod-replaced",
    /// A deployment finds its held pods only by their labels and their present owners.
    PlaceFoundBySelector = "place-found-by-selector",
    /// A held pod keeps no place of a new deployment while its replica set is being deleted in the foreground.
    PlaceLostWithDeletedSet = "place-lost-with-deleted-set",
    /// A job starts another attempt beside a held pod.
    HeldJobPodReplaced = "held-job-pod-replaced",
    /// A pod of a job that is removed before it has finished is not counted.
    CountLostWithPod = "count-lost-with-pod",
    /// A cron job does not record the times for which it has made a job, and relies on the name of that job.
    CronFiresTwice = "cron-fires-twice",

    // The fence of storage that knows its clients.
    /// The assignment of a volume does not list its former clients.
    FormerClientsOmitted = "former-clients-omitted",
    /// An entry of the blocklist counts as a fence although it expires soon.
    ShortBlockAccepted = "short-block-accepted",
    /// The mount of a node that has lost the volume meanwhile is recorded.
    LateMountRecorded = "late-mount-recorded",
    /// Containers start on a mount that the servers have not recorded.
    StartBeforeClientRecorded = "start-before-client-recorded",
    /// The clients of a removed node count as ended, and are taken off the blocklist.
    UnblockedWithoutEvidence = "unblocked-without-evidence",
}

impl Mutant {
    /// The bug of this name.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|mutant| mutant.name() == name)
    }
}

impl fmt::Display for Mutant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_bug_has_a_name_of_its_own_and_a_sentence() {
        let names: BTreeSet<_> = Mutant::ALL.iter().map(|mutant| mutant.name()).collect();
        assert_eq!(names.len(), Mutant::ALL.len());
        for mutant in Mutant::ALL {
            assert_eq!(Mutant::find(mutant.name()), Some(*mutant));
            assert!(mutant.what().trim().ends_with('.'), "{mutant}: {:?}", mutant.what());
        }
    }
}
