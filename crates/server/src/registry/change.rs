//! A change to an object: checked as far as possible without the state, then authorized, completed from the state, and executed.

use super::admission::Admission;
use super::apply::check_rules;
use super::authorize::authorize;
use super::defaulting::Defaulting;
use super::patch::{Edit, Edited};
use super::relatives::Relatives;
use super::write::AFTER_ADMISSION;
use super::{Context, Registry, find};
use crate::engine::forward::Forward;
use crate::engine::retries::check_remembered;
use api::kinds::{ApiResource, Verb};
use api::manifest::Object;
use api::{ApiError, reason};
use domain::event::USER;
use domain::id::{Key, Name, RequestId, Revision};
use domain::record::{Record, StoreExt as _};
use domain::{Command, Draft, Request, State};
use resources::Resource;
use resources::rights::User;
use resources::webhooks::Webhooks;
use resources::write::Equivalent;
use std::sync::Arc;
use std::time::SystemTime;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

const REQUEST_ID_BYTES_MAX: usize = 128;

/// The options of every change.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WriteOptions<'a> {
    /// A change that is repeated with the same id is executed once. Empty if the client gave none.
    pub(crate) request_id: &'a str,
    /// The change is refused if the object was changed after this revision.
    pub(crate) expected_revision: Option<u64>,
    /// The change is decided, and not committed.
    pub(crate) dry_run: bool,
}

impl<'a> WriteOptions<'a> {
    pub(crate) const fn new(request_id: &'a str, expected_revision: Option<u64>) -> Self {
        Self { request_id, expected_revision, dry_run: false }
    }
}

/// A well-formed change to one object. It is boxed to keep the future of a call small: thousands wait at the same time.
#[derive(Clone, Debug)]
pub(crate) struct Change(Box<Inner>);

#[derive(Clone, Debug)]
struct Inner {
    verb: Verb,
    kind: ApiResource,
    key: Key,
    id: Option<RequestId>,
    expected: Option<Revision>,
    is_dry_run: bool,
    mutation: Mutation,
    relatives: Relatives,
    /// The applied object, if it breaks a rule. It is refused unless the stored one has the same faults.
    faulty: Option<Box<Object>>,
}

/// The content of a change.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly all are commands, which would each need another allocation")]
pub(super) enum Mutation {
    Command(Command, Defaulting),
    Edit(Box<Edit>),
}

/// The result of a command.
#[derive(Clone, Debug)]
pub(crate) struct Committed {
    /// The revision after the command.
    pub(crate) revision: Revision,
    /// A state that contains the command.
    pub(crate) state: Arc<State>,
    /// Whether the command had an effect.
    pub(crate) changed: bool,
}

impl Committed {
    /// The result of a request that had nothing left to do.
    pub(crate) fn unchanged(state: Arc<State>) -> Self {
        Self { revision: state.revision, state, changed: false }
    }
}

/// The result of a change, and the object that it was for.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) committed: Committed,
    pub(crate) key: Key,
    pub(super) kind: ApiResource,
    /// Those of webhooks.
    pub(crate) warnings: Vec<String>,
}

impl Outcome {
    /// The object after the change. `None` if it is gone: it may have lost its last finalizer, or its owner.
    pub(crate) fn record(&self) -> Option<Record> {
        self.kind.store.find(&self.committed.state, &self.key)
    }

    /// The warning for an applied pod whose account or class does not exist.
    pub(crate) fn reference_warning(&self) -> Option<String> {
        let record = self.record()?;
        let template = super::template_warnings::template_of(&record)?;
        let why = domain::admission::missing_reference(&self.committed.state, &self.key.namespace, template)?;
        Some(format!("Kubernetes would refuse this: {why}"))
    }
}

impl Registry {
    /// Executes a change, and waits until the state of this server contains it.
    pub(crate) async fn execute(&self, context: &Context, Change(change): Change) -> Result<Outcome, ApiError> {
        authorize(&context.caller, change.verb, &change.kind)?;
        let (committed, warnings) = change.execute(self, context.caller.to_string().into(), context.deadline).await?;
        Ok(Outcome { committed, key: change.key, kind: change.kind, warnings })
    }

