//! Installs and upgrades charts. Helm first renders a chart, so that its objects are admitted before any is created.

use anyhow::Context as _;
use console::error::CliError;
use console::print;
use serde::Deserialize;
use serde_json::Value;

use crate::actions::parse_objects;
use crate::requests::{in_time, meta};
use crate::{KubeCluster, lock};

/// The beginnings of the flags with which Helm would reach another cluster, or objects that are not the run's.
const REFUSED_FLAGS: [&str; 2] = ["--kube", "--take-ownership"];

/// The part of a release that `helm install --output json` prints.
#[derive(Deserialize)]
struct Rendered {
    #[serde(default)]
    manifest: String,
    hooks: Option<Vec<Self>>,
}

fn namespace_in(words: &[String]) -> Option<&str> {
    words.iter().enumerate().rev().find_map(|(index, word)| match word.as_str() {
        "-n" | "--namespace" => words.get(index + 1).map(String::as_str),
        word => word.strip_prefix("--namespace="),
    })
}

impl KubeCluster {
    pub(crate) async fn helm(&self, words: &[String]) -> Result<u8, CliError> {
        let verb = words.get(1).map_or("", String::as_str);
        if !["install", "upgrade"].contains(&verb) {
            return Err(CliError::refused("with --context, Helm only installs and upgrades"));
        }
        if let Some(flag) = words.iter().find(|word| REFUSED_FLAGS.iter().any(|refused| word.starts_with(refused))) {
            return Err(CliError::refused(format!("Helm's flag {flag} does not work with --context")));
        }
        let namespace =
            namespace_in(words).ok_or_else(|| CliError::refused("with --context, Helm needs --namespace"))?;
        self.take_namespace(namespace, &Value::Null).await?;
        let run = async |verb: &str, flags: &[&str]| {
            let given = words[2..].iter().map(String::as_str).filter(|word| *word != "--create-namespace");
            let own = ["--kube-context", &self.options.context, "--namespace", namespace];
            let all: Vec<String> =
                [verb].into_iter().chain(given).chain(own).chain(flags.iter().copied()).map(str::to_owned).collect();
            let output = (self.helm)(&all, &self.scenario_dir).await?;
            if !output.status.success() {
                print::error_data(&output.stderr);
            }
            anyhow::Ok(output.status.success().then_some(output.stdout))
        };
        let Some(release) = run(verb, &["--dry-run=server", "--output=json"]).await? else { return Ok(1) };
        let Rendered { manifest, hooks } = serde_json::from_slice(&release).context("reading the output of Helm")?;
        let mut objects = parse_objects("the chart", &manifest)?;
        for hook in hooks.into_iter().flatten() {
            objects.extend(parse_objects("a hook of the chart", &hook.manifest)?);
        }
        // The files in `crds/` are no part of a release. They are what --include-crds adds to the output.
        if verb == "install" && !words.iter().any(|word| word == "--skip-crds") {
            let version = in_time(self.api.0.apiserver_version()).await?.git_version;
            let groups = in_time(self.api.0.list_api_groups()).await?.groups;
            let served: Vec<&str> =
                groups.iter().flat_map(|group| &group.versions).map(|one| &*one.group_version).collect();
            let flags = ["--include-crds", "--kube-version", &version, "--api-versions", &served.join(",")];
            let Some(text) = run("template", &flags).await? else { return Ok(1) };
            let is_new = |object: &Value| {
                object["kind"] == "CustomResourceDefinition"
                    && objects
                        .iter()
                        .all(|known| known["kind"] != object["kind"] || meta(known, "name") != meta(object, "name"))
            };
            let definitions: Vec<Value> =
                parse_objects("the chart", &String::from_utf8_lossy(&text))?.into_iter().filter(is_new).collect();
            objects.extend(definitions);
        }
        let objects = self.place(objects, namespace).await?;
        self.admit(&objects).await?;
        let outside = objects.iter().filter(|(collection, _)| self.is_outside(collection));
        let outside: Vec<_> =
            outside.map(|(collection, object)| (collection.clone(), meta(object, "name").to_owned())).collect();
        *lock(&self.unlabelled) = outside;
        let output = run(verb, &[]).await?;
        self.label_outside().await?;
        self.observer.refresh_all().await?;
        output.iter().for_each(|output| print::data(output));
        Ok(u8::from(output.is_none()))
    }
}
