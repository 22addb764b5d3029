//! Writes of objects as JSON: plans one on a state, commits its command, and plans it again if another change came first.

use super::admission::{Admission, Rights};
use super::change::{is_lost_race, now_ms, request_id_of};
use super::template_warnings::{self, LocalImages};
use super::turns::contended;
use super::{At, Context, Registry, check_role};
use crate::engine::retries::check_remembered;
use api::kinds::Verb;
use api::{ApiError, reason};
use domain::change::written_by;
use domain::event::USER;
use domain::id::{Key, Name, RequestId, Revision};
use domain::record::{Record, StoreExt as _, Value};
use domain::status::NOTED_SINCE;
use domain::{Batch, Command, Draft, ObjectKind, Outcome, Request, State};
use resources::rights::User;
use resources::webhooks::{Denial, Webhooks};
use resources::write::{Content, Plan, Refusal, Write};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The result of a write.
#[derive(Debug)]
pub(crate) struct Written {
    /// The object after it, or as it was if it is gone. `None` only for a repeated write whose object is gone.
    pub(crate) record: Option<Record>,
    /// The revision after it.
    pub(crate) revision: Revision,
    /// The version of the object before it; `None` if it is new.
    pub(crate) former_version: Option<Revision>,
    pub(crate) is_changed: bool,
    /// Whether a deletion has removed the object at once. Otherwise the record shows that it is being deleted.
    pub(crate) is_removed: bool,
    /// Whether the object is gone by now.
    pub(crate) is_gone: bool,
    /// About the size of the JSON of the record, if it is known.
    pub(crate) json_bytes: Option<usize>,
    pub(crate) warnings: Vec<String>,
}

/// Why a write has no result.
#[derive(Debug)]
pub(crate) enum WriteError {
    /// It was refused before it became a command.
    Refused(Refusal),
    /// A webhook has refused it, or has not responded.
    Denied(Box<Denial>),
    /// It was certainly not executed. The key is that of its object, as far as it is known.
    Failed(ApiError, Key),
    /// It may have been executed.
    Unknown(ApiError),
}

impl From<WriteError> for ApiError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Refused(refusal) => refusal.into(),
            WriteError::Denied(denial) => Self::new(reason::NOT_ADMITTED, denial.message).with_detail("by", "webhook"),
            WriteError::Failed(error, _) | WriteError::Unknown(error) => error,
        }
    }
}

/// The API through which a write has come.
#[derive(Clone, Copy)]
pub(crate) enum Via<'a> {
    /// With a request id, a repetition of the write is executed once.
    Grpc { request_id: &'a str },
    /// It has rights if they may forbid this write.
    Kubernetes { user: &'a User, rights: Option<&'a dyn Rights> },
}

/// The time that a command gets at least after its admission.
pub(super) const AFTER_ADMISSION: Duration = Duration::from_secs(5);

/// One attempt at a write.
#[derive(Clone, Debug)]
struct Attempt {
    write: Arc<Write>,
    state: Arc<State>,
    caller: Name,
    id: Option<RequestId>,
    local_images: Option<Arc<dyn LocalImages>>,
}

const fn is_deletion(write: &Write) -> bool {
    matches!(write.content, Content::Delete(_) | Content::Evict(_))
}

/// Whether a write removes a node, or force-deletes a pod.
fn is_exit(write: &Write) -> bool {
    match (&write.content, write.resource.kind) {
        (Content::Delete(_), Some(ObjectKind::Node)) => true,
        (Content::Delete(deletion), Some(ObjectKind::Pod)) => deletion.force,
        _ => false,
    }
}

/// Checks the role of the caller, and the request id.
fn check(context: &Context, write: &Write, request_id: &str) -> Result<Option<RequestId>, ApiError> {
    let verb = if is_deletion(write) { Verb::Delete } else { Verb::Apply };
    check_role(&context.caller, verb, &write.resource.row)?;
    request_id_of(request_id, |checksum| add_write(checksum, write))
}

