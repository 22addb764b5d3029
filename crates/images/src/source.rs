//! Finds the images in an OCI layout, or in the output of `docker save` or `skopeo copy`, as an archive or as a directory.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use ring::digest::{SHA256, digest};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tar::EntryType;

use crate::budget::unpack_within_budget;
use crate::layer::hex;
use crate::oci::{Config, DEPTH_MAX, Descriptor, JSON_BYTES_MAX, Manifest};
use crate::{entries, invalid};

/// The most files in an archive, and so the most images.
const FILES_MAX: usize = 10_000;
/// How much JSON is read of a source. Many images can name the same configuration, which counts each time.
const READ_MIB_MAX: usize = 64;
/// A smaller file counts as so much.
const READ_BYTES_MIN: usize = 16 << 10;
/// The most names of all images. Each tag makes one more for each digest of its image.
const NAMES_MAX: usize = 100_000;

/// The files of a source.
#[derive(Debug)]
pub(crate) enum Source {
    Directory(PathBuf),
    /// The place of each file of an archive, by its name there.
    Spooled(BTreeMap<PathBuf, PathBuf>),
}

/// An image in a source.
#[derive(Debug)]
pub(crate) struct Found {
    pub(crate) names: Vec<String>,
    /// The digests by which registries know it.
    pub(crate) digests: Vec<String>,
    pub(crate) id: String,
    pub(crate) config: Config,
    /// Whether an index lists it for the platform of this machine.
    pub(crate) is_indexed_as_native: bool,
    /// The files of its layers, lowest first.
    pub(crate) layers: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerImage {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

/// A name without `.` and `..`.
fn plain(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => plain.push(name),
            Component::ParentDir => drop(plain.pop()),
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    plain
}

impl Source {
    /// Copies the files of an archive into a directory, because its index may come last.
    pub(crate) fn spool(input: impl Read, into: &Path) -> io::Result<Self> {
        let (mut files, mut links) = (BTreeMap::new(), Vec::new());
        let mut number = 0;
        let packed_bytes = Cell::new(0);
        entries::for_each(&mut unpack_within_budget(input, &packed_bytes)?, |entry, path| {
            number += 1;
            let name = plain(path);
            let target = entry.link_name()?.unwrap_or_default().into_owned();
            match entry.header().entry_type() {
                _ if number > FILES_MAX => return Err(invalid(format_args!("it has more than {FILES_MAX} files"))),
                EntryType::Regular => {
                    let place = into.join(number.to_string());
                    io::copy(entry, &mut File::create(&place)?)?;
                    files.insert(name, place);
                }
                EntryType::Symlink => links.push((plain(&name.with_file_name(target)), name)),
                EntryType::Link => links.push((plain(&target), name)),
                _ => {}
            }
            Ok(())
        })?;
        for (target, name) in links {
            files.extend(files.get(&target).cloned().map(|place| (name, place)));
        }
        Ok(Self::Spooled(files))
    }

    pub(crate) fn open(&self, name: &str) -> io::Result<File> {
        let place = match self {
            Self::Directory(dir) => {
                Some(dir.join(plain(Path::new(name)))).filter(|path| fs::metadata(path).is_ok_and(|it| it.is_file()))
            }
            Self::Spooled(files) => files.get(&plain(Path::new(name))).cloned(),
        };
        File::open(place.ok_or_else(|| invalid(format_args!("it has no file {name}")))?)
    }

    pub(crate) fn images(&self) -> io::Result<Vec<Found>> {
        let images = Documents { source: self, read_bytes: Cell::new(0) }.images()?;
        if images.iter().map(|image| image.names.len() * (1 + image.digests.len())).sum::<usize>() > NAMES_MAX {
            return Err(invalid(format_args!("its images have more than {NAMES_MAX} names")));
        }
        Ok(images)
    }
}

/// Reads the indexes, manifests and configurations of a source.
struct Documents<'a> {
    source: &'a Source,
    read_bytes: Cell<usize>,
}

impl Documents<'_> {
    /// A file as JSON, and its SHA-256.
    fn json<T: DeserializeOwned>(&self, name: &str) -> io::Result<(T, String)> {
        let mut bytes = Vec::new();
        self.source.open(name)?.take(JSON_BYTES_MAX).read_to_end(&mut bytes)?;
        self.read_bytes.set(self.read_bytes.get() + bytes.len().max(READ_BYTES_MIN));
        if self.read_bytes.get() > READ_MIB_MAX << 20 {
            return Err(invalid(format_args!("the descriptions of its images have more than {READ_MIB_MAX} MiB")));
        }
        let value = serde_json::from_slice(&bytes).map_err(|error| invalid(format_args!("reading {name}: {error}")))?;
        Ok((value, hex(digest(&SHA256, &bytes))))
    }

