//! The image catalogue: it finds the command of this host that runs in place of an image. No image is pulled, and no
//! command is started here.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use api::manifest::settings;
use domain::images::{BUILT_IN_PREFIX, THIS_HOST};
use regex_lite::Regex;
use serde::Deserialize;
use thiserror::Error;

use crate::network::ports;
use crate::pods::machine_view::MachineView;

/// The reason of a container whose image is missing, on a node that pulls none.
pub const NOT_FOUND: &str = "ImageNotFound";
/// The entry of a node that says whether programs of its machine run in place of any image.
pub(crate) const HOST_PROGRAMS_FEATURE: &str = "feature/host-programs";
/// The ways to start a container whose image is missing.
pub const WAYS_ON: &str = "get it with `holdfast image pull NAME` or `holdfast image load FILE`, or start the cluster with \
    `holdfast up --pull`, `holdfast up --stand-in` (a dummy runs) or `holdfast up --host-programs` (programs of the machine run)";

/// The default catalogue.
const DEFAULT_CATALOGUE: &str = include_str!("../../../../cluster-config/images.yaml");

/// The workload that runs in place of an unknown program.
const STAND_IN: &str = "stand-in";
/// A placeholder among the arguments of a candidate for those of the container.
const OWN_ARGS: &str = "${ARGS}";
/// A placeholder in a generated file: its line is repeated for each mount path that the candidate matched.
const MOUNTED: &str = "${MOUNTED}";

/// The commands for images.
#[derive(Clone, Debug)]
pub struct Catalogue {
    entries: Vec<Entry>,
    /// Patterns of the images for which a stand-in runs, if no entry has a program for them.
    stand_ins: Vec<String>,
    /// Whether entries and commands count for any image. Otherwise only built-in images run.
    has_host_programs: bool,
}

#[derive(Clone, Debug)]
struct Entry {
    patterns: Vec<String>,
    built_in: Vec<BuiltIn>,
    entrypoints: Vec<String>,
    default_args: Vec<String>,
    working_dir: String,
    candidates: Vec<Candidate>,
}

/// Published images for which an entry runs by default.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct BuiltIn {
    /// Repositories, without `docker.io/` and `library/`.
    names: Vec<String>,
    /// Regular expressions, each for a whole tag.
    tags: Vec<String>,
    /// A regular expression for an ending that each of these tags may have.
    #[serde(default)]
    variants: String,
}

#[derive(Clone, Debug)]
struct Candidate {
    kind: Kind,
    /// The candidate is used only if one of these paths is mounted. If empty, there is no such condition.
    when_mounted: Vec<String>,
    /// The candidate is not used if one of these paths is mounted.
    unless_mounted: Vec<String>,
    args: Vec<String>,
    files: BTreeMap<String, String>,
}

#[derive(Clone, Debug)]
enum Kind {
    Host(String),
    Builtin(String),
    HostCommand,
}

/// A larger catalogue is refused.
const CATALOGUE_MEBIBYTES_MAX: u64 = 16;

const EXAMPLES: &settings::Examples = &[
    ("", "images: [{match: [redis], run: [{host: redis-server}]}]"),
    ("images", "[{match: [redis], run: [{host: redis-server}]}]"),
    ("images.*.match", "[redis]"),
    ("images.*.builtIn", "[{names: [redis], tags: [latest, '7']}]"),
    ("images.*.entrypoints", "[docker-entrypoint.sh]"),
    ("images.*.defaultArgs", "[redis.conf]"),
    ("images.*.workingDir", "/data"),
    ("images.*.run", "[{host: redis-server}]"),
    ("standIn", "['example.com/*']"),
];

/// The error for a catalogue that cannot be used.
#[derive(Debug, Error)]
pub enum CatalogueError {
    #[error("reading the image catalogue {}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("parsing the image catalogue: {reason}")]
    Parse { reason: String },
    #[error("image catalogue: an entry for {pattern:?} needs exactly one of host, builtin, hostCommand per candidate")]
    Candidate { pattern: String },
    #[error("image catalogue: a file name of {pattern:?} is not a plain name: {name:?}")]
    FileName { pattern: String, name: String },
    #[error("image catalogue: the tags of {pattern:?} are no regular expressions: {reason}")]
    Tags { pattern: String, reason: String },
}

