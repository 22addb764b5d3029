//! The chart or the manifests of one stage of a check, and the steps that install and upgrade them.

use std::path::{Component, Path, PathBuf};

use cli::commands::up::helm::advice_to_ignore;
use cli::manifests::{Manifest, Manifests, Sources};
use console::error::CliError;
use scenario::planned::{PlannedAction, PlannedStep};
use scenario::{without_dots, writing};

use super::flags::HelmFlags;
use super::stages::READY_MS_DEFAULT;
use crate::local::needs::is_installed;

const RELEASE_DEFAULT: &str = "db";
const CHART_FILE: &str = "Chart.yaml";
const PACKAGE_ENDING: &str = ".tgz";

#[derive(Clone, Debug)]
pub(super) struct Release {
    /// As the user has typed it.
    pub(super) reference: String,
    form: Form,
    helm: HelmFlags,
    namespace: Option<String>,
    /// Whether webhooks must see its manifests.
    uses_kubernetes_api: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    LocalChart,
    /// In a repository or a registry, or at a URL.
    PublishedChart,
    Manifests,
    Kustomization,
}

impl Form {
    const fn is_chart(self) -> bool {
        matches!(self, Self::LocalChart | Self::PublishedChart)
    }
}

impl Release {
    pub(super) fn new(reference: &str, helm: &HelmFlags, namespace: Option<&str>) -> Result<Self, CliError> {
        let release = Self::find(reference, helm, namespace)?;
        if release.form.is_chart() && !is_installed("helm") {
            return Err(CliError::usage("helm is not in PATH, and a chart needs it"));
        }
        Ok(release)
    }

    fn find(reference: &str, helm: &HelmFlags, namespace: Option<&str>) -> Result<Self, CliError> {
        let path = Path::new(reference);
        let has_file = |names: &[&str]| names.iter().any(|name| path.join(name).is_file());
        let is_path =
            reference.starts_with(['.', '/']) || [".yaml", ".yml", "/"].iter().any(|end| reference.ends_with(end));
        let form = match path.exists() {
            false if is_path && !reference.contains("://") => {
                return Err(CliError::usage(format!("{reference}: there is no such chart, file or directory")));
            }
            false => Form::PublishedChart,
            true if has_file(&[CHART_FILE]) || reference.ends_with(PACKAGE_ENDING) => Form::LocalChart,
            true if has_file(&cli::kustomize::FILE_NAMES) => Form::Kustomization,
            true => Form::Manifests,
        };
        if !form.is_chart() && *helm != HelmFlags::default() {
            return Err(CliError::usage(format!(
                "the options of Helm need a chart, and {reference} has no {CHART_FILE}"
            )));
        }
        for (flag, files) in [("--values", &helm.values), ("--upgrade-from-values", &helm.upgrade_from_values)] {
            if let Some(missing) = files.iter().find(|file| !file.contains("://") && !Path::new(file).is_file()) {
                return Err(CliError::usage(format!(
                    "{flag} {missing}: expected a file, which each installation reads again"
                )));
            }
        }
        Ok(Self {
            reference: reference.to_owned(),
            form,
            helm: helm.clone(),
            namespace: namespace.map(str::to_owned),
            uses_kubernetes_api: false,
        })
    }

    /// Names the release of a chart, unless `--release` has.
    pub(super) fn named_by_default(mut self, name: &str) -> Self {
        if self.form.is_chart() {
            self.helm.release.get_or_insert_with(|| name.to_owned());
        }
        self
    }

    pub(super) fn through_kubernetes_api(self, uses_kubernetes_api: bool) -> Self {
        Self { uses_kubernetes_api, ..self }
    }

    /// Whether it has manifests of custom kinds or of webhooks.
    pub(super) fn extends_api(&self) -> bool {
        self.manifests().iter().any(|given| given.is_of_webhooks() || given.kind() == "CustomResourceDefinition")
    }

    pub(super) fn manifests(&self) -> Vec<Manifest> {
        self.read().objects
    }

