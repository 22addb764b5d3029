//! Chooses the network of a cluster at its start. It can change only when no pod runs.

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use container_runtime::refusal::Refusal;

use crate::layout::{ClusterFile, Layout};
use crate::pod_networks::PodNetworks;
use crate::up::UpOptions;
use crate::{Refused, netns, process, shell_word, stop};

const ROUTES: &str = "/proc/net/route";
const WITH_LOOPBACK: &str =
    "--pull=false needs no private addresses; to pull without them: holdfast up --pod-addresses=loopback";

/// The network of the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkChoice {
    /// [`Self::Pods`] where the machine allows it, and else [`Self::Host`].
    Auto,
    /// Each pod has a network of its own.
    Pods,
    /// That of the host: pods have addresses of loopback.
    Host,
}

impl NetworkChoice {
    /// The value of `--network`.
    pub(crate) fn argument(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Pods => "pods",
            Self::Host => "host",
        }
    }
}

/// Records the choice in the description. If pods get networks of their own, their daemon is started: that is the test whether
/// the machine allows them.
pub(crate) async fn choose(
    layout: &Layout,
    file: &mut ClusterFile,
    options: &UpOptions,
    executable: &Path,
) -> anyhow::Result<Option<PodNetworks>> {
    let converted = netns::convert(layout, file)?;
    let has_pods = process::has_pods(layout, file);
    let wanted = wanted(layout, file, options, options.network.or(converted), has_pods)?;
    if has_pods && options.nodes.profile.is_some_and(|profile| profile != file.profile) {
        let (data_dir, profile) = (layout.root().display(), file.profile.name());
        let text = format!("pods of the cluster in {data_dir} still run with --profile={profile}");
        return Err(Refused::new(text).hint(down(layout)).into());
    }
    let is_private = options.nodes.record(file, &options.agent_arguments)?;
    if has_pods && is_private != file.pod_networks.is_some_and(|addresses| addresses.is_private()) {
        let text = format!("pods of the cluster in {} still run with other --pod-addresses", layout.root().display());
        return Err(Refused::new(text).hint(down(layout)).into());
    }
    if is_private && wanted == NetworkChoice::Host {
        let text = format!("private addresses need --network=pods, and the network is {}", wanted.argument());
        return Err(Refused::new(text).hint(WITH_LOOPBACK).into());
    }
    let routes = || fs::read_to_string(ROUTES).with_context(|| format!("reading {ROUTES}"));
    let mut of_pods = None;
    if !has_pods {
        file.network_note = None;
        file.is_network_auto = wanted == NetworkChoice::Auto;
        stop::end_network_daemon(layout)?;
    }
    match wanted {
        NetworkChoice::Host => {}
        NetworkChoice::Auto | NetworkChoice::Pods => {
            let started =
                async { PodNetworks::start(layout, file, executable, (has_pods, is_private), &routes()?).await };
            match started.await {
                Ok(networks) => of_pods = Some(networks),
                Err(error) if is_passing(&error) => {
                    let text = format!("the networks of pods cannot be made at present: {error:#}");
                    return Err(Refused::new(text).hint("repeat the command when the cause is over").into());
                }
                Err(error) if is_private && !has_pods => {
                    let text = format!(
                        "private addresses need a network for each pod, which does not work on this machine: {error:#}"
                    );
                    return Err(Refused::new(text).hint(WITH_LOOPBACK).into());
                }
                // Only a person takes them from a cluster that has had them.
                Err(error) if wanted == NetworkChoice::Auto && file.pod_networks.is_none() => {
                    file.network_note = Some(format!("pods share this machine's network: {error:#}"));
                }
                Err(error) => {
                    let text = format!("--network=pods does not work on this machine: {error:#}");
                    return Err(Refused::new(text)
                        .hint(if has_pods { down(layout) } else { "holdfast up --network=host".to_owned() })
                        .into());
                }
            }
        }
    }
    let chosen = of_pods.as_ref().map(|networks| networks.addresses);
    // Bound pods have addresses of the old network, so their nodes are rebooted.
    if chosen != file.pod_networks && layout.cluster_file().exists() {
        stop::end_nodes(layout, file)?;
    }
    file.pod_networks = chosen;
    Ok(of_pods)
}

/// Whether an error says nothing about the abilities of the machine.
fn is_passing(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Refusal>().cloned().unwrap_or_else(|| Refusal::of(format!("{error:#}"))).is_passing
}

fn wanted(
    layout: &Layout,
    file: &ClusterFile,
    options: &UpOptions,
    given: Option<NetworkChoice>,
    has_pods: bool,
) -> Result<NetworkChoice, Refused> {
    let before = if file.pod_networks.is_some() { NetworkChoice::Pods } else { NetworkChoice::Host };
    let has_own_range =
        options.agent_arguments.iter().any(|argument| argument.as_encoded_bytes().starts_with(b"--pod-cidr"));
    match given.unwrap_or(if file.is_network_auto { NetworkChoice::Auto } else { before }) {
        NetworkChoice::Auto if has_pods => Ok(before),
        NetworkChoice::Auto if has_own_range => Ok(NetworkChoice::Host),
        wanted if has_pods && wanted != before => {
            let (data_dir, before) = (layout.root().display(), before.argument());
            Err(Refused::new(format!("pods of the cluster in {data_dir} still run with --network={before}"))
                .hint(down(layout)))
        }
        wanted => Ok(wanted),
    }
}

fn down(layout: &Layout) -> String {
    format!("holdfast down --data-dir {}", shell_word(layout.root()))
}