/// The error for an image without a command on this host.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ImageNotFound {
    #[error("image {image} is neither loaded nor built in: {WAYS_ON}")]
    Unknown { image: String },
    #[error("image {image} needs {} on this node, in a directory that pods see (holdfast up --show DIR)", needs.join(" or "))]
    ProgramMissing { image: String, needs: Vec<String> },
    #[error(
        "image {image} is not loaded, and the built-in one cannot read the mounted configuration: use `holdfast image load FILE` or `holdfast up --pull`"
    )]
    Configured { image: String },
}

/// The data that the command depends on, besides the image.
#[derive(Clone, Debug)]
pub(crate) struct ImageContext {
    /// The `holdfast` program, which has workloads of its own.
    pub(crate) exe: PathBuf,
    /// A directory of this container, for generated files.
    pub(crate) run_dir: PathBuf,
    /// The pod's root: mount paths are mirrored below it.
    pub(crate) root: PathBuf,
    pub(crate) pod_ip: IpAddr,
    /// Whether the pod has all addresses and ports of its network to itself.
    pub(crate) has_own_network: bool,
    /// The mount paths of the container's volumes.
    pub(crate) mounts: Vec<String>,
    /// The search path for programs of the host, in the form of PATH.
    pub(crate) path: String,
    /// `None` without a sandbox.
    pub(crate) view: Option<Arc<MachineView>>,
}

/// The command that runs for an image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resolved {
    pub argv: Vec<String>,
    /// The working directory, unless the container has one. If empty, it is the pod's root.
    pub working_dir: String,
    /// A description of the command for users, which can follow the word "runs".
    pub description: String,
    /// Paths and contents of files that must be written before the start.
    pub files: Vec<(PathBuf, String)>,
    /// Whether a stand-in runs in place of the container's program. Its arguments are still missing.
    pub is_stand_in: bool,
    /// Why the files that it sees may make it fail; usually empty.
    pub misfit: String,
}

impl Resolved {
    /// A workload of the `holdfast` program.
    pub(crate) fn builtin(name: &str, context: &ImageContext) -> Self {
        let argv = vec![context.exe.display().to_string(), "workload".to_owned(), name.to_owned()];
        Self { argv, description: builtin_name(name), is_stand_in: name == STAND_IN, ..Self::default() }
    }

    /// Writes the files that the command needs.
    pub fn write_files(&self) -> io::Result<()> {
        for (path, content) in &self.files {
            if let Some(parent) = path.parent() {
                fs::create_dir_all(parent)?;
            }
            fs::write(path, content)?;
        }
        Ok(())
    }
}

impl Catalogue {
    /// The catalogue that comes with the program.
    pub fn builtin() -> Self {
        Self::parse(DEFAULT_CATALOGUE).expect("invariant: the catalogue in the program is valid (tested)")
    }

    /// The catalogue in a file.
    pub fn load(path: &Path) -> Result<Self, CatalogueError> {
        let text = fs::File::open(path).and_then(|file| settings::read_text(file, CATALOGUE_MEBIBYTES_MAX));
        Self::parse(&text.map_err(|source| CatalogueError::Read { path: path.to_owned(), source })?)
    }

    /// The catalogue in a text.
    pub fn parse(text: &str) -> Result<Self, CatalogueError> {
        let file: CatalogueFile =
            settings::parse_with_examples(text, EXAMPLES).map_err(|reason| CatalogueError::Parse { reason })?;
        let entries = file.images.into_iter().map(Entry::try_from).collect::<Result<_, _>>()?;
        Ok(Self { entries, stand_ins: file.stand_in, has_host_programs: false })
    }

    /// The same, with a stand-in for every other image.
    pub fn with_stand_in(self) -> Self {
        Self { stand_ins: vec!["*".to_owned()], ..self }
    }

    /// Chooses whether programs of the machine run in place of images that are not built in.
    pub fn with_host_programs(self, has_host_programs: bool) -> Self {
        Self { has_host_programs, ..self }
    }

