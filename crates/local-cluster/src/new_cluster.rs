//! Begins a new cluster in a directory that has the data of another one: in a copy, which keeps its objects, or after all
//! servers have lost their data. The new id keeps the volumes, addresses and processes of both clusters apart.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use api::cluster_file::DirectoryId;
use container_runtime::files;
use domain::access::Access;
use domain::id::{Name, NodeName, ServerId};
use faults::ProcessName;

use crate::data_loss::{Survey, Survivor, has_content};
use crate::layout::{ANY_PORT, ClusterFile, Layout};
use crate::{Refused, kubeconfig, process, shell_word, stop};

/// Begins the new cluster. The caller must hold the launcher's lock.
pub(crate) async fn begin(layout: &Layout, progress: &mut impl FnMut(&str)) -> anyhow::Result<()> {
    let layout = layout.clone();
    let done = tokio::task::spawn_blocking(move || begin_blocking(&layout)).await??;
    progress(&done);
    Ok(())
}

/// Returns the result, for the user.
fn begin_blocking(layout: &Layout) -> anyhow::Result<String> {
    let (mut file, original) =
        ClusterFile::read_with_original(layout)?.ok_or_else(|| refusal_of_none(layout.root()))?;
    let original = original.or_else(|| file.copied_from(layout).map(Path::to_owned));
    if original.as_deref() == Some(layout.root()) {
        // The processes of the original would use the files of this directory, which has their path.
        file.refuse_copy_of_running(layout)?;
    }
    if original.is_none() {
        refuse_original_of_running(layout, &file)?;
        // The servers of a launcher that was killed run on. The description of a copy names processes of the original.
        stop::end_servers_and_agents(layout, &mut file)?;
    }
    if original.is_some() {
        // It names the network daemon of the original.
        files::remove_entry(&layout.network()).context("removing the directory of the network daemon")?;
    }
    let survey = Survey::of(layout, &file);
    match (&survey.survivor, original) {
        (Some(survivor), Some(original)) => separate(layout, &file, survivor, &original),
        (None, Some(original)) if survey.has_unreadable_data() => Err(survey.refuse_copy(layout, &original).into()),
        (None, Some(_)) => begin_empty(layout, &file),
        (None, None) if survey.has_begun(layout, &file) => {
            stop::end_cluster(layout, &mut file)?;
            begin_empty(layout, &file)
        }
        (survivor, None) => {
            let data_dir = layout.root().display();
            let reason = match survivor {
                Some(_) => "its servers still have data, and it is no copy of another cluster",
                None => "it has not begun yet",
            };
            Err(Refused::new(format!("the cluster in {data_dir} needs no new id: {reason}"))
                .hint(format!("holdfast up --data-dir {}", shell_word(layout.root())))
                .into())
        }
    }
}

/// Refuses a copy of a cluster with volumes on Ceph, even if the original cannot be found. Each would fence the other's pods.
pub(crate) fn refuse_copy_on_ceph(layout: &Layout, file: &ClusterFile) -> Result<(), Refused> {
    let Some(original) = file.copied_from(layout).filter(|_| file.ceph.is_some()) else { return Ok(()) };
    let text = format!(
        "{} is a copy, and would take the volumes on Ceph from its original, which was at {} when it last started",
        layout.root().display(),
        original.display()
    );
    let hint = "add --new-cluster to start without these volumes, or --moved if the original will never run again";
    Err(Refused::new(text).hint(hint))
}

/// Refuses a directory while a copy runs in its place, if the two have their volumes on Ceph or a bridge of [`netns`](crate::netns)
/// in common. Even stopping this one would remove the bridge.
pub(crate) fn refuse_original_of_running(layout: &Layout, file: &ClusterFile) -> Result<(), Refused> {
    if file.ceph.is_none() && file.netns_range.is_none() {
        return Ok(());
    }
    let is_other = |root: &PathBuf| DirectoryId::of(root).ok() != DirectoryId::of(layout.root()).ok();
    let shares = |root: &PathBuf| {
        let other = Layout::open(root).ok().and_then(|other| ClusterFile::read_with_original(&other).ok()?);
        other.is_some_and(|(other, _)| {
            (file.ceph.is_some() && other.ceph.is_some()) || (file.netns_range.is_some() && other.netns_range.is_some())
        })
    };
    let Some(copy) = process::directories_of(file).into_iter().filter(is_other).find(shares) else { return Ok(()) };
    let text = format!("{} runs in the place of the cluster in {}", copy.display(), layout.root().display());
    Err(Refused::new(text).hint("leave this directory alone, or remove it with rm -r"))
}