    /// The resource of a change, if a webhook has a rule for it. None sees an exit, so none can block it.
    fn admitted_resource(&self, change: &Inner) -> Option<&'static Arc<Resource>> {
        let state = self.forward.core().state();
        if !Webhooks::exist_in(&state) {
            return None;
        }
        let subresource = match &change.mutation {
            Mutation::Command(command, _) if command.is_exit() => return None,
            Mutation::Command(command, _) => Equivalent::subresource(command),
            Mutation::Edit(_) => "",
        };
        let resource = Resource::of_kind(&change.kind.api_version, &change.kind.kind)
            .expect("invariant: the kinds of the typed services are built in");
        (!self.webhooks.with_rule_for(&state, resource, subresource).is_empty()).then_some(resource)
    }

    /// Executes changes in order, and returns a result for each. Those that need neither the state nor a webhook go to the
    /// core together. An error in place of a change is returned as its result.
    pub(crate) async fn execute_all(
        &self,
        context: &Context,
        changes: Vec<Result<Change, ApiError>>,
    ) -> Vec<Result<Revision, ApiError>> {
        let caller = Name::from(context.caller.to_string());
        let mut results = Vec::with_capacity(changes.len());
        let mut together = Vec::with_capacity(changes.len());
        for change in changes {
            let change = change
                .and_then(|Change(change)| authorize(&context.caller, change.verb, &change.kind).map(|()| change));
            let alone = match change.map(|change| change.into_request(self, &caller)) {
                Ok(Ok(request)) => {
                    together.push(request);
                    continue;
                }
                Ok(Err(incomplete)) => Ok(incomplete),
                Err(error) => Err(error),
            };
            results.extend(self.execute_together(std::mem::take(&mut together), context.deadline).await);
            results.push(match alone {
                Ok(change) => {
                    let committed = change.execute(self, caller.clone(), context.deadline).await;
                    committed.map(|(committed, _)| committed.revision)
                }
                Err(error) => Err(error),
            });
        }
        results.extend(self.execute_together(together, context.deadline).await);
        results
    }

    async fn execute_together(&self, requests: Vec<Request>, deadline: Instant) -> Vec<Result<Revision, ApiError>> {
        if requests.is_empty() {
            return Vec::new();
        }
        let results = self.forward.change_many(requests, deadline).await;
        results.into_iter().map(|result| result.map(|reply| reply.revision)).collect()
    }

    /// Executes a command about the cluster itself: its servers, its tokens, a roll call. These have no row in the table of
    /// kinds, so the adapter must have checked the right of the caller.
    pub(crate) async fn submit(
        &self,
        request_id: &str,
        command: Command,
        caller: Name,
        deadline: Instant,
    ) -> Result<Committed, ApiError> {
        let id = request_id_of(request_id, |checksum| add_command(checksum, &command, &Defaulting::None))?;
        commit(
            &self.forward,
            Box::new(Request { actor: USER.into(), caller, id, is_plain: false, expected: None, command }),
            deadline,
        )
        .await
    }
}

impl Change {
    pub(super) fn new(
        verb: Verb,
        kind: &ApiResource,
        key: Key,
        mutation: Mutation,
        options: WriteOptions<'_>,
    ) -> Result<Self, ApiError> {
        Self::with_relatives(verb, kind, key, mutation, Relatives::default(), options)
    }

    pub(super) fn with_relatives(
        verb: Verb,
        kind: &ApiResource,
        key: Key,
        mutation: Mutation,
        relatives: Relatives,
        options: WriteOptions<'_>,
    ) -> Result<Self, ApiError> {
        let id = request_id_of(options.request_id, |checksum| match &mutation {
            Mutation::Command(command, defaulting) => {
                add_command(checksum, command, defaulting);
                relatives.add_to(checksum);
            }
            Mutation::Edit(edit) => {
                checksum.update(format!("{} {key} ", kind.kind).as_bytes());
                edit.add_to(checksum);
            }
        })?;
        let expected = options.expected_revision.map(Revision);
        Ok(Self(Box::new(Inner {
            verb,
            kind: kind.clone(),
            key,
            id,
            expected,
            is_dry_run: options.dry_run,
            mutation,
            relatives,
            faulty: None,
        })))
    }

    pub(super) fn with_faulty(mut self, object: Object) -> Self {
        self.0.faulty = Some(Box::new(object));
        self
    }

    /// The request that the change becomes in a state.
    #[cfg(test)]
    pub(super) fn completed(&self, state: &State) -> Request {
        self.0.complete(state, Name::default()).unwrap()
    }
}

