//! Completes a command with the parts of the stored object that the client left out.

use api::ApiError;
use api::convert::{claim_onto, drops_claim, volume_onto};
use domain::csi::VolumeOrigin;
use domain::id::{Name, Revision};
use domain::{Command, Rejection, State};
use std::sync::Arc;

/// The annotation that `kubectl rollout restart` writes into a template to make it differ.
const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The data that must be read from the state before a command is complete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Defaulting {
    /// The command is complete.
    None,
    /// The current number of replicas, because the client gave none.
    Replicas,
    /// Fields that the server has filled in, and that a client may send back unchanged.
    Known,
    /// The fields that the server has filled in of a volume, and whether it still belongs to its former claim. The client sent this
    /// reference to a claim.
    KnownVolume(Option<api::v1::ObjectReference>),
    /// The fields that the server has filled in, and the finalizers of the object, because the client gave none.
    Finalizers,
    /// The whole set, whose template gets an annotation with this time.
    RestartedAt(String),
}

impl Defaulting {
    /// Completes the command. Returns the revision of the object, if the command is valid only for that one.
    pub(super) fn complete(
        &self,
        command: &mut Command,
        state: &State,
        has_precondition: bool,
    ) -> Result<Option<Revision>, ApiError> {
        let mut read_at = None;
        match (self, command) {
            (Defaulting::None, _) => {}
            (Defaulting::RestartedAt(at), Command::ApplySet { set, labels, annotations, spec }) => {
                let known = state.sets.get(set).ok_or_else(|| ApiError::not_found("statefulset", set.name.as_str()))?;
                if known.spec.is_paused {
                    let rejection = Rejection::RolloutIsPaused { name: set.name.to_string() };
                    return Err(rejection.into());
                }
                read_at = Some(known.meta.modified);
                labels.clone_from(&known.meta.labels);
                annotations.clone_from(&known.meta.annotations);
                spec.clone_from(&known.spec);
                let template = Arc::make_mut(&mut spec.template);
                template.annotations.insert(RESTARTED_AT.into(), at.as_str().into());
                template.hash = codec::template_hash(template);
            }
            (Defaulting::Replicas, Command::ApplySet { set, spec, .. }) => {
                let known = state.sets.get(set);
                read_at = Some(known.map_or(Revision(0), |known| known.meta.modified));
                spec.replicas = known.map_or(spec.replicas, |known| known.spec.replicas);
            }
            (Defaulting::Known | Defaulting::Finalizers, Command::ApplyClaim { claim, spec, finalizers, .. }) => {
                if let Some(known) = state.claims.get(claim) {
                    *spec = claim_onto(known, spec.clone());
                    if *self == Defaulting::Finalizers {
                        read_at = Some(known.meta.modified);
                        finalizers.clone_from(&known.finalizers);
                    }
                }
            }
            (Defaulting::Finalizers, Command::MarkPod { pod, finalizers, .. }) => {
                if let Some(known) = state.pods.get(pod) {
                    read_at = Some(known.meta.modified);
                    finalizers.clone_from(&known.finalizers);
                }
            }
            (Defaulting::KnownVolume(claim), Command::ApplyVolume { volume, spec, drops_claim: drops, .. }) => {
                if let Some(known) = state.volumes.get(volume) {
                    // The result depends on the phase of the volume.
                    read_at = Some(known.meta.modified);
                    *drops = drops_claim(state, known, claim.as_ref(), has_precondition);
                    *spec = volume_onto(known, spec.clone(), *drops);
                } else if !VolumeOrigin::TypedService.keeps_claim_uid(spec.reclaim) {
                    spec.claim_uid = Name::default();
                }
            }
            (
                Defaulting::Replicas
                | Defaulting::Known
                | Defaulting::KnownVolume(_)
                | Defaulting::Finalizers
                | Defaulting::RestartedAt(_),
                _,
            ) => {
                return Err(ApiError::internal("the objects that the command needs were not read"));
            }
        }
        Ok(read_at)
    }
}

