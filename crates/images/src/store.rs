//! The directory with the images of a user. All clusters and agents of that user on the machine share it.
//!
//! | entry | content |
//! |---|---|
//! | `names.json` | the id of the image of each name |
//! | `images/ID.json` | an [`Image`] |
//! | `layers/DIGEST` | the files of a layer; the shim of each container that uses it keeps it locked |
//! | `incoming` | the unfinished work of a change |
//!
//! A change locks the directory, and writes `names.json` last. So readers need no lock, and a crash leaves only unused files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use container_runtime::files;
use rustix::process::Signal;

use crate::layer::{self, Owners};
use crate::name::{canonical_name, is_name, repository};
use crate::source::{Found, Source};
use crate::{Image, doing, invalid};

/// The variable that names another directory for the store.
pub const STORE_VARIABLE: &str = "HOLDFAST_IMAGE_STORE";
/// The most layers of an image: their names must fit into the options of a mount.
const LAYERS_MAX: usize = 127;
/// How many digits of its digest are the name of a layer.
const LAYER_DIGITS: usize = 24;
/// How much of `/etc/passwd` and `/etc/group` is read.
const TABLE_BYTES_MAX: u64 = 1 << 20;
const SIGNALS: [(&str, Signal); 7] = [
    ("HUP", Signal::HUP),
    ("INT", Signal::INT),
    ("QUIT", Signal::QUIT),
    ("KILL", Signal::KILL),
    ("USR1", Signal::USR1),
    ("USR2", Signal::USR2),
    ("WINCH", Signal::WINCH),
];

type Names = BTreeMap<String, String>;

/// A store, which need not exist yet.
#[derive(Clone, Debug)]
pub struct Store(PathBuf);

impl Store {
    #[must_use]
    pub const fn at(dir: PathBuf) -> Self {
        Self(dir)
    }

