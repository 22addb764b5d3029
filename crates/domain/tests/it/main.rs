//! The rules of the domain: each file tests one of them in a small world (`story`). One program has them all, because it is
//! compiled faster than many.

mod access;
mod affinity;
mod bare_pods;
mod collector;
mod continuation;
mod deployments;
mod eviction;
mod finalizers;
mod held_replicas;
mod identity;
mod invariants;
mod leaving;
mod limits;
mod names;
mod namespaces;
mod node_ports;
mod notes;
mod precondition;
mod refusal;
mod replica_sets;
mod roll_call;
mod rollout;
mod set;
mod shutdown;
mod storage;
mod stored_fence;
mod story;
mod stuck;
mod taints;
mod update;
mod waits;
mod why;
mod writes;