impl Registry {
    /// Executes a write, if the webhooks admit it. None sees an exit over gRPC, so none can block it.
    pub(crate) async fn write(
        &self,
        context: &Context,
        write: Write,
        via: Via<'_>,
        is_dry_run: bool,
    ) -> Result<Written, WriteError> {
        let state = self.forward.core().state();
        let has_hooks = || !self.webhooks.of(&state, &write).is_empty();
        let (request_id, needs_admission) = match via {
            Via::Grpc { request_id } if is_exit(&write) || !Webhooks::exist_in(&state) => (request_id, false),
            Via::Grpc { request_id } => (request_id, has_hooks() || self.has_hooks_for_scale(&state, &write.resource)),
            Via::Kubernetes { rights, .. } => ("", rights.is_some() || has_hooks()),
        };
        drop(state);
        if needs_admission {
            Box::pin(self.write_admitted(context, write, request_id, via, is_dry_run)).await
        } else {
            self.write_without_admission(context, write, request_id, is_dry_run).await
        }
    }

    /// Executes a write that no webhook sees.
    pub(crate) async fn write_without_admission(
        &self,
        context: &Context,
        write: Write,
        request_id: &str,
        is_dry_run: bool,
    ) -> Result<Written, WriteError> {
        let key = write.key.clone();
        let mut deadline = context.deadline;
        let failed = |error| WriteError::Failed(error, key.clone());
        let id = check(context, &write, request_id).map_err(failed)?;
        let _turn = if is_dry_run || matches!(write.content, Content::Create(..)) {
            None
        } else {
            Some(self.turns.take(write.resource.row.store, &key, deadline).await.map_err(failed)?)
        };
        let caller = context.caller.to_string().into();
        let (state, local_images) = (self.forward.core().state(), self.local_images.clone());
        let mut attempt = Attempt { write: Arc::new(write), state, caller, id, local_images };

        // First plan on the state of this server, which may be stale. That saves a read, because the leader checks a command anyway.
        let mut unconfirmed = None;
        if !is_dry_run && attempt.id.is_none() && attempt.state.check_level(NOTED_SINCE).is_ok() {
            let began = Instant::now();
            let planned = attempt.plan().await?;
            // On a busy server, planning could use up the time, and leave the outcome of the commit unknown. The deadline
            // of gRPC is the client's own.
            if attempt.write.is_of_kubernetes() {
                deadline += began.elapsed();
            }
            match planned {
                Ok(plan) if plan.command.is_some() => {
                    if let Some(written) = self.commit_unless_changed(&attempt, plan, deadline, deadline).await? {
                        return Ok(written);
                    }
                }
                planned => unconfirmed = Some((attempt.state.revision, planned)),
            }
        }

        // Every other result needs a state that the leader has confirmed.
        loop {
            attempt.state = self.forward.read(false, deadline).await.map_err(failed)?;
            attempt.state.check_level(NOTED_SINCE).map_err(|outdated| failed(outdated.into()))?;
            if let Some(repeated) = attempt.repeated() {
                return Ok(repeated);
            }
            check_remembered(&attempt.state, attempt.id.as_ref()).map_err(failed)?;
            // Planning may take long, so the first result is used if its state was not stale.
            let planned = match unconfirmed.take() {
                Some((revision, planned)) if revision == attempt.state.revision => planned,
                _ => attempt.plan().await?,
            };
            let plan = planned.map_err(WriteError::Refused)?;
            if is_dry_run || plan.command.is_none() {
                return attempt.run(|attempt| attempt.dry_run(plan)).await?;
            }
            if let Some(written) = self.commit_unless_changed(&attempt, plan, deadline, deadline).await? {
                return Ok(written);
            }
        }
    }

    /// Executes a write if the webhooks admit it. It takes no turn, so that no other write of the object waits for a webhook.
    async fn write_admitted(
        &self,
        context: &Context,
        write: Write,
        request_id: &str,
        via: Via<'_>,
        is_dry_run: bool,
    ) -> Result<Written, WriteError> {
        let key = write.key.clone();
        let failed = |error| WriteError::Failed(error, key.clone());
        let id = check(context, &write, request_id).map_err(failed)?;
        let caller = Name::from(context.caller.to_string());
        let (state, local_images) = (self.forward.core().state(), self.local_images.clone());
        let mut attempt = Attempt { write: Arc::new(write), state, caller, id, local_images };
        loop {
            attempt.state =
                self.state_for(context, Verb::Apply, &attempt.write.resource, At::Present).await.map_err(failed)?;
            if let Some(repeated) = attempt.repeated() {
                return Ok(repeated);
            }
            check_remembered(&attempt.state, attempt.id.as_ref()).map_err(failed)?;
            let planned = match via {
                Via::Grpc { .. } => {
                    let user = User::named(attempt.caller.as_str());
                    Admission::new(self, &attempt.state, &user, is_dry_run).plan_with_scale(&attempt.write).await
                }
                Via::Kubernetes { user, rights } => {
                    Admission::new(self, &attempt.state, user, is_dry_run).plan(&attempt.write, rights).await
                }
            };
            let plan = match planned {
                Ok(plan) => plan,
                // Another attempt may have been committed while the webhooks looked at this one.
                Err(error) if attempt.id.is_some() => {
                    let until = context.deadline.max(Instant::now() + AFTER_ADMISSION);
                    attempt.state = self.forward.read(false, until).await.map_err(failed)?;
                    return attempt.repeated().ok_or(error);
                }
                Err(error) => return Err(error),
            };
            if is_dry_run || plan.command.is_none() {
                return attempt.run(|attempt| attempt.dry_run(plan)).await?;
            }
            let commit_until = context.deadline.max(Instant::now() + AFTER_ADMISSION);
            if let Some(written) = self.commit_unless_changed(&attempt, plan, commit_until, context.deadline).await? {
                return Ok(written);
            }
        }
    }