    /// A chart has none. Its installation reports the manifests that cannot be read.
    pub(super) fn read(&self) -> Manifests {
        let sources = match self.form {
            Form::LocalChart | Form::PublishedChart => return Manifests::default(),
            Form::Manifests => Sources { files: vec![self.reference.clone().into()], ..Sources::default() },
            Form::Kustomization => Sources { kustomize: Some(self.reference.clone().into()), ..Sources::default() },
        };
        sources.read(None).unwrap_or_default()
    }

    /// Whether the release before the upgrade has values of its own.
    fn has_former_values(&self) -> bool {
        !self.helm.upgrade_from_values.is_empty() || !self.helm.upgrade_from_set.is_empty()
    }

    /// Whether it is a chart that gets the same values before and after the upgrade.
    pub(super) fn keeps_values(&self) -> bool {
        self.form.is_chart() && !self.has_former_values()
    }

    /// The release before the upgrade, if there is one. `given` is the value of `--upgrade-from`.
    pub(super) fn before_upgrade(&self, given: Option<&str>) -> Result<Option<Self>, CliError> {
        let mut former = match given {
            Some(given) => self.former(given)?,
            None if self.has_former_values() => self.clone(),
            None => return Ok(None),
        };
        let HelmFlags {
            values,
            set,
            set_string,
            set_json,
            set_literal,
            set_file,
            upgrade_from_values,
            upgrade_from_set,
            ..
        } = &mut former.helm;
        if !upgrade_from_values.is_empty() {
            values.clone_from(upgrade_from_values);
            set.clear();
        }
        // In Helm, some of these win over a later --set.
        let is_replaced =
            |setting: &String| upgrade_from_set.iter().any(|own| own.split('=').next() == setting.split('=').next());
        for settings in [set_string, set_json, set_literal, set_file] {
            settings.retain(|setting| upgrade_from_values.is_empty() && !is_replaced(setting));
        }
        set.extend(upgrade_from_set.iter().cloned());
        Ok(Some(former))
    }

    /// The same release with the values or the manifests of the check in `dir`, if that has kept them.
    pub(super) fn as_checked_in(&self, dir: &Path) -> Option<Self> {
        let file = super::adoption::earlier_file(dir, self.form.is_chart())?.to_str()?.to_owned();
        if !self.form.is_chart() {
            return Some(Self { reference: file, form: Form::Manifests, ..self.clone() });
        }
        let mut helm = HelmFlags { values: vec![file], ..self.helm.clone() };
        for settings in
            [&mut helm.set, &mut helm.set_string, &mut helm.set_json, &mut helm.set_literal, &mut helm.set_file]
        {
            settings.clear();
        }
        Some(Self { helm, ..self.clone() })
    }

    /// The release of `--upgrade-from`, with the same values.
    fn former(&self, given: &str) -> Result<Self, CliError> {
        let HelmFlags { upgrade_from_version: own_version, upgrade_from_repo: own_repo, .. } = &self.helm;
        let is_version =
            given.trim_start_matches('v').starts_with(|first: char| first.is_ascii_digit()) && !given.contains('/');
        let published = |reference: &str, chart_version, repo| Self {
            reference: reference.to_owned(),
            form: Form::PublishedChart,
            helm: HelmFlags { chart_version, repo, ..self.helm.clone() },
            ..self.clone()
        };
        let repo = own_repo.clone().or_else(|| self.helm.repo.clone());
        if is_version && self.form.is_chart() && !Path::new(given).exists() {
            if self.form == Form::LocalChart {
                return Err(CliError::usage(
                    "--upgrade-from: a local chart has only one version; name the previous chart",
                )
                .hint("--upgrade-from NAME --upgrade-from-repo URL --upgrade-from-version VERSION"));
            }
            if own_version.is_some() {
                return Err(CliError::usage("--upgrade-from-version: --upgrade-from already names a version"));
            }
            return Ok(published(without_tag(&self.reference), Some(given.to_owned()), repo));
        }
        // A local chart has no use for --version and --repo, so they mean the previous one.
        let is_local = self.form == Form::LocalChart;
        let version = own_version.clone().or_else(|| self.helm.chart_version.clone().filter(|_| is_local));
        let is_name = !given.contains('/') && !given.starts_with('.') && !given.ends_with(PACKAGE_ENDING);
        // The directory of a local chart often has the name of the published one.
        let is_of_repo = own_repo.is_some() || is_local || !Path::new(given).exists();
        if self.form.is_chart() && is_name && is_of_repo && repo.is_some() {
            return Ok(published(given, version, repo));
        }
        if own_repo.is_some() {
            return Err(CliError::usage(format!(
                "--upgrade-from-repo: expected the name of a chart in --upgrade-from, not {given}"
            )));
        }
        let mut former = Self::find(given, &self.helm, self.namespace.as_deref())?;
        if former.form.is_chart() != self.form.is_chart() {
            return Err(CliError::usage("--upgrade-from: expected two charts, or two sets of manifests"));
        }
        let has_versions = former.form == Form::PublishedChart && !is_one_version(given);
        if own_version.is_some() && !has_versions {
            return Err(CliError::usage(format!("--upgrade-from-version: {given} has only one version")));
        }
        former.helm.chart_version = version.filter(|_| has_versions);
        former.helm.repo = None;
        Ok(former)
    }