    pub const fn has_stand_in(&self) -> bool {
        !self.stand_ins.is_empty()
    }

    fn entry(&self, image: &str) -> Option<&Entry> {
        self.entries
            .iter()
            .find(|entry| entry.is_built_in(image) || self.has_host_programs && matches(&entry.patterns, image))
    }

    /// Whether an entry or a stand-in matches an image.
    pub fn knows(&self, image: &str) -> bool {
        self.entry(image).is_some() || matches(&self.stand_ins, image)
    }

    /// Whether anything runs for an image that is not loaded.
    pub fn covers(&self, image: &str, has_command: bool) -> bool {
        self.knows(image) || has_command && self.has_host_programs
    }

    /// Whether a program of this host may run for an image.
    pub fn uses_host(&self, image: &str, has_command: bool) -> bool {
        let is_of_host = |candidate: &Candidate| !matches!(candidate.kind, Kind::Builtin(_));
        match self.entry(image) {
            Some(entry) => has_command || entry.candidates.iter().any(is_of_host),
            None => has_command && self.has_host_programs && !matches(&self.stand_ins, image),
        }
    }

    /// Finds the command for `image` with the container's `command` and `args`, which are empty if they are not set.
    pub(crate) fn resolve(
        &self,
        image: &str,
        command: &[String],
        args: &[String],
        context: &ImageContext,
    ) -> Result<Resolved, ImageNotFound> {
        let own: Vec<String> = command.iter().chain(args).cloned().collect();
        let stand_in = || matches(&self.stand_ins, image).then(|| Resolved::builtin(STAND_IN, context));
        let Some(entry) = self.entry(image) else {
            if let Some(stand_in) = stand_in() {
                return Ok(stand_in);
            }
            if command.is_empty() || !self.has_host_programs {
                return Err(ImageNotFound::Unknown { image: image.to_owned() });
            }
            return Ok(on_host(&own, context));
        };
        let resolved = entry.resolve(&own, !command.is_empty(), context).or_else(stand_in).ok_or_else(|| {
            let image = image.to_owned();
            let needs: Vec<_> = entry.candidates.iter().filter_map(Candidate::needs).collect();
            if needs.is_empty() {
                ImageNotFound::Configured { image }
            } else {
                ImageNotFound::ProgramMissing { image, needs }
            }
        })?;
        // The working directory of an image applies to every command that runs in it.
        Ok(Resolved { working_dir: entry.working_dir.clone(), ..resolved })
    }
}

fn matches(patterns: &[String], image: &str) -> bool {
    patterns.iter().any(|pattern| glob(pattern, image) || glob(pattern, repository(image)))
}

impl BuiltIn {
    fn pattern(&self) -> Result<Regex, regex_lite::Error> {
        Regex::new(&format!("^(?:{})(?:{})?$", self.tags.join("|"), self.variants))
    }

    /// A digest names one exact image, so it matches no tag.
    fn has(&self, image: &str) -> bool {
        let last = image.rsplit('/').next().unwrap_or(image);
        let tag = last.split_once(':').map_or("latest", |(_, tag)| tag);
        !image.contains('@')
            && self.names.iter().any(|name| name == repository(image))
            && self.pattern().is_ok_and(|tags| tags.is_match(tag))
    }
}

impl Entry {
    fn is_built_in(&self, image: &str) -> bool {
        let is_workload =
            image.starts_with(BUILT_IN_PREFIX) && self.patterns.iter().any(|name| name == repository(image));
        is_workload || self.built_in.iter().any(|published| published.has(image))
    }

    /// Finds the command for the words in a container's spec: its `command`, if it has one, and its `args`. `None` if
    /// this host has no program for them.
    fn resolve(&self, own: &[String], has_command: bool, context: &ImageContext) -> Option<Resolved> {
        // The entrypoints of the image stand for its program; the words after them are its arguments.
        let entrypoints = own.iter().take_while(|word| self.entrypoints.contains(word)).count();
        let args = &own[entrypoints..];
        let calls_entrypoint = 0 < entrypoints;
        // The entrypoint of an image also runs other programs, unless `command` replaces it.
        let is_program = |word: &String| context.find_program(word).is_some();
        let names_program = !self.entrypoints.is_empty() && args.first().is_some_and(is_program);
        if names_program || (has_command && !calls_entrypoint) {
            return Some(on_host(args, context));
        }
        let candidate = self.candidates.iter().find(|candidate| candidate.is_usable(args, context))?;
        let is_lost = !candidate.takes_args() && args != self.default_args && (calls_entrypoint || !args.is_empty());
        if is_lost && calls_entrypoint {
            return Some(on_host(own, context));
        }
        let mut resolved = candidate.resolve(args, context);
        if is_lost {
            resolved.description.push_str("; the container's args are not used");
        }
        Some(resolved)
    }
}

