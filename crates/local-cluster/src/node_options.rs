//! The profile, and the options about images, addresses and zones, that a cluster remembers for its nodes.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use agent::PullOptions;
use domain::affinity::{HOSTNAME, ZONE};
use domain::profile::Profile;
use faults::ProcessName;

use crate::Refused;
use crate::layout::ClusterFile;

/// The label and the taint of the node that is kept for the clients of loads.
pub const CLIENT_NODE_KEY: &str = "holdfast.dev/clients";
/// The variable that stands for `--host-programs` where no image is pulled.
pub const HOST_PROGRAMS_VARIABLE: &str = "HOLDFAST_HOST_PROGRAMS";
/// The flags of agents with which no pulled image could run.
const WITHOUT_IMAGES: [&str; 2] = ["--stand-in", "--runtime=process"];

/// Those of one start. What is not given stays as it was.
#[derive(Clone, Debug, Default)]
pub struct NodeOptions {
    /// Whether the nodes pull images.
    pub pulls: Option<bool>,
    /// Whether programs of the machine run in place of images. By default, [`HOST_PROGRAMS_VARIABLE`] decides if it is set.
    pub has_host_programs: Option<bool>,
    /// The directories that pods without an image see, besides those with the programs of the machine.
    pub shown: Option<Vec<PathBuf>>,
    /// How they reach registries.
    pub registries: PullOptions,
    /// Whether pods, nodes and services have addresses outside of 127.0.0.0/8. By default, this changes when `pulls` does.
    pub has_private_addresses: Option<bool>,
    /// The zones that the nodes get in turn.
    pub zones: Vec<String>,
    /// The node that is kept for the clients of loads.
    pub client_node: Option<ProcessName>,
    /// How closely the cluster follows Kubernetes.
    pub profile: Option<Profile>,
    /// Whether new volumes have the directory `lost+found`.
    pub adds_lost_and_found: Option<bool>,
}

impl NodeOptions {
    /// Records the options in the description. Returns whether the addresses are to be private.
    pub(crate) fn record(&self, file: &mut ClusterFile, agent_arguments: &[OsString]) -> Result<bool, Refused> {
        let (has_pulled, has_registries) = (file.pull.is_some(), self.registries != PullOptions::default());
        let pulls = self.pulls.unwrap_or(has_pulled);
        if has_registries && !pulls {
            return Err(Refused::new("--registry-mirror and --insecure-registry are for a cluster that pulls")
                .hint("give --pull=true"));
        }
        let of_agents = WITHOUT_IMAGES.into_iter().find(|flag| agent_arguments.iter().any(|given| given == *flag));
        let host_programs = (self.has_host_programs == Some(true)).then_some("--host-programs");
        if pulls && let Some(flag) = of_agents.or(host_programs) {
            let hint = if has_pulled { "leave it out, or add --pull=false" } else { "leave one of the two out" };
            return Err(Refused::new(format!("{flag} cannot be used in a cluster with --pull")).hint(hint));
        }
        let by_variable = if pulls { None } else { boolean_variable(HOST_PROGRAMS_VARIABLE)? };
        file.has_host_programs = self.has_host_programs.or(by_variable).unwrap_or(file.has_host_programs);
        let check = |dir: &PathBuf| {
            agent::dir_to_show(dir).map_err(|error| {
                Refused::new(format!("--show {}: {error}", dir.display()))
                    .hint("name other directories, or none: holdfast up --show=")
            })
        };
        file.shown = self.shown.as_ref().unwrap_or(&file.shown).iter().map(check).collect::<Result<_, _>>()?;
        let former = file.pull.take().filter(|_| !has_registries);
        file.pull = pulls.then(|| former.unwrap_or_else(|| self.registries.clone()));
        if !self.zones.is_empty() {
            file.zones.clone_from(&self.zones);
        }
        file.client_node = self.client_node.or(file.client_node);
        file.profile = self.profile.unwrap_or(file.profile);
        file.adds_lost_and_found = self.adds_lost_and_found.unwrap_or(file.adds_lost_and_found);
        let had_private = file.pod_networks.is_some_and(|addresses| addresses.is_private());
        Ok(self.has_private_addresses.unwrap_or(if pulls == has_pulled { had_private } else { pulls }))
    }

