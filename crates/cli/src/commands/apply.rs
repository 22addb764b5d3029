//! `apply`: creates and changes objects as manifests say. All manifests are checked before the first is applied.

use api::manifest::{self, Object};
use clap::{Args, ValueEnum};
use client::dynamic::{self, WriteOptions};
use client::objects::{self, ApplyOptions};
use client::{Client, ClusterAddress, Resource};
use console::error::CliError;
use console::{duration, print};
use futures_util::future::BoxFuture;

use crate::any_object::{self, AnyObject};
use crate::commands::completion::{self, LongJob};
use crate::commands::missing_images::MissingImages;
use crate::commands::pulls::Pulls;
use crate::commands::readiness::Waiting;
use crate::deployments::Deployment;
use crate::kinds::Kind;
use crate::manifests::{Body, Manifest, Sources, nothing_changed, with_location};
use crate::merge::{is_changed, merge};
use crate::served::{Entry, Served};
use crate::stored_object::CONFLICTS_MAX;
use crate::{conflicts, kubernetes_apply, local_images, stuck_claims};

#[derive(Debug, Args)]
#[command(mut_arg("files", |files| files.required_unless_present("kustomize")))]
pub struct Apply {
    #[command(flatten)]
    pub sources: Sources,
    /// Reject changes to a field that another command or client has changed since the last apply.
    #[arg(long)]
    server_side: bool,
    /// With --server-side: change such fields anyway.
    #[arg(long, requires = "server_side")]
    force_conflicts: bool,
    /// Accepted for compatibility with kubectl; all applies share one field manager.
    #[arg(long, value_name = "NAME")]
    field_manager: Option<String>,
    /// Send the objects through the Kubernetes API of a local cluster, which validates them strictly. Custom objects go last.
    #[arg(long, conflicts_with_all = ["server_side", "dry_run", "wait"])]
    kubernetes_api: bool,
    /// Check the manifests and change nothing; `client` and `server` both check on a server.
    #[arg(long, num_args = 0..=1, require_equals = true, default_value = "none", default_missing_value = "server",
        hide_default_value = true, value_enum)]
    dry_run: DryRun,
    /// Wait until all StatefulSets, Deployments and DaemonSets in the manifests are rolled out, their Jobs are complete, and their
    /// bare pods are ready.
    #[arg(long)]
    wait: bool,
    /// Time after which --wait gives up, or --kubernetes-api stops waiting for the Deployments of webhooks.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration::parse_ms)]
    timeout: u64,
}

/// The values of kubectl.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DryRun {
    None,
    Client,
    Server,
}

/// Applies manifests.
pub(crate) async fn run(
    address: &ClusterAddress,
    args: &Apply,
    namespace: Option<&str>,
    request_id: Option<&String>,
) -> Result<(), CliError> {
    let (client, manifests) = (&Client::new(address), args.sources.read(namespace)?);
    manifests.print_warnings();
    if args.kubernetes_api {
        if request_id.is_some() {
            return Err(CliError::usage("--request-id cannot be used with --kubernetes-api"));
        }
        local_images::warn(address, &manifests.objects).await;
        return Box::pin(kubernetes_apply::run(address, manifests.objects, args.timeout)).await;
    }
    let served = Served::for_writing(client, &manifests.objects).await?;
    let given = &served.entries;
    if request_id.is_some() && given.len() != 1 {
        return Err(CliError::usage(format!(
            "--request-id repeats one change: expected one object, not {}",
            given.len()
        )));
    }
    let is_dry = args.dry_run != DryRun::None;
    let options = ApplyOptions { dry_run: is_dry, request_id: request_id.cloned(), ..ApplyOptions::default() };
    if args.server_side && !args.force_conflicts {
        conflicts::refuse(client, given).await?;
    }
    let report = if args.server_side { Report::ServerSide } else { Report::Changes };
    apply_entries(client, given, &options, report).await?;
    let missing_images = MissingImages::of_manifests(client, address, &manifests.objects).await;
    if args.wait && !is_dry {
        Box::pin(stuck_claims::warn(client, &manifests.objects)).await;
        let sets = sets_among(given);
        let ready = async {
            let mut waiting = Waiting::new(client, &sets);
            for (namespace, name) in &sets {
                waiting.until_ready(namespace, name, args.timeout).await?;
            }
            for deployment in deployments_among(client, given) {
                follow_rollout(&deployment, args.timeout).await?;
            }
            completion::wait(client, given, args.timeout, LongJob::Error).await
        };
        missing_images.guard(ready).await?;
    }
    served.check_skipped()
}