#[cfg(test)]
mod tests {
    use super::super::change::Mutation;
    use super::super::{ApplyOptions, Change, WriteOptions};
    use super::*;
    use api::kinds::{STATEFUL_SET, Verb};
    use api::v1;
    use domain::Request;
    use domain::id::{Key, Name};
    use domain::object::Set;
    use domain::spec::Labels;

    #[test]
    fn replicas_that_are_not_named_stay_as_they_are() {
        let set = Key::new("default", "web");
        let (labels, annotations) = Default::default();
        let spec = domain::spec::SetSpec { replicas: 1, ..Default::default() };
        let command = Command::ApplySet { set: set.clone(), labels, annotations, spec };
        let change = Change::new(
            Verb::Apply,
            &STATEFUL_SET,
            set.clone(),
            Mutation::Command(command, Defaulting::Replicas),
            WriteOptions::default(),
        )
        .unwrap();
        let mut state = State::default();
        let replicas = |state: &State| match change.completed(state) {
            Request { command: Command::ApplySet { spec, .. }, expected, .. } => (spec.replicas, expected),
            other => panic!("{other:?}"),
        };
        assert_eq!(replicas(&state), (1, Some(Revision(0))));
        let mut known = Set::default();
        (known.spec.replicas, known.meta.modified) = (5, Revision(4));
        state.sets.insert(set, Arc::new(known));
        assert_eq!(replicas(&state), (5, Some(Revision(4))));
    }

    #[test]
    fn finalizers_that_are_not_named_stay_as_they_are() {
        let (known, backup) = (Revision(4), "example.com/backup");
        let mut state = State::default();
        let mut pod = domain::object::Pod { finalizers: vec![backup.into()], ..Default::default() };
        pod.meta.modified = known;
        state.pods.insert(Key::new("default", "web-0"), Arc::new(pod));
        let mut claim = domain::object::Claim { finalizers: vec![backup.into()], ..Default::default() };
        claim.meta.modified = known;
        state.claims.insert(Key::new("default", "www"), Arc::new(claim));

        let outcome = |change: Result<Change, ApiError>| match change.unwrap().completed(&state) {
            Request { command: Command::MarkPod { finalizers, .. }, expected, .. }
            | Request { command: Command::ApplyClaim { finalizers, .. }, expected, .. } => (finalizers, expected),
            other => panic!("{other:?}"),
        };
        let mark = |finalizers: Option<Vec<Name>>| {
            let pod = Key::new("default", "web-0");
            outcome(Change::mark_pod(pod, Labels::new(), Labels::new(), finalizers, WriteOptions::default()))
        };
        let apply = |has_finalizers, in_object: &[&str]| {
            let finalizers_of_object = in_object.iter().map(|name| (*name).to_owned()).collect();
            let metadata =
                v1::ObjectMeta { name: "www".to_owned(), finalizers: finalizers_of_object, ..Default::default() };
            let requests = [("storage".to_owned(), "1Gi".to_owned())].into();
            let spec = v1::PersistentVolumeClaimSpec {
                access_modes: vec!["ReadWriteOnce".to_owned()],
                resources: Some(v1::ResourceRequirements { requests, ..Default::default() }),
                ..Default::default()
            };
            let object = v1::PersistentVolumeClaim { metadata: Some(metadata), spec: Some(spec), ..Default::default() };
            let apply = ApplyOptions { mask: &[], has_finalizers };
            outcome(Change::apply(object.into(), apply, WriteOptions::default()))
        };
        let kept = (vec![backup.into()], Some(known));
        assert_eq!([mark(None), apply(false, &[])], [kept.clone(), kept]);
        let removed = (Vec::new(), None);
        assert_eq!([mark(Some(Vec::new())), apply(true, &[])], [removed.clone(), removed]);
        let more = (vec!["example.com/more".into()], None);
        assert_eq!(mark(Some(vec!["example.com/more".into()])), more);
        assert_eq!(apply(false, &["example.com/more"]), more);
    }
}
