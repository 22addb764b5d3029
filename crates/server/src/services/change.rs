//! Changes that clients request: first checked as far as possible without the state, then completed from it, and executed.

mod objects;
mod requests;

use crate::forward::Forward;
use api::ApiError;
use api::convert::{claim_onto, drops_claim, volume_onto};
use domain::event::USER;
use domain::id::{Name, RequestId, Revision};
use domain::{Command, Draft, Outcome, Rejection, Request, State};
use objects::Edit;
use std::sync::Arc;
use std::time::SystemTime;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

pub(super) use requests::Deleted;

/// How often a change that depends on the state is repeated because another change came first.
const READ_AGAIN_MAX: usize = 16;
const REQUEST_ID_BYTES_MAX: usize = 128;
/// The annotation that `kubectl rollout restart` writes into a template to make it differ.
const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// A change.
#[derive(Clone, Debug)]
pub(super) struct Change {
    caller: Name,
    /// `None`: the client gave no name.
    id: Option<RequestId>,
    expected: Option<Revision>,
    is_dry_run: bool,
    wish: Wish,
}

/// What a client asks for.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly all are commands, which would each need another allocation")]
enum Wish {
    Command(Command, Needs),
    Edit(Box<Edit>),
}

/// The data that must be read from the state before the command is complete.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Needs {
    Nothing,
    /// The current number of replicas, because the client gave none.
    Replicas,
    /// Fields that the server has filled in, and that a client may send back unchanged.
    Known,
    /// The same of a volume, and whether it still belongs to its former claim: the client sent this reference.
    KnownVolume(Option<api::v1::ObjectReference>),
    /// The same as `Known`, and the finalizers of the object, because the client gave none.
    Finalizers,
    /// The whole set, whose template gets an annotation with this time.
    RestartedAt(String),
}

/// The result of a change.
#[derive(Clone, Debug)]
pub(super) struct Done {
    /// The revision after the change.
    pub(super) revision: Revision,
    /// A state that contains the change.
    pub(super) state: Arc<State>,
    /// Whether the change had an effect.
    pub(super) changed: bool,
}

impl Done {
    /// The result of a read, which changes nothing.
    pub(super) fn seen(state: Arc<State>) -> Self {
        Self { revision: state.revision, state, changed: false }
    }
}

impl Wish {
    /// A number that is the same whenever a client sends this change, to whichever server, and that differs for other changes. It
    /// leaves out what a server makes up for each attempt.
    fn checksum(&self) -> u32 {
        let mut checksum = crc32fast::Hasher::new();
        match self {
            Self::Edit(edit) => edit.add_to(&mut checksum),
            Self::Command(Command::AddAuthority { .. }, _) => checksum.update(b"authority"),
            Self::Command(Command::CreateToken { token, role, .. }, _) => {
                checksum.update(format!("token {token} {}", role.word()).as_bytes());
            }
            Self::Command(command, needs) => {
                checksum.update(&codec::encode(command));
                // The command has a default where the client gave nothing.
                checksum.update(&[matches!(needs, Needs::Replicas | Needs::Finalizers).into()]);
            }
        }
        checksum.finalize()
    }
}

impl Change {
    pub(super) fn new(id: &str, expected: Option<u64>, command: Command) -> Result<Self, ApiError> {
        Self::of(id, expected, Wish::Command(command, Needs::Nothing))
    }

    fn of(id: &str, expected: Option<u64>, wish: Wish) -> Result<Self, ApiError> {
        if REQUEST_ID_BYTES_MAX < id.len() || !id.bytes().all(|b| b.is_ascii_graphic()) {
            let rule = format!("must be at most {REQUEST_ID_BYTES_MAX} visible ASCII characters");
            return Err(ApiError::invalid("requestId", &rule));
        }
        let id = (!id.is_empty()).then(|| RequestId::of_change(id, wish.checksum()));
        Ok(Self { caller: Name::default(), id, expected: expected.map(Revision), is_dry_run: false, wish })
    }

    /// The same change, with the name that events have for its caller.
    pub(super) fn called_by(self, caller: Name) -> Self {
        Self { caller, ..self }
    }