    /// The last part of its reference, in characters that any file may have.
    pub(super) fn name(&self) -> String {
        // The query of a URL may have a token.
        let path = Path::new(without_tag(self.reference.split('?').next().unwrap_or_default()));
        let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let name = if path.is_file() { path.file_stem() } else { path.file_name() };
        let name = name.map_or("chart".into(), |name| name.to_string_lossy());
        name.replace(|one: char| !one.is_ascii_alphanumeric() && !"-_.".contains(one), "-")
    }

    /// Helm reads every file below a chart, and stores them all in the release.
    pub(super) fn check_room_for(&self, results: &Path) -> Result<(), CliError> {
        let chart = Path::new(&self.reference);
        if !chart.join(CHART_FILE).is_file() {
            return Ok(());
        }
        match advice_to_ignore(&real_path(chart), &real_path(results)) {
            Some(advice) => {
                Err(CliError::usage(format!("Helm would treat the results as part of the chart: {advice}"))
                    .hint("or name a directory outside of the chart with --out"))
            }
            None => Ok(()),
        }
    }

    /// The entry of `apply` in a scenario in `dir`, unless a step installs it. That field takes no namespace.
    pub(super) fn applied(&self, dir: &Path) -> Option<String> {
        (self.form == Form::Manifests && self.namespace.is_none() && !self.uses_kubernetes_api)
            .then(|| seen_from(dir, &self.reference))
    }

    pub(super) fn installation(&self, dir: &Path, timeout_ms: Option<u64>) -> Option<PlannedStep> {
        self.applied(dir).is_none().then(|| self.step("install", dir, timeout_ms))
    }

    pub(super) fn upgrade(&self, dir: &Path, timeout_ms: Option<u64>) -> PlannedStep {
        self.step("upgrade", dir, timeout_ms)
    }

    fn step(&self, verb: &str, dir: &Path, timeout_ms: Option<u64>) -> PlannedStep {
        let timeout = writing::time(timeout_ms.unwrap_or(READY_MS_DEFAULT));
        // Unlike Helm, the steps of Holdfast run in the present directory.
        let apply = |flag: &str| {
            let namespace = self.namespace.iter().flat_map(|name| ["-n", name]);
            let way =
                self.uses_kubernetes_api.then_some(["--kubernetes-api", "--timeout", &timeout]).into_iter().flatten();
            ["apply", flag, &self.reference].into_iter().chain(namespace).chain(way).map(str::to_owned).collect()
        };
        PlannedStep::new(PlannedAction::Other(match self.form {
            Form::LocalChart | Form::PublishedChart => self.helm_words(verb, dir, timeout_ms),
            Form::Manifests => apply("-f"),
            Form::Kustomization => apply("-k"),
        }))
    }