    /// The store of this user.
    #[must_use]
    pub fn of_user() -> Self {
        let variable = |name| {
            std::env::var_os(name).filter(|value| !value.is_empty()).and_then(|dir| std::path::absolute(dir).ok())
        };
        let data = variable("XDG_DATA_HOME").or_else(|| Some(variable("HOME")?.join(".local/share")));
        let own = data.filter(|_| !rustix::process::geteuid().is_root()).map(|data| data.join("holdfast/images"));
        Self(variable(STORE_VARIABLE).or(own).unwrap_or_else(|| "/var/lib/holdfast-images".into()))
    }

    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.0
    }

    /// The directories of the layers of an image, lowest first.
    #[must_use]
    pub fn layers(&self, image: &Image) -> Vec<PathBuf> {
        image.layers.iter().map(|layer| self.0.join("layers").join(layer)).collect()
    }

    /// The image of a name, in any of its spellings.
    pub fn find(&self, name: &str) -> io::Result<Option<Image>> {
        self.names()?.get(&canonical_name(name)).map_or(Ok(None), |id| files::read_json(&self.record(id)))
    }

    /// All images with their tags. An image that has no tag in a repository is listed with its digests there.
    pub fn list(&self) -> io::Result<Vec<(String, Image)>> {
        let names = self.names()?;
        let tagged = tagged(&names);
        let is_listed = |(name, id): &(&String, &String)| {
            let (repository, is_tag) = repository(name);
            is_tag || !tagged.contains(&(repository, id))
        };
        let listed = names.iter().filter(is_listed);
        listed
            .filter_map(|(name, id)| {
                Some(files::read_json(&self.record(id)).transpose()?.map(|image| (name.clone(), image)))
            })
            .collect()
    }

    /// Adds the images of an archive, of a directory, or of standard input for `-`: all or none. `tag` is a further name for the
    /// only image. Returns their names.
    pub fn load(&self, path: &Path, tag: Option<&str>, owners: Owners) -> io::Result<Vec<String>> {
        self.change(|names, incoming| {
            let source = match path {
                _ if path == Path::new("-") => Source::spool(io::stdin(), incoming)?,
                _ if path.is_dir() => Source::Directory(path.to_owned()),
                _ => Source::spool(File::open(path)?, incoming)?,
            };
            let (mut images, mut loaded) = (source.images()?, Vec::new());
            match (&mut images[..], tag) {
                ([], _) => return Err(invalid("it has no image for this machine")),
                ([only], Some(tag)) => only.names.push(tag.to_owned()),
                (_, Some(_)) => return Err(invalid("it has several images, and --tag names only one")),
                (_, None) => {}
            }
            for found in images {
                if found.names.is_empty() || !found.names.iter().all(|name| is_name(name)) {
                    return Err(invalid("an image has no valid name: give it one with --tag NAME:TAG"));
                }
                let (tags, digests) =
                    (found.names.iter().map(|name| canonical_name(name)).collect::<Vec<_>>(), found.digests.clone());
                let id = self.add(&source, found, incoming, owners)?;
                let pinned = tags
                    .iter()
                    .flat_map(|tag| digests.iter().map(move |digest| format!("{}@{digest}", repository(tag).0)));
                names.extend(pinned.chain(tags.clone()).map(|name| (name, id.clone())));
                loaded.extend(tags);
            }
            // The layers are on the disk before a name leads to them.
            rustix::fs::syncfs(File::open(&self.0)?)?;
            Ok(loaded)
        })
    }

    /// Removes names, all or none, and the images and layers that nothing else uses. The digests of an image go with its last tag
    /// in their repository. Layers of running containers stay until a later change.
    pub fn remove(&self, removed: &[String]) -> io::Result<()> {
        self.change(|names, _| {
            let mut gone = Names::new();
            for written in removed {
                let missing = || io::Error::new(io::ErrorKind::NotFound, format!("image {written:?} not found"));
                gone.extend([names.remove_entry(&canonical_name(written)).ok_or_else(missing)?]);
            }
            let left = names.clone();
            let untagged = &tagged(&gone) - &tagged(&left);
            names.retain(|name, id| !untagged.contains(&(repository(name).0, id)));
            Ok(())
        })
    }

    fn names(&self) -> io::Result<Names> {
        Ok(files::read_json(&self.0.join("names.json"))?.unwrap_or_default())
    }

    fn record(&self, id: &str) -> PathBuf {
        self.0.join(format!("images/{id}.json"))
    }

    fn change<T>(&self, change: impl FnOnce(&mut Names, &Path) -> io::Result<T>) -> io::Result<T> {
        // No other user may reach the programs in layers: some of them run as their owner.
        for name in ["images", "layers"] {
            let made = DirBuilder::new().recursive(true).mode(0o700).create(self.0.join(name));
            made.map_err(doing(format_args!("making {}", self.0.display())))?;
        }
        let (lock, incoming) = (File::open(&self.0)?, self.0.canonicalize()?.join("incoming"));
        lock.lock()?;
        self.sweep(&incoming)?;
        DirBuilder::new().mode(0o700).create(&incoming)?;
        let mut names = self.names()?;
        let changed = change(&mut names, &incoming)
            .and_then(|result| files::write_json(&self.0.join("names.json"), &names).map(|()| result));
        let swept = self.sweep(&incoming);
        changed.and_then(|result| swept.map(|()| result))
    }

    /// Removes everything that no name leads to.
    fn sweep(&self, incoming: &Path) -> io::Result<()> {
        files::remove_entry(incoming)?;
        let images = self.list()?;
        let used: BTreeSet<PathBuf> = images
            .iter()
            .flat_map(|(_, image)| self.layers(image).into_iter().chain([self.record(&image.id)]))
            .collect();
        for entry in fs::read_dir(self.0.join("images"))?.chain(fs::read_dir(self.0.join("layers"))?) {
            let path = entry?.path();
            if !used.contains(&path) && File::open(&path)?.try_lock().is_ok() {
                // A crash must not leave half of a layer under its name.
                fs::rename(&path, incoming)?;
                files::remove_entry(incoming)?;
            }
        }
        Ok(())
    }

    /// Stores an image without a name, and returns its id.
    fn add(&self, source: &Source, found: Found, incoming: &Path, owners: Owners) -> io::Result<String> {
        let Found { names, id, config, layers, .. } = found;
        let refused = |reason: String| invalid(format_args!("image {}: {reason}", names.join(", ")));
        if !config.is_native() {
            return Err(refused(format!("it is for {}/{}, and not for this machine", config.os, config.architecture)));
        }
        if layers.len() != config.rootfs.diff_ids.len() || !(1..=LAYERS_MAX).contains(&layers.len()) {
            return Err(refused(format!("it must have 1 to {LAYERS_MAX} layers, each with a digest")));
        }
        let settings = config.config.unwrap_or_default();
        let variable = |text: &String| text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
        let signal = SIGNALS.iter().find(|(name, _)| settings.stop_signal.trim_start_matches("SIG") == *name);
        let mut image = Image {
            id,
            entrypoint: settings.entrypoint.unwrap_or_default(),
            command: settings.cmd.unwrap_or_default(),
            env: settings.env.iter().flatten().filter_map(variable).collect(),
            working_dir: settings.working_dir,
            stop_signal: signal.map(|(_, signal)| signal.as_raw()).or_else(|| settings.stop_signal.parse().ok()),
            ..Image::default()
        };
        for (file, expected) in layers.iter().zip(&config.rootfs.diff_ids) {
            let unpacked = incoming.join("layer");
            fs::create_dir(&unpacked)?;
            let (digest, size_bytes) =
                layer::unpack(source.open(file)?, &unpacked, owners).map_err(doing(format_args!("layer {file}")))?;
            if expected.strip_prefix("sha256:") != Some(&digest) {
                return Err(refused(format!("layer {file} is damaged: its digest is not {expected}")));
            }
            // The owners are part of the content.
            let name = format!("{}{}", &digest[..LAYER_DIGITS], if owners == Owners::OneUser { "u" } else { "" });
            let place = self.0.join("layers").join(&name);
            if place.exists() {
                files::remove_entry(&unpacked)?
            } else {
                fs::rename(&unpacked, place)?
            }
            // An overlay takes a directory only once, and the higher place hides the lower one.
            image.layers.retain(|lower| *lower != name);
            image.layers.push(name);
            image.size_bytes += size_bytes;
        }
        let [passwd, group] = ["etc/passwd", "etc/group"].map(|table| self.read_table(&image, table));
        image.set_users(&settings.user, &passwd?, &group?).map_err(refused)?;
        files::write_json(&self.record(&image.id), &image)?;
        Ok(image.id)
    }

    /// A file of the highest layer that has it without a link; empty if there is none.
    fn read_table(&self, image: &Image, table: &str) -> io::Result<String> {
        let is_plain = |layer: &&PathBuf| {
            let is = |path, kind: fn(&fs::Metadata) -> bool| {
                fs::symlink_metadata(layer.join(path)).is_ok_and(|found| kind(&found))
            };
            is("etc", fs::Metadata::is_dir) && is(table, fs::Metadata::is_file)
        };
        let mut bytes = Vec::new();
        if let Some(layer) = self.layers(image).iter().rev().find(is_plain) {
            File::open(layer.join(table))?.take(TABLE_BYTES_MAX).read_to_end(&mut bytes)?;
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

/// The repository and the image of each tag.
fn tagged(names: &Names) -> BTreeSet<(&str, &str)> {
    let of_tag = |(name, id): (_, _)| match repository(String::as_str(name)) {
        (repository, true) => Some((repository, String::as_str(id))),
        (_, false) => None,
    };
    names.iter().filter_map(of_tag).collect()
}

#[cfg(test)]
mod tests {
    use ring::digest::{SHA256, digest};
    use serde_json::json;

    use super::*;

    /// Writes an OCI layout of an image without a name and without files. Returns its digest.
    fn layout(dir: &Path, version: &str) -> String {
        fs::create_dir_all(dir.join("blobs/sha256")).unwrap();
        let blob = |bytes: &[u8]| {
            let digest = layer::hex(digest(&SHA256, bytes));
            fs::write(dir.join("blobs/sha256").join(&digest), bytes).unwrap();
            format!("sha256:{digest}")
        };
        let json = |value: serde_json::Value| blob(value.to_string().as_bytes());
        let layer = blob(&[0; 1024]);
        let architecture = std::env::consts::ARCH.replace("x86_64", "amd64").replace("aarch64", "arm64");
        let config = json(json!({
            "os": "linux", "architecture": architecture, "config": {"Cmd": [version]}, "rootfs": {"diff_ids": [layer]},
        }));
        let manifest = json(json!({"config": {"digest": config}, "layers": [{"digest": layer}]}));
        fs::write(dir.join("index.json"), json!({"manifests": [{"digest": manifest}]}).to_string()).unwrap();
        manifest
    }

    #[test]
    fn a_digest_leads_to_its_image_until_it_or_the_last_tag_is_removed() {
        let top = tempfile::tempdir().unwrap();
        let store = Store::at(top.path().join("store"));
        let [one, two] = ["one", "two"].map(|version| format!("app@{}", layout(&top.path().join(version), version)));
        let load = |version, name| store.load(&top.path().join(version), Some(name), Owners::OneUser).unwrap();
        let version = |name: &str| store.find(name).unwrap().map(|image| image.command.concat());
        let listed = || store.list().unwrap().into_iter().map(|(name, _)| name).collect::<Vec<_>>();

        load("one", &one);
        assert_eq!((version(&one).as_deref(), listed()), (Some("one"), vec![one.clone()]));
        load("one", "app:1");
        assert_eq!(listed(), ["app:1"]);

        load("two", "app:1");
        assert_eq!([&one, &two, "app:1"].map(|name| version(name).unwrap()), ["one", "two", "two"]);
        assert_eq!(listed(), ["app:1", &one]);

        store.remove(&["app:1".to_owned()]).unwrap();
        assert_eq!((version(&two), listed()), (None, vec![one.clone()]));
        store.remove(&[one]).unwrap();
        assert_eq!(fs::read_dir(store.dir().join("layers")).unwrap().count(), 0);
    }
}