    /// Executes the change, and waits until the state of this server contains it.
    pub(super) async fn carry_out(&self, forward: &Forward, until: Instant) -> Result<Done, ApiError> {
        let mut attempt_count = 0;
        loop {
            let request = match &self.wish {
                Wish::Command(command, Needs::Nothing) if !self.is_dry_run => {
                    self.request(command.clone(), self.expected)
                }
                _ => {
                    let state = forward.read(false, until).await?;
                    // A repeated change cannot be completed if its object is gone.
                    if let Some(revision) = self.done_at(&state) {
                        return Ok(Done { revision, state, changed: true });
                    }
                    if self.is_dry_run {
                        let change = self.clone();
                        // Planning may take long, and this thread answers other calls meanwhile.
                        let rehearsed = spawn_blocking(move || change.rehearse(&state)).await;
                        return rehearsed
                            .map_err(|error| ApiError::internal(format!("rehearsing a change: {error}")))?;
                    }
                    self.complete(&state)?
                }
            };
            attempt_count += 1;
            match forward.change(Box::new(request), until).await {
                Ok((reply, state)) => return Ok(Done { revision: reply.revision, state, changed: reply.changed }),
                Err(why) if self.may_read_again(&why) && attempt_count < READ_AGAIN_MAX => {}
                Err(why) => return Err(why),
            }
        }
    }

    /// The request, if it is complete without the state.
    pub(super) fn into_request(self) -> Result<Request, Box<Self>> {
        match self.wish {
            Wish::Command(command, Needs::Nothing) if !self.is_dry_run => {
                Ok(Request { actor: USER.into(), caller: self.caller, id: self.id, expected: self.expected, command })
            }
            _ => Err(Box::new(self)),
        }
    }

    /// The revision that this very change has led to, if it is a repetition.
    fn done_at(&self, state: &State) -> Option<Revision> {
        let id = self.id.as_ref()?;
        state.requests.of_name(id).filter(|(_, earlier)| earlier.is_same_change(id)).map(|(revision, _)| revision)
    }

    /// Whether it was refused only because the state has changed since it was read.
    fn may_read_again(&self, why: &ApiError) -> bool {
        // The object may also have been deleted in between.
        let is_lost_race = [api::reason::REVISION_MOVED, api::reason::NOT_FOUND].contains(&why.reason());
        !matches!(self.wish, Wish::Command(_, Needs::Nothing)) && self.expected.is_none() && is_lost_race
    }

    fn request(&self, command: Command, expected: Option<Revision>) -> Request {
        Request { actor: USER.into(), caller: self.caller.clone(), id: self.id.clone(), expected, command }
    }

    /// Completes the command from `state`. It is refused if the data that it depends on has changed when it is
    /// executed.
    fn complete(&self, state: &State) -> Result<Request, ApiError> {
        let (mut command, needs, expected) = match &self.wish {
            Wish::Command(command, needs) => (command.clone(), needs.clone(), self.expected),
            Wish::Edit(edit) => {
                let (command, needs, modified) = edit.command(state)?;
                (command, needs, self.expected.or(Some(modified)))
            }
        };
        let mut seen = None;
        match (&needs, &mut command) {
            (Needs::Nothing, _) => {}
            (Needs::RestartedAt(at), Command::ApplySet { set, labels, annotations, spec }) => {
                let known = state.sets.get(set).ok_or_else(|| ApiError::not_found("statefulset", set.name.as_str()))?;
                if known.spec.is_paused {
                    let rejection = Rejection::RolloutIsPaused { name: set.name.to_string() };
                    return Err(rejection.into());
                }
                seen = Some(known.meta.modified);
                labels.clone_from(&known.meta.labels);
                annotations.clone_from(&known.meta.annotations);
                spec.clone_from(&known.spec);
                let template = Arc::make_mut(&mut spec.template);
                template.annotations.insert(RESTARTED_AT.into(), at.as_str().into());
                template.hash = codec::template_hash(template);
            }
            (Needs::Replicas, Command::ApplySet { set, spec, .. }) => {
                let known = state.sets.get(set);
                seen = Some(known.map_or(Revision(0), |known| known.meta.modified));
                spec.replicas = known.map_or(spec.replicas, |known| known.spec.replicas);
            }
            (Needs::Known | Needs::Finalizers, Command::ApplyClaim { claim, spec, finalizers, .. }) => {
                if let Some(known) = state.claims.get(claim) {
                    *spec = claim_onto(known, spec.clone());
                    if needs == Needs::Finalizers {
                        seen = Some(known.meta.modified);
                        finalizers.clone_from(&known.finalizers);
                    }
                }
            }
            (Needs::Finalizers, Command::MarkPod { pod, finalizers, .. }) => {
                if let Some(known) = state.pods.get(pod) {
                    seen = Some(known.meta.modified);
                    finalizers.clone_from(&known.finalizers);
                }
            }
            (Needs::KnownVolume(claim), Command::ApplyVolume { volume, spec, drops_claim: drops, .. }) => {
                if let Some(known) = state.volumes.get(volume) {
                    // The answer depends on the phase of the volume.
                    seen = Some(known.meta.modified);
                    *drops = drops_claim(state, known, claim.as_ref(), expected.is_some());
                    *spec = volume_onto(known, spec.clone(), *drops);
                }
            }
            (Needs::Replicas | Needs::Known | Needs::KnownVolume(_) | Needs::Finalizers | Needs::RestartedAt(_), _) => {
                return Err(ApiError::internal("the objects that the command needs were not read"));
            }
        }
        Ok(self.request(command, expected.or(seen)))
    }

