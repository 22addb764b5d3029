//! `get`: prints objects as tables, JSON, YAML, names or through a template, once or after every change.

mod derived;
mod feed;
mod watch;

use std::collections::BTreeMap;
use std::str::FromStr;

use api::manifest::{self, ListWriter};
use clap::{Args, ValueEnum as _};
use client::{Client, Resource};
use console::error::CliError;
use console::print::{self, NONE, Table};

use crate::any_object::{self, AnyObject, Pages};
use crate::kinds::{Kind, list_of_kinds};
use crate::output::Output;
use crate::output::columns::{self, TableOptions};
use crate::output::filter::{self, FieldSelector};
use crate::output::jsonpath::{Path, outside_of_brackets};
use crate::output::template::Template;
use crate::past::view::{At, View};
use crate::targets::Targets;

#[derive(Debug, Args)]
#[command(after_help = list_of_kinds())]
pub struct Get {
    /// The objects: KIND[,KIND…] [NAME…] or KIND/NAME….
    #[arg(required = true)]
    pub targets: Vec<String>,
    /// Output format: wide, json, yaml, name, jsonpath=TEMPLATE or custom-columns=HEADER:PATH,….
    #[arg(short, long, value_name = "FORMAT")]
    output: Option<Form>,
    /// Add a column with all labels.
    #[arg(long)]
    show_labels: bool,
    /// Add a column for each of these labels.
    #[arg(short = 'L', long, value_name = "LABEL", value_delimiter = ',')]
    label_columns: Vec<String>,
    /// Sort by this field, such as .metadata.creationTimestamp.
    #[arg(long, value_name = "PATH", value_parser = Path::parse)]
    sort_by: Option<Path>,
    /// List the objects of all namespaces.
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    /// List only objects with these labels: key=value, key!=value, key, !key or 'key in (a, b)', separated by commas.
    #[arg(short = 'l', long, value_name = "LABELS", default_value = "", hide_default_value = true)]
    selector: String,
    /// List only objects with these fields, such as status.phase=Running,spec.nodeName!=n1.
    #[arg(long, value_name = "FIELDS", default_value = "", hide_default_value = true)]
    field_selector: FieldSelector,
    /// After listing the objects, print every change until Ctrl-C.
    #[arg(short, long)]
    watch: bool,
    /// Print every change, without listing the objects first.
    #[arg(long)]
    watch_only: bool,
    /// Print no header.
    #[arg(long)]
    no_headers: bool,
    #[command(flatten)]
    pub(crate) at: At,
}

impl Get {
    /// Whether it lists events.
    pub(crate) fn has_events(&self) -> bool {
        let kinds = self.targets.iter().flat_map(|target| target.split([',', '/', '.']));
        kinds.filter_map(Resource::of_word).any(|resource| resource == Resource::Event)
    }

    /// Whether nothing can be printed before the last object is known.
    fn needs_whole_list(&self) -> bool {
        self.sort_by.is_some() || (matches!(self.output, Some(Form::Template(_))) && !self.watch && !self.watch_only)
    }
}

/// How objects are printed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// A form that other verbs have, too.
    Common(Output),
    /// A template that is filled in with each object, or with the list of them.
    Template(Template),
    /// A table with these headers, and the values at these paths.
    Columns(Vec<(String, Path)>),
}

impl FromStr for Form {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some(("jsonpath", template)) => Template::parse(template).map(Self::Template),
            Some(("custom-columns", columns)) => {
                let column = |column: &str| match column.split_once(':') {
                    Some((header, path)) if !header.is_empty() => Ok((header.to_owned(), Path::parse(path)?)),
                    _ => Err(format!("invalid column {column:?}: expected HEADER:PATH, such as NODE:.spec.nodeName")),
                };
                columns.split(outside_of_brackets(',')).map(column).collect::<Result<_, _>>().map(Self::Columns)
            }
            _ => Output::from_str(text, false).map(Self::Common).map_err(|_| {
                "expected wide, json, yaml, name, jsonpath=TEMPLATE or custom-columns=HEADER:PATH,…".to_owned()
            }),
        }
    }
}

impl Form {
    /// Whether several objects are printed as one document.
    fn is_document(&self) -> bool {
        matches!(self, Self::Common(Output::Json | Output::Yaml) | Self::Template(_))
    }

    fn is_table(&self) -> bool {
        matches!(self, Self::Common(Output::Wide) | Self::Columns(_))
    }
}

/// The objects of one kind that were found.
struct Found {
    kind: Kind,
    objects: Vec<AnyObject>,
}

impl Found {
    /// Keeps the objects that a selector selects.
    fn choose(&mut self, fields: &FieldSelector) -> Result<(), CliError> {
        let mut chosen = Vec::new();
        for object in self.objects.drain(..) {
            if fields.selects(&object)? {
                chosen.push(object);
            }
        }
        self.objects = chosen;
        Ok(())
    }
}

