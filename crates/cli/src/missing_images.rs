//! Names the images of manifests that a local cluster does not have, before a pod waits for them.

use std::collections::BTreeSet;

use agent::image::Catalogue;
use api::manifest::Object;
use client::{Client, ClusterAddress, Resource, objects};
use futures_util::future::BoxFuture;
use images::Store;
use local_cluster::{ClusterFile, Layout};

use crate::local::local_dir;
use crate::manifests::Manifest;
use crate::output::print;

/// Prints a note for each missing image. The images of another cluster, or of another user, are not known here.
pub fn warn<'a>(address: &'a ClusterAddress, given: &'a [Manifest]) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let (Some(catalogue), store) = (catalogue_of(address), Store::of_user()) else { return };
        let has_run = |image: &str| local_dir(address).is_ok_and(|dir| agent::used_images::mark(dir, image).exists());
        let missing =
            given.iter().flat_map(Manifest::images).filter(|(image, _)| has_run(image) || !catalogue.knows(image));
        let missing = missing.filter(|(image, _)| store.find(image).is_ok_and(|found| found.is_none()));
        let missing: BTreeSet<(&str, bool)> =
            missing.map(|(image, has_command)| (image, !has_command || has_run(image))).collect();
        if missing.is_empty() || has_stand_in(&Client::new(address)).await {
            return;
        }
        for (image, waits) in &missing {
            let effect =
                if *waits { "its containers wait for it" } else { "the command of its container runs on this machine" };
            print::note(format!("image {image} is not loaded: {effect}"));
        }
        print::note(
            "get an image with `holdfast image pull IMAGE` or `docker save IMAGE | holdfast image load -`, or run stand-ins with \
             `holdfast up --stand-in`",
        );
    })
}

fn catalogue_of(address: &ClusterAddress) -> Option<Catalogue> {
    let file = ClusterFile::read(&Layout::open(local_dir(address).ok()?).ok()?).ok()??;
    file.images.map_or_else(|| Some(Catalogue::builtin()), |path| Catalogue::load(&path).ok())
}

async fn has_stand_in(client: &Client) -> bool {
    let has_it = |node: &Object| {
        let Object::Node(node) = node else { return false };
        let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
        info.and_then(|info| info.features.get("stand-in")).is_some_and(|said| said == "on")
    };
    objects::list(client, Resource::Node, "", "").await.is_ok_and(|(_, nodes)| nodes.iter().any(has_it))
}
