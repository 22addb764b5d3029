//! The containers of a pod that wait for their images: for a pull, or for somebody to load them. The core hears of the progress, and of
//! the arrival, so that it need not wait out a back-off.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use agent_core::{Failure, Input, PullSecret};
use domain::agent::AssignedPod;
use domain::id::{Name, Uid};
use domain::images::{BUILT_IN_PREFIX, CREATING, INVALID_NAME, NEVER_PULLED, PULL_FAILED, PULLED, PULLING, PullPolicy};
use domain::spec::Container;
use image_pull::Reference;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::run_spec::failure;
use super::stored_images;
use crate::node_context::NodeContext;
use crate::pull::{Pull, PullState};

const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// The least time between two reports of progress. Each enters the log.
const PROGRESS_PAUSE: Duration = Duration::from_secs(5);

/// A task for each waiting container of a pod. They end when this is dropped.
#[derive(Debug, Default)]
pub(super) struct ImageWaits {
    tasks: BTreeMap<Name, JoinSet<()>>,
    /// The containers whose registry has been asked for this pod, as the policy `Always` wants it.
    asked: Arc<std::sync::Mutex<BTreeSet<Name>>>,
}

/// One container that waits.
struct Wait {
    context: Arc<NodeContext>,
    uid: Uid,
    container: Name,
    image: Name,
}

impl ImageWaits {
    /// Whether a container can be started. If it cannot, the core has got the result of this start.
    pub(super) async fn admit(
        &mut self,
        context: &Arc<NodeContext>,
        pod: &AssignedPod,
        (spec, attempt): (&Container, u32),
        secrets: Vec<PullSecret>,
    ) -> bool {
        self.tasks.remove(&spec.name);
        let image = spec.image.as_str();
        let Some(pulls) = context.pulls.as_ref().filter(|_| !image.starts_with(BUILT_IN_PREFIX)) else { return true };
        // The start reports a store that cannot be read.
        let (Ok(None), Ok(copy)) = (context.images.find(image), stored_images::pulled(context, image)) else {
            return true;
        };
        let policy = PullPolicy::of(pod.pull_policies.get(&spec.name), image);
        let is_asked = 0 < attempt || lock(&self.asked).contains(&spec.name);
        if copy.is_some() && (policy != PullPolicy::Always || is_asked) {
            return true;
        }
        let refusal = match image.parse::<Reference>() {
            Err(reason) => Some(failure(INVALID_NAME, format!("image {image:?}: {reason}"))),
            Ok(_) => (policy == PullPolicy::Never).then(|| {
                failure(
                    NEVER_PULLED,
                    format!("image {image} is not there, and its imagePullPolicy is Never: holdfast image load FILE"),
                )
            }),
        };
        if let Some(failure) = refusal {
            context.send_input(Input::StartFailed { uid: pod.uid, container: spec.name.clone(), failure }).await;
            self.await_load(context, pod.uid, spec);
            return false;
        }
        let (wait, asked) = (Wait::new(context, pod.uid, spec), Arc::clone(&self.asked));
        let failure = failure(PULLING, format!("pulling image {image}"));
        context.send_input(Input::StartFailed { uid: pod.uid, container: spec.name.clone(), failure }).await;
        let pull = pulls.join(image, secrets);
        let task = async move {
            let pulling = async {
                if !wait.follow(pull, copy.is_some()).await {
                    std::future::pending::<()>().await;
                }
                lock(&asked).insert(wait.container.clone());
            };
            tokio::select! {
                () = pulling => {}
                () = wait.until_loaded() => {}
            }
            wait.end().await;
        };
        self.tasks.insert(spec.name.clone(), JoinSet::from_iter([task]));
        false
    }

    /// Watches the store until it has the image of a container.
    pub(super) fn await_load(&mut self, context: &Arc<NodeContext>, uid: Uid, spec: &Container) {
        let wait = Wait::new(context, uid, spec);
        let task = async move {
            wait.until_loaded().await;
            wait.end().await;
        };
        self.tasks.insert(spec.name.clone(), JoinSet::from_iter([task]));
    }
}

fn lock<T>(shared: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

impl Wait {
    fn new(context: &Arc<NodeContext>, uid: Uid, spec: &Container) -> Self {
        Self { context: Arc::clone(context), uid, container: spec.name.clone(), image: spec.image.clone() }
    }

    async fn until_loaded(&self) {
        // The next start reports a store that cannot be read.
        while !self.context.images.find(self.image.as_str()).is_ok_and(|found| found.is_some()) {
            sleep(LOOK_PAUSE).await;
        }
    }

    /// Reports the states of a pull. Returns whether the container can start.
    async fn follow(&self, pull: Arc<Pull>, has_copy: bool) -> bool {
        let (mut states, mut due, image) = (pull.state.clone(), Instant::now() + PROGRESS_PAUSE, &self.image);
        let last = loop {
            let ended = async { states.wait_for(|state| !matches!(state, PullState::Running(_))).await.is_ok() };
            tokio::select! {
                _ = ended => {}
                () = sleep_until(due) => due += PROGRESS_PAUSE,
            }
            let state = pull.state.borrow().clone();
            match state {
                PullState::Running(words) if words.is_empty() => {}
                PullState::Running(words) => {
                    self.report(failure(CREATING, format!("pulling image {image}: {words}"))).await
                }
                PullState::Done { digest, warnings } => {
                    break Ok([format!("pulled image {image} ({digest})")]
                        .into_iter()
                        .chain(warnings)
                        .collect::<Vec<_>>()
                        .join("; "));
                }
                PullState::Failed { message, is_unavailable: true } if has_copy => {
                    tracing::warn!(%image, reason = message, "the copy of an earlier pull runs");
                    break Ok(format!("warning: the copy of an earlier pull of image {image} runs, because {message}"));
                }
                PullState::Failed { message, .. } => break Err(format!("cannot pull image {image}: {message}")),
            }
        };
        let can_start = last.is_ok();
        self.report(last.map_or_else(|message| failure(PULL_FAILED, message), |message| failure(PULLED, message)))
            .await;
        can_start
    }

    async fn report(&self, state: Failure) {
        tracing::info!(pod = %self.uid, container = %self.container, reason = %state.reason, "{}", state.message);
        self.context.send_input(Input::PullReported { uid: self.uid, container: self.container.clone(), state }).await;
    }

    async fn end(&self) {
        tracing::info!(pod = %self.uid, container = %self.container, image = %self.image, "the image has arrived");
        self.context.send_input(Input::ImageArrived { uid: self.uid, container: self.container.clone() }).await;
    }
}
