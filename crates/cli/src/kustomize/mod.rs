//! Builds the objects of a directory with a `kustomization.yaml`, as `kubectl kustomize` does. It reads no network and runs no plugin.

mod file;
mod generate;
#[cfg(test)]
mod tests;
mod transform;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use api::manifest;
use api::patch::PatchKind;
use serde_json::{Value, json};

pub(crate) use file::Generator;
use file::{Configuration, Kustomization, Labels, Patch, Target};
pub(crate) use generate::generate;

use crate::manifests::read_file;

const FILE_NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// How deeply kustomizations may name others, and how many one build may read.
const DEPTH_MAX: usize = 16;
const DIRECTORIES_MAX: usize = 1_000;
/// The most objects in a kustomization.
const OBJECTS_MAX: usize = 10_000;

/// An object that is being built.
#[derive(Debug)]
struct Resource {
    /// It is a map, and so is its `metadata`.
    object: Value,
    /// All names that it has had, the present one last.
    names: Vec<String>,
    /// Whether its name gets the digest of its content at the end.
    needs_suffix: bool,
    /// Fields that name other objects beside the usual ones, each as in `transform::REFERENCES`.
    references: Vec<[String; 3]>,
}

impl Resource {
    fn new(object: Value) -> anyhow::Result<Self> {
        let name = object["metadata"]["name"].as_str().filter(|_| object["kind"].is_string());
        let names = vec![name.context("an object has no `kind` or no `metadata.name`")?.to_owned()];
        Ok(Self { object, names, needs_suffix: false, references: Vec::new() })
    }

    fn kind(&self) -> &str {
        self.object["kind"].as_str().unwrap_or_default()
    }

    fn name(&self) -> &str {
        self.names.last().map_or("", String::as_str)
    }

    fn namespace(&self) -> &str {
        self.object["metadata"]["namespace"].as_str().unwrap_or("default")
    }

    fn rename(&mut self, name: &str) {
        self.object["metadata"]["name"] = json!(name);
        self.names.push(name.to_owned());
    }

    fn is_selected(&self, target: &Target) -> anyhow::Result<bool> {
        let api_version = self.object["apiVersion"].as_str().unwrap_or_default();
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let labels = self.object["metadata"]["labels"].as_object().into_iter().flatten();
        let labels =
            labels.map(|(key, value)| (key.as_str().into(), value.as_str().unwrap_or_default().into())).collect();
        let selector = api::selector::Selector::parse(&target.label_selector)
            .map_err(anyhow::Error::msg)
            .context("invalid labelSelector")?;
        let parts = [(&target.group, group), (&target.version, version), (&target.kind, self.kind())];
        Ok(parts.iter().all(|(pattern, text)| is_match(pattern, text))
            && self.names.iter().any(|name| is_match(&target.name, name))
            && (is_match(&target.namespace, self.namespace()) || self.object["metadata"]["namespace"].is_null())
            && selector.selects(&labels))
    }
}

/// Whether a text matches a pattern with `.*` and `|`, or an empty one.
fn is_match(pattern: &str, text: &str) -> bool {
    let is_one = |pattern: &str| {
        let Some((first, rest)) = pattern.split_once(".*") else { return pattern == text };
        let (middle, last) = rest.rsplit_once(".*").unwrap_or(("", rest));
        let inner = text.strip_prefix(first).and_then(|text| text.strip_suffix(last));
        inner
            .and_then(|inner| middle.split(".*").try_fold(inner, |text, part| Some(text.split_once(part)?.1)))
            .is_some()
    };
    pattern.is_empty() || pattern.trim_matches(['^', '$', '(', ')']).split('|').any(is_one)
}

/// The objects of a directory, as YAML.
pub(crate) fn build(dir: &Path) -> anyhow::Result<String> {
    let mut resources = Vec::new();
    Directory::build(dir, &mut resources, 0, &mut 0)?;
    for resource in resources.iter_mut().filter(|resource| resource.needs_suffix) {
        resource.rename(&format!("{}-{}", resource.name(), generate::name_suffix(&resource.object)));
    }
    transform::follow_names(&mut resources);
    // Pods find their configuration when they start.
    resources.sort_by_key(|resource| resource.object.pointer("/spec/template").is_some() || resource.kind() == "Pod");
    let documents = resources.iter().map(|resource| manifest::to_yaml(&resource.object));
    Ok(documents.collect::<Result<Vec<_>, _>>()?.join("---\n"))
}

fn values(name: &str, text: &str) -> anyhow::Result<Vec<Value>> {
    let lines =
        |errors: Vec<manifest::ManifestError>| errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    manifest::parse_values(name, text).map_err(|errors| anyhow::Error::msg(lines(errors)))
}

fn read_values(path: &Path) -> anyhow::Result<Vec<Value>> {
    let text = || anyhow::Ok(manifest::decode(read_file(path)?)?);
    values(&path.display().to_string(), &text().with_context(|| format!("cannot read {}", path.display()))?)
}

/// A directory with its kustomization.
struct Directory<'a> {
    path: &'a Path,
    file: Kustomization,
}