fn sets_among(given: &[Entry<'_>]) -> Vec<(String, String)> {
    let sets = given.iter().filter(|entry| entry.kind == Kind::Typed(Resource::StatefulSet));
    sets.map(|entry| (entry.object.namespace().to_owned(), entry.object.name().to_owned())).collect()
}

fn deployments_among<'a>(client: &'a Client, given: &'a [Entry<'_>]) -> impl Iterator<Item = Deployment<'a>> {
    given.iter().filter_map(move |Entry { kind, object, .. }| {
        Some(Deployment { client, resource: kind.as_rolling()?, namespace: object.namespace(), name: object.name() })
    })
}

/// Waits for a rollout, unless it is paused. The time begins anew after the pull of an image.
async fn follow_rollout(deployment: &Deployment<'_>, within_ms: u64) -> Result<(), CliError> {
    if deployment.is_paused().await? {
        print::note(format!("warning: deployment {:?} is paused, so its rollout is not waited for", deployment.name));
        return Ok(());
    }
    let mut pulls = Pulls::default();
    pulls.wait(deployment.client, deployment.namespace).await?;
    loop {
        match deployment.follow(true, Some(within_ms), print::note).await {
            Err(error) if error.is_refusal() && pulls.wait(deployment.client, deployment.namespace).await? => {}
            followed => return followed,
        }
    }
}

/// Waits for the rollouts of the Deployments and DaemonSets in manifests that were applied.
///
/// # Errors
/// If one fails or is late, or if the cluster does not answer.
pub fn wait_for_rollouts<'a>(
    client: &'a Client,
    given: &'a [Manifest],
    within_ms: u64,
) -> BoxFuture<'a, Result<(), CliError>> {
    Box::pin(async move {
        let is_rolling = |given: &&Manifest| matches!(&given.body, Body::Untyped(one) if matches!(one.kind(), "Deployment" | "DaemonSet"));
        let served = Served::find(client, given.iter().filter(is_rolling)).await?;
        for deployment in deployments_among(client, &served.entries) {
            follow_rollout(&deployment, within_ms).await?;
        }
        Ok(())
    })
}

/// The line that is printed for each object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Report {
    Nothing,
    /// Whether it was created, configured or unchanged.
    Changes,
    /// The word of `kubectl apply --server-side`.
    ServerSide,
}

/// Sends an object. With `before`, it is refused if the object has changed since, and only the fields that differ are changed.
/// Returns the new object, and the warnings that only a server can give: the reader of manifests has given the others.
pub(crate) async fn send(
    client: &Client,
    object: AnyObject,
    before: Option<&AnyObject>,
    options: &ApplyOptions,
) -> Result<(AnyObject, Vec<String>), CliError> {
    match object {
        AnyObject::Typed(object) => {
            let before = before.and_then(AnyObject::as_typed);
            let options = match before {
                Some(before) => options.clone().changing(before, &object),
                None => options.clone(),
            };
            let of_fields = manifest::warnings(&object);
            let (after, mut warnings) = objects::apply(client, object, &options).await?;
            warnings.retain(|warning| !of_fields.contains(warning));
            if let Some(before) = before {
                warnings.extend(manifest::objections_to_change(before, &after));
            }
            Ok((AnyObject::Typed(after), warnings))
        }
        AnyObject::Dynamic(object) => {
            let revision = before.and_then(|before| before.metadata()?.resource_version.parse().ok());
            let options = WriteOptions {
                dry_run: options.dry_run,
                expected_revision: revision.or(options.expected_revision),
                request_id: options.request_id.clone(),
            };
            let changed = dynamic::apply(client, &object, &options).await?;
            Ok((changed.object.into(), changed.warnings))
        }
    }
}

