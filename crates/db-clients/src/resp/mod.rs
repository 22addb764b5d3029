//! Operations in RESP, the protocol of Redis and Valkey.

mod cluster;
mod commands;
mod link;
mod replies;
pub(crate) mod sentinel;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use redis::Value as Reply;

use self::cluster::Cluster;
pub(crate) use self::commands::describe;
use self::commands::{Command, Commands, SET_KEY, command};
use self::link::Link;
use crate::connection::connect_tcp;
use crate::error::{Error, ErrorKind, Result};
use crate::request::{Operation, Step};
use crate::response::{Status, Success};
use crate::{Data, Settings};

/// In a cluster, a set has a list for each of these hash tags. Each 32nd of the slots has one, so they reach up to 16 equal shards.
/// Neighbours have distant slots, so a few values in a row reach several shards.
const HASH_TAGS: [u16; 32] = [
    10, 12, 11, 13, 61, 63, 60, 62, 21, 23, 20, 22, 50, 52, 51, 53, 113, 111, 112, 110, 72, 70, 73, 71, 3, 1, 2, 0, 43,
    41, 42, 40,
];

pub(crate) struct Session {
    link: Link,
    /// `None` unless the server is a part of a Redis Cluster.
    cluster: Option<Cluster>,
    commands: Commands,
    /// The readiness of the server at its last status.
    is_ready: bool,
}

impl Session {
    pub(crate) async fn start(address: SocketAddr, settings: &Settings) -> Result<Self> {
        let mut session = Self {
            link: Link::log_in(connect_tcp(address, settings).await?, settings).await?,
            cluster: None,
            commands: Commands { prefix: settings.table.clone() },
            is_ready: true,
        };
        // This precedes `SELECT`, which a cluster and a Sentinel reject with a general error.
        match session.ask_status().await? {
            Ok(status) if status.is_sharded && settings.data == Data::Lists => {
                return Err(Error::unsupported("Redis Cluster has no transactions over several shards"));
            }
            Ok(status) => {
                session.is_ready = status.is_ready;
                session.cluster = status.is_sharded.then(|| Cluster::new(settings, address));
            }
            Err(error) if error.kind == ErrorKind::Unsupported => return Err(error),
            // Operations need no status, and a proxy may have none. Requests that need it report this error.
            Err(_) => {}
        }
        if let Some(database) = &settings.target.database {
            session.link.call(command(&["SELECT", database])).await?;
        }
        session.link.run_before(settings).await?;
        Ok(session)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.link.is_closed()
    }

    pub(crate) async fn prepare(&mut self) -> Result<()> {
        let write = self.commands.prepare();
        match &mut self.cluster {
            Some(cluster) => cluster.call_all(&mut self.link, &[write]).await.map(drop),
            None => self.link.call(write).await.map(drop),
        }
    }

    pub(crate) async fn status(&mut self) -> Result<Status> {
        let status = self.ask_status().await??;
        self.is_ready = status.is_ready;
        Ok(status)
    }

    /// Servers before Redis 7 take only one name in a command.
    pub(crate) async fn durability(&mut self) -> Result<BTreeMap<String, String>> {
        let mut values = BTreeMap::new();
        for name in ["appendonly", "appendfsync", "save", "min-replicas-to-write", "min-replicas-max-lag", "dir"] {
            let reply = self.link.call(command(&["CONFIG", "GET", name])).await?;
            values.extend(replies::setting(&reply).map(|value| (name.to_owned(), value)));
        }
        Ok(values)
    }

    /// The outer error is that of the connection. Each user may send `HELLO`, but `-@dangerous` takes `INFO` away.
    async fn ask_status(&mut self) -> Result<Result<Status>> {
        let sections = self.link.call_all(&replies::INFO_SECTIONS.map(|section| command(&["INFO", section]))).await?;
        if !sections.first().is_some_and(replies::is_forbidden) {
            return Ok(replies::status(sections));
        }
        let hello = self.link.call_all(&[command(&["HELLO", "2"])]).await?.remove(0);
        Ok(replies::status_in_hello(&hello).unwrap_or_else(|| replies::status(sections)))
    }

