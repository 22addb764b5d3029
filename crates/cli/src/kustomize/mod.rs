//! Builds the objects of a directory with a `kustomization.yaml`, as `kubectl kustomize` does. It reads no network and runs no plugin.

mod file;
mod generate;
mod patch;
mod resource;
#[cfg(test)]
mod tests;
mod transform;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use api::manifest::{self, Allowance, Dialect, Size};
use serde_json::{Value, json};

pub(crate) use file::Generator;
use file::{Configuration, Kustomization, Labels, Patch};
pub(crate) use generate::generate;
use resource::{Resource, refuse_duplicates};

use crate::manifests::{FILE_BYTES_MAX, read_file};

pub const FILE_NAMES: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// The kind of a directory that changes its own objects, and of one that changes those of the directory that names it.
const KUSTOMIZATION: &str = "Kustomization";
const COMPONENT: &str = "Component";
/// How deeply kustomizations may name others, and how many one build may read.
const DEPTH_MAX: usize = 16;
const DIRECTORIES_MAX: usize = 1_000;
/// The most objects in a kustomization.
const OBJECTS_MAX: usize = 10_000;
/// The kinds whose size `replicas` sets.
const SCALED: [&str; 4] = ["StatefulSet", "Deployment", "ReplicaSet", "ReplicationController"];
/// The way for kustomizations that need more than this module does.
const ADVICE: &str = "use `kustomize build DIR | holdfast apply -f -`";

/// The kustomization of a directory.
#[must_use]
pub fn file_in(dir: &Path) -> Option<PathBuf> {
    FILE_NAMES.iter().map(|name| dir.join(name)).find(|file| file.is_file())
}

/// The objects of a directory, as YAML.
pub(crate) fn build(dir: &Path) -> anyhow::Result<String> {
    build_within(dir, Path::new("/"))
}

/// Builds the objects of a directory, and reads nothing outside of `top`, which must be a canonical path.
pub fn build_within(dir: &Path, top: &Path) -> anyhow::Result<String> {
    let mut resources = Vec::new();
    Directory::build(dir, top, None, &mut resources, 0, &mut Totals::default())?;
    for resource in resources.iter_mut().filter(|resource| resource.needs_suffix) {
        resource.set("name", &format!("{}-{}", resource.place.name, generate::name_suffix(&resource.object)))?;
    }
    transform::follow_names(&mut resources)?;
    resources.retain(|resource| !resource.is_local());
    // Pods find their configuration when they start.
    resources.sort_by_key(|resource| resource.object.pointer("/spec/template").is_some() || resource.kind() == "Pod");
    let mut text = String::new();
    for resource in resources {
        // Indentation can multiply the size of an object.
        let mut allowance = Allowance::BODY;
        allowance.take(Size::of_json(&resource.object)).map_err(|excess| anyhow::anyhow!("{resource} has {excess}"))?;
        text.extend([if text.is_empty() { "" } else { "---\n" }, &manifest::to_yaml(&resource.object)?]);
        ensure!(text.len() as u64 <= FILE_BYTES_MAX, "the objects have more than {} MiB", FILE_BYTES_MAX >> 20);
    }
    Ok(text)
}

/// The amounts that a build has read and made so far.
#[derive(Default)]
struct Totals {
    directories: usize,
    allowance: Allowance,
}

