//! `server`: runs one server until a signal ends it. It writes its log to stderr, and prints nothing else.

mod names;

use std::collections::BTreeMap;
use std::path::PathBuf;

use access::{Role, Token};
use clap::Args;
use console::duration;
use console::error::{CliError, Failure};
use domain::profile::Profile;
use futures_util::future::LocalBoxFuture;

use self::names::{FirstServers, Listen};
use crate::daemon::{DnsFlag, LogFormat, start_log, termination_signal};
use crate::local_images::LocalImages;
use crate::manifests::class_commands;
use crate::profile::ProfileName;

/// Users select these log lines by their target, so it does not follow the name of the crate.
const LOG_TARGET: &str = "holdfast::commands::server";

/// The usage that clap makes is too wide for a terminal, and does not show the two ways to start a server.
const USAGE: &str = "\
holdfast server --listen HOST:PORT --data-dir DIR [OPTIONS]
       holdfast server --listen HOST:PORT --data-dir DIR --join HOST:PORT
           [OPTIONS]";

const EXAMPLES: &str = "\
Examples:
  holdfast server --listen 10.0.0.1:7000 --data-dir /var/lib/holdfast
      Bootstrap a cluster. The log shows the path of the admin token
  holdfast token create --join server > join-token
      Allow one more server, which uses this token within an hour
  holdfast server --join 10.0.0.1:7000 --token-file join-token \\
      --listen 10.0.0.2:7000 --data-dir /var/lib/holdfast
      Add it. The same command starts it again later, without the token";

/// The flags of a server.
#[derive(Debug, Args)]
#[command(override_usage = USAGE, after_help = EXAMPLES)]
pub struct Server {
    /// Name of the server, such as its host name. `holdfast member` shows and accepts it beside the number.
    #[arg(long)]
    name: Option<String>,
    /// Number of the server in the Raft group [default: chosen by the cluster]. A server with --id and --cluster-id, and without
    /// --join, is one of the first servers of a cluster that is open to everybody until `holdfast token require`.
    /// Needed at the first start only.
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    id: u64,
    /// Address to listen on. A host name is resolved at the start.
    #[arg(long, value_name = "HOST:PORT")]
    listen: Listen,
    /// Directory for the data of this server.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Id of the cluster: the same for all its servers. Needed at the first start only [default: chosen by the first server].
    #[arg(long, value_name = "ID", default_value = "", hide_default_value = true)]
    cluster_id: String,
    /// Names of the first servers of the cluster, in the order of their ids. Used at the first start only.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "join")]
    bootstrap_names: Vec<String>,
    /// Join the running cluster that has these servers, with a join token. The data directory must be empty. Used at
    /// the first start only.
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT")]
    join: Vec<String>,
    /// Id and address of another server, if this server cannot use the advertised address; can be repeated. Without
    /// --bootstrap-names, the peers given at the first start are the other initial members.
    #[arg(long = "peer", value_name = "ID=HOST:PORT", value_parser = api::routes::one_from_text)]
    peers: Vec<(u64, String)>,
    /// File with more ids and addresses of servers, one per line. The server reads it again when the members change.
    #[arg(long, value_name = "FILE")]
    routes: Option<PathBuf>,
    /// Address of this server for the other servers [default: the value of --listen].
    #[arg(long = "advertise", value_name = "HOST:PORT")]
    advertised: Option<String>,
    /// File with the cluster's certificate authority (CA), which signs the tokens. The server creates it if it is
    /// missing.
    #[arg(long, value_name = "FILE")]
    authority: Option<PathBuf>,
    /// Give this local user, and root, full access without a token. Can be repeated.
    #[arg(long = "trust-user", value_name = "UID")]
    trusted_users: Vec<u32>,
    /// Reject all other callers without a token.
    #[arg(long)]
    require_tokens: bool,
    /// Start a new cluster without the built-in storage classes.
    #[arg(long)]
    no_storage_classes: bool,
    /// Call only the webhooks that are pods of the cluster. `experiment run` sets it.
    #[arg(long, hide = true)]
    confined: bool,
    /// How closely the cluster follows Kubernetes while this server leads. Give all servers and agents the same profile.
    #[arg(long, value_enum, default_value = "quick")]
    profile: ProfileName,
    /// Length of a Raft tick.
    #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
    tick: Option<u64>,
    /// Interval between two heartbeats of an agent. Agents have their own --heartbeat. If all nodes together would send more
    /// than 500 a second, the leader asks them for a longer interval, and adds twice the difference to the lease.
    #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
    heartbeat: Option<u64>,
    /// Time for which a node counts as reachable after a heartbeat.
    #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
    lease: Option<u64>,
    /// Time after the lease until a silent node is unreachable.
    #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
    grace: Option<u64>,
    /// Write a snapshot after this many log entries.
    #[arg(long, value_name = "COUNT")]
    snapshot_entries: Option<u64>,
    /// Write a snapshot after this many bytes of log entries.
    #[arg(long, value_name = "BYTES")]
    snapshot_bytes: Option<u64>,
    /// Number of log entries to keep before the newest snapshot.
    #[arg(long, value_name = "COUNT")]
    keep_entries: Option<u64>,
    /// Refuse new and larger objects while all objects take this many bytes [default: 512 MiB].
    #[arg(long, value_name = "BYTES")]
    quota_bytes: Option<u64>,
    /// Maximum size of a journal segment.
    #[arg(long, value_name = "BYTES")]
    segment_bytes_max: Option<u64>,
    /// Keep this much of the log and the snapshots that are no longer needed, such as 300Mi.
    #[arg(long, value_name = "SIZE", value_parser = crate::output::parse_size)]
    history: Option<u64>,
    /// Address of the DNS server of this server. `auto` chooses one in 127.53.0.0/16, with port 53 if that is permitted.
    #[arg(long, value_name = "auto|off|HOST:PORT", default_value = "auto")]
    dns: DnsFlag,
    /// Format of the log lines.
    #[arg(long, value_enum, default_value = "text")]
    log_format: LogFormat,
    /// YAML file with options, by their long names. Variables such as HOLDFAST_SERVER_DATA_DIR override the file, and the
    /// command line overrides both.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl Server {
    /// Refuses half of the flags with which the first servers of a cluster are given their numbers, or with which one joins.
    fn check_first_start(&self, id: u64) -> Result<(), CliError> {
        let (has_id, has_cluster) = (id != 0, !self.cluster_id.is_empty());
        // The first server needs no token, so the file that a variable names may not exist yet.
        let token = client::token().ok().flatten().and_then(|text| text.trim().parse::<Token>().ok());
        if self.join.is_empty() && token.is_some_and(|token| token.grant.role == Role::JoinServer) {
            return Err(CliError::usage(
                "--join is missing: this server has a join token, and would begin another cluster",
            ));
        }
        let is_first = self.join.is_empty() && (has_id || has_cluster || !self.bootstrap_names.is_empty());
        if is_first && !(has_id && has_cluster) {
            let missing = if has_id { "--cluster-id" } else { "--id" };
            let why = format!(
                "{missing} is missing: the first servers of a cluster have both --id and --cluster-id, or neither"
            );
            return Err(CliError::usage(why));
        }
        Ok(())
    }

