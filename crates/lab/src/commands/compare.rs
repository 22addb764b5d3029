//! `experiment compare`: when other schedulers would have started a second copy of a pod.

use std::path::{Path, PathBuf};

use clap::Args;
use cli::manifests::read_text;
use cli::output::Output;
use cli::past;
use console::duration;
use console::error::CliError;
use console::print::{self, Table};
use report::others::{self, Rule};

/// The lengths of silence that `--silence` shows between its two ends, in seconds.
const LENGTHS: [u64; 7] = [10, 30, 60, 300, 600, 3_600, 86_400];

#[derive(Debug, Args)]
pub struct Compare {
    /// File with more rules: a list of {name, lostAfter, replace, source}; can be repeated.
    #[arg(long, value_name = "FILE")]
    rules: Vec<PathBuf>,
    /// Compare node outages of these lengths instead of the recorded outages, such as 5s..5m.
    #[arg(long, value_name = "FROM..TO", value_parser = parse_lengths, conflicts_with = "output")]
    silence: Option<(u64, u64)>,
    /// Output format.
    #[arg(short, long, value_enum)]
    output: Option<Output>,
}

fn parse_lengths(text: &str) -> Result<(u64, u64), String> {
    let (from, to) = text.split_once("..").unwrap_or((text, text));
    let (from_ms, to_ms) = (duration::parse_ms(from)?, duration::parse_ms(to)?);
    (from_ms <= to_ms).then_some((from_ms, to_ms)).ok_or_else(|| "the range ends before it begins".to_owned())
}

pub(crate) fn run(dir: &Path, args: &Compare) -> Result<(), CliError> {
    let mut rules = others::built_in();
    for file in &args.rules {
        let (name, text) = read_text(file)?;
        rules.extend(others::parse(&text).map_err(|error| CliError::refused(format!("{name}: {error}")))?);
    }
    if let Some((from_ms, to_ms)) = args.silence {
        print_lengths(&rules, from_ms, to_ms);
    } else {
        let comparisons = others::compare(&past::read(dir)?.into_timeline(), &rules);
        match args.output {
            Some(Output::Json) => print::lines(&serde_json::to_string_pretty(&comparisons)?),
            Some(Output::Yaml) => print::lines(&api::manifest::to_yaml(&comparisons)?),
            _ if comparisons.is_empty() => print::note("no node with a pod was silent for longer than its lease"),
            _ => comparisons.iter().for_each(print_comparison),
        }
        if comparisons.is_empty() || matches!(args.output, Some(Output::Json | Output::Yaml)) {
            return Ok(());
        }
    }
    print::section(
        "calculated from the timeouts in:",
        rules.iter().map(|rule| format!("{}: {}", rule.name, rule.source)),
    );
    Ok(())
}

fn print_comparison(comparison: &others::Comparison) {
    print::sentence(&comparison.heading());
    let mut table = Table::new(others::COLUMNS.map(str::to_uppercase));
    comparison.decisions.iter().for_each(|decision| table.row(decision.cells()));
    table.print();
    print::line("");
}

fn print_lengths(rules: &[Rule], from_ms: u64, to_ms: u64) {
    let between = LENGTHS.iter().map(|seconds| seconds * 1_000).filter(|ms| (from_ms..to_ms).contains(ms));
    let mut lengths: Vec<u64> = [from_ms].into_iter().chain(between).chain([to_ms]).collect();
    lengths.dedup();
    print::sentence("for each length of outage during which the pod keeps running: two at once / away");
    let mut table =
        Table::new(["RULE".to_owned()].into_iter().chain(lengths.iter().map(|ms| duration::format_ms(*ms))));
    for rule in [&Rule::own()].into_iter().chain(rules) {
        let cell = |silent_ms: &u64| {
            let decision = rule.decide(0, *silent_ms, *silent_ms);
            format!("{} / {}", duration::format_ms(decision.two_at_once_ms), duration::format_ms(decision.away_ms))
        };
        table.row([rule.name.clone()].into_iter().chain(lengths.iter().map(cell)).collect());
    }
    table.print();
    print::line("");
}