impl Candidate {
    fn needs(&self) -> Option<String> {
        match &self.kind {
            Kind::Host(program) => Some(program.clone()),
            Kind::Builtin(_) | Kind::HostCommand => None,
        }
    }

    fn takes_args(&self) -> bool {
        matches!(self.kind, Kind::HostCommand) || self.args.iter().any(|arg| arg == OWN_ARGS)
    }

    fn is_usable(&self, args: &[String], context: &ImageContext) -> bool {
        let is_there = match &self.kind {
            Kind::Host(program) => context.find_program(program).is_some(),
            Kind::Builtin(_) => true,
            Kind::HostCommand => !args.is_empty() || !self.args.is_empty(),
        };
        let is_wanted = self.when_mounted.is_empty() || !mounted(&self.when_mounted, context).is_empty();
        is_there && is_wanted && mounted(&self.unless_mounted, context).is_empty()
    }

    fn resolve(&self, args: &[String], context: &ImageContext) -> Resolved {
        let (program, description) = match &self.kind {
            Kind::Host(program) => {
                let path = context.find_program(program).unwrap_or_else(|| program.into());
                let description = format!("{} of {THIS_HOST}", path.display());
                (vec![path.display().to_string()], description)
            }
            Kind::Builtin(name) => {
                let program = [context.exe.display().to_string(), "workload".to_owned(), name.clone()];
                (program.to_vec(), builtin_name(name))
            }
            Kind::HostCommand if args.is_empty() => return on_host(&self.args, context),
            Kind::HostCommand => return on_host(args, context),
        };
        let filled = self.args.iter().flat_map(|arg| match arg.as_str() {
            OWN_ARGS => args.to_vec(),
            arg => vec![fill(arg, context)],
        });
        let mounted = mounted(&self.when_mounted, context);
        let content = |text: &str| {
            let lines = text.split_inclusive('\n').flat_map(|line| match line.contains(MOUNTED) {
                true => mounted.iter().map(|path| line.replace(MOUNTED, path)).collect(),
                false => vec![line.to_owned()],
            });
            fill(&lines.collect::<String>(), context)
        };
        Resolved {
            argv: program.into_iter().chain(filled).collect(),
            working_dir: String::new(),
            description,
            files: self.files.iter().map(|(name, text)| (context.run_dir.join(name), content(text))).collect(),
            ..Resolved::default()
        }
    }
}

fn on_host(argv: &[String], context: &ImageContext) -> Resolved {
    let unseen = argv.first().filter(|program| context.find_program(program).is_none());
    let unseen = unseen.and_then(|program| programs(program, &context.path).next());
    let misfit =
        unseen.map(|path| format!("pods do not see {}: holdfast up --show DIR adds a directory", path.display()));
    let description = format!("its command on {THIS_HOST}");
    Resolved { argv: argv.to_vec(), description, misfit: misfit.unwrap_or_default(), ..Resolved::default() }
}

/// The mount paths of volumes that match the patterns.
fn mounted<'a>(patterns: &[String], context: &'a ImageContext) -> Vec<&'a str> {
    let paths = context.mounts.iter().map(|path| path.trim_end_matches('/'));
    paths.filter(|path| patterns.iter().any(|pattern| glob(pattern, path))).collect()
}

fn builtin_name(name: &str) -> String {
    match name {
        "httpd" => "the built-in file server".to_owned(),
        other => format!("the built-in {other}"),
    }
}

