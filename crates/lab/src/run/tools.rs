//! Steps that run `kubectl` or `helm` on the cluster of the scenario.

use std::path::Path;
use std::process::Stdio;

use anyhow::Context as _;
use console::print;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::process_group::ProcessGroup;

pub(crate) const NAMES: [&str; 2] = ["kubectl", "helm"];

/// Runs a command line in `dir`, and returns its exit code.
pub(crate) async fn run(words: &[String], dir: &Path, kubeconfig: &Path) -> anyhow::Result<u8> {
    let mut command = tokio::process::Command::new(&words[0]);
    command.args(&words[1..]).current_dir(dir).env("KUBECONFIG", std::path::absolute(kubeconfig)?);
    // These would lead Helm to another cluster.
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("HELM_KUBE")) {
        command.env_remove(name);
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let group = ProcessGroup::new().context("starting /bin/sh")?;
    let mut child = group.spawn(&mut command).with_context(|| format!("starting {}", words[0]))?;
    let (output, errors) = (pass_on(child.stdout.take(), print::data), pass_on(child.stderr.take(), print::error_data));
    let (status, (), ()) = tokio::try_join!(child.wait(), output, errors)?;
    status.code().and_then(|code| u8::try_from(code).ok()).with_context(|| format!("the command ended with {status}"))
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
