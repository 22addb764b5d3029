//! The charts and manifests of a check, which are installed one after another. The last has the database.

use std::path::Path;

use clap::Parser as _;
use cli::manifests::Manifest;
use console::error::CliError;
use scenario::action::reason;
use scenario::planned::{PlannedStep, Time};
use scenario::when::SETTLES;

use super::flags::{Check, StageLine};
use super::release::Release;

/// How long a stage may take to settle, unless `--timeout` is given.
pub(super) const READY_MS_DEFAULT: u64 = 300_000;

#[derive(Clone, Debug)]
pub(super) struct Stages {
    /// Never empty.
    all: Vec<Release>,
    /// The index of the one that the upgrade replaces.
    upgraded: usize,
}

impl Stages {
    /// The stages of a command line, and those before its upgrade.
    ///
    /// `namespace` is that of the last stage, and `fallback` that of each stage that names none.
    pub(super) fn of(
        args: &Check,
        namespace: Option<&str>,
        fallback: Option<&str>,
    ) -> Result<(Self, Option<Self>), CliError> {
        let (last, earlier) = args.charts.split_last().expect("invariant: clap demands one");
        let mut pairs = Vec::new();
        for (index, text) in earlier.iter().enumerate() {
            let number = index + 1;
            let in_stage =
                |error: CliError| CliError { message: format!("stage {number}: {}", error.message), ..error };
            let line = parse_line(text).map_err(CliError::usage).map_err(in_stage)?;
            let release =
                Release::new(&line.chart, &line.helm, line.namespace.as_deref().or(fallback)).map_err(in_stage)?;
            let release = release.named_by_default(&format!("stage-{number}"));
            pairs.push((release.before_upgrade(line.upgrade_from.as_deref()).map_err(in_stage)?, release));
        }
        let release = Release::new(last, &args.helm, namespace.or(fallback))?;
        pairs.push((release.before_upgrade(args.upgrade_from.as_deref())?, release));
        let upgrades: Vec<usize> = (0..pairs.len()).filter(|index| pairs[*index].0.is_some()).collect();
        if upgrades.len() > 1 {
            return Err(CliError::usage("only one stage can be upgraded in a check"));
        }
        let new: Vec<Release> = pairs.iter().map(|(_, release)| release.clone()).collect();
        let former: Vec<Release> = pairs.into_iter().map(|(former, release)| former.unwrap_or(release)).collect();
        let is_for_operator = !earlier.is_empty() || new.iter().chain(&former).any(Release::extends_api);
        let stages = |all: Vec<Release>| Self {
            upgraded: upgrades.first().copied().unwrap_or(earlier.len()),
            all: all.into_iter().map(|release| release.through_kubernetes_api(is_for_operator)).collect(),
        };
        Ok((stages(new), (!upgrades.is_empty()).then(|| stages(former))))
    }

    fn last(&self) -> &Release {
        self.all.last().expect("invariant: there is a stage")
    }

    /// The same stages, with the database as the check in `dir` had it.
    pub(super) fn as_checked_in(&self, dir: &Path) -> Option<Self> {
        let mut earlier = self.clone();
        *earlier.all.last_mut()? = self.last().as_checked_in(dir)?;
        Some(earlier)
    }

    /// The manifests of the database, unless it is a chart.
    pub(super) fn last_manifests(&self) -> Vec<Manifest> {
        self.last().manifests()
    }

    pub(super) fn name(&self) -> String {
        self.last().name()
    }

    pub(super) fn references(&self) -> String {
        self.all.iter().map(|release| release.reference.as_str()).collect::<Vec<_>>().join(", then ")
    }

    /// A line for each part of its manifests that Holdfast takes, and Kubernetes would refuse.
    pub(super) fn objections(&self) -> impl Iterator<Item = String> {
        self.all.iter().flat_map(|release| release.read().objections)
    }

    pub(super) fn manifests(&self) -> impl Iterator<Item = Manifest> {
        self.all.iter().flat_map(Release::manifests)
    }

    /// Whether the database's chart gets the same values before and after the upgrade.
    pub(super) fn keeps_values(&self) -> bool {
        self.last().keeps_values()
    }

