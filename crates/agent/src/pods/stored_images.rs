//! Finds the image of a container in the stores of its node: among the loaded ones, and then among those that nodes have pulled.

use std::io;
use std::path::PathBuf;

use agent_core::{Failure, REASON_CONFIG};
use domain::images::BUILT_IN_PREFIX;
use domain::spec::Container;
use images::{Image, Owners};

use super::image::NOT_FOUND;
use super::run_spec::failure;
use super::used_images;
use crate::node_context::NodeContext;

/// An image, and the directories of its layers.
pub(super) struct StoredImage {
    pub(super) image: Image,
    pub(super) layers: Vec<PathBuf>,
}

/// `None` if the catalogue is to be asked.
pub(super) fn find(context: &NodeContext, container: &Container) -> Result<Option<StoredImage>, Failure> {
    let name = container.image.as_str();
    let unreadable = |error| failure("ImageInspectError", format!("reading image {name}: {error}"));
    if let Some(image) = context.images.find(name).map_err(unreadable)? {
        if context.sandbox.is_none() {
            let message = format!("image {name} needs a sandbox, and containers of this node are plain processes");
            return Err(failure(REASON_CONFIG, message));
        }
        let noted = used_images::note(&context.data_dir, name);
        noted.map_err(|error| failure("StartFailed", format!("recording the use of image {name}: {error}")))?;
        return Ok(Some(StoredImage { layers: context.images.layers(&image), image }));
    }
    // The first process of a pod has no image.
    if context.pulls.is_some() && !name.is_empty() && !name.starts_with(BUILT_IN_PREFIX) {
        let image = pulled(context, name).map_err(unreadable)?;
        let image = image.ok_or_else(|| failure("StartFailed", format!("image {name} was removed after its pull")))?;
        return Ok(Some(StoredImage { layers: context.images.pulled().layers(&image), image }));
    }
    let mark = used_images::mark_of_node(&context.data_dir, name);
    if !mark.try_exists().map_err(unreadable)? {
        return Ok(None);
    }
    let message = format!(
        "image {name} has run here before, and is not loaded any more: load it again (holdfast image load FILE). To run \
         the programs of the machine in its place, delete {}",
        mark.display()
    );
    Err(no_image(context, &message))
}

/// The copy of an earlier pull, if its files have the owners that this node needs.
pub(super) fn pulled(context: &NodeContext, name: &str) -> io::Result<Option<Image>> {
    let Some(pulls) = &context.pulls else { return Ok(None) };
    Ok(pulls.find_copy(name)?.filter(|image| image.owners == owners(context).to_string()))
}

/// It names the store, because `sudo` or a variable may give `image load` another one.
pub(super) fn no_image(context: &NodeContext, message: &str) -> Failure {
    failure(NOT_FOUND, format!("{message}; this node has its images in {}", context.images.dir().display()))
}

/// Why the programs of an image may find files with wrong owners; empty if they do not.
pub(super) fn misfit(context: &NodeContext, name: &str, image: &Image) -> String {
    let needed = owners(context);
    if image.owners.is_empty() || image.owners == needed.to_string() {
        return String::new();
    }
    let cure = match needed {
        Owners::OneUser => "the node has no subordinate ids (see holdfast describe node)",
        Owners::Unchanged | Owners::Subordinate(_) => "load it again, as the user of the cluster",
    };
    format!(
        "the files of image {name} were loaded with other owners ({}) than its containers need ({needed}): {cure}",
        image.owners
    )
}

fn owners(context: &NodeContext) -> Owners {
    match context.runtime.subordinate_ids(context.sandbox) {
        _ if rustix::process::geteuid().is_root() => Owners::Unchanged,
        Some(ids) => Owners::Subordinate(ids),
        None => Owners::OneUser,
    }
}
