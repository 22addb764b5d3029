//! Steps that run `kubectl` or `helm` on the cluster of the scenario.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Output, Stdio};

use anyhow::Context as _;
use console::print;
use scenario::confinement::{Confinement, reads_chart};
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;

use super::helm_values;
use super::process_group::ProcessGroup;

/// The variables that Helm keeps in a confined run, in upper or lower case. kubectl could put them into a ConfigMap.
const FOR_DOWNLOADS: [&str; 5] = ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR"];

/// Runs a command line in `dir`, and returns its exit code.
pub(crate) async fn run(
    words: &[String],
    dir: &Path,
    kubeconfig: &Path,
    confinement: Option<&Confinement>,
) -> anyhow::Result<u8> {
    let mut command = match confinement {
        Some(confinement) => confined(&words[0], &confinement.home)?,
        None => Command::new(&words[0]),
    };
    let _values = add_arguments(&mut command, &words[0], &words[1..])?;
    // The schema of a chart can refer to any file or URL.
    if confinement.is_some() && reads_chart(words) {
        command.arg("--skip-schema-validation");
    }
    command.current_dir(dir);
    set_kubeconfig(&mut command, kubeconfig)?;
    run_to_end(&mut command, &words[0]).await
}

/// Runs Helm in `dir` with the user's own kubeconfig, and returns its output.
pub(super) async fn helm_output(arguments: &[String], dir: &Path) -> anyhow::Result<Output> {
    let mut command = Command::new("helm");
    let _values = add_arguments(&mut command, "helm", arguments)?;
    remove_cluster_variables(&mut command);
    command.current_dir(dir).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let group = ProcessGroup::new().context("starting /bin/sh")?;
    Ok(group.spawn(&mut command).context("starting helm")?.wait_with_output().await?)
}

/// Helm gets its values in files. Their directory is returned, and must outlive the command.
fn add_arguments(command: &mut Command, tool: &str, arguments: &[String]) -> anyhow::Result<Option<TempDir>> {
    if tool != "helm" {
        command.args(arguments);
        return Ok(None);
    }
    let dir = tempfile::Builder::new().prefix("holdfast-values-").permissions(Permissions::from_mode(0o700)).tempdir();
    let dir = dir.context("creating a directory for Helm's values")?;
    command.args(helm_values::without_texts(arguments, dir.path())?);
    Ok(Some(dir))
}

/// Runs a program in a process group of its own, prints its output, and returns its exit code.
pub(super) async fn run_to_end(command: &mut Command, name: &str) -> anyhow::Result<u8> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let group = ProcessGroup::new().context("starting /bin/sh")?;
    let mut child = group.spawn(command).with_context(|| format!("starting {name}"))?;
    let (output, errors) = (pass_on(child.stdout.take(), print::data), pass_on(child.stderr.take(), print::error_data));
    let (status, (), ()) = tokio::try_join!(child.wait(), output, errors)?;
    status.code().and_then(|code| u8::try_from(code).ok()).with_context(|| format!("the command ended with {status}"))
}

/// A tool that finds no settings, logins, plugins or credential helpers of the user.
fn confined(tool: &str, home: &Path) -> anyhow::Result<Command> {
    let program = super::needs::find_in_path(tool).with_context(|| format!("{tool} is not in PATH"))?;
    let mut command = Command::new(std::path::absolute(program)?);
    command.env_clear().env("HOME", home).env("TMPDIR", home).env("PATH", "/dev/null");
    if tool == "helm" {
        command.envs(
            std::env::vars_os().filter(|(name, _)| FOR_DOWNLOADS.iter().any(|kept| name.eq_ignore_ascii_case(kept))),
        );
    }
    Ok(command)
}

pub(super) fn set_kubeconfig(command: &mut Command, kubeconfig: &Path) -> std::io::Result<()> {
    command.env("KUBECONFIG", std::path::absolute(kubeconfig)?);
    remove_cluster_variables(command);
    Ok(())
}

/// Removes the variables that would lead Helm to another cluster.
fn remove_cluster_variables(command: &mut Command) {
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("HELM_KUBE")) {
        command.env_remove(name);
    }
}

async fn pass_on(mut pipe: Option<impl AsyncRead + Unpin>, write: fn(&[u8])) -> std::io::Result<()> {
    let mut bytes = Vec::new();
    while let Some(pipe) = &mut pipe
        && pipe.read_buf(&mut bytes).await? != 0
    {
        write(&bytes);
        bytes.clear();
    }
    Ok(())
}
