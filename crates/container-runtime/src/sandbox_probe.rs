//! Finding out at the agent's start which kind of sandbox this machine allows, by making one.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::cgroups::Limits;
use crate::cleanup::kill_everything_under;
use crate::container_dir::StdioOptions;
use crate::errors::with_causes;
use crate::files;
use crate::privileges::Privileges;
use crate::refusal::Refusal;
use crate::runtime::{ContainerRuntime, RunSpec, RuntimeError};
use crate::sandbox::{ENTERING_NAMESPACES, RootKind, Sandbox, SandboxKind, SandboxVolume};

/// How long one attempt may take.
const TIMEOUT: Duration = Duration::from_secs(60);
/// An attempt has failed for its own reasons only if its disk still takes so much.
const SPARE_BYTES: usize = 256 << 10;
const HOSTNAME: &str = "probe";

/// The result of the test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Probed {
    /// The best kind that works.
    pub kind: Option<SandboxKind>,
    /// Why better kinds do not, best first.
    pub refusals: Vec<String>,
}

/// Tries every kind of sandbox, best first, until one works. `dir` is removed afterwards.
///
/// # Errors
/// The cause of an attempt's failure may pass, so it is not known which kind is the best.
pub async fn probe(runtime: &ContainerRuntime, dir: &Path) -> Result<Probed, Refusal> {
    if dir.exists() {
        // An agent was killed during its attempts. Their remains would make the same attempts fail now.
        clear(dir).await;
    }
    let mut refusals = Vec::new();
    for (number, kind) in kinds(rustix::process::geteuid().is_root()).into_iter().enumerate() {
        let refusal = match tokio::time::timeout(TIMEOUT, try_kind(runtime, dir, number, kind)).await {
            Ok(Ok(())) => {
                let _ = files::remove_tree(dir);
                return Ok(Probed { kind: Some(kind), refusals });
            }
            Ok(Err(failure)) => judge(failure, dir),
            Err(_) => Refusal::passing(format!("nothing happened for {} s", TIMEOUT.as_secs())),
        };
        if refusal.is_passing {
            clear(dir).await;
            return Err(refusal);
        }
        let user = if kind.has_user_namespace { ", in a user namespace" } else { "" };
        refusals.push(format!("{}{user}: {refusal}", kind.describe()));
    }
    clear(dir).await;
    Ok(Probed { kind: None, refusals })
}

/// Why an attempt has failed. Each variant has the reason for people.
enum Failure {
    TimedOut(String),
    /// The kernel allows no more namespaces, which it reports as a lack of space.
    NamespaceLimit(String),
    Other(String),
}

impl Failure {
    /// Parses the error of a shim or of a container. It comes from another process, as a text.
    fn of_text(reason: String) -> Self {
        if reason.contains(ENTERING_NAMESPACES) && reason.contains("No space") {
            Self::NamespaceLimit(reason)
        } else {
            Self::Other(reason)
        }
    }
}

impl From<RuntimeError> for Failure {
    fn from(error: RuntimeError) -> Self {
        match error {
            RuntimeError::ShimTimedOut { .. } => Self::TimedOut(with_causes(&error)),
            _ => Self::of_text(with_causes(&error)),
        }
    }
}

fn judge(failure: Failure, dir: &Path) -> Refusal {
    // On a full disk, the processes of the attempt cannot even write down their error.
    if let Err(error) = fs::write(dir.join("spare"), vec![1; SPARE_BYTES]) {
        return Refusal::passing(format!("writing to {}: {error}", dir.display()));
    }
    match failure {
        Failure::TimedOut(reason) => Refusal::passing(reason),
        Failure::NamespaceLimit(reason) => Refusal::lasting(reason),
        Failure::Other(reason) => Refusal::of(reason),
    }
}

async fn clear(dir: &Path) {
    kill_everything_under(dir).await;
    // If something is left, the next attempt there reports it.
    let _ = files::remove_tree(dir);
}

/// The kinds to test. Root may lack its privileges, for example in a container; then the kinds for other users are
/// tested, too.
fn kinds(is_root: bool) -> Vec<SandboxKind> {
    let roots = [RootKind::Overlay, RootKind::OverlayInMemory, RootKind::Bind];
    let kind = |has_user_namespace| move |root| SandboxKind { has_user_namespace, root };
    let as_root = is_root.then(|| roots.map(kind(false))).into_iter().flatten();
    as_root.chain(roots.map(kind(true))).collect()
}

async fn try_kind(runtime: &ContainerRuntime, dir: &Path, number: usize, kind: SandboxKind) -> Result<(), Failure> {
    let volume = dir.join("volume");
    fs::create_dir_all(&volume).map_err(|error| Failure::Other(format!("making {}: {error}", volume.display())))?;
    let target = "/var/lib/holdfast-probe/volume";
    let sandbox = Sandbox {
        files: BTreeMap::from([("/etc/hosts".into(), String::new())]),
        volumes: vec![SandboxVolume { source: volume, target: target.into(), ..SandboxVolume::default() }],
        ..Sandbox::new(kind, HOSTNAME.to_owned())
    };
    let spec = RunSpec {
        argv: vec!["true".to_owned()],
        env: BTreeMap::from([("PATH".to_owned(), "/usr/bin:/bin".to_owned())]),
        cwd: target.into(),
        sandbox: Some(sandbox),
        stdio: StdioOptions::default(),
        privileges: Privileges::default(),
        limits: Limits::default(),
        waits_for_grace: false,
        withheld_env: BTreeMap::new(),
    };
    let handle = runtime.start(&dir.join(number.to_string()), &spec).await?;
    let status = runtime.wait(&handle).await?;
    match status.message {
        // A machine without that little program can have sandboxes all the same.
        Some(message) if !message.starts_with("cannot run") => Err(Failure::of_text(message)),
        None if status.code != 0 => Err(Failure::Other(format!("it ended with exit code {}", status.code))),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_best_comes_first_and_only_root_goes_without_a_user_namespace() {
        let best = |is_root| kinds(is_root)[0];
        assert_eq!(best(true), SandboxKind { has_user_namespace: false, root: RootKind::Overlay });
        assert_eq!(best(false), SandboxKind { has_user_namespace: true, root: RootKind::Overlay });
        assert!(kinds(false).iter().all(|kind| kind.has_user_namespace));
    }
}