    fn helm_words(&self, verb: &str, dir: &Path, timeout_ms: Option<u64>) -> Vec<String> {
        let helm = &self.helm;
        let release = helm.release.as_deref().unwrap_or(RELEASE_DEFAULT);
        let (chart, version, repo) = match self.form {
            Form::PublishedChart => (self.reference.clone(), helm.chart_version.clone(), helm.repo.clone()),
            _ => (seen_from(dir, &self.reference), None, None),
        };
        let mut words = ["helm", verb, release, &chart].map(str::to_owned).to_vec();
        let keyed_file = |text: &String| match text.split_once('=') {
            Some((key, file)) => format!("{key}={}", seen_from(dir, file)),
            None => text.clone(),
        };
        for (flag, values) in [
            ("--namespace", Vec::from_iter(self.namespace.clone())),
            ("--version", Vec::from_iter(version)),
            ("--repo", Vec::from_iter(repo)),
            ("--timeout", Vec::from_iter(timeout_ms.map(writing::time))),
            ("--values", helm.values.iter().map(|file| seen_from(dir, file)).collect()),
            ("--set", helm.set.clone()),
            ("--set-string", helm.set_string.clone()),
            ("--set-json", helm.set_json.clone()),
            ("--set-literal", helm.set_literal.clone()),
            ("--set-file", helm.set_file.iter().map(keyed_file).collect()),
        ] {
            words.extend(values.into_iter().flat_map(|value| [flag.to_owned(), value]));
        }
        let switches = [
            ("--create-namespace", self.namespace.is_some() && verb == "install"),
            // An upgrade without values would keep the old ones.
            ("--reset-values", self.has_former_values() && verb == "upgrade"),
            ("--plain-http", helm.plain_http),
            ("--dependency-update", helm.dependency_update),
        ];
        words.extend(switches.into_iter().filter(|(_, is_on)| *is_on).map(|(flag, _)| flag.to_owned()));
        words.extend(helm.others.iter().cloned());
        words
    }
}

/// Whether a reference is the URL of a package, or has a tag or a digest.
fn is_one_version(reference: &str) -> bool {
    reference.starts_with("http://") || reference.starts_with("https://") || without_tag(reference) != reference
}

/// A reference of a registry without its tag and its digest.
fn without_tag(reference: &str) -> &str {
    let name_start = reference.rfind('/').unwrap_or(0);
    let tag_start = reference[name_start..].find([':', '@']).filter(|_| reference.starts_with("oci://"));
    tag_start.map_or(reference, |start| &reference[..name_start + start])
}

/// The absolute path without links, as far as it exists.
fn real_path(path: &Path) -> PathBuf {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let real = absolute
        .ancestors()
        .find_map(|above| Some(above.canonicalize().ok()?.join(absolute.strip_prefix(above).ok()?)));
    without_dots(&real.unwrap_or(absolute))
}