/// Refuses a directory that has no cluster.
pub(crate) fn refusal_of_none(data_dir: &Path) -> Refused {
    Refused::new(format!("no cluster found in {}: --new-cluster is for a copy, or for lost data", data_dir.display()))
        .hint(format!("holdfast up --data-dir {}", shell_word(data_dir)))
}

/// Makes a copy a cluster of its own, with the state of its most complete server. Nothing counts before the description is
/// replaced, so an interrupted attempt can be repeated.
fn separate(layout: &Layout, file: &ClusterFile, survivor: &Survivor, original: &Path) -> anyhow::Result<String> {
    let mut new = file.renewed(layout)?;
    let id = new.add_server(ANY_PORT);
    new.missing_servers = file.server_count().saturating_sub(1);
    new.was_never_ready = false;
    let nodes = new.nodes.keys().map(|name| NodeName::from(name.to_string()));
    let mut state = survivor.server.end().state.clone();
    let revision = state.revision;
    let lost = if state.volumes.values().any(|volume| volume.is_csi()) {
        "\nthe volumes of CSI drivers stay with the original, so their claims are Lost here"
    } else {
        ""
    };
    state.continue_with(ServerId(id), nodes);
    let mut state =
        state.in_new_cluster(Name::new(&new.cluster_id)).context("separating the copy from its original")?;
    // Tokens of the original are for the original alone.
    state.access = Arc::new(Access { is_required: state.access.is_required, ..Access::default() });
    let directory = layout.process_dir(ProcessName::Server(id));
    // An interrupted attempt may have left it.
    files::remove_entry(&directory).with_context(|| format!("removing {}", directory.display()))?;
    server_store::create_server(&directory, id, &new.cluster_id, &state)
        .with_context(|| format!("making {}", directory.display()))?;
    // They name the pods of the original, which an agent would take for its own.
    stop::clear_nodes(layout, file)?;
    forget_authority(layout)?;
    new.write(layout)?;
    Ok(format!(
        "{} is a cluster of its own now, with the objects that {} had at revision {revision}{lost}",
        layout.root().display(),
        original.display()
    ))
}

/// Begins without any object. The volumes of the former cluster stay until the directory is removed.
fn begin_empty(layout: &Layout, file: &ClusterFile) -> anyhow::Result<String> {
    let mut new = file.renewed(layout)?;
    let count = file.server_count();
    // A server must not begin in a directory that has a part of the former data.
    let is_used = (1..=count).any(|id| has_content(&layout.process_dir(ProcessName::Server(id))));
    let first = if is_used { file.highest_server() + 1 } else { 1 };
    new.servers.extend((first..first + count).map(|id| (id, ANY_PORT)));
    save_host_paths(layout, file)?;
    stop::clear_nodes(layout, file)?;
    forget_authority(layout)?;
    new.write(layout)?;
    let in_ceph = if file.ceph.is_some() {
        "\nits subvolumes stay in Ceph even then; see: ceph fs subvolume ls FILE_SYSTEM [GROUP]"
    } else {
        ""
    };
    Ok(format!(
        "an empty cluster begins in {}; the volumes of the former one stay in {} until: holdfast down --purge --data-dir {}{in_ceph}",
        layout.root().display(),
        layout.storage().display(),
        shell_word(layout.root())
    ))
}

