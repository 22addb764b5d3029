//! Pods that a scenario describes by their labels.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use api::manifest::Object;
use cli::error::CliError;
use cli::past::spans::short;
use client::{Client, Resource, objects};
use serde::Deserialize;
use tokio::time::Instant;

use super::containers::Containers;

/// The value of a picked pod before it is known.
pub(super) const UNKNOWN_POD: &str = "picked-pod";
/// How long a pick waits for a pod that fits.
const PICK_WITHIN: Duration = Duration::from_secs(60);
const PICK_PAUSE: Duration = Duration::from_millis(250);
/// How long the command of a pick may take in one pod.
const COMMAND_WITHIN: Duration = Duration::from_secs(10);

/// One container of each pod with some labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pods {
    pub(super) namespace: String,
    /// Empty for all.
    pub(super) selector: String,
    /// `None`: the first.
    pub(super) container: Option<String>,
}

impl Pods {
    /// `NAMESPACE/NAME` of each, with the name of its container.
    pub(super) async fn list(&self, client: &Client) -> Result<BTreeMap<String, String>, CliError> {
        let (_, found) = objects::list(client, Resource::Pod, &self.namespace, &self.selector).await?;
        let with_container = |object: &Object| {
            let Object::Pod(pod) = object else { return None };
            let mut names = pod.spec.iter().flat_map(|spec| &spec.containers).map(|container| &container.name);
            let name = names.find(|name| self.container.as_ref().is_none_or(|wanted| wanted == *name))?;
            Some((format!("{}/{}", self.namespace, object.name()), name.clone()))
        };
        Ok(found.iter().filter_map(with_container).collect())
    }
}

impl fmt::Display for Pods {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pod in the namespace {:?}", self.namespace)?;
        if !self.selector.is_empty() {
            write!(f, " with the labels {}", self.selector)?;
        }
        self.container.iter().try_for_each(|name| write!(f, " with a container {name:?}"))
    }
}

/// A pod that is picked by its labels, and by a command that succeeds in it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PodPick {
    #[serde(default)]
    selector: String,
    namespace: Option<String>,
    container: Option<String>,
    #[serde(rename = "where")]
    command: Option<String>,
}

impl PodPick {
    pub(super) fn filled(mut self, fill: impl Fn(&str) -> String) -> Self {
        let optional = [&mut self.namespace, &mut self.container, &mut self.command];
        optional.into_iter().flatten().chain([&mut self.selector]).for_each(|text| *text = fill(text));
        self
    }

    /// The name of a running pod that fits. The seed decides between several.
    pub(super) async fn resolve(
        &self,
        client: &Client,
        containers: &Containers,
        seed: u64,
    ) -> Result<String, CliError> {
        let namespace = self.namespace.clone().unwrap_or_else(|| "default".to_owned());
        let pods = Pods { namespace, selector: self.selector.clone(), container: self.container.clone() };
        let until = Instant::now() + PICK_WITHIN;
        loop {
            let (mut fitting, reasons) = self.try_each(&pods.list(client).await?, containers).await?;
            fitting.sort();
            if let Some(index) = seed.checked_rem(fitting.len() as u64) {
                return Ok(fitting.swap_remove(index as usize));
            }
            if until <= Instant::now() {
                let message = match reasons.is_empty() {
                    true => format!("no {pods} runs"),
                    false => format!("`where` has succeeded in no pod for {} s", PICK_WITHIN.as_secs()),
                };
                return Err(CliError { details: reasons, ..CliError::refused(message) });
            }
            tokio::time::sleep(PICK_PAUSE).await;
        }
    }

    /// The names of the pods that fit, and why each of the others does not.
    async fn try_each(
        &self,
        pods: &BTreeMap<String, String>,
        containers: &Containers,
    ) -> anyhow::Result<(Vec<String>, Vec<String>)> {
        let (mut fitting, mut reasons) = (Vec::new(), Vec::new());
        for container in containers.all()?.iter().filter(|one| pods.get(&one.pod) == Some(&one.name) && one.is_alive())
        {
            let asking = async {
                let Some(command) = &self.command else { return Ok(()) };
                let (process, streams) = container.start_shell(command.clone()).await?;
                let output = tokio::time::timeout(COMMAND_WITHIN, process.output(streams)).await??;
                anyhow::ensure!(output.code == 0, output.reason());
                Ok(())
            };
            match asking.await {
                Ok(()) => fitting.extend(container.pod.rsplit('/').next().map(str::to_owned)),
                Err(error) => reasons.push(format!("{}: {error:#}", short(&container.pod))),
            }
        }
        Ok((fitting, reasons))
    }
}
