//! Copies files to and from a container: the `holdfast` program runs in the container, and packs or unpacks the files
//! there. So a copy reaches the same files as a command in the container, and no others of the node.

use std::path::{Path, PathBuf};

use api::internal::{CopyWish, ExecWish, TunnelFrame};
use container_runtime::archive;
use container_runtime::sandbox::OWN_PROGRAM;
use domain::id::Uid;
use tokio::sync::mpsc;
use tonic::Streaming;

use super::{End, exec};
use crate::layout;
use crate::node_context::NodeContext;
use crate::pods::environment::mirrored;

/// Copies until all files are complete or the client is gone.
pub(crate) async fn copy(
    context: &NodeContext,
    pod: u64,
    container: &str,
    wish: &CopyWish,
    outgoing: &mpsc::Sender<TunnelFrame>,
    incoming: &mut Streaming<TunnelFrame>,
) -> Option<End> {
    let program = if context.sandbox.is_some() { OWN_PROGRAM.to_owned() } else { context.exe.display().to_string() };
    let path = match context.sandbox {
        Some(_) => PathBuf::from(&wish.path),
        None => {
            let root = layout::root_dir(&layout::pod_dir(&context.data_dir, Uid(pod)));
            let path = wish.path.clone();
            // The path may lead into a hung volume.
            match tokio::task::spawn_blocking(move || host_path(&root, &path)).await {
                Ok(path) => path,
                Err(error) => return Some(End::failed(api::reason::EXEC_FAILED, format!("finding the path: {error}"))),
            }
        }
    };
    let verb = if wish.to_container { archive::UNPACK } else { archive::PACK };
    let command = vec![program, archive::VERB.to_owned(), verb.to_owned(), path.display().to_string()];
    let wish = ExecWish { command, stdin: wish.to_container, tty: false, size: None };
    exec::exec(context, pod, container, wish, outgoing, incoming).await
}

/// The path on the host for a container that is a plain process: below the pod's root if the file or its directory
/// exists there, and otherwise the path itself.
fn host_path(root: &Path, path: &str) -> PathBuf {
    let is_there =
        |path: &Path| path.exists() || (path != root && path.parent().is_some_and(|dir| dir != root && dir.exists()));
    match mirrored(root, path) {
        Some(in_pod) if Path::new(path).is_absolute() && is_there(&in_pod) => in_pod,
        Some(_) | None => PathBuf::from(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_the_pods_where_the_pod_has_it() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        std::fs::create_dir_all(root.join("data")).unwrap();
        for (path, in_pod) in [("/data", true), ("/data/new", true), ("/data/new/er", false), ("/etc/hosts", false)] {
            let expected = if in_pod { root.join(&path[1..]) } else { PathBuf::from(path) };
            assert_eq!(host_path(root, path), expected);
        }
        assert_eq!(host_path(root, "data/file"), Path::new("data/file"));
        assert_eq!(host_path(root, "/new"), Path::new("/new"));
    }
}
