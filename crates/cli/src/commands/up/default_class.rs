//! `up --storage-class`: chooses the class of the claims that name none.

use api::manifest::Object;
use clap::ValueEnum;
use client::objects::{self, ApplyOptions};
use client::{Client, Resource};
use console::error::CliError;
use console::print;
use domain::driver::DEFAULT_CLASS;
use domain::feature::Feature;

use super::{FUSE_FEATURE, IMAGES_FEATURE, features};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum StorageClass {
    /// Plain directories.
    Standard,
    /// Directories that track synced data, and support all volume faults. Needs /dev/fuse.
    Fuse,
    /// A separate file system for each volume. Needs root.
    Loop,
}

impl StorageClass {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Standard => "standard",
            Self::Fuse => "fuse",
            Self::Loop => "loop",
        }
    }

    /// The reason why a node cannot have its volumes.
    fn obstacle(self, nodes: &[Object]) -> Option<String> {
        let feature = match self {
            Self::Standard => return None,
            Self::Fuse => FUSE_FEATURE,
            Self::Loop => IMAGES_FEATURE,
        };
        let mut states =
            nodes.iter().map(|node| features(node).and_then(|all| all.get(feature)).map_or("off", String::as_str));
        states
            .find(|state| !Feature::parse(state).is_on())
            .map(|state| format!("the storage class {} is {state}", self.name()))
    }
}

/// Makes a class the only default class.
pub(super) async fn set(client: &Client, chosen: StorageClass, nodes: &[Object]) -> Result<(), CliError> {
    if let Some(reason) = chosen.obstacle(nodes) {
        return Err(
            CliError::refused(reason).hint("--storage-class=standard works everywhere, but has no faults of disks")
        );
    }
    for mut class in objects::list(client, Resource::Class, "", "").await?.1 {
        let Object::StorageClass(typed) = &mut class else { continue };
        let metadata = typed.metadata.get_or_insert_default();
        let is_chosen = metadata.name == chosen.name();
        let was_default = metadata.annotations.insert(DEFAULT_CLASS.to_owned(), is_chosen.to_string()).is_some();
        if was_default != is_chosen {
            objects::apply(client, class, &ApplyOptions::default()).await?;
        }
    }
    print::note(format!("claims that name no storage class get the class {}", chosen.name()));
    Ok(())
}