impl Inner {
    /// Returns the result, and the warnings of webhooks.
    async fn execute(
        &self,
        registry: &Registry,
        caller: Name,
        deadline: Instant,
    ) -> Result<(Committed, Vec<String>), ApiError> {
        match registry.admitted_resource(self) {
            Some(resource) => Box::pin(self.execute_admitted(registry, resource, caller, deadline)).await,
            None => Ok((self.execute_without_admission(registry, caller, deadline).await?, Vec::new())),
        }
    }

    /// It takes no turn, so that no other change of the object waits for a webhook.
    async fn execute_admitted(
        &self,
        registry: &Registry,
        resource: &Arc<Resource>,
        caller: Name,
        deadline: Instant,
    ) -> Result<(Committed, Vec<String>), ApiError> {
        let forward = &registry.forward;
        let user = User::named(caller.as_str());
        loop {
            let state = forward.read(false, deadline).await?;
            if let Some(repeated) = self.repeated(&state) {
                return Ok((repeated, Vec::new()));
            }
            check_remembered(&state, self.id.as_ref())?;
            let request = self.complete(&state, caller.clone())?;
            let admitted =
                Admission::new(registry, &state, &user, self.is_dry_run).admit(resource, &self.key, request).await;
            let until = deadline.max(Instant::now() + AFTER_ADMISSION);
            let (request, warnings) = match admitted {
                Ok(admitted) => admitted,
                // Another attempt may have been committed while the webhooks looked at this one.
                Err(error) if self.id.is_some() => {
                    let repeated = self.repeated(&forward.read(false, until).await?);
                    return Ok((repeated.ok_or(error)?, Vec::new()));
                }
                Err(error) => return Err(error),
            };
            if self.is_dry_run {
                return Ok((dry_run(state, request).await?, warnings));
            }
            match commit(forward, Box::new(request), until).await {
                Err(error) if self.expected.is_none() && is_lost_race(&error) => {
                    if Instant::now() >= deadline {
                        return Err(super::turns::contended(&self.key));
                    }
                }
                result => return Ok((result?, warnings)),
            }
        }
    }

    async fn execute_without_admission(
        &self,
        registry: &Registry,
        caller: Name,
        deadline: Instant,
    ) -> Result<Committed, ApiError> {
        let forward = &registry.forward;
        let has_queue = self.needs_state() && !self.is_dry_run;
        // Boxed, because most changes need no turn, and thousands of them wait at the same time.
        let _turn = if has_queue {
            Some(Box::new(Box::pin(registry.turns.take(self.kind.store, &self.key, deadline)).await?))
        } else {
            None
        };
        loop {
            let request = match &self.mutation {
                Mutation::Command(command, _) if !self.needs_state() => {
                    Box::new(self.request(caller.clone(), command.clone(), self.expected))
                }
                _ => {
                    let state = forward.read(false, deadline).await?;
                    // A repeated change cannot be completed if its object is gone.
                    if let Some(repeated) = self.repeated(&state) {
                        return Ok(repeated);
                    }
                    check_remembered(&state, self.id.as_ref())?;
                    let request = Box::new(self.complete(&state, caller.clone())?);
                    if self.is_dry_run {
                        return Box::pin(dry_run(state, *request)).await;
                    }
                    request
                }
            };
            let has_own_precondition = self.expected.is_none() && request.expected.is_some();
            match commit(forward, request, deadline).await {
                Err(error) if has_own_precondition && is_lost_race(&error) => {
                    if Instant::now() >= deadline {
                        return Err(super::turns::contended(&self.key));
                    }
                }
                result => return result,
            }
        }
    }

    /// The request, if the change needs neither the state nor a webhook.
    fn into_request(self: Box<Self>, registry: &Registry, caller: &Name) -> Result<Request, Box<Self>> {
        let needs_state = self.needs_state() || registry.admitted_resource(&self).is_some();
        match self.mutation {
            Mutation::Command(command, _) if !needs_state => Ok(Request {
                actor: USER.into(),
                caller: caller.clone(),
                id: self.id,
                is_plain: false,
                expected: self.expected,
                command,
            }),
            _ => Err(self),
        }
    }

    /// The result of this very change, if it was executed before.
    fn repeated(&self, state: &Arc<State>) -> Option<Committed> {
        Some(Committed { revision: self.executed_at(state)?, state: Arc::clone(state), changed: true })
    }

    /// The revision that this very change has led to, if it is a repetition.
    fn executed_at(&self, state: &State) -> Option<Revision> {
        let id = self.id.as_ref()?;
        state.requests.of_name(id).filter(|(_, earlier)| earlier.is_same_change(id)).map(|(revision, _)| revision)
    }