    /// A blob as JSON, and its SHA-256, which must be that of its descriptor.
    fn described<T: DeserializeOwned>(&self, descriptor: &Descriptor) -> io::Result<(T, String)> {
        let name = self.blob(descriptor);
        let (value, digest) = self.json(&name)?;
        if descriptor.digest.strip_prefix("sha256:") != Some(&digest) {
            return Err(invalid(format_args!("{name} is damaged, or has another kind of digest than SHA-256")));
        }
        Ok((value, digest))
    }

    /// The file of a blob. `skopeo copy` puts those of a directory at its top.
    fn blob(&self, descriptor: &Descriptor) -> String {
        let name = format!("blobs/{}", descriptor.digest.replace(':', "/"));
        if self.source.open("index.json").is_ok() {
            name
        } else {
            descriptor.digest.trim_start_matches("sha256:").to_owned()
        }
    }

    fn images(&self) -> io::Result<Vec<Found>> {
        if self.source.open("manifest.json").is_err() {
            self.source.open("index.json").map_err(|_| invalid("it has neither manifest.json nor index.json: expected the output of docker save or skopeo copy, or an OCI layout"))?;
            return self.of_index();
        }
        if let Ok((manifest @ Manifest { config: Some(_), .. }, own)) = self.json("manifest.json") {
            return Ok(vec![self.of_manifest(&manifest, vec![format!("sha256:{own}")])?]);
        }
        // Newer versions of Docker write an index, too. It is needed for nothing but its digests.
        let indexed = self.of_index().unwrap_or_default();
        let found = |image: DockerImage| {
            let (config, id) = self.json(&image.config)?;
            let digests = indexed.iter().filter(|same| same.id == id).flat_map(|same| same.digests.clone()).collect();
            let is_indexed_as_native = indexed.iter().any(|same| same.id == id && same.is_indexed_as_native);
            Ok(Found {
                names: image.repo_tags.unwrap_or_default(),
                digests,
                id,
                config,
                is_indexed_as_native,
                layers: image.layers,
            })
        };
        self.json::<Vec<DockerImage>>("manifest.json")?.0.into_iter().map(found).collect()
    }

    fn of_index(&self) -> io::Result<Vec<Found>> {
        let (index, _) = self.json::<Manifest>("index.json")?;
        let is_wanted = |entry: &&Descriptor| entry.may_run_here();
        let found = |entry: &Descriptor| {
            let annotation = |key: &str| entry.annotations.get(key).cloned();
            // The second one is often only a tag.
            let reference = annotation("org.opencontainers.image.ref.name").filter(|name| name.contains([':', '/']));
            let names = annotation("io.containerd.image.name").or(reference).into_iter().collect();
            let (mut manifest, mut digests) = (self.described::<Manifest>(entry)?.0, vec![entry.digest.clone()]);
            let mut is_indexed_as_native = entry.platform.is_some();
            while manifest.config.is_none() && digests.len() < DEPTH_MAX {
                let inner = manifest.best_entry().ok_or_else(|| invalid("it has no image for this machine"))?;
                is_indexed_as_native |= inner.platform.is_some();
                digests.push(inner.digest.clone());
                manifest = self.described(inner)?.0;
            }
            Ok(Found { names, is_indexed_as_native, ..self.of_manifest(&manifest, digests)? })
        };
        index.manifests.iter().filter(is_wanted).map(found).collect()
    }

    fn of_manifest(&self, manifest: &Manifest, digests: Vec<String>) -> io::Result<Found> {
        let config = manifest.config.as_ref().ok_or_else(|| invalid("a manifest names no configuration"))?;
        let (config, id) = self.described(config)?;
        Ok(Found {
            names: Vec::new(),
            digests,
            id,
            config,
            is_indexed_as_native: false,
            layers: manifest.layers.iter().map(|layer| self.blob(layer)).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_configuration_counts_for_each_image_that_names_it() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("config"), "{}").unwrap();
        let images = |count: usize, tags: usize| {
            let image = json!({"Config": "config", "RepoTags": vec!["a:1"; tags], "Layers": []});
            fs::write(dir.path().join("manifest.json"), json!(vec![image; count]).to_string()).unwrap();
            Source::Directory(dir.path().to_owned())
                .images()
                .map(|found| found.len())
                .map_err(|error| error.to_string())
        };
        assert_eq!(images(1_000, 1), Ok(1_000));
        assert!(images(5_000, 1).unwrap_err().contains("more than 64 MiB"));
        assert!(images(1, NAMES_MAX + 1).unwrap_err().contains("more than 100000 names"));
    }
}