    /// A dry run: decides the change on a copy of the state, with the same refusals, and changes nothing.
    fn rehearse(&self, state: &State) -> Result<Done, ApiError> {
        let mut draft = Draft::new(state.clone());
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let at_ms = state.at_ms.max(u64::try_from(wall.as_millis()).unwrap_or(u64::MAX));
        let outcome = draft.submit(&self.complete(state)?, at_ms)?;
        let changed = !matches!(outcome, Outcome::Unchanged(_));
        Ok(Done { revision: state.revision, state: Arc::new(draft.state().clone()), changed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::v1::{
        self, ApplyClaimRequest, ApplyStatefulSetRequest, DeletePodRequest, Finalizers, MarkRequest,
        ScaleStatefulSetRequest,
    };
    use domain::id::Key;
    use domain::object::Set;
    use std::sync::Arc;

    #[test]
    fn replicas_that_are_not_named_stay_as_they_are() {
        let set = Key::new("default", "web");
        let (labels, annotations) = Default::default();
        let spec = domain::spec::SetSpec { replicas: 1, ..Default::default() };
        let command = Command::ApplySet { set: set.clone(), labels, annotations, spec };
        let change = Change::of("r1", None, Wish::Command(command, Needs::Replicas)).unwrap();
        let mut state = State::default();
        let replicas = |state: &State| match change.complete(state).unwrap() {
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

        let outcome = |change: Result<Change, ApiError>| match change.unwrap().complete(&state).unwrap() {
            Request { command: Command::MarkPod { finalizers, .. }, expected, .. }
            | Request { command: Command::ApplyClaim { finalizers, .. }, expected, .. } => (finalizers, expected),
            other => panic!("{other:?}"),
        };
        let named = |names: &[&str]| Some(Finalizers { names: names.iter().map(|name| (*name).to_owned()).collect() });
        let mark = |finalizers| {
            let request = MarkRequest { name: "web-0".to_owned(), finalizers, ..Default::default() };
            outcome(Change::mark_pod(&request))
        };
        let apply = |finalizers, in_object: &[&str]| {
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
            let object = Some(object);
            outcome(Change::try_from(&ApplyClaimRequest { object, finalizers, ..Default::default() }))
        };
        let (stay, go) = ((vec![backup.into()], Some(known)), (Vec::new(), None));
        assert_eq!((mark(None), apply(None, &[])), (stay.clone(), stay), "of who does not know of them");
        assert_eq!((mark(named(&[])), apply(named(&[]), &[backup])), (go.clone(), go), "of who takes them away");
        let more = (vec!["example.com/more".into()], None);
        assert_eq!(mark(named(&["example.com/more"])), more);
        assert_eq!(apply(None, &["example.com/more"]), more);
    }

    #[test]
    fn what_breaks_a_rule_is_refused_with_its_field() {
        let scale = ScaleStatefulSetRequest { name: "web".to_owned(), replicas: Some(-1), ..Default::default() };
        let grace = DeletePodRequest { name: "web-0".to_owned(), grace_period_seconds: Some(-1), ..Default::default() };
        let id = DeletePodRequest { name: "web-0".to_owned(), request_id: "a b".to_owned(), ..Default::default() };
        let table = [
            ("object", Change::try_from(&ApplyStatefulSetRequest::default())),
            ("name", Change::try_from(&DeletePodRequest::default())),
            ("replicas", Change::try_from(&scale)),
            ("gracePeriodSeconds", Change::try_from(&grace)),
            ("requestId", Change::try_from(&id)),
        ];
        for (field, change) in table {
            let why = change.unwrap_err();
            assert_eq!(why.reason(), api::reason::INVALID, "{field}");
            assert!(why.message().starts_with(field), "{field}: {}", why.message());
        }
    }
}