/// Lists objects.
pub(crate) async fn run(view: &View, args: &Get, namespace: &str) -> Result<(), CliError> {
    let client = view.client_for(args.watch || args.watch_only)?;
    let targets = Targets::resolve(client, &args.targets).await?;
    let namespace = if args.all_namespaces { "" } else { namespace };
    if let Targets::Kinds(kinds) = &targets
        && !args.needs_whole_list()
    {
        let is_mixed = 1 < kinds.len() && !matches!(args.output, Some(Form::Columns(_)));
        let mut printer = Printer::new(args, is_mixed);
        let revision = printer.print_pages(client, kinds, namespace).await?;
        if args.watch || args.watch_only {
            watch::run(client, &targets, namespace, revision, &mut printer).await?;
        }
        return Ok(());
    }
    let (revision, mut found, missing) = find(client, &targets, namespace, &args.selector).await?;
    for found in &mut found {
        args.field_selector.check(found.kind.name())?;
        found.choose(&args.field_selector)?;
    }
    let is_single = matches!(&targets, Targets::Objects(objects) if objects.len() == 1);
    if let Some(Form::Columns(_)) = args.output {
        found = join_kinds(found);
    }
    if let Some(path) = &args.sort_by {
        filter::sort(found.iter_mut().map(|found| &mut found.objects).collect(), path)?;
    }
    let mut printer = Printer::new(args, 1 < found.len());
    match &args.output {
        _ if args.watch_only => {}
        Some(form) if form.is_document() && !args.watch => print_documents(form, found, is_single)?,
        // The missing objects are reported below.
        _ if !missing.is_empty() && found.is_empty() => {}
        _ => printer.print_all(&found, namespace)?,
    }
    if (args.watch || args.watch_only) && missing.is_empty() {
        watch::run(client, &targets, namespace, revision, &mut printer).await?;
    }
    match missing.into_iter().next() {
        Some(error) => Err(error),
        None => Ok(()),
    }
}

/// Joins the objects of all kinds for one table: custom columns are the same for each kind.
fn join_kinds(found: Vec<Found>) -> Vec<Found> {
    let Some(kind) = found.first().map(|found| found.kind.clone()) else { return found };
    vec![Found { kind, objects: found.into_iter().flat_map(|found| found.objects).collect() }]
}

async fn find(
    client: &Client,
    targets: &Targets<Kind>,
    namespace: &str,
    selector: &str,
) -> Result<(u64, Vec<Found>, Vec<CliError>), CliError> {
    let (mut revision, mut found, mut missing) = (u64::MAX, Vec::<Found>::new(), Vec::new());
    match targets {
        Targets::Kinds(kinds) => {
            for kind in kinds {
                let (at, objects) = Pages::new(client, kind, namespace, selector).all().await?;
                revision = revision.min(at);
                found.push(Found { kind: kind.clone(), objects });
            }
        }
        Targets::Objects(objects) => {
            if namespace.is_empty() {
                return Err(CliError::usage("a name cannot be combined with --all-namespaces"));
            }
            for (kind, name) in objects {
                match any_object::get(client, kind, namespace, name).await {
                    Ok((at, object)) => {
                        revision = revision.min(at);
                        match found.iter_mut().find(|found| found.kind == *kind) {
                            Some(found) => found.objects.push(object),
                            None => found.push(Found { kind: kind.clone(), objects: vec![object] }),
                        }
                    }
                    Err(error) if error.is_not_found() => missing.push(error),
                    Err(error) => return Err(error),
                }
            }
        }
    }
    Ok((revision, found, missing))
}

fn print_documents(form: &Form, found: Vec<Found>, is_single: bool) -> Result<(), CliError> {
    let mut objects: Vec<AnyObject> = found.into_iter().flat_map(|found| found.objects).collect();
    if is_single && objects.is_empty() {
        return Ok(());
    }
    let is_yaml = *form == Form::Common(Output::Yaml);
    let text = match objects.pop() {
        Some(object) if is_single && is_yaml => manifest::to_yaml(&object)?,
        Some(object) if is_single => manifest::to_json(&object)?,
        last => {
            objects.extend(last);
            if is_yaml { manifest::list_to_yaml(&objects)? } else { manifest::list_to_json(&objects)? }
        }
    };
    match form {
        Form::Template(template) => print::data(template.render(&serde_json::from_str(&text)?).as_bytes()),
        Form::Common(_) | Form::Columns(_) => print::data(text.as_bytes()),
    }
    Ok(())
}

