//! The command line of `check`.

use std::path::PathBuf;

use clap::{Args, Parser, ValueEnum};
use cli::privileged::PrivilegedFlag;
use cli::profile::ProfileName;
use cli::registry_flags::RegistryFlags;
use console::duration;
use report::Out;
use report::config_maps::ShowConfig;
use scenario::database::SecretKey;

use super::events::Event;
use crate::kubernetes::{self, KubernetesFlags};

const HELM: &str = "Helm options";
const DATABASE: &str = "Options that override detected settings";
const CLUSTER: &str = "Cluster options";

#[derive(Clone, Debug, Args)]
pub struct Check {
    /// A chart, as `helm install` takes it; or a file or a directory with manifests. Several are installed in turn, such as an operator
    /// and its database. The flags are for the last; quote an earlier one with its own, as in './operator -n system -f values.yaml'.
    #[arg(value_name = "CHART", required_unless_present = "clean_up")]
    pub(super) charts: Vec<String>,
    /// Also try the upgrade from this chart, from this version of the same chart, or from these manifests.
    #[arg(long, value_name = "CHART")]
    pub(super) upgrade_from: Option<String>,
    /// Try only these events [default: those up to upgrade].
    #[arg(long, value_name = "EVENTS", value_enum, value_delimiter = ',')]
    pub(super) events: Vec<Event>,
    /// Try all events: also lost volumes and nodes, scaling, harder failovers, and faults of an operator.
    #[arg(long, conflicts_with = "events")]
    pub(super) thorough: bool,
    /// Try each event this many times [default: once; a quick crash twice, and a quick power loss three times].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(super) times: Option<u32>,
    /// Compare the values and the rows with those of an earlier check, which has its results in this directory.
    #[arg(long, value_name = "DIR")]
    pub(super) compare: Option<PathBuf>,
    /// Try only the events that failed or were undecided in that check, as often as their rates demand.
    #[arg(long, requires = "compare")]
    pub(super) only_failed: bool,
    /// Load average for each processor from which the machine counts as overloaded, so that a failed recovery is undecided.
    #[arg(long, value_name = "LOAD", env = "HOLDFAST_OVERLOAD_AT", default_value_t = 10)]
    pub(super) overload_at: u32,
    /// Number of clusters that try events in parallel [default: two for each processor, at most 4, as far as the memory allows].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=32), conflicts_with = "context")]
    pub(super) jobs: Option<u8>,
    /// How long the pods may take to become ready, and Helm may wait for a hook [default: 5m at the installation, 2m for a set of plain manifests, and 1m without progress after an event].
    #[arg(long = "timeout", value_name = "TIME", value_parser = duration::parse_ms)]
    pub(super) timeout_ms: Option<u64>,
    /// The longest pause or partition. It ends earlier when other pods have taken over.
    #[arg(long = "longest", value_name = "TIME", default_value = "45s", value_parser = duration::parse_ms)]
    pub(super) longest_ms: u64,
    /// A failure that does not change the exit code, such as crash-all:lost-writes; can be repeated.
    #[arg(long, value_name = "EVENT:FAILURE", value_delimiter = ',')]
    pub(super) accept: Vec<String>,
    /// File with one accepted failure per line.
    #[arg(long, value_name = "FILE")]
    pub(super) accept_file: Option<PathBuf>,
    /// Write a scenario with all events to this file.
    #[arg(long, value_name = "FILE")]
    pub(super) save: Option<PathBuf>,
    /// Afterwards, search that scenario for other failures, for this long.
    #[arg(long = "search", value_name = "TIME", value_parser = duration::parse_ms, conflicts_with_all = ["output", "context"])]
    pub(super) search_ms: Option<u64>,
    /// Output format [default: a table].
    #[arg(short, long, value_enum)]
    pub(super) output: Option<Output>,
    /// Also write the table to this file, as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub(super) junit: Option<PathBuf>,
    /// Also write the table to this file, as Markdown.
    #[arg(long, value_name = "FILE")]
    pub(super) markdown: Option<PathBuf>,
    #[command(flatten)]
    pub(super) out: Out,
    #[command(flatten)]
    pub(super) config: ShowConfig,
    #[command(flatten)]
    pub(super) privileged: PrivilegedFlag,
    #[command(flatten, next_help_heading = HELM)]
    pub(super) helm: HelmFlags,
    #[command(flatten, next_help_heading = DATABASE)]
    pub(super) database: DatabaseFlags,
    #[command(flatten, next_help_heading = CLUSTER)]
    pub(super) cluster: ClusterFlags,
    #[command(flatten, next_help_heading = kubernetes::HEADING)]
    pub(super) kubernetes: KubernetesFlags,
    /// Remove what killed checks and runs have left in that cluster, or only in the namespace of -n.
    #[arg(long, requires = "context", conflicts_with = "charts", help_heading = kubernetes::HEADING)]
    pub(super) clean_up: bool,
}

