//! `create`: creates objects, and refuses those that exist.

use api::manifest;
use clap::{Args, Subcommand};
use client::dynamic::{self, ApiResource, WriteOptions};
use client::objects::ApplyOptions;
use client::{Client, ClusterAddress};
use console::error::CliError;
use console::print;
use serde_json::{Value, json};

use super::apply::{DryRun, check_applicable, print_node_ports, refuse_all};
use crate::kustomize::{Generator, generate};
use crate::local_files::{FileUse, MapPath};
use crate::local_images;
use crate::manifests::{Manifests, Sources, with_location};
use crate::merge::merge;
use crate::served::{Entry, Served};

#[derive(Debug, Args)]
pub struct Create {
    #[command(subcommand)]
    kind: Option<Kind>,
    #[command(flatten)]
    sources: Sources,
    #[command(flatten)]
    pub(crate) options: Options,
}

/// The flags of all verbs that create objects.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Change nothing; `client` needs no cluster.
    #[arg(long, global = true, num_args = 0..=1, require_equals = true, default_value = "none", default_missing_value = "client",
        hide_default_value = true, value_enum)]
    pub(crate) dry_run: DryRun,
    /// Print the objects in this form.
    #[arg(short, long, global = true, value_parser = ["yaml", "json", "name"])]
    output: Option<String>,
    /// Record the manifest as `apply` does, so that a later apply can remove its fields.
    #[arg(long, global = true)]
    save_config: bool,
    #[arg(skip)]
    is_quiet: bool,
}

impl Options {
    /// The same, with nothing on standard output.
    pub(crate) fn quiet(&self) -> Self {
        Self { output: None, is_quiet: true, ..*self }
    }
}