struct Printer<'a> {
    args: &'a Get,
    is_mixed: bool,
    /// The widths of the columns so far: for each kind, or for the only table.
    widths: BTreeMap<Option<String>, Vec<usize>>,
    is_first: bool,
    /// For a watch: the objects without events of their own, as they were last printed.
    derived: derived::Seen,
}

impl<'a> Printer<'a> {
    fn new(args: &'a Get, is_mixed: bool) -> Self {
        Self { args, is_mixed, widths: BTreeMap::new(), is_first: true, derived: derived::Seen::default() }
    }

    fn print_all(&mut self, found: &[Found], namespace: &str) -> Result<(), CliError> {
        for found in found.iter().filter(|found| !found.objects.is_empty()) {
            self.print(&found.kind, &found.objects, true)?;
        }
        self.note_if_empty(namespace);
        Ok(())
    }

    /// Prints each page when it arrives, as kubectl does: a column gets wider if a later page needs that. Returns the revision from
    /// which a watch misses no change.
    async fn print_pages(&mut self, client: &Client, kinds: &[Kind], namespace: &str) -> Result<u64, CliError> {
        let args = self.args;
        kinds.iter().try_for_each(|kind| args.field_selector.check(kind.name()))?;
        let document = args.output.as_ref().filter(|form| form.is_document() && !args.watch && !args.watch_only);
        let mut list = document.map(|form| ListWriter::new(*form == Form::Common(Output::Yaml)));
        let mut revision = u64::MAX;
        for kind in kinds {
            let mut pages = Pages::new(client, kind, namespace, &args.selector);
            let mut has_header = self.is_first || self.is_mixed;
            while let Some((at, objects)) = pages.next().await? {
                revision = revision.min(at);
                if args.watch_only || print::is_closed() {
                    break;
                }
                let mut found = Found { kind: kind.clone(), objects };
                found.choose(&args.field_selector)?;
                match &mut list {
                    Some(list) => print::data(list.page(&found.objects)?.as_bytes()),
                    None if found.objects.is_empty() => {}
                    None => self.print(kind, &found.objects, std::mem::take(&mut has_header))?,
                }
            }
        }
        match list {
            Some(list) => print::data(list.end()?.as_bytes()),
            None if args.watch_only => {}
            None => self.note_if_empty(namespace),
        }
        Ok(revision)
    }

    fn note_if_empty(&self, namespace: &str) {
        if self.is_first && self.args.output.as_ref().is_none_or(Form::is_table) {
            match namespace {
                "" => print::note("No resources found"),
                _ => print::note(format!("No resources found in {namespace} namespace.")),
            }
        }
    }

    fn print(&mut self, kind: &Kind, objects: &[AnyObject], has_header: bool) -> Result<(), CliError> {
        for object in objects {
            if let Some(object) = object.as_typed().filter(|_| self.args.watch) {
                self.derived.add(object);
            }
            match &self.args.output {
                Some(Form::Common(Output::Name)) => {
                    print::line(kind.output_name(object.name()));
                }
                Some(Form::Common(Output::Json)) => print::data(manifest::to_json(object)?.as_bytes()),
                Some(Form::Common(Output::Yaml)) => {
                    print::data(format!("---\n{}", manifest::to_yaml(object)?).as_bytes());
                }
                Some(Form::Template(template)) => {
                    print::data(template.render(&serde_json::to_value(object)?).as_bytes());
                }
                Some(Form::Common(Output::Wide) | Form::Columns(_)) | None => {}
            }
        }
        if self.args.output.as_ref().is_none_or(Form::is_table) {
            let options = TableOptions {
                is_wide: self.args.output == Some(Form::Common(Output::Wide)),
                has_namespace: self.args.all_namespaces,
                has_kind: self.is_mixed,
                has_labels: self.args.show_labels,
                labels: &self.args.label_columns,
            };
            let table = match &self.args.output {
                Some(Form::Columns(columns)) => table_of(columns, objects)?,
                _ => columns::table(kind, objects, options),
            };
            if self.is_mixed && has_header && !self.is_first {
                print::line("");
            }
            let widths = self.widths.entry(self.is_mixed.then(|| kind.qualified_name())).or_default();
            *widths = table.widths(widths);
            print::data(table.render(widths, has_header && !self.args.no_headers).as_bytes());
        }
        self.is_first = false;
        Ok(())
    }
}

fn table_of(columns: &[(String, Path)], objects: &[AnyObject]) -> Result<Table, CliError> {
    let mut table = Table::new(columns.iter().map(|(header, _)| header.as_str()));
    for object in objects {
        let object = serde_json::to_value(object)?;
        let cell = |path: &Path| match path.texts(&object).join(",") {
            text if text.is_empty() => NONE.to_owned(),
            text => text,
        };
        table.row(columns.iter().map(|(_, path)| cell(path)).collect());
    }
    Ok(table)
}