/// Moves the host paths of the nodes that have had a CSI driver into the storage, because it may keep its volumes there.
fn save_host_paths(layout: &Layout, file: &ClusterFile) -> anyhow::Result<()> {
    let saved = layout.storage().join(format!("host-paths-{}", file.cluster_id));
    for &node in file.nodes.keys() {
        let dir = layout.process_dir(node);
        let tree = agent::layout::host_paths_dir(&dir);
        if tree.exists() && agent::layout::csi_drivers_file(&dir).exists() {
            let doing = || format!("moving {}, which may have volumes, into {}", tree.display(), saved.display());
            DirBuilder::new().recursive(true).mode(0o700).create(&saved).with_context(doing)?;
            fs::rename(&tree, saved.join(node.to_string())).with_context(doing)?;
        }
    }
    Ok(())
}

/// The new cluster gets an authority of its own. That of the original would accept the tokens of both, and nobody knows any more
/// which tokens a lost cluster had revoked.
fn forget_authority(layout: &Layout) -> anyhow::Result<()> {
    if kubeconfig::is_only_ours(layout) {
        // Its token is one of the former authority.
        files::remove_entry(&layout.kubeconfig()).context("removing the kubeconfig of the former cluster")?;
    }
    let path = layout.authority();
    files::remove_entry(&path).with_context(|| format!("removing {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A cluster of three servers and one node that has lost all of its servers' data.
    fn fixture() -> (tempfile::TempDir, Layout, ClusterFile) {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::create(dir.path()).unwrap();
        let mut file = ClusterFile::new(&layout).unwrap();
        file.servers.extend((1..=3).map(|id| (id, ANY_PORT)));
        file.add_node(ProcessName::Node(1)).unwrap();
        file.was_never_ready = false;
        file.write(&layout).unwrap();
        fs::create_dir_all(layout.process_dir(ProcessName::Node(1)).join("ledger")).unwrap();
        fs::create_dir_all(layout.storage().join("pvc-1")).unwrap();
        fs::write(layout.authority(), "that of the former cluster").unwrap();
        (dir, layout, file)
    }

    #[test]
    fn an_empty_cluster_saves_the_host_paths_of_a_node_with_a_csi_driver() {
        let (_dir, layout, former) = fixture();
        let node = layout.process_dir(ProcessName::Node(1));
        fs::create_dir_all(agent::layout::host_paths_dir(&node).join("volume")).unwrap();
        fs::write(agent::layout::csi_drivers_file(&node), "{}").unwrap();
        begin_blocking(&layout).unwrap();
        assert!(layout.storage().join(format!("host-paths-{}/n1/volume", former.cluster_id)).exists());
    }

    #[test]
    fn an_empty_cluster_has_new_ids_and_leaves_the_volumes_alone() {
        let (_dir, layout, former) = fixture();
        begin_blocking(&layout).unwrap();
        let file = ClusterFile::read(&layout).unwrap().unwrap();
        assert_ne!(file.cluster_id, former.cluster_id);
        assert_eq!(file.servers, former.servers);
        let node = ProcessName::Node(1);
        assert_ne!(file.nodes[&node].machine_id, former.nodes[&node].machine_id);
        assert!(!layout.authority().exists(), "revoked tokens would count again");
        assert!(!has_content(&layout.process_dir(node)) && layout.storage().join("pvc-1").exists());
        let error = begin_blocking(&layout).unwrap_err();
        assert!(error.to_string().contains("it has not begun yet"), "{error}");
    }

    #[test]
    fn no_server_begins_in_a_directory_with_former_data() {
        let (_dir, layout, _) = fixture();
        let snapshots = layout.process_dir(ProcessName::Server(2)).join("snapshots");
        fs::create_dir_all(&snapshots).unwrap();
        begin_blocking(&layout).unwrap();
        let mut file = ClusterFile::read(&layout).unwrap().unwrap();
        assert_eq!(file.servers.keys().copied().collect::<Vec<_>>(), [4, 5, 6]);
        assert_eq!(file.founders(), [4, 5, 6]);
        assert!(snapshots.exists() && layout.contents(&file).contains(&layout.process_dir(ProcessName::Server(2))));
        assert_eq!(file.add_server(ANY_PORT), 7);
    }
}
