//! Runs the policy of a scenario beside its steps.

use std::time::Duration;

use api::manifest::Object;
use client::Resource;
use console::error::CliError;
use console::print;
use scenario::action::Action;
use scenario::policy::{Controller, HeldPod, Policy};
use timeline::Key;

use crate::steps::Steps;
use crate::{FaultRequest, now_ms};

const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Runs the policy. Returns only if the policy fails.
pub(crate) async fn run(policy: &Policy, steps: &Steps) -> CliError {
    let error = match policy {
        Policy::Refuse => std::future::pending().await,
        Policy::Timeout { exit, after_ms } => control(Controller::new(*exit, *after_ms), steps).await,
        Policy::Scheduler { .. } => policy.check_real().expect_err("invariant: only the simulator knows it").into(),
        Policy::Program(words) => match steps.cluster.run_program(words).await {
            Ok(code) => CliError::refused(format!("its program has ended with exit code {code}, before the faults")),
            Err(error) => error,
        },
    };
    CliError { message: format!("policy: {}", error.message), ..error }
}

async fn control(mut controller: Controller, steps: &Steps) -> ! {
    loop {
        // Like any client, the controller can do nothing while a fault keeps the servers from answering.
        if let Ok(pods) = steps.cluster.list(Resource::Pod, "", "").await {
            let held: Vec<HeldPod> = pods.iter().filter_map(as_held).collect();
            for words in controller.reconcile(&held, now_ms()) {
                steps.announce(&format!("policy: {}", words.join(" ")));
                if let Err(error) = Box::pin(execute(&words, steps)).await {
                    print::note(format!("the policy has failed, and tries again: {error}"));
                }
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn as_held(object: &Object) -> Option<HeldPod> {
    let Object::Pod(pod) = object else { return None };
    let hold = pod.status.as_ref()?.hold.as_ref()?;
    let key = Key::new(object.namespace(), object.name());
    Some(HeldPod { key, node: hold.node.clone(), since_revision: hold.since_revision })
}

async fn execute(words: &[String], steps: &Steps) -> Result<(), CliError> {
    let action = Action::parse_words(words)?;
    let Some(injection) = action.injection() else { return steps.cluster.execute(&action).await.map(drop) };
    let request = FaultRequest { injection, namespace: "default", by: "the policy", seed: steps.seed, stale_at: None };
    steps.cluster.inject(request).await.map(drop)
}