    /// The flags that give them to a launcher.
    pub(crate) fn launcher_arguments(&self) -> impl Iterator<Item = OsString> {
        let pull = self.pulls.map(|pulls| format!("--pull={pulls}"));
        let addresses =
            self.has_private_addresses.map(|is| format!("--pod-addresses={}", if is { "private" } else { "loopback" }));
        let zones = self.zones.iter().map(|zone| format!("--zones={zone}"));
        let profile = self.profile.map(|profile| format!("--profile={}", profile.name()));
        let lost_and_found = self.adds_lost_and_found.map(|adds| format!("--lost-and-found={adds}"));
        let client_node = self.client_node.map(|node| format!("--client-node={node}"));
        let host_programs = self.has_host_programs.map(|has| format!("--host-programs={has}"));
        // The empty value tells an empty list from none.
        let shown = self.shown.iter().flat_map(|dirs| dirs.iter().map(PathBuf::as_path).chain([Path::new("")]));
        let shown: Vec<_> = shown.map(show_flag).collect();
        [pull, host_programs, addresses, profile, lost_and_found, client_node]
            .into_iter()
            .flatten()
            .chain(zones)
            .chain(registry_flags(&self.registries))
            .map(Into::into)
            .chain(shown)
    }
}

fn show_flag(dir: &Path) -> OsString {
    let mut flag = OsString::from("--show=");
    flag.push(dir);
    flag
}

/// The value of a variable that stands for a flag. `None` if it is not set, or empty.
pub fn boolean_variable(name: &str) -> Result<Option<bool>, Refused> {
    match &*std::env::var_os(name).unwrap_or_default().to_string_lossy() {
        "" => Ok(None),
        "true" => Ok(Some(true)),
        "false" => Ok(Some(false)),
        other => Err(Refused::new(format!("invalid value {other:?} for {name}: expected true or false"))),
    }
}

/// The flags of an agent that follow from the remembered options.
pub(crate) fn agent_arguments(file: &ClusterFile, node: ProcessName) -> impl Iterator<Item = OsString> {
    let pull = file.pull.iter().flat_map(|options| ["--pull".to_owned()].into_iter().chain(registry_flags(options)));
    let zone = node.node_number().and_then(|number| file.zones.iter().cycle().nth(usize::from(number) - 1));
    let label = zone.map(|zone| format!("--label={ZONE}={zone}"));
    let lost_and_found = file.adds_lost_and_found.then(|| "--lost-and-found".to_owned());
    let for_clients = (file.client_node == Some(node)).then(client_node_flags).into_iter().flatten();
    let shown = file.shown.iter().map(|dir| show_flag(dir));
    pull.chain(label).chain(lost_and_found).chain(for_clients).map(Into::into).chain(profile_flag(file)).chain(shown)
}

/// The node shares the hostname label of the first one. A domain of its own would stay empty, and then a spread constraint would
/// allow only one pod on each other node.
fn client_node_flags() -> [String; 3] {
    [
        format!("--label={CLIENT_NODE_KEY}=true"),
        format!("--taint={CLIENT_NODE_KEY}:NoSchedule"),
        format!("--label={HOSTNAME}={}", ProcessName::Node(1)),
    ]
}

/// The flag of servers and agents for the profile. The default needs none.
pub(crate) fn profile_flag(file: &ClusterFile) -> Option<OsString> {
    (file.profile != Profile::default()).then(|| format!("--profile={}", file.profile.name()).into())
}

/// Stores a profile by its name.
pub(crate) mod profile_name {
    use domain::profile::Profile;
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(profile: &Profile, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(profile.name())
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Profile, D::Error> {
        let name = String::deserialize(deserializer)?;
        Profile::named(&name).ok_or_else(|| D::Error::custom(format!("unknown profile {name:?}")))
    }
}

fn registry_flags(options: &PullOptions) -> impl Iterator<Item = String> {
    let mirrors = options.mirrors.iter().map(|mirror| format!("--registry-mirror={mirror}"));
    mirrors.chain(options.insecure.iter().map(|host| format!("--insecure-registry={host}")))
}