#[derive(Debug, Subcommand)]
enum Kind {
    /// Create a ConfigMap from literals and files.
    #[command(visible_alias = "cm")]
    Configmap(Content),
    /// Create a secret.
    #[command(subcommand)]
    Secret(Secret),
    /// Create a namespace, unless it exists; `apply` needs none, but kubectl does.
    #[command(visible_alias = "ns")]
    Namespace {
        /// Its name.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
enum Secret {
    /// Create a secret from literals and files.
    Generic {
        #[command(flatten)]
        content: Content,
        /// Its type [default: Opaque].
        #[arg(long)]
        r#type: Option<String>,
    },
    /// Create a secret from a certificate and its key.
    Tls {
        /// Its name.
        name: String,
        /// The certificate, in PEM.
        #[arg(long, value_name = "FILE")]
        cert: String,
        /// The key, in PEM.
        #[arg(long, value_name = "FILE")]
        key: String,
    },
}

#[derive(Debug, Args)]
struct Content {
    /// Its name.
    name: String,
    /// A key and its value; can be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    from_literal: Vec<String>,
    /// A file, or a directory of files; the key is the name of the file. Can be repeated.
    #[arg(long, value_name = "[KEY=]PATH")]
    from_file: Vec<String>,
    /// A file with a line KEY=VALUE for each key; can be repeated.
    #[arg(long, value_name = "FILE")]
    from_env_file: Vec<String>,
}

impl Create {
    pub(crate) fn map_paths(&mut self, map: &mut MapPath<'_>) {
        self.sources.map_paths(map);
        let mut read = |path: &str| map(path.as_ref(), FileUse::Read).display().to_string();
        match &mut self.kind {
            Some(Kind::Configmap(content) | Kind::Secret(Secret::Generic { content, r#type: _ })) => {
                let Content { name: _, from_literal: _, from_file, from_env_file } = content;
                for source in from_file {
                    *source = match source.split_once('=') {
                        Some((key, path)) => format!("{key}={}", read(path)),
                        None => read(source),
                    };
                }
                for path in from_env_file {
                    *path = read(path);
                }
            }
            Some(Kind::Secret(Secret::Tls { name: _, cert, key })) => {
                *cert = read(cert);
                *key = read(key);
            }
            Some(Kind::Namespace { name: _ }) | None => {}
        }
    }
}

impl Content {
    fn generator(&self) -> Generator {
        let (literals, files, envs) = (self.from_literal.clone(), self.from_file.clone(), self.from_env_file.clone());
        Generator { name: self.name.clone(), literals, files, envs, ..Generator::default() }
    }
}

pub(crate) async fn run(
    address: &ClusterAddress,
    args: &Create,
    namespace: Option<&str>,
    id: Option<&String>,
) -> Result<(), CliError> {
    let (kind, generator) = match (&args.kind, args.sources.is_empty()) {
        (None, false) => return create_all(address, args.sources.read(namespace)?, &args.options, id).await,
        (None, true) | (Some(_), false) => {
            return Err(CliError::usage("expected one of -f FILE, -k DIR, configmap, secret and namespace"));
        }
        (Some(Kind::Namespace { name }), _) => {
            api::name::check_label(name).map_err(|error| CliError::refused(error.to_string()))?;
            if args.options.dry_run == DryRun::None {
                create_namespace(&Client::new(address), name, id).await?;
            }
            print::line(format!("namespace/{name} created"));
            return Ok(());
        }
        (Some(Kind::Configmap(content)), _) => ("ConfigMap", content.generator()),
        (Some(Kind::Secret(Secret::Generic { content, r#type })), _) => {
            ("Secret", Generator { r#type: r#type.clone(), ..content.generator() })
        }
        (Some(Kind::Secret(Secret::Tls { name, cert, key })), _) => {
            let (files, r#type) =
                (vec![format!("tls.crt={cert}"), format!("tls.key={key}")], Some("kubernetes.io/tls".to_owned()));
            ("Secret", Generator { name: name.clone(), files, r#type, ..Generator::default() })
        }
    };
    create_one(address, &generate(kind, &generator, |name| Ok(name.into()))?, namespace, &args.options, id).await
}

/// Creates a namespace unless it exists. The first object in a namespace creates it, too.
async fn create_namespace(client: &Client, name: &str, id: Option<&String>) -> Result<(), CliError> {
    let namespaces = ApiResource::find(client, "namespaces").await?;
    let known = dynamic::find(client, &namespaces, "", name).await?;
    if known.is_some_and(|known| !known.metadata().deletion_timestamp.is_empty()) {
        return Err(CliError::refused(format!("namespace {name:?} is being deleted"))
            .inspect_with(format!("holdfast why namespace/{name}")));
    }
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
    let options = WriteOptions { expected_revision: Some(0), request_id: id.cloned(), dry_run: false };
    match dynamic::apply(client, &namespace.into(), &options).await {
        Err(error) if !error.is_conflict() => Err(error.into()),
        _ => Ok(()),
    }
}

/// Creates an object that was made of flags.
pub(crate) async fn create_one(
    address: &ClusterAddress,
    object: &Value,
    namespace: Option<&str>,
    options: &Options,
    id: Option<&String>,
) -> Result<(), CliError> {
    let manifests = Manifests::of([Ok(("<flags>".to_owned(), object.to_string()))].into_iter(), namespace)?;
    create_all(address, manifests, options, id).await
}

async fn create_all(
    address: &ClusterAddress,
    manifests: Manifests,
    options: &Options,
    id: Option<&String>,
) -> Result<(), CliError> {
    let client = Client::new(address);
    manifests.print_warnings();
    let served = Served::for_writing(&client, &manifests.objects).await?;
    let given = &served.entries;
    if id.is_some() && given.len() != 1 {
        return Err(CliError::usage(format!(
            "--request-id repeats one change: expected one object, not {}",
            given.len()
        )));
    }
    let create = async |entry: &Entry<'_>, dry_run: bool, request_id: Option<&String>| {
        let Entry { manifest: given, kind, object, .. } = entry;
        check_applicable(kind)?;
        let sent = if options.save_config { merge(object, None)? } else { object.clone() };
        if options.dry_run == DryRun::Client {
            return given
                .findings()
                .into_iter()
                .next()
                .map_or(Ok((sent, Vec::new())), |first| Err(CliError::refused(first)));
        }
        let request = ApplyOptions {
            dry_run,
            expected_revision: Some(0),
            request_id: request_id.cloned(),
            update_mask: Vec::new(),
        };
        entry.send(&client, sent, None, &request).await.map_err(|error| match error.is_conflict() {
            true => CliError::refused(format!("{} already exists", entry.output_name()))
                .hint("holdfast apply changes objects"),
            false => with_location(given, error),
        })
    };
    let mut refused = Vec::new();
    // A repeated request finds its own object.
    for given in given.iter().filter(|_| id.is_none()) {
        match create(given, true, None).await {
            Err(error) if error.is_refusal() => refused.push((given.manifest, error)),
            checked => drop(checked?),
        }
    }
    refuse_all(refused)?;
    let is_dry = options.dry_run != DryRun::None;
    for (index, given) in given.iter().enumerate() {
        let (object, warnings) = create(given, is_dry, id).await?;
        print::warnings(&warnings);
        let name = given.output_name();
        match options.output.as_deref() {
            Some("yaml") => {
                print::lines(&format!("{}{}", if index == 0 { "" } else { "---\n" }, manifest::to_yaml(&object)?))
            }
            Some("json") => print::lines(&manifest::to_json(&object)?),
            Some(_) => print::line(name),
            None if options.is_quiet => {}
            None => print::line(format!("{name} created{}", if is_dry { " (dry run)" } else { "" })),
        }
        if !is_dry {
            print_node_ports(&object);
        }
    }
    if options.dry_run != DryRun::Client {
        local_images::warn(address, &manifests.objects).await;
    }
    served.check_skipped()
}