    /// Commits a plan. Returns `None` if another change of the object came first, and there is time to plan again.
    async fn commit_unless_changed(
        &self,
        attempt: &Attempt,
        plan: Plan,
        commit_until: Instant,
        plan_until: Instant,
    ) -> Result<Option<Written>, WriteError> {
        let key = &attempt.write.key;
        match self.commit_plan(attempt, plan, commit_until).await {
            Err(WriteError::Failed(error, _)) if is_lost_race(&error) => {
                if Instant::now() < plan_until {
                    Ok(None)
                } else {
                    Err(WriteError::Failed(contended(key), key.clone()))
                }
            }
            result => result.map(Some),
        }
    }

    async fn commit_plan(&self, attempt: &Attempt, mut plan: Plan, deadline: Instant) -> Result<Written, WriteError> {
        let command = plan.command.take().expect("invariant: only a plan with a command is committed");
        let committed = self.forward.change(Box::new(attempt.request(&plan, command)), deadline).await;
        let (reply, state) = committed.map_err(|error| {
            if error.leaves_outcome_unknown() {
                WriteError::Unknown(error)
            } else {
                WriteError::Failed(error, plan.key.clone())
            }
        })?;
        let before = Revision(reply.revision.0.saturating_sub(1));
        let applied =
            if reply.changed { self.forward.core().ring().between(before, reply.revision).pop() } else { None };
        // The batch is applied again only if the state does not have the object as the write has left it.
        let is_as_written = plan.json_bytes.is_some()
            && applied.as_ref().is_some_and(|applied| applied.batch.planned == 0)
            && attempt.write.resource.row.store.find(&state, &plan.key).is_some_and(|now| {
                now.version() <= reply.revision
                    && plan.before.as_ref().is_none_or(|before| before.identity() == now.identity())
            });
        let written = if is_as_written {
            attempt.written(plan, None, &state)
        } else {
            let replay =
                move |attempt: &Attempt| attempt.written(plan, applied.as_ref().map(|applied| &applied.batch), &state);
            attempt.run(replay).await.map_err(|error| WriteError::Unknown(error.into()))?
        };
        Ok(Written { revision: reply.revision, is_changed: reply.changed, ..written })
    }
}

