//! The admission webhooks of a write, for both APIs: first the mutating ones in turn, then the validating ones side by side.
//!
//! On `CREATE`, a webhook sees no `uid` and no `creationTimestamp`. A pod has no token volume yet, and a service no
//! address. The review of a namespace has no `namespace`.

use super::change::now_ms;
use super::{Registry, WriteError, webhook};
use crate::engine::long_work::make_room;
use api::ApiError;
use domain::id::Key;
use domain::{Request, State};
use futures_util::future::join_all;
use resources::rights::User;
use resources::webhooks::{Answer, Hook, Review};
use resources::write::{Equivalent, Plan, Proposal, Refusal, Write};
use resources::{Resource, to_text};
use serde_json::Value;
use std::sync::Arc;

/// The rights of a user that depend on the object of a write.
pub(crate) trait Rights: Sync {
    /// Refuses a write that creates its object, unless the user may do that.
    fn check_creation(&self, state: &State, write: &Write) -> Result<(), Refusal>;

    /// Refuses an object that grants more than the user may grant.
    fn check_grant(&self, state: &State, write: &Write, proposal: &Proposal) -> Result<(), Refusal>;
}

/// The admission of one attempt at a write.
pub(super) struct Admission<'a> {
    registry: &'a Registry,
    state: &'a Arc<State>,
    user: &'a User,
    is_dry_run: bool,
    now_ms: u64,
}

/// A write after the mutating webhooks.
struct Mutated {
    proposal: Proposal,
    /// The last object that one of them has made.
    object: Option<Value>,
    validating: Vec<Hook>,
    warnings: Vec<String>,
}

type Step<T> = fn(&Write, &State, u64, Option<&Value>) -> Result<T, Refusal>;

impl<'a> Admission<'a> {
    pub(super) fn new(registry: &'a Registry, state: &'a Arc<State>, user: &'a User, is_dry_run: bool) -> Self {
        Self { registry, state, user, is_dry_run, now_ms: now_ms() }
    }

    /// Plans a write as the webhooks change and allow it.
    pub(super) async fn plan(&self, write: &Arc<Write>, rights: Option<&dyn Rights>) -> Result<Plan, WriteError> {
        let mut mutated = self.mutate(write, rights).await?;
        let mut plan = self.run(write, mutated.object.take(), Write::plan_mutated).await?;
        plan.warnings.extend(self.validate(write, mutated).await?);
        Ok(plan)
    }

    /// Plans a write of the service `Objects`. That has no call for the subresource `scale`, so the webhooks for it see each change
    /// of only the replicas first.
    pub(super) async fn plan_with_scale(&self, write: &Arc<Write>) -> Result<Plan, WriteError> {
        let is_watched = self.registry.has_hooks_for_scale(self.state, &write.resource);
        let scale = if is_watched { self.run(write, None, Write::as_scale).await? } else { None };
        let Some(scale) = scale.map(Arc::new) else { return self.plan(write, None).await };
        let mut mutated = self.mutate(&scale, None).await?;
        let whole = self.run(&scale, mutated.object.take(), Write::as_whole).await?;
        let warnings = self.validate(&scale, mutated).await?;
        let mut plan = self.plan(&Arc::new(whole), None).await?;
        plan.warnings.extend(warnings);
        Ok(plan)
    }

    /// Returns the request of a typed service as the webhooks change and allow it, and their warnings. The new request is refused
    /// if its object is no longer the one that they have seen.
    pub(super) async fn admit(
        &self,
        resource: &Arc<Resource>,
        key: &Key,
        request: Request,
    ) -> Result<(Request, Vec<String>), ApiError> {
        let (resource, key, state) = (Arc::clone(resource), key.clone(), Arc::clone(self.state));
        let convert = move || Equivalent::of(&resource, &key, &request, &state).map(|write| (write, request));
        let (equivalent, mut request) = self.registry.renderer.run(convert).await?;
        let write = &equivalent.write;
        let mut mutated = self.mutate(write, None).await?;
        if let Some(object) = mutated.object.take() {
            request.command = equivalent.command(self.run(write, Some(object), Write::plan_mutated).await?);
        }
        request.expected = request.expected.or(write.expected);
        Ok((request, self.validate(write, mutated).await?))
    }