    pub(crate) async fn execute(&mut self, operation: &Operation) -> Result<Success> {
        match self.send(operation).await {
            // A replica also says `READONLY` while it loads its data, and before it has joined.
            Err(Error { kind: ErrorKind::Refused(_), message, .. }) if !self.is_ready => Err(Error::failed(message)),
            result => result,
        }
    }

    /// A padding has a key of its own, so that reads of the set stay small.
    async fn write_padding(&mut self, padding: &str) -> Result<()> {
        let command = self.commands.write("padding", padding);
        let reply = match &mut self.cluster {
            Some(cluster) => cluster.call_all(&mut self.link, &[command]).await?.remove(0).0,
            None => self.link.call(command).await?,
        };
        replies::outcome(&Operation::Write { key: 0, value: 0 }, &reply).map(drop)
    }

    async fn send(&mut self, operation: &Operation) -> Result<Success> {
        if let Operation::Add { padding, .. } = operation
            && !padding.is_empty()
        {
            self.write_padding(padding).await?;
        }
        let list = |number: u64| match self.cluster {
            Some(_) => format!("{SET_KEY}:{{{}}}", HASH_TAGS[number as usize % HASH_TAGS.len()]),
            None => SET_KEY.to_owned(),
        };
        let lists = if self.cluster.is_some() { HASH_TAGS.len() as u64 } else { 1 };
        let mut commands = match operation {
            Operation::Add { value, .. } => vec![self.commands.append(list(*value), value)],
            Operation::ReadSet => (0..lists).map(|number| self.commands.read_list(list(number))).collect(),
            Operation::Read { key } => vec![self.commands.read(key)],
            Operation::Write { key, value } => vec![self.commands.write(key, value)],
            Operation::Cas { key, old, new } => vec![self.commands.cas(key, old, new)],
            Operation::Transaction(steps) => {
                return replies::outcome(operation, &self.transact(steps).await?).map(Success::from);
            }
        };
        let Some(cluster) = &mut self.cluster else {
            return replies::outcome(operation, &self.link.call(commands.remove(0)).await?).map(Success::from);
        };
        let results = cluster.call_all(&mut self.link, &commands).await?;
        if let [(reply, address)] = results.as_slice() {
            return Ok(Success { address: Some(*address), ..replies::outcome(operation, reply)?.into() });
        }
        let mut values = Vec::new();
        for (reply, _) in &results {
            values.extend(replies::outcome(operation, reply)?.as_array().into_iter().flatten().cloned());
        }
        Ok(serde_json::Value::from(values).into())
    }

    /// Returns the reply to `EXEC`.
    async fn transact(&mut self, steps: &[Step]) -> Result<Reply> {
        // `MULTI` has its own round trip: if it were refused in a pipeline, the steps would run outside of a transaction.
        self.link.call(command(&["MULTI"])).await.map_err(Error::before_commit)?;
        let commands = steps.iter().map(|step| match step {
            Step::Append { key, value } => self.commands.append(key, value),
            Step::Read { key } => self.commands.read_list(key),
        });
        let commands: Vec<Command> = commands.chain([command(&["EXEC"])]).collect();
        let mut queued = self.link.call_all(&commands).await?;
        let executed = queued.pop().unwrap_or_default();
        // `EXECABORT` does not repeat why a step was refused.
        let refusal = queued.into_iter().find_map(|reply| replies::check(reply).err());
        match (replies::check(executed), refusal) {
            (Err(error), Some(refusal)) if error.kind == ErrorKind::Failed => Err(refusal.before_commit()),
            (Err(error), Some(refusal)) => Err(Error::new(error.kind, refusal.message)),
            (result, _) => result,
        }
    }
}
