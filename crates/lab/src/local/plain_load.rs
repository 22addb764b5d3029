//! The loads without a model: clients that write a ConfigMap, or run a program of this machine.

use std::fs::File;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use api::v1;
use api::v1::tokens_client::TokensClient;
use async_trait::async_trait;
use cli::commands::fault::cluster_view;
use client::objects::{self, ApplyOptions, DeleteOptions};
use client::{Client, Resource, change, new_request_id};
use console::error::CliError;
use faults::ProcessName;
use local_cluster::{ClusterFile, Control, Layout};
use runner::{PlainClient, now_ms};
use scenario::Load;
use tokio::process::Command;

use super::cluster::LocalCluster;
use super::process_group::ProcessGroup;
use super::{beside, client_pods};

/// The lifetime of the token for programs beside a node, in case the run is killed.
const TOKEN_SECONDS: u64 = 86_400;

/// The objects that loads have made.
#[derive(Debug, Default)]
pub(super) struct LoadObjects {
    config_maps: Vec<String>,
    /// The namespace and the name of each load that has pods of its own.
    pub(super) with_pods: Vec<(String, String)>,
    /// The name and the text of the token for programs beside a node.
    token: Option<(String, String)>,
}

/// What one client does each time.
#[derive(Clone, Debug)]
enum Work {
    Count(Client),
    Run(Arc<Program>),
}

#[derive(Debug)]
struct Program {
    words: Vec<std::ffi::OsString>,
    dir: std::path::PathBuf,
    cluster: std::ffi::OsString,
    token: Option<String>,
    log: File,
}

struct LocalClient {
    load: Load,
    number: u32,
    work: Work,
    /// The group of its earlier programs, unless a timeout has ended it.
    group: Option<ProcessGroup>,
}

impl LoadObjects {
    pub(super) async fn clients(
        &mut self,
        cluster: &LocalCluster,
        load: &Load,
        seed: u64,
    ) -> Result<Vec<Box<dyn PlainClient>>, CliError> {
        let (dir, client) = (&cluster.dir, cluster.client.clone());
        let status = Control::connect(dir).await?.status().await?;
        let mut place = None;
        if let Some(at) = &load.at {
            let found = cluster_view::look(&client, &status, std::slice::from_ref(at), seed).await?.resolve(at)?;
            let process = status.processes.iter().find(|process| found.contains(&process.name.into()));
            place = Some(process.ok_or_else(|| CliError::refused(format!("at: there is no {at}")))?);
        }
        let server = place.and_then(|process| process.address).map(|address| address.to_string());
        let work = match (&load.program, server) {
            (None, None) => Work::Count(Client::new(&client::ClusterAddress::Directory(dir.clone()))),
            (None, Some(server)) => Work::Count(Client::of_owner(dir, vec![server])?),
            (Some(words), server) => {
                let layout = &cluster.layout;
                let log = File::options()
                    .create(true)
                    .append(true)
                    .open(layout.logs().join(format!("load-{}.log", load.name)));
                let mut program = Program {
                    words: words.iter().map(Into::into).collect(),
                    dir: cluster.scenario_dir.clone(),
                    cluster: server.map_or_else(|| layout.root().into(), Into::into),
                    token: client::token_of_owner(dir)?,
                    log: log.map_err(|error| CliError::refused(format!("opening the log of the load: {error}")))?,
                };
                if let Some(node @ ProcessName::Node(_)) = place.map(|process| process.name) {
                    program.token = Some(self.token(&client).await?);
                    program.move_beside(layout, node)?;
                }
                Work::Run(Arc::new(program))
            }
        };
        self.config_maps
            .extend((0..load.clients).filter(|_| load.program.is_none()).map(|number| config_map(load, number)));
        let client =
            |number| Box::new(LocalClient { load: load.clone(), number, work: work.clone(), group: None }) as _;
        Ok((0..load.clients).map(client).collect())
    }

    /// Callers that come through the proxies of a node have no rights without a token.
    async fn token(&mut self, client: &Client) -> Result<String, CliError> {
        if let Some((_, token)) = &self.token {
            return Ok(token.clone());
        }
        let name = format!("load-{}", now_ms());
        let request = v1::CreateTokenRequest {
            name: name.clone(),
            role: "admin".to_owned(),
            expires_in_seconds: TOKEN_SECONDS,
            request_id: new_request_id()?,
        };
        let token = change!(client, TokensClient.create(request))?.token;
        self.token = Some((name, token.clone()));
        Ok(token)
    }