/// The image reference without its tag, its digest and the default registry.
fn repository(image: &str) -> &str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    // A colon before the last slash belongs to the registry's port.
    let name = match name.rsplit_once(':') {
        Some((before, tag)) if !tag.contains('/') => before,
        Some(_) | None => name,
    };
    let name = name.strip_prefix("docker.io/").unwrap_or(name);
    name.strip_prefix("library/").unwrap_or(name)
}

/// Matches a text with a pattern, in which `*` stands for any characters.
fn glob(pattern: &str, text: &str) -> bool {
    wildmatch::WildMatch::new(pattern).matches(text)
}

fn fill(text: &str, context: &ImageContext) -> String {
    let mut filled = text
        .replace("${LISTEN_IP}", if context.has_own_network { "0.0.0.0" } else { "${POD_IP}" })
        .replace("${RUN_DIR}", &context.run_dir.display().to_string())
        // In a sandbox the root is `/`, and paths follow it directly.
        .replace("${ROOT}", context.root.display().to_string().trim_end_matches('/'))
        .replace("${POD_IP}", &address_text(context.pod_ip));
    const PORT: &str = "${PORT_";
    while let Some(start) = filled.find(PORT) {
        let rest = &filled[start + PORT.len()..];
        let Some((number, _)) = rest.split_once('}') else {
            break;
        };
        let Ok(port) = number.parse() else {
            break;
        };
        let end = start + PORT.len() + number.len() + 1;
        let port = if context.has_own_network { port } else { ports::effective(port) };
        filled.replace_range(start..end, &port.to_string());
    }
    filled
}

/// The form of an address in which a colon and a port can follow.
fn address_text(ip: IpAddr) -> String {
    match ip {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => format!("[{ip}]"),
    }
}

impl ImageContext {
    /// The first program of this name that the container sees.
    fn find_program(&self, program: &str) -> Option<PathBuf> {
        programs(program, &self.path).find(|path| self.view.as_ref().is_none_or(|view| view.shows(path)))
    }
}