impl Totals {
    fn values(&mut self, name: &str, text: &str, dialect: Dialect) -> anyhow::Result<Vec<Value>> {
        manifest::parse_values_within(name, text, dialect, &mut self.allowance)
            .map_err(|errors| anyhow::Error::msg(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")))
    }

    fn read_values(&mut self, path: &Path, dialect: Dialect) -> anyhow::Result<Vec<Value>> {
        self.values(&path.display().to_string(), &read_text(path)?, dialect)
    }

    fn add(&mut self, size: Size) -> anyhow::Result<()> {
        self.allowance.take(size).map_err(|excess| anyhow::anyhow!("the files and the objects have {excess}"))
    }

    /// Changes an object, and counts its growth. A kustomization can add the same text to thousands of objects.
    fn change(
        &mut self,
        resource: &mut Resource,
        change: impl FnOnce(&mut Resource) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let before = resource.size();
        change(resource)?;
        self.add(resource.size().beyond(before))
    }
}

fn read_text(path: &Path) -> anyhow::Result<String> {
    let text = || anyhow::Ok(manifest::decode(&read_file(path)?)?);
    text().with_context(|| format!("cannot read {}", path.display()))
}

fn read_fields<T: serde::de::DeserializeOwned>(value: Value) -> anyhow::Result<T> {
    serde_json::from_value(value).map_err(|error| match error.to_string().split_once(", expected") {
        Some((field, _)) if field.starts_with("unknown field") => {
            anyhow::anyhow!("{field}: if Kustomize has it, {ADVICE}")
        }
        _ => error.into(),
    })
}

/// A directory with its kustomization.
struct Directory<'a> {
    path: &'a Path,
    /// All directories of the build are below this one.
    top: &'a Path,
    file: Kustomization,
}

impl Directory<'_> {
    /// Adds the objects of a directory, and changes all objects as it says. `kind` is the one that its file must have.
    fn build(
        path: &Path,
        top: &Path,
        kind: Option<&str>,
        resources: &mut Vec<Resource>,
        depth: usize,
        totals: &mut Totals,
    ) -> anyhow::Result<()> {
        totals.directories += 1;
        let number = totals.directories;
        ensure!(
            depth < DEPTH_MAX && number <= DIRECTORIES_MAX,
            "kustomizations name each other in a circle, or too often"
        );
        let file = file_in(path).with_context(|| format!("{} has no kustomization.yaml", path.display()))?;
        ensure!(
            Path::new(".").join(path).canonicalize()?.starts_with(top),
            "{} is outside of the allowed files",
            path.display()
        );
        let mut build = || {
            let mut fields = totals
                .read_values(&file, Dialect::Kubectl)?
                .pop()
                .and_then(|value| value.as_object().cloned())
                .context("expected a map")?;
            let own = fields.get("kind").and_then(Value::as_str).unwrap_or(KUSTOMIZATION);
            let (kind, list) = (kind.unwrap_or(own), if own == COMPONENT { "components" } else { "resources" });
            ensure!([KUSTOMIZATION, COMPONENT].contains(&own), "expected the kind {KUSTOMIZATION} or {COMPONENT}");
            ensure!(own == kind, "it has the kind {own}: name its directory under `{list}`");
            fields.retain(|field, value| {
                !value.is_null() && !["apiVersion", "kind", "metadata"].contains(&field.as_str())
            });
            let directory = Directory { path, top, file: read_fields(fields.into())? };
            directory.gather(resources, depth, totals)?;
            directory.configure(resources, totals)?;
            directory.transform(resources, totals)?;
            resources.iter_mut().for_each(|resource| resource.directories.push(number));
            refuse_duplicates(resources)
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

    fn gather(&self, resources: &mut Vec<Resource>, depth: usize, totals: &mut Totals) -> anyhow::Result<()> {
        for name in self.file.bases.iter().chain(&self.file.resources) {
            ensure!(
                !name.contains("://") && !name.starts_with("github.com/"),
                "{name} is remote: download it and name its directory, or {ADVICE}"
            );
            if self.path.join(name).is_dir() {
                let mut own = Vec::new();
                Directory::build(&self.path.join(name), self.top, Some(KUSTOMIZATION), &mut own, depth + 1, totals)?;
                resources.extend(own);
            } else {
                for value in totals.read_values(&self.find(name)?, Dialect::Kustomize)? {
                    let objects = value["items"].as_array().cloned().unwrap_or_else(|| vec![value]);
                    resources.extend(
                        objects.into_iter().map(Resource::new).collect::<Result<Vec<_>, _>>().context(name.clone())?,
                    );
                }
            }
            ensure!(resources.len() <= OBJECTS_MAX, "it has more than {OBJECTS_MAX} objects");
        }
        refuse_duplicates(resources)?;
        for (kind, generators) in
            [("ConfigMap", &self.file.config_map_generator), ("Secret", &self.file.secret_generator)]
        {
            for generator in generators {
                self.generate(kind, generator, resources, totals)
                    .with_context(|| format!("{kind} {}", generator.name))?;
            }
        }
        self.file.components.iter().try_for_each(|name| {
            Directory::build(&self.path.join(name), self.top, Some(COMPONENT), resources, depth + 1, totals)
        })
    }

    fn generate(
        &self,
        kind: &str,
        generator: &Generator,
        resources: &mut Vec<Resource>,
        totals: &mut Totals,
    ) -> anyhow::Result<()> {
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
        generate::wrap_base64(&mut new.object);
        let options = [&self.file.generator_options, &generator.options];
        for options in options {
            transform::add_pairs(&mut new.object, &["metadata", "labels"], &options.labels);
            transform::add_pairs(&mut new.object, &["metadata", "annotations"], &options.annotations);
            if options.immutable {
                new.object["immutable"] = json!(true);
            }
        }
        totals.add(new.size())?;
        ensure!(resources.len() < OBJECTS_MAX, "it has more than {OBJECTS_MAX} objects");
        new.needs_suffix = !options.iter().any(|options| options.disable_name_suffix_hash);
        match (generator.behavior.as_str(), resource::find(resources, &new)?) {
            ("" | "create", None) => resources.push(new),
            (behavior @ ("merge" | "replace"), Some(at)) => {
                let old = &mut resources[at];
                generate::inherit(&mut new.object, &old.object, behavior == "merge");
                old.object = new.object;
                old.needs_suffix &= new.needs_suffix;
            }
            (behavior, Some(_)) => bail!("it exists already: behavior must be merge or replace, not {behavior:?}"),
            (behavior, None) => bail!("there is none yet: behavior must be create, not {behavior:?}"),
        }
        Ok(())
    }

    fn configure(&self, resources: &mut [Resource], totals: &mut Totals) -> anyhow::Result<()> {
        for name in &self.file.configurations {
            let value = totals.read_values(&self.find(name)?, Dialect::Kubectl)?.pop().unwrap_or_default();
            let configuration: Configuration = read_fields(value).context(name.clone())?;
            let references = configuration.name_reference.iter();
            for (kind, spec) in references.flat_map(|one| one.field_specs.iter().map(|spec| (&one.kind, spec))) {
                let mut fields = spec.path.rsplit('/');
                let (field, around) = (fields.next().unwrap_or_default(), fields.next().unwrap_or_default());
                for resource in resources.iter_mut().filter(|one| spec.kind.is_empty() || spec.kind == one.kind()) {
                    totals
                        .add([around, field, kind].into_iter().map(|text| Size::values(1) + Size::text(text)).sum())?;
                    resource.references.push([around, field, kind].map(str::to_owned));
                }
            }
        }
        Ok(())
    }

    /// The steps are in the order of Kustomize.
    fn transform(&self, resources: &mut Vec<Resource>, totals: &mut Totals) -> anyhow::Result<()> {
        let file = &self.file;
        for text in &file.patches_strategic_merge {
            let (is_inline, text) = (text.contains(['\n', '{']), Some(text.clone()));
            let patch = if is_inline {
                Patch { patch: text, ..Patch::default() }
            } else {
                Patch { path: text, ..Patch::default() }
            };
            self.patch(&patch, resources, totals)?;
        }
        file.patches.iter().try_for_each(|patch| self.patch(patch, resources, totals))?;
        let common = Labels { pairs: file.common_labels.clone(), include_selectors: true, include_templates: true };
        for resource in resources.iter_mut() {
            totals.change(resource, |resource| self.rename(resource))?;
            for labels in file.labels.iter().chain([&common]).filter(|labels| !labels.pairs.is_empty()) {
                totals.add(transform::growth_by_labels(resource, labels))?;
                transform::add_labels(resource, labels);
            }
            totals.change(resource, |resource| {
                transform::add_annotations(&mut resource.object, &file.common_annotations);
                Ok(())
            })?;
        }
        for patch in &file.patches_json6902 {
            let is_named = patch.target.as_ref().is_some_and(|target| !target.name.is_empty());
            ensure!(is_named, "patchesJson6902: a patch must have a `target` with a `name`");
            self.patch(patch, resources, totals)?;
        }
        for replicas in &file.replicas {
            let is_it = |one: &&mut Resource| {
                SCALED.contains(&one.kind()) && one.places().any(|place| place.name == replicas.name)
            };
            let mut sets = resources.iter_mut().filter(is_it).peekable();
            ensure!(sets.peek().is_some(), "replicas: there is no set {:?}", replicas.name);
            let change = json!({"spec": {"replicas": replicas.count}});
            sets.try_for_each(|set| api::patch::patch(&mut set.object, &change, api::patch::PatchKind::Merge))?;
        }
        file.images.iter().try_for_each(|image| transform::set_image(resources, image))
    }

    fn rename(&self, resource: &mut Resource) -> anyhow::Result<()> {
        let file = &self.file;
        if !file.namespace.is_empty() {
            transform::set_namespace(resource, &file.namespace)?;
        }
        if !["Namespace", "CustomResourceDefinition", "APIService"].contains(&resource.kind()) {
            resource.set("name", &format!("{}{}", file.name_prefix, resource.place.name))?;
            resource.set("name", &format!("{}{}", resource.place.name, file.name_suffix))?;
        }
        Ok(())
    }

    fn patch(&self, patch: &Patch, resources: &mut Vec<Resource>, totals: &mut Totals) -> anyhow::Result<()> {
        let (name, text) = match (&patch.path, &patch.patch) {
            (Some(path), None) => (path.as_str(), read_text(&self.find(path)?)?),
            (None, Some(text)) => ("a patch", text.clone()),
            _ => bail!("a patch must have one of `path` and `patch`"),
        };
        let mut documents = totals.values(name, &text, Dialect::Kustomize)?;
        // Kustomize reads a JSON patch as kubectl does.
        if documents.iter().any(Value::is_array) {
            documents = totals.values(name, &text, Dialect::Kubectl)?;
        }
        ensure!(
            documents.len() <= 1 || patch.target.is_none(),
            "{name} has several patches, so it cannot have a `target`"
        );
        let mut apply = |document| patch::apply(document, patch.target.as_ref(), resources, totals);
        documents.into_iter().try_for_each(&mut apply).with_context(|| name.to_owned())
    }
}

/// The kustomization in which an error occurred.
#[derive(Debug)]
struct InFile(PathBuf);

impl std::fmt::Display for InFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.display().fmt(f)
    }
}
