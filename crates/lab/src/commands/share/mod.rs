//! `experiment share`: packs a kept run into one archive that is safe to send, and from which it can be repeated.

mod charts;
mod redaction;
mod renewal;
mod repetition;
mod scenario_files;
#[cfg(test)]
mod secrecy;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use console::error::CliError;
use console::print;
use report::config_maps::{self, ShowConfig};
use report::output::{self, Document};
use report::{Outcome, PAGE_FILE, RESULT_FILE, secrets};
use scenario::Scenario;
use scenario::archive::index::{INDEX_FILE, README_FILE};
use timeline::Timeline;
use trace::runs;
use verdict::check_run;

use self::redaction::Redaction;
use self::scenario_files::ScenarioFiles;

const CONFIG_DIR: &str = "data/configmaps";

#[derive(Debug, Args)]
pub struct Share {
    /// The run: its name, the name of its scenario, `last`, or its directory [default: the value of --run, or last].
    #[arg(value_name = "RUN")]
    run: Option<PathBuf>,
    /// The archive [default: RUN.tar.gz].
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Keep the values that Secrets have under this key, such as `username`; can be repeated.
    #[arg(long, value_name = "KEY")]
    public: Vec<String>,
    #[command(flatten)]
    config: ShowConfig,
}

/// `past` is the value of `--run`.
pub(crate) fn run(args: &Share, past: Option<&Path>) -> Result<(), CliError> {
    let dir = runs::find(args.run.as_deref().or(past).unwrap_or(Path::new("last")))?;
    let missing = || CliError::refused(format!("{} is not a kept run", dir.display())).hint("holdfast experiment list");
    let mut run = trace::read_run(&dir)?.ok_or_else(missing)?;
    let (scenario, checked) = check_run(&run)?;
    let found = secrets::RunSecrets::gather(&run, &scenario, &args.public);
    if let Some(key) = args.public.iter().find(|key| found.readable.iter().all(|value| value.key != **key)) {
        return Err(CliError::usage(format!("--public {key}: no Secret of this run has such a key")));
    }
    let mut outcome = Outcome::hiding(found, &run, &scenario, &checked, "").with_config(&run, args.config);
    let mut values = std::mem::take(&mut outcome.secret_values);
    values.extend(renewal::parameters_within(&run.source, &values));

    let chart_files = charts::remove_unused(&mut run, &scenario);
    let scenario_files = ScenarioFiles::of(&run, &values)?;
    let redaction = Redaction::new(&values, &run.inputs.directories);
    let name = fs::canonicalize(&dir).ok().and_then(|dir| Some(dir.file_name()?.to_string_lossy().into_owned()));
    let name = name.unwrap_or_else(|| run.source.name());
    let archive = args.output.clone().unwrap_or_else(|| format!("{name}.tar.gz").into());
    let top = if redaction.text(&name) == name { name.as_str() } else { "run" };
    let sent = archive.file_name().filter(|name| name.to_str().is_some_and(|name| redaction.text(name) == name));
    outcome.again = repetition::command(&run, sent.map_or("ARCHIVE.tar.gz".as_ref(), Path::new), &scenario_files);
    let mut files = vec![
        (INDEX_FILE.to_owned(), serde_json::to_string(&repetition::index(&run, &scenario_files, &redaction))?),
        (README_FILE.to_owned(), readme(&run, &outcome, &scenario, &scenario_files, &redaction)),
        (PAGE_FILE.to_owned(), redaction.content(Document::Html(&report::html::page(&outcome)))),
        (RESULT_FILE.to_owned(), redaction.content(Document::Json(&serde_json::to_string(&outcome)?))),
    ];
    for history in &run.facts.histories {
        let lines = history.entries.iter().map(|entry| Ok(format!("{}\n", redaction.entry(entry)?)));
        files.push((redaction.text(&history.file()), lines.collect::<Result<_, CliError>>()?));
    }
    for (index, log) in run.facts.container_logs.iter().enumerate() {
        let path = dir.join(log.file(index));
        let bytes = fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
        files.push(redaction.file(&log.file(index), Document::Text(&String::from_utf8_lossy(&bytes))));
    }
    let maps = config_maps::mounted(&run, &secrets::Secrets::new(values.iter().map(|value| value.bytes.as_slice())));
    for map in &maps {
        let file = |(key, text): (&String, &String)| {
            redaction.file(&format!("{CONFIG_DIR}/{}/{key}", map.name), Document::Text(text))
        };
        files.extend(map.files.iter().map(file));
    }
    if let Some((name, _)) = files.iter().find(|(name, _)| scenario_files.texts.contains_key(name)) {
        return Err(CliError::refused(format!("the scenario has a file {name}, and the archive needs that name")));
    }
    files.extend(scenario_files.texts);

    output::write_archive(&archive, top, &files).with_context(|| format!("writing {}", archive.display()))?;
    scenario_files.warnings.iter().for_each(|warning| print::note(format!("warning: {warning}")));
    chart_files.print();
    repetition::note_obstacles(&run, &archive);
    if !maps.is_empty() {
        let names: Vec<&str> = maps.iter().map(|map| map.name.as_str()).collect();
        print::note(format!("the archive has the ConfigMaps that pods mount, in {CONFIG_DIR}: {}", names.join(", ")));
    }
    print::note(
        "only Secrets, private keys and recognised passwords are removed: look for other confidential data before you send it",
    );
    print::line(archive.display().to_string());
    Ok(())
}

fn readme(
    run: &Timeline,
    outcome: &Outcome,
    scenario: &Scenario,
    files: &ScenarioFiles,
    redaction: &Redaction,
) -> String {
    let mut text = format!(
        "{}
{}

This is the evidence of one run of a fault-injection experiment with Holdfast, which runs Kubernetes manifests on one machine.

{PAGE_FILE}: what was tested, and what happened. Open it in a browser; it needs no network.
{RESULT_FILE}: the same as data.
data/: the log of each container; the ConfigMaps that pods mount; and each operation of the clients, if it had any, in Jepsen's format.
{INDEX_FILE}: the parameters, the seed and the registries of the run.
{}: the scenario. Any other files are those that it names.

{}

In the scenario and its files, including ConfigMaps, the values of Secrets and recognised passwords are replaced with random ones.
In all other files, {} stands for such a value, or for one of a ConfigMap. Volumes are not in this archive.
",
        redaction.text(&outcome.title),
        redaction.text(&outcome.judgement.headline),
        files.scenario,
        repetition::instructions(run, &outcome.again),
        secrets::HIDDEN,
    );
    let needs =
        scenario.needs.iter().map(|(program, package)| format!("it needs {program}, from the package {package}"));
    let cluster = scenario
        .own_cluster
        .is_none()
        .then(|| "it needs a running cluster that has the objects of the report".to_owned());
    for note in needs.chain(cluster).chain(files.warnings.iter().cloned()) {
        text += &format!("\nNote: {}.", redaction.text(&note));
    }
    text.trim_end().to_owned() + "\n"
}
