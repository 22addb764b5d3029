//! The names of the loaded images that have run. If such an image is removed, its containers wait: the programs of the machine must
//! not take its place on the same volumes. The nodes of a local cluster share the list, as they share their images.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use container_runtime::files;

use crate::layout;

/// Longer names share their file with all that begin alike.
const NAME_CHARS_MAX: usize = 240;

/// The file that exists if an image has run. `top` is the directory of a local cluster, or of an agent that belongs to none.
pub fn mark(top: &Path, image: &str) -> PathBuf {
    let plain = |letter: char| if letter.is_ascii_graphic() && letter != '/' { letter } else { '+' };
    layout::used_images_dir(top)
        .join(images::canonical_name(image).chars().map(plain).take(NAME_CHARS_MAX).collect::<String>())
}

/// The same for the node with this data directory.
pub(super) fn mark_of_node(data_dir: &Path, image: &str) -> PathBuf {
    mark(layout::cluster_dir(data_dir).unwrap_or(data_dir), image)
}

/// Records, durably, that an image runs.
pub(super) fn note(data_dir: &Path, image: &str) -> io::Result<()> {
    let mark = mark_of_node(data_dir, image);
    if let (false, Some(dir)) = (mark.try_exists()?, mark.parent()) {
        fs::create_dir_all(dir)?;
        File::create(&mark)?;
        files::sync_parent(&mark).and_then(|()| files::sync_parent(dir))?;
    }
    Ok(())
}