    /// Removes them from the cluster.
    pub(super) async fn clean_up(self, client: &Client) -> Result<(), CliError> {
        if let Some((name, _)) = self.token {
            change!(client, TokensClient.revoke(v1::RevokeTokenRequest { name, request_id: new_request_id()? }))?;
        }
        for (namespace, load) in &self.with_pods {
            client_pods::remove(client, namespace, load).await?;
        }
        for name in self.config_maps {
            match objects::delete(client, Resource::ConfigMap, "default", &name, &DeleteOptions::default()).await {
                Err(error) if !error.is_not_found() => return Err(error.into()),
                _ => {}
            }
        }
        Ok(())
    }
}

fn config_map(load: &Load, client: u32) -> String {
    format!("load-{}-{client}", load.name)
}

#[async_trait]
impl PlainClient for LocalClient {
    async fn change(&mut self, number: u64) -> Result<(bool, String), CliError> {
        let load = &self.load;
        match &self.work {
            Work::Count(servers) => {
                let request = new_request_id()?;
                // The time makes it a change even if an earlier run has left the same number.
                let data = [("count".to_owned(), number.to_string()), ("at".to_owned(), now_ms().to_string())].into();
                let metadata =
                    Some(v1::ObjectMeta { name: config_map(load, self.number), ..v1::ObjectMeta::default() });
                let options = ApplyOptions { request_id: Some(request.clone()), ..ApplyOptions::default() };
                let map = v1::ConfigMap { metadata, data, ..v1::ConfigMap::default() };
                Ok((Box::pin(objects::apply(servers, map.into(), &options)).await.is_ok(), request))
            }
            Work::Run(program) => match program.run(&mut self.group, self.number, number, load.timeout_ms).await {
                Ok(is_done) => Ok((is_done, String::new())),
                Err(error) => Err(CliError::refused(format!(
                    "{}: run: starting {}: {error}",
                    load.place,
                    program.words[0].display()
                ))),
            },
        }
    }
}

impl Program {
    /// Lets the program reach the servers as a node does, and the pods, too, if they have networks of their own.
    fn move_beside(&mut self, layout: &Layout, node: ProcessName) -> anyhow::Result<()> {
        let routes =
            api::routes::from_text(&std::fs::read_to_string(layout.routes(node))?).map_err(anyhow::Error::msg)?;
        self.cluster = routes.into_values().collect::<Vec<_>>().join(",").into();
        if let Some((addresses, number)) =
            ClusterFile::read(layout)?.and_then(|file| file.pod_networks).zip(node.node_number())
        {
            let pods = addresses.pods(number).first.to_string();
            let before = [
                std::env::current_exe()?.into(),
                beside::VERB.into(),
                layout.network().into(),
                pods.into(),
                self.cluster.clone(),
            ];
            self.words.splice(..0, before);
        }
        Ok(())
    }

    /// Returns whether it has succeeded in time. `kept` has the group of the client's earlier programs, unless a timeout has ended it.
    async fn run(
        &self,
        kept: &mut Option<ProcessGroup>,
        client: u32,
        number: u64,
        timeout_ms: u64,
    ) -> std::io::Result<bool> {
        let mut command = Command::new(&self.words[0]);
        command.args(&self.words[1..]).current_dir(&self.dir);
        command
            .env(client::CLUSTER_VARIABLE, &self.cluster)
            .envs(self.token.iter().map(|token| ("HOLDFAST_TOKEN", token)));
        command.env("HOLDFAST_CLIENT", client.to_string()).env("HOLDFAST_NUMBER", number.to_string());
        let group = kept.take().map_or_else(ProcessGroup::new, Ok)?;
        let mut child =
            group.spawn(command.stdin(Stdio::null()).stdout(self.log.try_clone()?).stderr(self.log.try_clone()?))?;
        if let Ok(status) = tokio::time::timeout(Duration::from_millis(timeout_ms), child.wait()).await {
            *kept = Some(group);
            return Ok(status?.success());
        }
        drop(group);
        // It may have left the group.
        child.kill().await.map(|()| false)
    }
}
