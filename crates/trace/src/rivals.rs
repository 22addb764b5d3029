//! Rivals: two pods, of any names, that may write to one volume and are not meant to do so at the same time.

use std::collections::{BTreeMap, BTreeSet};

use domain::event::RemovalCause;
use domain::id::{Key, Name, Uid};
use domain::object::{Pod, WrittenVolume};
use domain::{Event, State};
use timeline::spans::Rivals;

use crate::Trace;

impl Trace {
    /// The rivals in the log, whether or not they have run at the same time.
    pub(crate) fn rivals(&self) -> Rivals {
        let mut state = State::clone(&self.log.start);
        let mut search = Search::default();
        for ((_, uid), left) in &state.left_behind {
            search.give_up(*uid, left.volumes.iter().cloned());
        }
        for (key, pod) in state.pods.iter().filter(|(_, pod)| pod.binding.is_some()) {
            for (_, uid, left) in state.former_copies(key) {
                let common = state.written_volumes(pod).find(|(_, volume)| left.may_write_to(&volume.handle));
                search.rivals.extend(common.map(|(_, volume)| ((uid.0, pod.meta.uid.0), volume.name.to_string())));
            }
            search.add_users(&state, key, pod, |other_key, other| {
                other.meta.uid < pod.meta.uid && is_surge(&state, (key, pod), (other_key, other))
            });
        }
        for batch in &self.log.batches {
            // A batch that was decided at another revision has no effect.
            if batch.base != state.revision {
                continue;
            }
            for event in &batch.events {
                if let Event::PodRemoved { pod, uid, cause } | Event::PodEnded { pod, uid, cause } = event
                    && !matches!(cause, RemovalCause::Stopped | RemovalCause::NeverPlaced)
                    && let Some(pod) = state.pod(pod, *uid)
                {
                    search.give_up(*uid, state.written_volumes(pod).map(|(_, volume)| volume));
                }
                state.apply(event);
                if let Event::PodBound { pod: key, .. } = event
                    && let Some(pod) = state.pods.get(key)
                {
                    search.add_bound(&state, key, pod);
                }
                // With a CSI driver, a pod may get its node before its volume.
                if let Event::ClaimBound { claim, .. } = event {
                    for (_, pod) in state.writers(claim) {
                        let volumes = state.written_volumes(pod).filter(|(own, _)| *own == claim);
                        for (_, volume) in volumes {
                            search.add_given_up(pod, &volume);
                        }
                    }
                }
            }
        }
        search.rivals
    }
}

#[derive(Default)]
struct Search {
    /// The writers that an exit has removed, by the handles of their volumes.
    given_up: BTreeMap<Name, BTreeSet<Uid>>,
    rivals: Rivals,
}

impl Search {
    fn give_up(&mut self, uid: Uid, volumes: impl Iterator<Item = WrittenVolume>) {
        for volume in volumes {
            self.given_up.entry(volume.handle).or_default().insert(uid);
        }
    }

    /// Adds the rivals of a pod that has just got its node.
    fn add_bound(&mut self, state: &State, key: &Key, pod: &Pod) {
        for (_, volume) in state.written_volumes(pod) {
            self.add_given_up(pod, &volume);
        }
        self.add_users(state, key, pod, |other_key, other| {
            other.is_held_or_ending() || is_surge(state, (key, pod), (other_key, other))
        });
    }

    /// Adds the writers that an exit has removed from a volume that a pod has just got.
    fn add_given_up(&mut self, pod: &Pod, volume: &WrittenVolume) {
        for former in self.given_up.get(&volume.handle).into_iter().flatten() {
            self.rivals.insert((former.0, pod.meta.uid.0), volume.name.to_string());
        }
    }

    /// Adds those other writers of the claims of a pod that `is_rival` picks. Pods share a ReadWriteMany claim on purpose.
    fn add_users(&mut self, state: &State, key: &Key, pod: &Pod, is_rival: impl Fn(&Key, &Pod) -> bool) {
        for (claim, volume) in state.written_volumes(pod) {
            let access = state.claims[claim].spec.access;
            if access.read_write_many || access.is_read_only() {
                continue;
            }
            for (other_key, other) in state.writers(claim).filter(|(other, _)| *other != key) {
                if access.read_write_once_pod || is_rival(other_key, other) {
                    self.rivals.insert((other.meta.uid.0, pod.meta.uid.0), volume.name.to_string());
                }
            }
        }
    }
}

/// Whether two pods are the old and the new one in the rolling update of a deployment that has one replica.
fn is_surge(state: &State, one: (&Key, &Pod), other: (&Key, &Pod)) -> bool {
    let owners = |(key, pod): (&Key, &Pod)| {
        let (set_key, set) = state.replica_set_of(key, pod)?;
        let (_, deployment) = state.deployment_of(set_key, set)?;
        (deployment.spec.replicas == 1).then_some((deployment.meta.uid, set.meta.uid))
    };
    owners(one).zip(owners(other)).is_some_and(|(one, other)| one.0 == other.0 && one.1 != other.1)
}