/// The programs of the host with this name or path.
fn programs<'a>(program: &'a str, path: &'a str) -> impl Iterator<Item = PathBuf> + 'a {
    let is_program = |path: &PathBuf| path.is_file() && rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok();
    // Server programs are often in directories that are not in the PATH of a user.
    let dirs = path.split(':').filter(|dir| !dir.is_empty()).chain(["/usr/sbin", "/usr/local/sbin", "/sbin"]);
    let dirs = if program.contains('/') { vec![""] } else { dirs.collect() };
    dirs.into_iter().map(move |dir| Path::new(dir).join(program)).filter(is_program)
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct CatalogueFile {
    images: Vec<EntryFile>,
    #[serde(default, rename = "standIn")]
    stand_in: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct EntryFile {
    #[serde(rename = "match")]
    patterns: Vec<String>,
    #[serde(default)]
    built_in: Vec<BuiltIn>,
    #[serde(default)]
    entrypoints: Vec<String>,
    #[serde(default)]
    default_args: Vec<String>,
    #[serde(default)]
    working_dir: String,
    run: Vec<CandidateFile>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct CandidateFile {
    host: Option<String>,
    builtin: Option<String>,
    #[serde(default)]
    host_command: bool,
    #[serde(default)]
    when_mounted: Vec<String>,
    #[serde(default)]
    unless_mounted: Vec<String>,
    #[serde(default)]
    args: Vec<String>,
    #[serde(default)]
    files: BTreeMap<String, String>,
}

impl TryFrom<EntryFile> for Entry {
    type Error = CatalogueError;

    fn try_from(file: EntryFile) -> Result<Self, CatalogueError> {
        let pattern = || file.patterns.join(", ");
        for published in &file.built_in {
            published
                .pattern()
                .map_err(|error| CatalogueError::Tags { pattern: pattern(), reason: error.to_string() })?;
        }
        let mut candidates = Vec::new();
        for run in file.run {
            let kind = match (run.host, run.builtin, run.host_command) {
                (Some(program), None, false) => Kind::Host(program),
                (None, Some(name), false) => Kind::Builtin(name),
                (None, None, true) => Kind::HostCommand,
                _ => return Err(CatalogueError::Candidate { pattern: pattern() }),
            };
            if let Some(name) = run.files.keys().find(|name| name.contains('/') || name.starts_with('.')) {
                return Err(CatalogueError::FileName { pattern: pattern(), name: name.clone() });
            }
            let CandidateFile { when_mounted, unless_mounted, args, files, .. } = run;
            candidates.push(Candidate { kind, when_mounted, unless_mounted, args, files });
        }
        let EntryFile { patterns, built_in, entrypoints, default_args, working_dir, .. } = file;
        Ok(Self { patterns, built_in, entrypoints, default_args, working_dir, candidates })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn context(dir: &Path) -> ImageContext {
        ImageContext {
            exe: "/opt/holdfast".into(),
            run_dir: dir.join("run"),
            root: dir.join("root"),
            has_own_network: false,
            pod_ip: "127.64.0.3".parse().unwrap(),
            mounts: Vec::new(),
            path: dir.display().to_string(),
            view: None,
        }
    }

    fn with_programs() -> Catalogue {
        Catalogue::builtin().with_host_programs(true)
    }

    fn words(words: &[&str]) -> Vec<String> {
        words.iter().map(|&word| word.to_owned()).collect()
    }

    #[test]
    fn references_lose_what_everybody_leaves_out() {
        assert_eq!(repository("docker.io/library/nginx:1.27@sha256:0a"), "nginx");
        assert_eq!(repository("localhost:5000/nginx"), "localhost:5000/nginx");
        assert!(glob("*/nginx-slim*", "registry.k8s.io/nginx-slim:0.24"));
        assert!(glob("ng*", "ng") && !glob("nginx", "nginx-ingress"));
    }

    #[test]
    fn the_first_usable_candidate_runs() {
        let dir = tempfile::tempdir().unwrap();
        let catalogue = Catalogue::parse(
            "images: [{match: [web], run: [{host: our-httpd, args: ['${PORT_8081}', '${ARGS}']}, {builtin: httpd}]}]",
        )
        .unwrap()
        .with_host_programs(true);
        let args = words(&["-v"]);
        let before = catalogue.resolve("web:1", &[], &args, &context(dir.path())).unwrap();
        assert_eq!(before.argv, ["/opt/holdfast", "workload", "httpd"]);
        assert!(before.description.ends_with("args are not used"), "{}", before.description);
        let program = dir.path().join("our-httpd");
        fs::write(&program, "").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        let after = catalogue.resolve("web:1", &[], &args, &context(dir.path())).unwrap();
        assert_eq!(after.argv, [program.to_str().unwrap(), "8081", "-v"]);
    }

    #[test]
    fn nginx_gets_a_config_of_the_pods_own() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("nginx");
        fs::write(&program, "").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        let command = words(&["nginx", "-g", "daemon off;"]);
        let image = "registry.k8s.io/nginx-slim:0.24";
        let resolved = Catalogue::builtin().resolve(image, &command, &[], &context(dir.path())).unwrap();
        assert_eq!(resolved.argv[0], program.to_str().unwrap());
        resolved.write_files().unwrap();
        let config = fs::read_to_string(dir.path().join("run/servers.conf")).unwrap();
        assert!(config.contains(&format!("listen 127.64.0.3:{};", ports::effective(80))));
        assert!(!config.contains("${"), "{config}");
    }

    #[test]
    fn a_config_that_is_mounted_takes_the_place_of_the_pods_own() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("nginx");
        fs::write(&program, "").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        let resolve = |mounted: &str| {
            let context = ImageContext { mounts: vec![mounted.to_owned()], ..context(dir.path()) };
            Catalogue::builtin().resolve("nginx:1.27", &[], &[], &context).unwrap()
        };
        let root = dir.path().join("root");
        let whole = resolve("/etc/nginx/nginx.conf");
        assert_eq!(whole.argv[2], root.join("etc/nginx/nginx.conf").display().to_string());
        assert!(whole.files.is_empty());
        let servers = |mounted: &str| resolve(mounted).files.pop().unwrap().1;
        let included = |what: &str| format!("include {}/etc/nginx/conf.d/{what};\n", root.display());
        assert_eq!(servers("/etc/nginx/conf.d/"), included("*.conf"));
        assert_eq!(servers("/etc/nginx/conf.d/default.conf"), included("default.conf"), "and none of the host's");
        assert!(servers("/usr/share/nginx/html").contains("listen 127.64.0.3"));
    }

    #[test]
    fn the_built_in_httpd_does_not_ignore_a_configuration() {
        let dir = tempfile::tempdir().unwrap();
        let error = |mounted: &str| {
            let context = ImageContext { mounts: vec![mounted.to_owned()], ..context(dir.path()) };
            Catalogue::builtin().resolve("httpd:2.4", &[], &[], &context).err()
        };
        assert_eq!(error("/usr/local/apache2/htdocs"), None);
        assert_eq!(
            error("/usr/local/apache2/conf/httpd.conf"),
            Some(ImageNotFound::Configured { image: "httpd:2.4".to_owned() })
        );
    }

    #[test]
    fn redis_keeps_its_data_where_the_image_does_and_gets_its_args() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("redis-server");
        fs::write(&program, "").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        let command = words(&["redis-server", "/etc/redis.conf", "--appendonly", "yes"]);
        let resolved = with_programs().resolve("redis:7", &command, &[], &context(dir.path())).unwrap();
        assert_eq!(resolved.argv[1..4], command[1..], "a config file is redis' first argument");
        assert_eq!(resolved.working_dir, "/data");
        let resolve = |command: &[&str], args: &[&str]| {
            with_programs().resolve("redis:7", &words(command), &words(args), &context(dir.path())).unwrap()
        };
        let scripted = resolve(&["docker-entrypoint.sh", "redis-server", "--appendonly", "yes"], &[]);
        assert_eq!(scripted.argv[1..3], ["--appendonly", "yes"]);
        let shell = resolve(&["/bin/sh", "-c", "exec redis-server"], &[]);
        assert_eq!((shell.argv.len(), shell.working_dir.as_str()), (3, "/data"), "whatever runs in it");
        assert_eq!(resolve(&[], &["/bin/sh", "-c", "x"]).argv, ["/bin/sh", "-c", "x"], "an entrypoint would run it");
    }

    #[test]
    fn commands_run_on_the_host_and_unknown_images_without_one_do_not_run() {
        let dir = tempfile::tempdir().unwrap();
        let (catalogue, context) = (with_programs(), context(dir.path()));
        let sleep = words(&["sleep", "9"]);
        for image in ["busybox:1.36", "quay.io/acme/tool", "nginx"] {
            assert_eq!(catalogue.resolve(image, &sleep, &[], &context).unwrap().argv, sleep);
        }
        assert_eq!(catalogue.resolve("alpine", &[], &sleep, &context).unwrap().argv, sleep);
        assert_eq!(catalogue.resolve("alpine", &[], &[], &context).unwrap().argv, ["sh"]);
        let unknown = catalogue.resolve("quay.io/acme/tool", &[], &sleep, &context).unwrap_err();
        assert!(unknown.to_string().contains("holdfast image load"));
        let parsed = Catalogue::parse("images: [{match: [x], run: [{host: no-such-program}]}]")
            .unwrap()
            .with_host_programs(true);
        let missing = parsed.resolve("x", &[], &[], &context).unwrap_err();
        assert!(missing.to_string().starts_with("image x needs no-such-program on this node"), "{missing}");
    }

    #[test]
    fn what_follows_an_entrypoint_goes_to_a_program_that_takes_the_containers_args() {
        let dir = tempfile::tempdir().unwrap();
        let text = "images: [{match: [x], entrypoints: [x], run: [{builtin: httpd, args: ['${ARGS}', y]}]}, \
                    {match: [z], entrypoints: [z], defaultArgs: [-a, -b], run: [{builtin: pause}]}, \
                    {match: [w], entrypoints: [w], defaultArgs: [-a], run: [{builtin: pause}]}]";
        let (catalogue, context) = (Catalogue::parse(text).unwrap().with_host_programs(true), context(dir.path()));
        let resolve =
            |image: &str| catalogue.resolve(image, &words(&[image, "-a"]), &words(&["-b"]), &context).unwrap();
        assert_eq!(resolve("x").argv, ["/opt/holdfast", "workload", "httpd", "-a", "-b", "y"]);
        assert_eq!(resolve("z").argv, ["/opt/holdfast", "workload", "pause"]);
        assert_eq!(resolve("w").argv, ["w", "-a", "-b"], "nothing that was asked for is left out");
    }

    #[test]
    fn by_default_only_published_tags_of_built_in_images_run() {
        const BUILT_IN: &str = "nginx nginx:latest nginx:1 nginx:1.16 nginx:1.9.1 nginx:1.14.2 nginx:1.25-alpine nginx:alpine \
            nginx:stable-alpine3.20-slim docker.io/library/nginx:1.27.3-bookworm registry.k8s.io/nginx-slim:0.24 \
            k8s.gcr.io/nginx-slim:0.8 busybox busybox:1 busybox:1.28 busybox:1.36.1-musl httpd:2.4 httpd:2.4.62-alpine pause \
            registry.k8s.io/pause:3.9 holdfast/httpd holdfast/writer:2 holdfast/pause";
        const OTHERS: &str = "nginx:1.161 nginx:1.91 nginx:1.16.99 nginx:broken nginx:no-such-tag nginx:1.16-broken nginx:2 nginx: \
            nginx@sha256:0a nginx:1.16@sha256:0a bitnami/nginx example.com/nginx:1.16 localhost:5000/nginx nginx-slim:9 \
            busybox:2 httpd:3 pause:broken redis:3.2.12 redis alpine python:3 holdfast/redis holdfast/none quay.io/acme/tool";
        let dir = tempfile::tempdir().unwrap();
        let (catalogue, context) = (Catalogue::builtin(), context(dir.path()));
        let stand_ins = catalogue.clone().with_stand_in();
        let sleep = words(&["sleep", "9"]);
        for (images, is_built_in) in [(BUILT_IN, true), (OTHERS, false)] {
            for image in images.split_whitespace() {
                for command in [&sleep[..], &[]] {
                    assert_eq!(catalogue.resolve(image, command, &[], &context).is_ok(), is_built_in, "{image}");
                    assert_eq!(catalogue.covers(image, !command.is_empty()), is_built_in, "{image}");
                    assert_eq!(stand_ins.resolve(image, command, &[], &context).unwrap().is_stand_in, !is_built_in);
                }
                assert_eq!(with_programs().resolve(image, &sleep, &[], &context).unwrap().argv, sleep);
            }
        }
    }

    #[test]
    fn a_program_that_the_sandbox_does_not_show_is_named_and_not_chosen() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("our-httpd");
        fs::write(&program, "").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        let text = "images: [{match: [web], run: [{host: our-httpd}, {builtin: httpd}]}]";
        let catalogue = Catalogue::parse(text).unwrap().with_host_programs(true);
        for is_shown in [false, true] {
            let dirs = vec![fs::canonicalize(dir.path()).unwrap()];
            let view = if is_shown { MachineView::new(dirs, Vec::new()) } else { MachineView::new(Vec::new(), dirs) };
            let context = ImageContext { view: Some(Arc::new(view)), ..context(dir.path()) };
            let chosen = catalogue.resolve("web", &[], &[], &context).unwrap();
            assert_eq!(Path::new(&chosen.argv[0]) == program, is_shown);
            let named = catalogue.resolve("web", &words(&["our-httpd"]), &[], &context).unwrap();
            assert_eq!(named.misfit.contains("--show"), !is_shown);
        }
    }

    #[test]
    fn nothing_is_no_command() {
        let dir = tempfile::tempdir().unwrap();
        let catalogue = Catalogue::parse("images: [{match: [x], run: [{hostCommand: true}, {builtin: pause}]}]")
            .unwrap()
            .with_host_programs(true);
        assert_eq!(catalogue.resolve("x", &[], &[], &context(dir.path())).unwrap().argv[1..], ["workload", "pause"]);
    }

    #[test]
    fn a_candidate_is_one_thing() {
        let text = "images: [{match: [x], run: [{host: a, builtin: b}]}]";
        assert!(matches!(Catalogue::parse(text), Err(CatalogueError::Candidate { .. })));
    }
}