    /// Lets each mutating hook change the object.
    async fn mutate(&self, write: &Arc<Write>, rights: Option<&dyn Rights>) -> Result<Mutated, WriteError> {
        let (hooks, validating): (Vec<_>, Vec<_>) =
            self.registry.webhooks.of(self.state, write).into_iter().partition(|hook| hook.is_mutating);
        let mut proposal = self.run(write, None, Write::propose).await?;
        if let Some(rights) = rights
            && proposal.former.is_none()
        {
            rights.check_creation(self.state, write).map_err(WriteError::Refused)?;
        }
        let mut warnings = std::mem::take(&mut proposal.warnings);
        let mut object = None;
        // A hook that wants it is asked once more if a later one has changed the object.
        let mut before_change = 0;
        for (turn, hook) in hooks.iter().chain(&hooks).enumerate() {
            if hooks.len() <= turn && !(hook.is_reinvoked() && turn < before_change + hooks.len()) {
                continue;
            }
            let (changed, said) = self.ask(hook, write, &proposal).await?;
            warnings.extend(said);
            if changed.is_some() {
                proposal = self.run(write, changed.clone(), Write::propose).await?;
                object = changed;
                before_change = turn;
            }
        }
        if let Some(rights) = rights {
            rights.check_grant(self.state, write, &proposal).map_err(WriteError::Refused)?;
        }
        Ok(Mutated { proposal, object, validating, warnings })
    }

    /// Asks the validating hooks, and returns all warnings.
    async fn validate(&self, write: &Write, mutated: Mutated) -> Result<Vec<String>, WriteError> {
        let Mutated { mut proposal, validating, mut warnings, .. } = mutated;
        proposal.raise_generation();
        for answer in join_all(validating.iter().map(|hook| self.ask(hook, write, &proposal))).await {
            warnings.extend(answer?.1);
        }
        Ok(warnings)
    }

    /// Calls a hook if it matches. Returns the object that it has made, and its warnings.
    async fn ask(
        &self,
        hook: &Hook,
        write: &Write,
        proposal: &Proposal,
    ) -> Result<(Option<Value>, Vec<String>), WriteError> {
        let no_number =
            |error| WriteError::Failed(ApiError::internal(format!("no random number: {error}")), proposal.key.clone());
        let number = getrandom::u64().map_err(no_number)?;
        let review = Review { write, proposal, user: self.user, is_dry_run: self.is_dry_run };
        let uid = domain::uid_text(&self.state.cluster, domain::id::Uid(number));
        let Some(mut request) = hook.request(self.state, review, &uid) else { return Ok((None, Vec::new())) };
        if hook.has_conditions() {
            let _turn = self.registry.renderer.turn().await;
            if let Some(answer) = make_room(|| hook.unless_matched(review, &request)) {
                return result_of(answer);
            }
        }
        let text = to_text(&request);
        // Validating hooks are called side by side, and only a patch needs the object again.
        request["request"]["oldObject"] = Value::Null;
        if !hook.is_mutating {
            request["request"]["object"] = Value::Null;
        }
        let received = webhook::call(&self.registry.tunnels, self.state, hook, &text, number).await;
        result_of(hook.answer(review, &request, received))
    }

    /// Does a step whose cost grows with the object.
    async fn run<T: Send + 'static>(
        &self,
        write: &Arc<Write>,
        mutated: Option<Value>,
        step: Step<T>,
    ) -> Result<T, WriteError> {
        let (write, state, now_ms) = (Arc::clone(write), Arc::clone(self.state), self.now_ms);
        let done = self.registry.renderer.run(move || step(&write, &state, now_ms, mutated.as_ref())).await;
        done.map_err(WriteError::Refused)
    }
}

impl Registry {
    /// Whether a resource has the subresource `scale`, and a webhook has a rule for that.
    pub(super) fn has_hooks_for_scale(&self, state: &State, resource: &Resource) -> bool {
        resource.subresources().contains(&"scale") && !self.webhooks.with_rule_for(state, resource, "scale").is_empty()
    }
}

fn result_of(answer: Answer) -> Result<(Option<Value>, Vec<String>), WriteError> {
    match answer {
        Answer::Allowed(changed, warnings) => Ok((changed, warnings)),
        Answer::Denied(denial) => Err(WriteError::Denied(Box::new(denial))),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests;
