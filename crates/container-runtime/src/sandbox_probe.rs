//! Finding out at the agent's start which kind of sandbox this machine allows, by making one.
//! Never remembers: kernels, users and configurations change between two starts.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use crate::cgroups::Limits;
use crate::cleanup::kill_everything_under;
use crate::container_dir::StdioOptions;
use crate::errors::with_causes;
use crate::files;
use crate::privileges::Privileges;
use crate::runtime::{ContainerRuntime, RunSpec};
use crate::sandbox::{RootKind, Sandbox, SandboxKind, SandboxVolume};

/// A sandbox that is not there by then is none.
const TIMEOUT: Duration = Duration::from_secs(10);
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
pub async fn probe(runtime: &ContainerRuntime, dir: &Path) -> Probed {
    if dir.exists() {
        // An agent was killed during its attempts. Their remains would make the same attempts fail now.
        clear(dir).await;
    }
    let mut refusals = Vec::new();
    for (number, kind) in kinds(rustix::process::geteuid().is_root()).into_iter().enumerate() {
        let tried = tokio::time::timeout(TIMEOUT, try_kind(runtime, dir, number, kind)).await;
        let refusal = match tried {
            Ok(Ok(())) => {
                let _ = files::remove_tree(dir);
                return Probed { kind: Some(kind), refusals };
            }
            Ok(Err(refusal)) => refusal,
            Err(_) => format!("nothing happened for {} s", TIMEOUT.as_secs()),
        };
        let user = if kind.has_user_namespace { ", in a user namespace" } else { "" };
        refusals.push(format!("{}{user}: {refusal}", kind.describe()));
    }
    clear(dir).await;
    Probed { kind: None, refusals }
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

async fn try_kind(runtime: &ContainerRuntime, dir: &Path, number: usize, kind: SandboxKind) -> Result<(), String> {
    let volume = dir.join("volume");
    std::fs::create_dir_all(&volume).map_err(|error| format!("making {}: {error}", volume.display()))?;
    let target = "/var/lib/holdfast-probe/volume";
    let sandbox = Sandbox {
        layers: Vec::new(),
        stop_signal: None,
        has_own_settings: false,
        processes_of: None,
        kind,
        hostname: HOSTNAME.to_owned(),
        files: BTreeMap::from([("/etc/hosts".into(), String::new())]),
        shared_files: BTreeMap::new(),
        volumes: vec![SandboxVolume {
            source: volume,
            part: "".into(),
            is_file: false,
            target: target.into(),
            is_read_only: false,
        }],
        writable: Vec::new(),
        hidden: Vec::new(),
        is_root_read_only: false,
    };
    let spec = RunSpec {
        argv: vec!["true".to_owned()],
        env: BTreeMap::from([("PATH".to_owned(), "/usr/bin:/bin".to_owned())]),
        cwd: target.into(),
        sandbox: Some(sandbox),
        stdio: StdioOptions::default(),
        privileges: Privileges::default(),
        limits: Limits::default(),
    };
    let handle = runtime.start(&dir.join(number.to_string()), &spec).await.map_err(|error| with_causes(&error))?;
    let status = runtime.wait(&handle).await.map_err(|error| with_causes(&error))?;
    match status.message {
        // A machine without that little program can have sandboxes all the same.
        Some(message) if !message.starts_with("cannot run") => Err(message),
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