impl Directory<'_> {
    /// Adds the objects of a directory, and changes all objects as it says. `count` is the number of directories read so far.
    fn build(path: &Path, resources: &mut Vec<Resource>, depth: usize, count: &mut usize) -> anyhow::Result<()> {
        *count += 1;
        ensure!(
            depth < DEPTH_MAX && *count <= DIRECTORIES_MAX,
            "kustomizations name each other in a circle, or too often"
        );
        let file = FILE_NAMES.iter().map(|name| path.join(name)).find(|file| file.is_file());
        let file = file.with_context(|| format!("{} has no kustomization.yaml", path.display()))?;
        let mut build = || {
            let mut fields =
                read_values(&file)?.pop().and_then(|value| value.as_object().cloned()).context("expected a map")?;
            fields.retain(|field, value| {
                !value.is_null() && !["apiVersion", "kind", "metadata"].contains(&field.as_str())
            });
            let directory = Directory { path, file: serde_json::from_value(fields.into())? };
            directory.gather(resources, depth, count)?;
            directory.configure(resources)?;
            directory.transform(resources)
        };
        // The deepest file is the one with the mistake.
        build().map_err(|error: anyhow::Error| match error.is::<InFile>() {
            true => error,
            false => error.context(InFile(file.clone())),
        })
    }

    /// The place of a file. As in Kustomize, a kustomization from elsewhere cannot put other files of the user into the cluster.
    fn find(&self, name: &str) -> anyhow::Result<PathBuf> {
        let path = self.path.join(name);
        let real = path.canonicalize().with_context(|| format!("cannot read {}", path.display()))?;
        ensure!(
            real.starts_with(self.path.canonicalize()?),
            "{name} is not in or below the directory of the kustomization"
        );
        Ok(path)
    }

    fn gather(&self, resources: &mut Vec<Resource>, depth: usize, count: &mut usize) -> anyhow::Result<()> {
        for name in self.file.bases.iter().chain(&self.file.resources) {
            ensure!(
                !name.contains("://") && !name.starts_with("github.com/"),
                "{name} is remote: download it, and name its directory"
            );
            if self.path.join(name).is_dir() {
                let mut own = Vec::new();
                Directory::build(&self.path.join(name), &mut own, depth + 1, count)?;
                resources.extend(own);
            } else {
                for value in read_values(&self.find(name)?)? {
                    let objects = value["items"].as_array().cloned().unwrap_or_else(|| vec![value]);
                    resources.extend(
                        objects.into_iter().map(Resource::new).collect::<Result<Vec<_>, _>>().context(name.clone())?,
                    );
                }
            }
            ensure!(resources.len() <= OBJECTS_MAX, "it has more than {OBJECTS_MAX} objects");
        }
        for (kind, generators) in
            [("ConfigMap", &self.file.config_map_generator), ("Secret", &self.file.secret_generator)]
        {
            for generator in generators {
                self.generate(kind, generator, resources).with_context(|| format!("{kind} {}", generator.name))?;
            }
        }
        self.file
            .components
            .iter()
            .try_for_each(|name| Directory::build(&self.path.join(name), resources, depth + 1, count))
    }

    fn generate(&self, kind: &str, generator: &Generator, resources: &mut Vec<Resource>) -> anyhow::Result<()> {
        let unquoted = |literal: &String| match literal.split_once('=') {
            Some((key, value))
                if 2 <= value.len()
                    && ['"', '\''].iter().any(|quote| value.starts_with(*quote) && value.ends_with(*quote)) =>
            {
                format!("{key}={}", &value[1..value.len() - 1])
            }
            Some(_) | None => literal.clone(),
        };
        let plain = Generator { literals: generator.literals.iter().map(unquoted).collect(), ..generator.clone() };
        let mut new = Resource::new(generate(kind, &plain, |name| self.find(name))?)?;
        let options = [&self.file.generator_options, &generator.options];
        for options in options {
            transform::add_pairs(&mut new.object, &["metadata", "labels"], &options.labels);
            transform::add_pairs(&mut new.object, &["metadata", "annotations"], &options.annotations);
            if options.immutable {
                new.object["immutable"] = json!(true);
            }
        }
        new.needs_suffix = !options.iter().any(|options| options.disable_name_suffix_hash);
        let is_it = |old: &&mut Resource| {
            old.kind() == kind && old.names.contains(&generator.name) && is_match(&generator.namespace, old.namespace())
        };
        match (generator.behavior.as_str(), resources.iter_mut().find(is_it)) {
            ("" | "create", None) => resources.push(new),
            (behavior @ ("merge" | "replace"), Some(old)) => {
                if let ("replace", Some(fields)) = (behavior, old.object.as_object_mut()) {
                    fields.retain(|field, _| !["data", "binaryData"].contains(&field.as_str()));
                }
                new.object["metadata"]["name"] = json!(old.name());
                api::patch::patch(&mut old.object, &new.object, PatchKind::Merge)?;
                old.needs_suffix &= new.needs_suffix;
            }
            (behavior, Some(_)) => bail!("it exists already: behavior must be merge or replace, not {behavior:?}"),
            (behavior, None) => bail!("there is none yet: behavior must be create, not {behavior:?}"),
        }
        Ok(())
    }

    fn configure(&self, resources: &mut [Resource]) -> anyhow::Result<()> {
        for name in &self.file.configurations {
            let value = read_values(&self.find(name)?)?.pop().unwrap_or_default();
            let configuration: Configuration = serde_json::from_value(value).context(name.clone())?;
            let references = configuration.name_reference.iter();
            for (kind, spec) in references.flat_map(|one| one.field_specs.iter().map(|spec| (&one.kind, spec))) {
                let mut fields = spec.path.rsplit('/');
                let (field, around) = (fields.next().unwrap_or_default(), fields.next().unwrap_or_default());
                for resource in resources.iter_mut().filter(|resource| is_match(&spec.kind, resource.kind())) {
                    resource.references.push([around, field, kind].map(str::to_owned));
                }
            }
        }
        Ok(())
    }

    /// The steps are in the order of Kustomize.
    fn transform(&self, resources: &mut Vec<Resource>) -> anyhow::Result<()> {
        let file = &self.file;
        for text in &file.patches_strategic_merge {
            let (is_inline, text) = (text.contains(['\n', '{']), Some(text.clone()));
            let patch = if is_inline {
                Patch { patch: text, ..Patch::default() }
            } else {
                Patch { path: text, ..Patch::default() }
            };
            self.patch(&patch, resources)?;
        }
        file.patches.iter().try_for_each(|patch| self.patch(patch, resources))?;
        let common = Labels { pairs: file.common_labels.clone(), include_selectors: true, include_templates: true };
        for resource in resources.iter_mut() {
            if !file.namespace.is_empty() {
                transform::set_namespace(resource, &file.namespace);
            }
            let name = format!("{}{}{}", file.name_prefix, resource.name(), file.name_suffix);
            if name != resource.name() && !["Namespace", "CustomResourceDefinition"].contains(&resource.kind()) {
                resource.rename(&name);
            }
            file.labels.iter().chain([&common]).for_each(|labels| transform::add_labels(resource, labels));
            transform::add_annotations(&mut resource.object, &file.common_annotations);
        }
        file.patches_json6902.iter().try_for_each(|patch| self.patch(patch, resources))?;
        for replicas in &file.replicas {
            let is_it = |one: &&mut Resource| {
                one.names.contains(&replicas.name) && one.object.pointer("/spec/template").is_some()
            };
            let mut sets = resources.iter_mut().filter(is_it).peekable();
            ensure!(sets.peek().is_some(), "replicas: there is no set {:?}", replicas.name);
            sets.for_each(|set| set.object["spec"]["replicas"] = json!(replicas.count));
        }
        for image in &file.images {
            resources.iter_mut().for_each(|resource| transform::set_image(&mut resource.object, image));
        }
        transform::follow_names(resources);
        Ok(())
    }

    fn patch(&self, patch: &Patch, resources: &mut Vec<Resource>) -> anyhow::Result<()> {
        let (name, documents) = match (&patch.path, &patch.patch) {
            (Some(path), None) => (path.as_str(), read_values(&self.find(path)?)?),
            (None, Some(text)) => ("a patch", values("patch", text)?),
            _ => bail!("a patch must have one of `path` and `patch`"),
        };
        let mut apply = |document| apply_patch(document, patch.target.as_ref(), resources);
        documents.into_iter().try_for_each(&mut apply).with_context(|| name.to_owned())
    }
}

