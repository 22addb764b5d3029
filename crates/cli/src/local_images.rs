//! What runs for an image in a local cluster of this user. Its servers warn of programs of the machine, and `apply` names the images for
//! which containers will wait.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agent::image::{Catalogue, WAYS_ON};
use api::manifest::Object;
use client::{Client, ClusterAddress, Resource, objects};
use console::print;
use domain::feature::Feature;
use domain::images::STAND_IN_FEATURE;
use domain::object::Node;
use domain::spec::Container;
use futures_util::future::BoxFuture;
use images::Store;
use local_cluster::{ClusterFile, Layout};

use crate::local::local_dir;
use crate::manifests::Manifest;

#[derive(Debug)]
pub(crate) struct LocalImages {
    dir: PathBuf,
    catalogue: Catalogue,
    store: Store,
}

impl LocalImages {
    /// `None` if the directory has no cluster, or one that pulls its images.
    pub(crate) fn of(dir: &Path) -> Option<Self> {
        let file = ClusterFile::read(&Layout::open(dir).ok()?).ok()?.filter(|file| file.pull.is_none())?;
        let catalogue = file.images.map_or_else(|| Some(Catalogue::builtin()), |path| Catalogue::load(&path).ok())?;
        let catalogue = catalogue.with_host_programs(file.has_host_programs);
        Some(Self { dir: dir.to_owned(), catalogue, store: Store::of_user() })
    }

    fn is_missing(&self, image: &str) -> bool {
        self.store.find(image).is_ok_and(|found| found.is_none())
    }

    /// Nothing takes the place of an image that has run.
    fn has_run(&self, image: &str) -> bool {
        agent::used_images::mark(&self.dir, image).exists()
    }
}

impl server::LocalImages for LocalImages {
    fn is_replaced(&self, container: &Container, node: &Node) -> bool {
        let image = container.image.as_str();
        // No image can run with `--runtime=process`, so whoever has given that flag has asked for the programs of the catalogue.
        let is_plain = node
            .info
            .get(&"feature/sandbox".into())
            .is_some_and(|said| matches!(Feature::parse(said.as_str()), Feature::NotWanted));
        let is_stand_in = node.has_feature(STAND_IN_FEATURE) && !self.catalogue.knows(image);
        self.catalogue.uses_host(image, !container.command.is_empty())
            && !is_stand_in
            && !(is_plain && self.catalogue.knows(image))
            && self.is_missing(image)
            && !self.has_run(image)
    }
}

/// Prints a note for each image that containers will wait for, and returns these. The images of another cluster, or of another user, are
/// not known here.
pub fn warn<'a>(address: &'a ClusterAddress, given: &'a [Manifest]) -> BoxFuture<'a, BTreeSet<&'a str>> {
    Box::pin(async move {
        let Some(local) = local_dir(address).ok().and_then(LocalImages::of) else { return BTreeSet::new() };
        let has_nothing_else =
            |&(image, has_command): &(&str, bool)| local.has_run(image) || !local.catalogue.covers(image, has_command);
        let awaited = given.iter().flat_map(Manifest::images).filter(has_nothing_else).map(|(image, _)| image);
        let missing: BTreeSet<&str> = awaited.filter(|image| local.is_missing(image)).collect();
        if missing.is_empty() || has_stand_in(&Client::new(address)).await {
            return BTreeSet::new();
        }
        for image in &missing {
            print::note(format!("image {image} is not loaded: its containers wait for it"));
        }
        print::note(WAYS_ON);
        missing
    })
}

async fn has_stand_in(client: &Client) -> bool {
    let has_it = |node: &Object| {
        let Object::Node(node) = node else { return false };
        let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
        info.and_then(|info| info.features.get("stand-in")).is_some_and(|said| said == "on")
    };
    objects::list(client, Resource::Node, "", "").await.is_ok_and(|(_, nodes)| nodes.iter().any(has_it))
}