/// Applies one manifest, again if the object is changed meanwhile. Returns the object before and after, and warnings.
pub(crate) async fn apply_one(
    client: &Client,
    given: &Entry<'_>,
    options: &ApplyOptions,
) -> Result<(Option<AnyObject>, AnyObject, Vec<String>), CliError> {
    let Entry { kind, object, .. } = given;
    check_applicable(kind)?;
    let options = ApplyOptions { expected_revision: Some(0), ..options.clone() };
    let mut conflicts = 0;
    loop {
        let before = any_object::find(client, kind, object.namespace(), object.name()).await?;
        match given.send(client, merge(object, before.as_ref())?, before.as_ref(), &options).await {
            Err(error) if error.is_conflict() && conflicts < CONFLICTS_MAX => conflicts += 1,
            result => {
                let (after, warnings) = result?;
                return Ok((before, after, warnings));
            }
        }
    }
}

/// Checks all manifests, then applies them. Objects of kinds that the cluster does not serve get a warning. Returns the
/// namespaces and names of the sets among them.
pub fn apply_all<'a>(
    client: &'a Client,
    given: &'a [Manifest],
    options: &'a ApplyOptions,
    report: Report,
) -> BoxFuture<'a, Result<Vec<(String, String)>, CliError>> {
    Box::pin(async move {
        let served = Served::for_writing(client, given).await?;
        served.print_skipped();
        apply_entries(client, &served.entries, options, report).await?;
        Ok(sets_among(&served.entries))
    })
}

async fn apply_entries(
    client: &Client,
    given: &[Entry<'_>],
    options: &ApplyOptions,
    report: Report,
) -> Result<(), CliError> {
    let (check, mut refused) = (ApplyOptions { dry_run: true, ..ApplyOptions::default() }, Vec::new());
    for given in given {
        match apply_one(client, given, &check).await {
            Err(error) if error.is_refusal() => refused.push((given.manifest, with_location(given.manifest, error))),
            checked => drop(checked.map_err(|error| with_location(given.manifest, error))?),
        }
    }
    refuse_all(refused)?;
    for given in given {
        let applied = apply_one(client, given, options).await;
        let (before, after, warnings) = applied.map_err(|error| with_location(given.manifest, error))?;
        print::warnings(&warnings);
        let word = match before {
            _ if report == Report::ServerSide => "serverside-applied",
            None => "created",
            Some(before) if is_changed(&before, &after)? => "configured",
            Some(_) => "unchanged",
        };
        let suffix = if options.dry_run { " (dry run)" } else { "" };
        if report != Report::Nothing {
            print::line(format!("{} {word}{suffix}", given.output_name()));
            if !options.dry_run {
                print_node_ports(&after);
            }
        }
    }
    Ok(())
}

/// The error with all mistakes of the manifests that the servers have refused. A server names only the first one of each.
pub(crate) fn refuse_all(mut refused: Vec<(&Manifest, CliError)>) -> Result<(), CliError> {
    let mistakes_of = |(given, error): &(&Manifest, CliError)| match given.findings() {
        findings if findings.first() == Some(&error.message) => findings,
        _ => vec![error.message.clone()],
    };
    let mistakes: Vec<String> = refused.iter().flat_map(mistakes_of).collect();
    match refused.pop() {
        None => Ok(()),
        Some((_, only)) if mistakes.len() == 1 => Err(only),
        Some(_) => Err(nothing_changed(mistakes)),
    }
}

/// Says at which ports of the nodes a service is reached.
pub(crate) fn print_node_ports(object: &AnyObject) {
    let Some(Object::Service(service)) = object.as_typed() else { return };
    for port in service.spec.iter().flat_map(|spec| &spec.ports).filter(|port| port.node_port != 0) {
        print::note(format!(
            "port {} of service/{} is port {} of every node",
            port.port,
            object.name(),
            port.node_port
        ));
    }
}

/// Refuses the kinds whose objects only the cluster creates.
pub(crate) fn check_applicable(kind: &Kind) -> Result<(), CliError> {
    match kind.as_typed() {
        Some(resource @ (Resource::Node | Resource::Attachment | Resource::Event | Resource::Revision)) => {
            Err(client::Error::NotApplicable(resource.kind()).into())
        }
        _ => Ok(()),
    }
}