    fn config(&self) -> Result<server::ServerConfig, CliError> {
        let is_new = !server::has_number(&self.data_dir);
        let first = FirstServers::new(&self.bootstrap_names).map_err(CliError::usage)?;
        let id = if self.id == 0 && is_new { first.number_of(self.name.as_deref()).unwrap_or(0) } else { self.id };
        if is_new {
            self.check_first_start(id)?;
        }
        let listen = self.listen.resolve().map_err(CliError::refused)?;
        let mut peers: BTreeMap<u64, String> = self.peers.iter().cloned().collect();
        if self.join.is_empty() && id != 0 {
            peers.insert(id, listen.to_string());
        }
        let mut config = server::ServerConfig::new(id, listen, self.data_dir.clone(), peers, &self.cluster_id);
        if !self.bootstrap_names.is_empty() {
            config.founders = first.numbers();
        }
        config.name = self.name.as_deref().and_then(names::recorded);
        if !self.no_storage_classes {
            config.first_commands = class_commands();
        }
        config.is_confined = self.confined;
        config.rules = Profile::from(self.profile).rules();
        config.local_images =
            self.data_dir.parent().and_then(LocalImages::of).map(|images| std::sync::Arc::new(images) as _);
        config.routes.clone_from(&self.routes);
        config.join.clone_from(&self.join);
        // A server that starts again needs no token, and its file may be gone.
        if !self.join.is_empty() && is_new {
            config.join_token = client::token()?;
        }
        config.advertised = self.advertised.clone().or_else(|| self.listen.with_host_name());
        let set = |field: &mut u64, given: Option<u64>| *field = given.unwrap_or(*field);
        set(&mut config.tick_ms, self.tick);
        set(&mut config.heartbeat_ms, self.heartbeat);
        set(&mut config.lease_ms, self.lease);
        set(&mut config.grace_ms, self.grace);
        set(&mut config.snapshot_entries, self.snapshot_entries);
        set(&mut config.snapshot_bytes, self.snapshot_bytes);
        set(&mut config.keep_entries, self.keep_entries);
        set(&mut config.quota_bytes, self.quota_bytes);
        set(&mut config.segment_bytes_max, self.segment_bytes_max);
        set(&mut config.history_bytes_max, self.history);
        config.access = server::AccessConfig {
            authority: self.authority.clone(),
            trusted_users: self.trusted_users.clone(),
            requires_tokens: self.require_tokens,
        };
        config.dns = self.dns.listen(&self.data_dir);
        Ok(config)
    }
}

/// Runs a server until a signal ends it.
pub fn run(args: &Server) -> LocalBoxFuture<'_, Result<(), CliError>> {
    Box::pin(async move {
        start_log(args.log_format, args.config.as_deref());
        let config = args.config()?;
        tracing::info!(target: LOG_TARGET, name = args.name, cluster = args.cluster_id, "server begins");
        let shutdown = termination_signal()?;
        crate::daemon::follow_imposed_faults()?;
        let served = server::serve(config, shutdown).await;
        served.map_err(|error| {
            const { assert!(Failure::Disk as u8 == server::EXIT_DISK) };
            let failure = match error.exit_code() {
                server::EXIT_DISK => Failure::Disk,
                2 => Failure::Usage,
                _ => Failure::Refused,
            };
            CliError { failure, ..CliError::refused(format!("{:#}", anyhow::Error::new(error))) }
        })
    })
}
