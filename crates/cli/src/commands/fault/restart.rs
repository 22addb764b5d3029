//! Watches a process that was restarted, and confirms the restart of a node that cannot report it.

use std::time::Duration;

use api::v1;
use api::v1::nodes_client::NodesClient;
use client::{Client, Error, change, new_request_id, read};
use console::error::CliError;
use console::print;
use faults::ProcessName;
use local_cluster::{Control, Request, Response};
use tokio::time::Instant;

/// How long a restarted process is watched. One that cannot use the data on its disk ends soon after its start.
const SETTLE_MS: u64 = 300;
/// The pause between two reads of its state.
const SETTLE_PAUSE_MS: u64 = 50;
/// How long a restarted node may take to report its new boot, or else to count as unreachable.
const CONFIRM_MS_MAX: u64 = 10_000;
/// The pause between two attempts to confirm its restart.
const CONFIRM_PAUSE_MS: u64 = 100;

/// Restarts a node as a reboot does, and confirms the restart to the servers if a partition keeps the node from reporting
/// it. The launcher has then killed every process of the former boot, so nothing is left that could write to a volume.
pub(super) async fn restart_partitioned(
    client: &Client,
    control: &mut Control,
    request: &Request,
    target: ProcessName,
) -> Result<String, CliError> {
    let node = target.to_string();
    let Response::Done { message } = control.ask(request).await? else {
        return Err(CliError::refused(format!("unexpected reply from the launcher to a restart of {node}")));
    };
    check_still_running(control, target).await?;
    // The servers are asked before the launcher. A boot that they know is then the launcher's present one, or has ended.
    let known_boot = known_boot(client, &node).await;
    let status = control.status().await?;
    let new_boot = status.processes.into_iter().find(|process| process.name == target).and_then(|found| found.boot_id);
    let new_boot = new_boot.ok_or_else(|| CliError::refused(format!("the launcher reports no boot id of {node}")))?;
    let confirmed = match known_boot {
        Ok(Some(ended_boot)) => confirm_restart(client, &node, &ended_boot, &new_boot).await,
        // A node that never registered has no pods.
        Ok(None) => Ok(()),
        Err(error) => Err(error),
    };
    Ok(match confirmed {
        Ok(()) => format!("{message}; its pods can start on other nodes now"),
        Err(error) => {
            print::note(format!("warning: the restart of {node} could not be confirmed to the servers: {error}"));
            format!("{message}; its pods stay held until: holdfast fault heal {node}")
        }
    })
}

/// The boot in which the servers know a node, if they know it. The read is not stale, because a server that lags behind
/// knows an earlier boot, or no such node.
async fn known_boot(client: &Client, node: &str) -> Result<Option<String>, Error> {
    let request = v1::GetRequest { name: node.to_owned(), ..v1::GetRequest::default() };
    match read!(client, NodesClient.get(request)) {
        Ok(reply) => {
            let info = reply.object.and_then(|node| node.status).and_then(|status| status.node_info);
            Ok(info.map(|info| info.boot_id))
        }
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Confirms the restart as soon as the node counts as unreachable. Has no effect if the node reports its new boot itself.
async fn confirm_restart(client: &Client, node: &str, ended_boot: &str, new_boot: &str) -> Result<(), Error> {
    let until = Instant::now() + Duration::from_millis(CONFIRM_MS_MAX);
    loop {
        let request = v1::ConfirmRestartRequest {
            name: node.to_owned(),
            request_id: new_request_id()?,
            expected_revision: None,
            ended_boot_id: ended_boot.to_owned(),
            boot_id: new_boot.to_owned(),
        };
        match change!(client, NodesClient.confirm_restart(request)) {
            Err(Error::Status(status))
                if api::reason::of(&status) == api::reason::NODE_IS_REACHABLE && Instant::now() < until =>
            {
                tokio::time::sleep(Duration::from_millis(CONFIRM_PAUSE_MS)).await;
            }
            answer => {
                answer?.warnings.iter().for_each(|warning| print::note(format!("warning: {warning}")));
                return Ok(());
            }
        }
    }
}

/// Reports a restarted process that ends at once.
pub(super) async fn check_still_running(control: &mut Control, name: ProcessName) -> Result<(), CliError> {
    let until = Instant::now() + Duration::from_millis(SETTLE_MS);
    while Instant::now() < until {
        let status = control.status().await?;
        if let Some(process) = status.ended().find(|process| process.name == name) {
            let error = CliError::refused(format!("{name} was restarted but exited at once ({})", process.ending()));
            return Err(error.hint(format!("tail {}", process.log.display())));
        }
        tokio::time::sleep(Duration::from_millis(SETTLE_PAUSE_MS)).await;
    }
    Ok(())
}
