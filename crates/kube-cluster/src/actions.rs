//! Executes the commands that the events of a check use. All others are refused.

use std::time::Duration;

use cli::commands::delete::Delete;
use cli::commands::rollout::Rollout;
use cli::manifests::Sources;
use cli::targets::Selection;
use cli::verb::Verb;
use console::error::CliError;
use console::print;
use runner::now_ms;
use runner::settling::RESTARTED_AT;
use scenario::action::{Action, StepVerb};
use scenario::condition::{Awaited, Condition};
use scenario::objects::Objects;
use scenario::waiting::Waiting;
use serde_json::{Value, json};
use timeline::ObjectKind;
use tokio::time::Instant;

use crate::admission::Placed;
use crate::inventory::RUN_LABEL;
use crate::requests::{Collection, meta};
use crate::{KubeCluster, lock, wait_until};

/// How long a new definition may take to be served, and a new webhook to answer.
const SERVED_WITHIN: Duration = Duration::from_secs(120);
const ANNOUNCE_AFTER: Duration = Duration::from_secs(10);
const APPLY_EVERY: Duration = Duration::from_secs(1);

/// Parses the objects of a manifest as they are, without the checks of Holdfast's own API.
pub(crate) fn parse_objects(name: &str, text: &str) -> Result<Vec<Value>, CliError> {
    let invalid =
        |errors: Vec<_>| CliError::refused(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "));
    let documents = api::manifest::parse_values(name, text).map_err(invalid)?;
    let objects = documents.into_iter().flat_map(|mut document| match document.get_mut("items") {
        Some(Value::Array(items)) => std::mem::take(items),
        _ => vec![document],
    });
    let objects: Vec<Value> = objects.filter(|object| !object.is_null()).collect();
    let is_valid = |one: &Value| {
        let labels = &one["metadata"]["labels"];
        one["apiVersion"].is_string()
            && one["kind"].is_string()
            && one["metadata"].is_object()
            && (labels.is_null() || labels.is_object())
    };
    if !objects.iter().all(is_valid) {
        return Err(CliError::refused(format!(
            "{name}: expected objects with apiVersion, kind and metadata, and a map as labels"
        )));
    }
    Ok(objects)
}

impl KubeCluster {
    pub(crate) async fn act(&self, action: &Action) -> Result<u8, CliError> {
        let namespace = action.globals.namespace();
        let words: Vec<&str> = action.words.iter().map(String::as_str).collect();
        let everything = Selection::default();
        match (action.cluster_verb(), &words[..]) {
            _ if matches!(action.verb, StepVerb::Helm) => return self.helm(&action.words).await,
            (Some(Verb::Apply(args)), _) if !words.iter().any(|word| word.starts_with("--dry-run")) => {
                self.apply(&args.sources, namespace).await?;
            }
            (Some(Verb::Wait(_) | Verb::Rollout(Rollout::Status { .. })), _) => self.await_condition(action).await?,
            (Some(Verb::Delete(args)), _) => self.delete(args, namespace).await?,
            (Some(Verb::Drain(args)), _) => self.drain(args).await?,
            (Some(Verb::Uncordon(args)), _) => self.uncordon(&args.nodes).await?,
            (Some(Verb::Scale(args)), _) => {
                for (collection, object) in self.find(&args.targets, &everything, namespace)? {
                    self.api.scale(&collection, meta(&object, "name"), args.replicas).await?;
                    self.observer.refresh(&collection).await?;
                }
            }
            (Some(Verb::Rollout(Rollout::Restart { target })), _) => {
                let metadata = json!({"annotations": {RESTARTED_AT: api::time::format_ms(now_ms())}});
                self.patch(target, namespace, &json!({"spec": {"template": {"metadata": metadata}}})).await?;
            }
            (_, ["annotate", target, pair, "--overwrite", "-n", _])
                if let Some((key, value)) = pair.split_once('=') =>
            {
                self.patch(&[(*target).to_owned()], namespace, &json!({"metadata": {"annotations": {key: value}}}))
                    .await?;
            }
            (_, ["create", "secret", "generic", name, literal, "-n", _])
                if let Some((key, value)) =
                    literal.strip_prefix("--from-literal=").and_then(|pair| pair.split_once('=')) =>
            {
                let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {key: value}});
                self.apply_objects(vec![secret], namespace).await?;
            }
            (_, ["get", "pods"]) => {
                for pod in self.observer.snapshot()?.pods() {
                    print::line(format!(
                        "{}  {}",
                        pod.short_name(),
                        if pod.is_ready() { "ready" } else { "not ready" }
                    ));
                }
            }
            _ => return Err(CliError::refused(format!("this form of `{}` works only in a local cluster", words[0]))),
        }
        Ok(0)
    }

    /// Finds objects of the run. Those that a namespace had before are refused.
    fn find(&self, words: &[String], selection: &Selection, namespace: &str) -> Result<Vec<Placed>, CliError> {
        let objects = self.observer.snapshot()?;
        let targets = Objects::parse(words, selection, namespace)?.find(&objects);
        let find = |target: scenario::objects::Target| {
            let missing = || {
                CliError::not_found(format!(
                    "the run has no {} {:?} in the namespace {namespace}",
                    target.kind,
                    target.key.name.as_str()
                ))
            };
            let kind = target.kind_in(&objects).ok_or_else(missing)?;
            let object =
                objects.json(kind, &target.key).filter(|one| !lock(&self.inventory).earlier.contains(meta(one, "uid")));
            let object = object.ok_or_else(missing)?;
            Ok((self.observer.collection(kind, namespace)?, object))
        };
        targets.into_iter().map(find).collect()
    }

    async fn patch(&self, words: &[String], namespace: &str, patch: &Value) -> Result<(), CliError> {
        for (collection, object) in self.find(words, &Selection::default(), namespace)? {
            self.api.merge(&collection, meta(&object, "name"), patch).await?;
            self.observer.refresh(&collection).await?;
        }
        Ok(())
    }

    async fn delete(&self, args: &Delete, namespace: &str) -> Result<(), CliError> {
        let gone = Condition::Gone(Objects::parse(&args.targets, &args.selection, namespace)?);
        let mut waiting = Waiting::begin(&gone, &self.observer.snapshot()?).map_err(anyhow::Error::from)?;
        let grace_s = if args.now { Some(1) } else { args.grace_period.and_then(|seconds| seconds.try_into().ok()) };
        // As in kubectl, only --force removes a pod whose processes may still run.
        let grace_s = grace_s.map(|seconds: u32| if args.force { seconds } else { seconds.max(1) });
        let found = self.find(&args.targets, &args.selection, namespace)?;
        for (collection, object) in &found {
            self.api.delete(collection, object, grace_s).await?;
            print::line(format!("{}/{} deleted", collection.kind.to_lowercase(), meta(object, "name")));
        }
        if let Some((collection, _)) = found.first() {
            self.observer.refresh(collection).await?;
        }
        if args.wait { self.await_end(&mut waiting, Some(args.timeout)).await } else { Ok(()) }
    }

    pub(crate) async fn await_condition(&self, action: &Action) -> Result<(), CliError> {
        let Awaited { condition, timeout_ms } =
            Awaited::from_action(action)?.ok_or_else(|| CliError::refused("expected a condition"))?;
        let mut waiting = Waiting::begin(&condition, &self.observer.snapshot()?).map_err(anyhow::Error::from)?;
        self.await_end(&mut waiting, timeout_ms).await
    }

    async fn await_end(&self, waiting: &mut Waiting<'_>, timeout_ms: Option<u64>) -> Result<(), CliError> {
        wait_until(timeout_ms, || {
            let objects = self.observer.snapshot()?;
            Ok((!waiting.is_over(&objects)).then(|| waiting.obstacle(&objects).sentence))
        })
        .await
    }

    async fn apply(&self, sources: &Sources, namespace: &str) -> Result<(), CliError> {
        let mut objects = Vec::new();
        for text in sources.texts()? {
            let (name, text) = text?;
            objects.extend(parse_objects(&name, &text)?);
        }
        self.apply_objects(objects, namespace).await
    }

    /// Applies objects. A Namespace among them becomes one of the run, and `namespace` is for the objects that name none.
    pub(crate) async fn apply_objects(&self, mut objects: Vec<Value>, namespace: &str) -> Result<(), CliError> {
        for own in objects.extract_if(.., |object| object["kind"] == ObjectKind::Namespace.as_str()).collect::<Vec<_>>()
        {
            if self.api.get(&Collection::of(ObjectKind::Namespace, ""), meta(&own, "name")).await?.is_some_and(
                |present| meta(&present, "name") != namespace && present["metadata"]["labels"][RUN_LABEL] != *self.id,
            ) {
                return Err(CliError::refused(format!("the namespace {} exists already", meta(&own, "name"))));
            }
            self.take_namespace(meta(&own, "name"), &own["metadata"]["labels"]).await?;
        }
        let mut objects = self.place(objects, namespace).await?;
        // The inventory needs a namespace for its record.
        let lacks_record = lock(&self.inventory).namespaces.is_empty();
        if lacks_record || objects.iter().any(|(collection, _)| collection.namespace == namespace) {
            self.take_namespace(namespace, &Value::Null).await?;
        }
        self.admit(&objects).await?;
        // Custom objects come last, because their definitions must be served, and their webhooks must answer.
        objects.sort_by_key(|(collection, _)| collection.definition().is_some());
        let began = Instant::now();
        for (collection, mut object) in objects {
            if self.is_outside(&collection) {
                object["metadata"]["labels"][RUN_LABEL] = self.id.as_str().into();
            }
            let mut is_announced = false;
            while let Err(error) = self.api.apply(&collection, &object).await {
                if !(error.has_code(404) || error.has_code(500))
                    || collection.definition().is_none()
                    || began.elapsed() >= SERVED_WITHIN
                {
                    return Err(CliError::refused(format!(
                        "{} {}: {}",
                        collection.kind,
                        meta(&object, "name"),
                        CliError::from(error)
                    )));
                }
                if began.elapsed() >= ANNOUNCE_AFTER && !std::mem::replace(&mut is_announced, true) {
                    runner::progress(format!(
                        "waiting to create {} {}: {error}",
                        collection.kind,
                        meta(&object, "name")
                    ))
                    .await;
                }
                tokio::time::sleep(APPLY_EVERY).await;
            }
        }
        Ok(self.observer.refresh_all().await?)
    }
}