/// The path by which a scenario in `dir` names a file. Other references, and absolute paths, stay as they are.
pub(super) fn seen_from(dir: &Path, reference: &str) -> String {
    let path = Path::new(reference);
    if path.is_absolute() || !path.exists() {
        return reference.to_owned();
    }
    let [from, to] = [dir, path].map(real_path);
    let common = from.components().zip(to.components()).take_while(|(one, other)| one == other).count();
    let upwards = from.components().skip(common).map(|_| Component::ParentDir);
    let way: PathBuf = upwards.chain(to.components().skip(common)).collect();
    // Without the dot, a file could be taken for a chart of a repository, or for a built-in recipe.
    if way.starts_with("..") { way.display().to_string() } else { format!("./{}", way.display()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_gives_a_name_for_files() {
        for (reference, expected) in [
            ("oci://localhost:5000/charts/redis:1.4.0", "redis"),
            ("oci://localhost:5000/redis@sha256:ab", "redis"),
            ("repo/my chart", "my-chart"),
            ("https://localhost/redis.tgz?token=sesame", "redis.tgz"),
            ("src/", "src"),
            ("Cargo.toml", "Cargo"),
        ] {
            let release = Release {
                reference: reference.into(),
                form: Form::PublishedChart,
                helm: HelmFlags::default(),
                namespace: None,
                uses_kubernetes_api: false,
            };
            assert_eq!(release.name(), expected);
        }
    }

    #[test]
    fn a_scenario_elsewhere_finds_the_files_of_the_command_line() {
        for (dir, reference, expected) in [
            ("runs/check-1", "Cargo.toml", "../../Cargo.toml"),
            (".", "src/", "./src"),
            ("src", "src/../Cargo.toml", "../Cargo.toml"),
            ("src", "repo/chart", "repo/chart"),
            ("src", "/etc", "/etc"),
        ] {
            assert_eq!(seen_from(Path::new(dir), reference), expected);
        }
    }

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        check: crate::check::Check,
    }

    /// The words after the name of the release in the installation and in the upgrade. `LOCAL` stands for a local chart.
    fn helm_arguments(line: &str) -> Result<String, CliError> {
        let chart = tempfile::tempdir().unwrap();
        std::fs::write(chart.path().join(CHART_FILE), "").unwrap();
        let local = chart.path().to_str().unwrap();
        let Line { check } = clap::Parser::parse_from(format!("check {line}").replace("LOCAL", local).split(' '));
        let new = Release::find(&check.charts[0], &check.helm, None)?;
        let old = new.before_upgrade(check.upgrade_from.as_deref())?.unwrap();
        let words = |release: &Release, verb| release.helm_words(verb, Path::new("."), check.timeout_ms)[3..].join(" ");
        Ok(format!("{} -> {}", words(&old, "install"), words(&new, "upgrade")).replace(local, "LOCAL"))
    }

    #[test]
    fn each_chart_of_an_upgrade_gets_its_own_repository_and_version() {
        for (line, expected) in [
            ("LOCAL --upgrade-from db --repo R --version 1", "db --version 1 --repo R -> LOCAL"),
            ("LOCAL --upgrade-from src --repo R", "src --repo R -> LOCAL"),
            (
                "LOCAL --upgrade-from db --upgrade-from-repo R --upgrade-from-version 1",
                "db --version 1 --repo R -> LOCAL",
            ),
            ("LOCAL --upgrade-from r/db --version 1", "r/db --version 1 -> LOCAL"),
            ("LOCAL --upgrade-from oci://r/db:1 --version 2", "oci://r/db:1 -> LOCAL"),
            ("db --repo R --version 2 --upgrade-from 1", "db --version 1 --repo R -> db --version 2 --repo R"),
            ("db --repo R --version 2 --upgrade-from old", "old --repo R -> db --version 2 --repo R"),
            ("db --repo R --upgrade-from 1 --upgrade-from-repo O", "db --version 1 --repo O -> db --repo R"),
            ("db --repo R --version 2 --upgrade-from LOCAL", "LOCAL -> db --version 2 --repo R"),
            ("db --repo R --upgrade-from oci://r/db --upgrade-from-version 1", "oci://r/db --version 1 -> db --repo R"),
            ("oci://r/db:2 --upgrade-from 1", "oci://r/db --version 1 -> oci://r/db:2"),
        ] {
            assert_eq!(helm_arguments(line).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn the_release_before_an_upgrade_can_have_values_of_its_own() {
        for (line, expected) in [
            ("db --upgrade-from-set a=1", "db --set a=1 -> db --reset-values"),
            (
                "db --set b=2 --set-string a=2 --upgrade-from-set a=1",
                "db --set b=2 --set a=1 -> db --set b=2 --set-string a=2 --reset-values",
            ),
            (
                "db --upgrade-from old --set b=2 --set-json c=3 --upgrade-from-values Cargo.toml",
                "old --values ./Cargo.toml -> db --set b=2 --set-json c=3 --reset-values",
            ),
        ] {
            assert_eq!(helm_arguments(line).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn a_flag_that_the_previous_chart_cannot_use_is_refused() {
        for (line, reason) in [
            ("LOCAL --upgrade-from 1", "a local chart has only one version"),
            ("db --upgrade-from 1 --upgrade-from-version 1", "already names a version"),
            ("db --upgrade-from LOCAL --upgrade-from-version 1", "has only one version"),
            ("db --upgrade-from https://r/db-1.tgz --upgrade-from-version 1", "has only one version"),
            ("db --upgrade-from oci://r/db --upgrade-from-repo R", "expected the name of a chart"),
        ] {
            let error = helm_arguments(line).unwrap_err();
            assert!(error.message.contains(reason), "{line}: {error}");
        }
    }

    #[test]
    fn helm_gets_the_timeout_before_the_arguments_of_the_user() {
        assert_eq!(
            helm_arguments("db --upgrade-from old --timeout 10m -- --timeout=1h").unwrap(),
            "old --timeout 600s --timeout=1h -> db --timeout 600s --timeout=1h"
        );
    }
}