fn apply_patch(mut patch: Value, target: Option<&Target>, resources: &mut Vec<Resource>) -> anyhow::Result<()> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let own = Target { kind: text(&patch["kind"]), name: text(&patch["metadata"]["name"]), ..Target::default() };
    ensure!(target.is_some() || !own.name.is_empty(), "it has neither a `target` nor a `metadata.name`");
    if let Some(fields) = patch.as_object_mut() {
        fields.retain(|field, _| field != "apiVersion" && field != "kind");
        let metadata = fields.get_mut("metadata").and_then(Value::as_object_mut);
        metadata.into_iter().for_each(|metadata| metadata.retain(|field, _| field != "name" && field != "namespace"));
    }
    let (kind, mut is_used) =
        (if patch.is_array() { PatchKind::Operations } else { PatchKind::Strategic }, target.is_some());
    for mut resource in std::mem::take(resources) {
        if resource.is_selected(target.unwrap_or(&own))? {
            is_used = true;
            if patch["$patch"] == "delete" {
                continue;
            }
            api::patch::patch(&mut resource.object, &patch, kind)?;
            let name = Resource::new(resource.object.clone())?.name().to_owned();
            resource.names.extend((name != resource.name()).then_some(name));
        }
        resources.push(resource);
    }
    ensure!(is_used, "there is no {} {:?}", own.kind, own.name);
    Ok(())
}

/// The kustomization in which an error occurred.
#[derive(Debug)]
struct InFile(PathBuf);

impl std::fmt::Display for InFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.display().fmt(f)
    }
}
