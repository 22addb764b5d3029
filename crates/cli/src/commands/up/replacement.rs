//! Replaces servers that have lost their data by new ones, as `member remove` and `member add` do. A server that forgot its
//! votes must not vote again under its old number.

use std::path::Path;

use client::ClusterAddress;
use console::print;
use local_cluster::Status;

use crate::commands::member;
use crate::local::cluster_flag;

/// How long a new server may take to become a voter.
const VOTER_MS_MAX: u64 = 60_000;

/// Replaces the lost servers of a cluster that is ready, and adds those that are still missing from an earlier attempt. The
/// cluster works without them, so a failure is only a warning.
pub(super) async fn replace_lost_servers(data_dir: &Path, status: &Status) {
    let address = ClusterAddress::Directory(data_dir.to_owned());
    let flag = cluster_flag(data_dir, "--cluster");
    let add = format!("holdfast{flag} member add");
    for &lost in &status.lost_servers {
        let replacing = async {
            member::remove_one(&address, lost, None).await?;
            member::add_one(&address, VOTER_MS_MAX).await
        };
        match replacing.await {
            Ok(new) => print::note(format!("{new} replaces {lost}")),
            Err(error) => print::note(format!(
                "warning: {lost} is not replaced: {error}. Repeat it with: holdfast{flag} member remove {lost}; {add}"
            )),
        }
    }
    for _ in 0..status.missing_servers {
        match member::add_one(&address, VOTER_MS_MAX).await {
            Ok(new) => print::note(format!("{new} is added")),
            Err(error) => print::note(format!("warning: a server is missing: {error}. Add it with: {add}")),
        }
    }
}