    pub(super) fn check_room_for(&self, results: &Path) -> Result<(), CliError> {
        self.all.iter().try_for_each(|release| release.check_room_for(results))
    }

    /// The entry of `apply` in a scenario in `dir`, unless steps install all.
    pub(super) fn applied(&self, dir: &Path) -> Option<String> {
        self.last().applied(dir)
    }

    pub(super) fn installation(&self, dir: &Path, timeout_ms: Option<u64>) -> Vec<PlannedStep> {
        let steps = self.all.iter().filter_map(|release| release.installation(dir, timeout_ms));
        steps.enumerate().map(|(index, step)| if index == 0 { step } else { once_settled(step, timeout_ms) }).collect()
    }

    pub(super) fn upgrade(&self, dir: &Path, timeout_ms: Option<u64>) -> PlannedStep {
        self.all[self.upgraded].upgrade(dir, timeout_ms)
    }
}

/// Lets a step of `setup` wait for all that is installed.
pub(super) fn once_settled(mut step: PlannedStep, timeout_ms: Option<u64>) -> PlannedStep {
    step.when = Some(SETTLES.to_owned().into());
    step.within = Some(Time::from_ms(timeout_ms.unwrap_or(READY_MS_DEFAULT)));
    step
}

/// A path stays whole, even if it has spaces.
fn parse_line(text: &str) -> Result<StageLine, String> {
    let words = if Path::new(text).exists() { Some(vec![text.to_owned()]) } else { shlex::split(text) };
    StageLine::try_parse_from(words.ok_or("a quote or a backslash is left open")?).map_err(|error| reason(&error))
}

#[cfg(test)]
mod tests {
    use scenario::planned::PlannedAction;

    use super::*;

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        check: Check,
    }

    /// The commands before the upgrade, and that of the upgrade. `@` stands for a directory with the manifests `a`, `b` and `old`.
    fn commands(words: &[&str]) -> Result<Vec<String>, CliError> {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a", "b", "old"] {
            std::fs::write(dir.path().join(name), "").unwrap();
        }
        let prefix = format!("{}/", dir.path().display());
        let Line { check } = Line::parse_from(["check"].iter().chain(words).map(|word| word.replace('@', &prefix)));
        let (new, former) = Stages::of(&check, Some("shop"), None)?;
        let mut steps = former.as_ref().unwrap_or(&new).installation(dir.path(), None);
        steps.extend(former.map(|_| new.upgrade(dir.path(), None)));
        let text = |step: PlannedStep| {
            let PlannedAction::Other(words) = step.action else { panic!("{step:?}") };
            let text = words.join(" ").replace(&prefix, "").replace(" --kubernetes-api --timeout 300s", "+");
            step.when.map(|_| "then ").unwrap_or_default().to_owned() + &text
        };
        Ok(steps.into_iter().map(text).collect())
    }

    #[test]
    fn each_stage_has_its_own_flags_and_any_can_be_upgraded() {
        for (words, expected) in [
            (&["@b"][..], &["apply -f b -n shop"][..]),
            (&["@a", "@b"], &["apply -f a+", "then apply -f b -n shop+"]),
            (
                &["@a -n system --upgrade-from @old", "@b"],
                &["apply -f old -n system+", "then apply -f b -n shop+", "apply -f a -n system+"],
            ),
            (
                &["@a", "@b", "--upgrade-from", "@old"],
                &["apply -f a+", "then apply -f old -n shop+", "apply -f b -n shop+"],
            ),
        ] {
            assert_eq!(commands(words).unwrap(), expected);
        }
    }

    #[test]
    fn a_mistake_in_a_stage_names_it() {
        for (words, reason) in [
            (&["@a --nodes 1", "@b"][..], "stage 1: unexpected argument '--nodes'"),
            (&["@a", "@a --set a=b", "@b"], "stage 2: the options of Helm need a chart"),
            (&["@a 'b", "@b"], "stage 1: a quote"),
            (&["@a --upgrade-from @old", "@b", "--upgrade-from", "@old"], "only one stage"),
        ] {
            let error = commands(words).unwrap_err();
            assert!(error.message.contains(reason), "{error}");
        }
    }
}
