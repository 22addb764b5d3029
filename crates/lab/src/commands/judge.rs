//! `experiment judge`: checks a kept run or the log of a local cluster with the checkers of this version, or a history from any source.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor};
use std::path::{Path, PathBuf};

use api::manifest::settings;
use clap::Args;
use consistency::{Conclusion, History, Level, Model};
use console::error::CliError;
use console::print;
use domain::id::Revision;
use report::Outcome;
use serde_json::Value;
use trace::logs::{Logs, read_logs};
use verdict::check_run;

/// The largest history in UTF-16, which is converted in memory.
const UTF16_MIB_MAX: u64 = 1_024;

#[derive(Debug, Args)]
pub struct Judge {
    /// Check this client history instead, or standard input for `-`: JSON or EDN, as Jepsen writes them.
    ///
    /// The exit code is 0 if the history is valid, 1 if it is invalid, 2 if it cannot be read, and 3 if it is
    /// undecided.
    #[arg(long, value_name = "FILE", requires = "model")]
    history: Option<PathBuf>,
    /// The model of the client history: `set` for a value set, `register`, or `append` for transactions on lists.
    #[arg(long, requires = "history")]
    model: Option<Model>,
    /// The isolation level to check: `read-committed`, `snapshot-isolation`, `serializable` or `strict-serializable`.
    #[arg(long, requires = "history")]
    level: Option<Level>,
    /// The first value of each register, as JSON, such as `0`. By default a register begins empty.
    #[arg(long, value_name = "VALUE", requires = "history", allow_negative_numbers = true, value_parser = parse_json)]
    initial: Option<Value>,
}

fn parse_json(text: &str) -> Result<Value, &'static str> {
    text.parse().map_err(|_| r#"expected JSON, such as 0 or '"a"'"#)
}

impl Judge {
    /// The history that is to be judged, if there is one.
    pub(crate) fn history(&self) -> Option<(&Path, Model)> {
        self.history.as_deref().zip(self.model)
    }
}

pub(crate) fn run_history(args: &Judge, path: &Path, model: Model) -> Result<(), CliError> {
    let level = match (model, args.level) {
        (Model::Append, Some(level)) => level,
        (Model::Append, None) => {
            let levels = Level::ALL.map(Level::as_str).join(", ");
            return Err(CliError::usage(format!("--model append needs --level, with one of {levels}")));
        }
        (_, Some(_)) => return Err(CliError::usage("--level needs --model append")),
        (_, None) => Level::StrictSerializable,
    };
    if args.initial.is_some() && model != Model::Register {
        return Err(CliError::usage("--initial needs --model register"));
    }
    let unreadable = |reason: &dyn Display| CliError::usage(format!("{}: {reason}", path.display()));
    let input = open_history(path).map_err(|error| unreadable(&error))?;
    let mut history = History::read(model, input).map_err(|error| unreadable(&error))?;
    if let Some(initial) = &args.initial {
        history = history.with_initial(initial).map_err(|error| CliError::usage(format!("--initial: {error}")))?;
    }
    let verdict = consistency::judge(&history, history.first_ns(), level);
    let (mark, outcome) = match verdict.conclusion {
        Conclusion::Right => ('✓', Ok(())),
        Conclusion::Wrong => ('✗', Err(CliError::quiet())),
        Conclusion::Undecided => ('?', Err(CliError::quiet().undecided())),
    };
    print::sentence(&format!("{mark} {}", verdict.sentence));
    verdict.evidence.iter().chain(&verdict.clients).for_each(|line| print::sentence(&format!("    {line}")));
    outcome
}

/// Opens a file, or standard input for `-`, as a stream of UTF-8.
fn open_history(path: &Path) -> io::Result<Box<dyn BufRead>> {
    let mut input: Box<dyn BufRead> = match path.to_str() {
        Some("-") => Box::new(io::stdin().lock()),
        _ => Box::new(BufReader::new(File::open(path)?)),
    };
    // A byte order mark of UTF-16 begins with one of these bytes, which UTF-8 never has.
    if matches!(input.fill_buf()?, [0xfe | 0xff, ..]) {
        return Ok(Box::new(Cursor::new(settings::read_text(input, UTF16_MIB_MAX)?)));
    }
    Ok(input)
}

pub(crate) fn run(dir: &Path) -> Result<(), CliError> {
    let Some(run) = trace::read_run(dir)? else {
        let Logs { servers: logs, warnings } = read_logs(dir, None)?;
        print::warnings(&warnings);
        if logs.is_empty() {
            return Err(CliError::refused(format!(
                "{} is neither a run nor the data directory of a cluster",
                dir.display()
            )));
        }
        let checks = trace::checks::check_logs(&logs, &[], Revision(0))
            .map_err(|violation| CliError::refused(violation.to_string()))?;
        print::sentence(&checks.sentence);
        return Ok(());
    };
    let (scenario, checked) = check_run(&run)?;
    let outcome = Outcome::new(&run, &scenario, &checked, "");
    outcome.print_findings();
    outcome.print_checkers(&checked);
    outcome.judgement.error().map_or(Ok(()), Err)
}
