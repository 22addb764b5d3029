//! The columns of jobs and cron jobs.

use super::Cell::{Made, Number, Text, Typed};
use super::{AGE, CONTAINERS, Column, IMAGES, NAME, NONE, Row, SELECTOR, or, text};
use crate::pod::HELD;
use api::time::{format_duration_ms, parse_ms};

pub(super) const JOB: &[Column] = &[
    NAME,
    ("Status", Made(status)),
    ("Completions", Made(completions)),
    ("Duration", Made(|row| since(row, "/status/startTime", parse_ms(&row.text("/status/completionTime")).ok()))),
    AGE,
    CONTAINERS,
    IMAGES,
    SELECTOR,
];

const CRON_CONTAINERS: &str = "/spec/jobTemplate/spec/template/spec/containers";

pub(super) const CRON_JOB: &[Column] = &[
    NAME,
    ("Schedule", Text("/spec/schedule", "")),
    ("Timezone", Text("/spec/timeZone", NONE)),
    ("Suspend", Typed("boolean", |row| if *row.at("/spec/suspend") == true { "True" } else { "False" }.into())),
    ("Active", Number(|row| row.list("/status/active").count() as u64)),
    ("Last Schedule", Made(|row| or(since(row, "/status/lastScheduleTime", None), NONE))),
    AGE,
    ("+Containers", Made(|row| row.joined(CRON_CONTAINERS, |one| text(&one["name"])))),
    ("+Images", Made(|row| row.joined(CRON_CONTAINERS, |one| text(&one["image"])))),
    ("+Selector", Text("/spec/jobTemplate/spec/selector", NONE)),
];

fn status(row: &Row<'_>) -> String {
    let has = |kind: &&str| row.list("/status/conditions").any(|one| one["type"] == *kind && one["status"] == "True");
    if let Some(last) = ["Complete", "Failed", HELD].into_iter().find(has) {
        return last.to_owned();
    }
    let passing = ["Suspended", "FailureTarget", "SuccessCriteriaMet"].into_iter().find(has);
    row.unless_ending(passing.unwrap_or("Running").to_owned())
}

fn completions(row: &Row<'_>) -> String {
    let succeeded = row.number("/status/succeeded");
    match (row.at("/spec/completions").as_u64(), row.number("/spec/parallelism")) {
        (Some(completions), _) => format!("{succeeded}/{completions}"),
        (None, ..=1) => format!("{succeeded}/1"),
        (None, parallelism) => format!("{succeeded}/1 of {parallelism}"),
    }
}

/// The time from a field until another time, or until now. Empty if the field is absent.
fn since(row: &Row<'_>, pointer: &str, until_ms: Option<u64>) -> String {
    let duration = |at_ms| format_duration_ms(until_ms.unwrap_or(row.now_ms).saturating_sub(at_ms));
    parse_ms(&row.text(pointer)).map(duration).unwrap_or_default()
}
