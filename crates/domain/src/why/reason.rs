//! The closed list of reasons why something is as it is. Never says anything about one object: `why` does.

macro_rules! reasons {
    ($($(#[doc = $what:literal])+ $(#[$default:ident])? $variant:ident,)+) => {
        /// Why an object is as it is, in a word. A new reason goes to the end of its kind.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reason {
            $($(#[doc = $what])+ $(#[$default])? $variant,)+
        }

        impl Reason {
            /// All of them.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The word.
            #[must_use]
            pub const fn word(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant)),+ }
            }
        }
    };
}

reasons! {
    /// It is as it should be: nothing is in its way.
    #[default]
    AsWanted,

    // Pods.
    /// Its node is unreachable, and it may still be running there.
    Held,
    /// It is to stop, and its node has yet to say that it has.
    Stopping,
    /// No node takes it.
    NoNodeFits,
    /// It has not run well yet, or does not any more; its agent says why.
    NotReady,
    /// It is ready, and has to be so for longer.
    NotAvailableYet,
    /// It has ended, and is made anew in its turn.
    Ended,
    /// Nothing of it is left, and its finalizers keep its object.
    PodFinalizing,
    /// The cluster continues from older data, and asks its nodes which pods run. Nodes that have not answered have it, too.
    RollCall,
    /// A user has declared a copy of it dead, which may still run.
    FormerCopyMayRun,

    // Sets.
    /// One of the pods that it wants is not available.
    WaitsForPod,
    /// A pod that it does not want any more is still there.
    WaitsForPodToGo,
    /// A pod cannot be made before something else has gone.
    WaitsToMakePod,
    /// A pod that does not belong to the set has the name of one that it wants.
    NameIsTaken,
    /// Its rollout rests.
    RolloutPaused,
    /// Its rollout has come to the partition, as it was told.
    RolloutPartitioned,
    /// Pods that are made anew by hand get the new revision, as it was told.
    RolloutByHand,
    /// Admission refuses its next pod, or a claim of that.
    PodNotAdmitted,

    // Jobs and cron jobs.
    /// Too many of its pods have failed, or it was active for too long.
    JobFailed,
    /// It starts nothing until it is resumed.
    Suspended,

    // Claims.
    /// It is to go, and a pod still uses it.
    ClaimInUse,
    /// Its volume has vanished.
    VolumeLost,
    /// Its class gives a volume to one node at a time, and it asks for several.
    ClassCannotShare,
    /// Its class waits for a pod that uses it.
    WaitsForConsumer,
    /// No free volume fits, and nothing provisions one.
    NoVolumeFits,
    /// It is to go, and its finalizers keep it, or the storage of a volume is not removed yet.
    ClaimFinalizing,
    /// Its class does not exist, and no free volume fits.
    ClassNotFound,
    /// No node has the volume driver of its class.
    DriverNotFound,
    /// The volume that it names does not fit, or belongs to another claim.
    NamedVolumeUnfit,
    /// A node could not make the storage of its volume.
    StorageNotMade,
    /// The provisioner of a CSI driver has yet to create its volume.
    WaitsForProvisioner,
    /// It is to go, and the attacher of a CSI driver has yet to detach its volume.
    WaitsForDetach,

    // Nodes.
    /// Its agent is not heard.
    NodeUnreachable,
    /// Its pods are ending, because the machine goes down.
    NodeShuttingDown,
    /// It went down in good order, and nothing waits for it.
    NodeShutDown,
    /// It gets no new pods.
    NodeCordoned,
    /// The node must stop the remaining pods of a former assignment before it gets new ones.
    NodeEndsLeftovers,
    /// Its agent sends only fallback heartbeats. Its ready pods and their workloads have this reason, too.
    NodeStalled,
    /// Its lease is over, and it still shows as Ready. Its ready pods and their workloads have this reason, too.
    NodeSilent,

    // Objects of any kind.
    /// It is to go, and its finalizers keep it.
    Finalizing,
    /// It is to go after a dependent, or after an object in it.
    WaitsForDependent,
}