impl Attempt {
    /// Does work that grows with the object, while this thread serves other calls.
    async fn run<T: Send + 'static>(&self, work: impl FnOnce(&Self) -> T + Send + 'static) -> Result<T, WriteError> {
        let attempt = self.clone();
        let span = tracing::Span::current();
        let done = tokio::task::spawn_blocking(move || span.in_scope(|| work(&attempt))).await;
        done.map_err(|error| {
            WriteError::Failed(ApiError::internal(format!("a write failed: {error}")), self.write.key.clone())
        })
    }

    /// Plans the write on the state of this attempt.
    async fn plan(&self) -> Result<Result<Plan, Refusal>, WriteError> {
        self.run(|attempt| attempt.write.plan(&attempt.state, now_ms())).await
    }

    fn request(&self, plan: &Plan, command: Command) -> Request {
        Request {
            actor: USER.into(),
            caller: self.caller.clone(),
            id: self.id.clone(),
            is_plain: false,
            expected: Some(plan.expected()),
            command,
        }
    }

    /// The result of this very write, if it was executed before.
    fn repeated(&self) -> Option<Written> {
        let id = self.id.as_ref()?;
        let (revision, _) = self.state.requests.of_name(id).filter(|(_, earlier)| earlier.is_same_change(id))?;
        let record = self
            .write
            .resource
            .row
            .store
            .find(&self.state, &self.write.key)
            .filter(|record| record.meta().uid.0 <= revision.0);
        let is_gone = record.is_none();
        Some(Written {
            record,
            revision,
            former_version: Some(revision),
            is_changed: true,
            is_removed: is_gone,
            is_gone,
            json_bytes: None,
            warnings: Vec::new(),
        })
    }

    /// Decides the command, if there is one, on a copy of the state.
    fn dry_run(&self, mut plan: Plan) -> Result<Written, WriteError> {
        let mut draft = Draft::new((*self.state).clone());
        let request = plan.command.take().map(|command| self.request(&plan, command));
        let outcome = request.map(|request| draft.try_out(&request, self.state.at_ms.max(now_ms()))).transpose();
        let outcome = outcome.map_err(|rejection| WriteError::Failed(rejection.into(), plan.key.clone()))?;
        let batch = if let Some(Outcome::Committed(batch)) = &outcome { Some(batch) } else { None };
        Ok(self.written(plan, batch, draft.state()))
    }

    /// The result of a write that has led to this batch, and to `after`. Without the batch, the object is taken from that state.
    fn written(&self, mut plan: Plan, batch: Option<&Batch>, after: &State) -> Written {
        let now = self.write.resource.find_record(after, &plan.key);
        let now = now.filter(|now| plan.before.as_ref().is_none_or(|before| before.identity() == now.identity()));
        let is_gone = now.is_none();
        // Controllers write the same template again and again.
        let [former, template] =
            [&plan.before, &now].map(|record| record.as_ref().and_then(template_warnings::template_of));
        let is_new = template.is_some_and(|template| former.is_none_or(|former| former.hash != template.hash));
        if let Some(record) = now.as_ref().filter(|_| is_new) {
            plan.warnings.extend(template_warnings::of(record, after, self.local_images.as_deref()));
        }
        let former_version = plan.before.as_ref().map(Record::version);
        let (record, is_removed) = match batch.and_then(|batch| self.replay(&plan, batch)) {
            Some(Replayed { record, is_removed }) => (Some(record), is_removed),
            None => (now.or(plan.before), is_gone),
        };
        Written {
            former_version,
            record,
            revision: self.state.revision,
            is_changed: batch.is_some(),
            is_removed,
            is_gone: is_gone || is_removed,
            json_bytes: plan.json_bytes,
            warnings: plan.warnings,
        }
    }

    /// Applies the batch of a write again, to find the object as that write has left it.
    fn replay(&self, plan: &Plan, batch: &Batch) -> Option<Replayed> {
        if let Some(Record { key, value: Value::Endpoints { pods, .. } }) = &plan.before {
            // The command has changed the service, from which these are derived.
            let Value::Service(service) = written_by(batch, &self.state, plan.kind, key)?.value else { return None };
            let record = Record { key: key.clone(), value: Value::Endpoints { service, pods: pods.clone() } };
            return Some(Replayed { record, is_removed: is_deletion(&self.write) });
        }
        if !is_deletion(&self.write) {
            return Some(Replayed { record: written_by(batch, &self.state, plan.kind, &plan.key)?, is_removed: false });
        }
        // The response to a deletion shows the object before the planners end it.
        let requested = &batch.events[..batch.events.len() - batch.planned as usize];
        let is_removed =
            requested.iter().any(|event| event.is_removal() && event.object() == (plan.kind, plan.key.clone()));
        let batch = Batch { events: requested.to_vec(), planned: 0, ..batch.clone() };
        Some(Replayed { record: written_by(&batch, &self.state, plan.kind, &plan.key)?, is_removed })
    }
}

/// An object after the events of one write.
struct Replayed {
    record: Record,
    is_removed: bool,
}

/// Adds a write to a checksum, which is stored.
fn add_write(checksum: &mut crc32fast::Hasher, write: &Write) {
    let content = match &write.content {
        Content::Create(json, _)
        | Content::Replace(json)
        | Content::Upsert(json)
        | Content::Apply { object: json, .. } => format!("put {json}"),
        Content::Patch(_, json) => format!("patch {json}"),
        Content::Delete(how) | Content::Evict(how) => format!("delete {} {}", how.propagation as u8, how.force),
    };
    checksum.update(format!("{} {} {content}", write.resource.row.kind, write.key).as_bytes());
}