    fn needs_state(&self) -> bool {
        self.is_dry_run
            || self.faulty.is_some()
            || !self.relatives.is_empty()
            || !matches!(self.mutation, Mutation::Command(_, Defaulting::None))
    }

    fn request(&self, caller: Name, command: Command, expected: Option<Revision>) -> Request {
        Request { actor: USER.into(), caller, id: self.id.clone(), is_plain: false, expected, command }
    }

    /// Completes the command from `state`. The request is refused if the object has changed when it is executed.
    fn complete(&self, state: &State, caller: Name) -> Result<Request, ApiError> {
        if let Some(object) = &self.faulty {
            let stored = super::records::find(self.kind.store, state, &self.key);
            let stored = stored.map(|record| api::convert::record_to_wire(state, &record));
            check_rules(object, stored.as_ref())?;
        }
        let mut expected = self.expected;
        let Edited { mut command, defaulting, relatives } = match &self.mutation {
            Mutation::Command(command, defaulting) => {
                Edited { command: command.clone(), defaulting: defaulting.clone(), relatives: self.relatives.clone() }
            }
            Mutation::Edit(edit) => {
                let record = find(state, &self.kind, &self.key)?;
                expected.get_or_insert(record.meta().modified);
                edit.apply_to(api::convert::record_to_wire(state, &record))?
            }
        };
        let read_at = defaulting.complete(&mut command, state, expected.is_some())?;
        let kind = match self.kind.store.kind() {
            Some(kind) if !relatives.is_empty() => kind,
            _ => return Ok(self.request(caller, command, expected.or(read_at))),
        };
        let (command, related_at) = relatives.onto(command, state, kind, &self.key)?;
        Ok(self.request(caller, command, expected.or(read_at).or(related_at)))
    }
}

/// Decides a request on a copy of the state, with the same refusals, and commits nothing.
async fn dry_run(state: Arc<State>, request: Request) -> Result<Committed, ApiError> {
    let decide = move || {
        let mut draft = Draft::new(State::clone(&state));
        let outcome = draft.try_out(&request, state.at_ms.max(now_ms()))?;
        let changed = !matches!(outcome, domain::Outcome::Unchanged(_));
        Ok(Committed { revision: state.revision, state: Arc::new(draft.state().clone()), changed })
    };
    // Planning may take long, and this thread serves other calls meanwhile.
    spawn_blocking(decide).await.map_err(|error| ApiError::internal(format!("a dry run failed: {error}")))?
}

/// Whether a command was refused because its object has changed, or is gone, since it was read.
pub(super) fn is_lost_race(error: &ApiError) -> bool {
    [reason::REVISION_MOVED, reason::NOT_FOUND].contains(&error.reason())
}

async fn commit(forward: &Forward, request: Box<Request>, deadline: Instant) -> Result<Committed, ApiError> {
    let (reply, state) = forward.change(request, deadline).await?;
    Ok(Committed { revision: reply.revision, state, changed: reply.changed })
}

/// The id of a client, with a checksum of the change. The checksum is stored, so every server of every version must compute the
/// same one for a repeated change.
pub(super) fn request_id_of(
    id: &str,
    add_change: impl FnOnce(&mut crc32fast::Hasher),
) -> Result<Option<RequestId>, ApiError> {
    if id.len() > REQUEST_ID_BYTES_MAX || !id.bytes().all(|byte| byte.is_ascii_graphic()) {
        let rule = format!("must be at most {REQUEST_ID_BYTES_MAX} visible ASCII characters");
        return Err(ApiError::invalid("requestId", &rule));
    }
    Ok((!id.is_empty()).then(|| {
        let mut checksum = crc32fast::Hasher::new();
        add_change(&mut checksum);
        RequestId::of_change(id, checksum.finalize())
    }))
}

/// Adds a command to a checksum, without the parts that a server generates for each attempt.
fn add_command(checksum: &mut crc32fast::Hasher, command: &Command, defaulting: &Defaulting) {
    match command {
        Command::AddAuthority { .. } => checksum.update(b"authority"),
        Command::CreateToken { token, role, .. } => {
            checksum.update(format!("token {token} {}", role.word()).as_bytes())
        }
        _ => {
            checksum.update(&codec::encode(command));
            // The command has a default where the client gave nothing.
            checksum.update(&[matches!(defaulting, Defaulting::Replicas | Defaulting::Finalizers).into()]);
        }
    }
}

pub(super) fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}