/// A stage before the last.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true, disable_version_flag = true)]
pub(super) struct StageLine {
    pub(super) chart: String,
    #[arg(short, long)]
    pub(super) namespace: Option<String>,
    #[arg(long)]
    pub(super) upgrade_from: Option<String>,
    #[command(flatten)]
    pub(super) helm: HelmFlags,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Output {
    Json,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub(super) struct HelmFlags {
    /// File with values; can be repeated.
    #[arg(short = 'f', long, value_name = "FILE", value_delimiter = ',')]
    pub(super) values: Vec<String>,
    /// Set values; can be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(super) set: Vec<String>,
    /// Set values as strings; can be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(super) set_string: Vec<String>,
    /// Set values from JSON; can be repeated.
    #[arg(long, value_name = "KEY=JSON")]
    pub(super) set_json: Vec<String>,
    /// Set one value exactly as it is given; can be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(super) set_literal: Vec<String>,
    /// Set values from files; can be repeated.
    #[arg(long, value_name = "KEY=FILE", value_delimiter = ',')]
    pub(super) set_file: Vec<String>,
    /// Version of the chart [default: the latest].
    #[arg(long = "version", value_name = "VERSION")]
    pub(super) chart_version: Option<String>,
    /// URL of the repository that has the chart.
    #[arg(long, value_name = "URL")]
    pub(super) repo: Option<String>,
    /// Version of the chart of --upgrade-from [default: the latest].
    #[arg(long, value_name = "VERSION", requires = "upgrade_from")]
    pub(super) upgrade_from_version: Option<String>,
    /// URL of the repository that has the chart of --upgrade-from [default: that of --repo].
    #[arg(long, value_name = "URL", requires = "upgrade_from")]
    pub(super) upgrade_from_repo: Option<String>,
    /// File with values for the release before the upgrade, in place of all other values; can be repeated.
    #[arg(long, value_name = "FILE", value_delimiter = ',')]
    pub(super) upgrade_from_values: Vec<String>,
    /// Set values only for the release before the upgrade; can be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(super) upgrade_from_set: Vec<String>,
    /// Get the chart from its registry by plain HTTP.
    #[arg(long)]
    pub(super) plain_http: bool,
    /// Get the dependencies of the chart if they are missing.
    #[arg(long)]
    pub(super) dependency_update: bool,
    /// Name of the release [default: db].
    #[arg(long, value_name = "NAME")]
    pub(super) release: Option<String>,
    /// Further arguments for `helm install` and `helm upgrade`. Paths among them must be absolute.
    #[arg(last = true, value_name = "HELM_ARGUMENT")]
    pub(super) others: Vec<String>,
}

#[derive(Clone, Debug, Default, Args)]
pub(super) struct DatabaseFlags {
    /// Labels of the pods with the data.
    #[arg(short = 'l', long, value_name = "LABELS")]
    pub(super) selector: Option<String>,
    /// Container in which the database runs.
    #[arg(short, long, value_name = "NAME")]
    pub(super) container: Option<String>,
    /// postgresql, mysql, redis, rediss (with TLS), etcd, mongodb or zookeeper. With `none`, no data is checked.
    #[arg(long, value_name = "NAME")]
    pub(super) protocol: Option<String>,
    /// File with write and read commands, for a database that is not built in.
    #[arg(long, value_name = "FILE", conflicts_with = "protocol")]
    pub(super) recipe: Option<PathBuf>,
    /// Port of the database in its pods.
    #[arg(long)]
    pub(super) port: Option<u16>,
    /// User of the database.
    #[arg(long, value_name = "NAME")]
    pub(super) user: Option<String>,
    /// Key of a Secret that has the user's password.
    #[arg(long, value_name = "SECRET/KEY", value_parser = parse_secret_key)]
    pub(super) password_secret: Option<SecretKey>,
    /// The password itself, if no Secret has it.
    #[arg(long, value_name = "TEXT", conflicts_with = "password_secret")]
    pub(super) password: Option<String>,
    /// Database in which the clients create their table.
    #[arg(long = "database", value_name = "NAME")]
    pub(super) database_name: Option<String>,
    /// Shell command that succeeds only in the primary pod.
    #[arg(long, value_name = "COMMAND")]
    pub(super) primary: Option<String>,
    /// Service through which an application writes, or POD.SERVICE. With `none`, there is no such client.
    #[arg(long, value_name = "SERVICE[:PORT]", value_parser = parse_entrance)]
    pub(super) entrance: Option<NamedEntrance>,
}

#[derive(Clone, Debug, Args)]
#[group(conflicts_with = "context", args = [
    "nodes", "profile", "lost_and_found", "storage_class", "pull", "host_programs", "show", "mirrors", "insecure",
])]
pub(super) struct ClusterFlags {
    /// Number of nodes for the release. A further one is kept for the application.
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) nodes: u64,
    /// How closely the cluster follows Kubernetes.
    #[arg(long, value_name = "PROFILE", value_enum, default_value_t = ProfileName::Kubernetes)]
    pub(super) profile: ProfileName,
    /// Give each new volume a directory lost+found, as ext4 disks have.
    #[arg(long)]
    pub(super) lost_and_found: bool,
    /// Default storage class [default: fuse where it works, otherwise standard].
    #[arg(long, value_name = "CLASS", value_enum)]
    pub(super) storage_class: Option<cli::commands::up::StorageClass>,
    /// With `false`, only images that are loaded or built in run.
    #[arg(long, value_name = "true|false", default_value_t = true, action = clap::ArgAction::Set, require_equals = true,
        default_value_if("host_programs", "true", "false"))]
    pub(super) pull: bool,
    /// Pull nothing, and run programs of this machine in place of images that are not loaded. With --pull=false,
    /// HOLDFAST_HOST_PROGRAMS=true does the same.
    #[arg(long)]
    pub(super) host_programs: bool,
    /// Directory that pods without an image see, besides the machine's programs; can be repeated.
    #[arg(long, value_name = "DIR")]
    pub(super) show: Vec<String>,
    #[command(flatten)]
    pub(super) registries: RegistryFlags,
}

/// The value of `--entrance`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NamedEntrance {
    None,
    Host { name: String, port: Option<u16> },
}

fn parse_entrance(text: &str) -> Result<NamedEntrance, String> {
    if text == "none" {
        return Ok(NamedEntrance::None);
    }
    let text = text.strip_prefix("service/").or_else(|| text.strip_prefix("svc/")).unwrap_or(text);
    let (name, port) = text.split_once(':').map_or((text, None), |(name, port)| (name, Some(port)));
    let port = port.map(str::parse).transpose().map_err(|_| "expected a port number after the colon")?;
    if name.split('.').count() > 2 || name.split('.').any(|part| api::name::check_label(part).is_err()) {
        return Err("expected the name of a Service, POD.SERVICE, or none".to_owned());
    }
    Ok(NamedEntrance::Host { name: name.to_owned(), port })
}

fn parse_secret_key(text: &str) -> Result<SecretKey, String> {
    let (secret, key) = text.split_once('/').ok_or("expected SECRET/KEY")?;
    Ok(SecretKey { secret: secret.to_owned(), key: key.to_owned() })
}
