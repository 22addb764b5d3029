//! The directory with the images of a user. All clusters and agents of that user on the machine share it.
//!
//! | entry | content |
//! |---|---|
//! | `names.json` | the id of the image of each name |
//! | `images/ID.json` | an [`Image`] |
//! | `layers/DIGEST` | the files of a layer, by a digest of it and of those below it; the shim of each container that uses it keeps it locked |
//! | `incoming` | the unfinished work of a change |
//! | `pulled` | another store, of the images that nodes have pulled |
//! | `downloads` | the unfinished work of the crate `image-pull` |
//!
//! A change locks the directory, and writes `names.json` last. So readers need no lock, and a crash leaves only unused files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use container_runtime::files;
use ring::digest::{SHA256, digest};

use crate::left_out::LeftOut;
use crate::name::{canonical_name, is_name, repository};
use crate::oci::Settings;
use crate::source::{Found, Source};
use crate::stack::Stack;
use crate::{Image, Owners, doing, invalid, layer, signal};

/// The variable that names another directory for the store.
pub const STORE_VARIABLE: &str = "HOLDFAST_IMAGE_STORE";
/// The most layers of an image: their names must fit into the options of a mount.
pub const LAYERS_MAX: usize = 127;
/// How many digits of its digest are the name of a layer.
const LAYER_DIGITS: usize = 24;
/// How much of `/etc/passwd` and `/etc/group` is read.
const TABLE_BYTES_MAX: u64 = 1 << 20;

type Names = BTreeMap<String, String>;

/// The result of [`Store::load`].
#[derive(Clone, Debug, Default)]
pub struct Loaded {
    pub names: Vec<String>,
    /// A sentence for each kind of part that containers do not get.
    pub warnings: Vec<String>,
}

/// The lowest layers of an image, as far as the store has them. They stay there until this is dropped.
#[derive(Debug, Default)]
pub struct PresentLayers(Vec<PresentLayer>);

#[derive(Debug)]
struct PresentLayer {
    name: String,
    size_bytes: u64,
    _lock: File,
}

impl PresentLayers {
    #[must_use]
    pub const fn count(&self) -> usize {
        self.0.len()
    }
}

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

    /// The store of the images that nodes have pulled. They are apart from the loaded ones, which would change what runs in the
    /// clusters that do not pull.
    #[must_use]
    pub fn pulled(&self) -> Self {
        Self(self.0.join("pulled"))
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
    /// only image.
    pub fn load(&self, path: &Path, tag: Option<&str>, owners: Owners) -> io::Result<Loaded> {
        self.load_above(&PresentLayers::default(), path, tag, owners)
    }

    /// Finds the layers that need not be unpacked for an image with these digests of layers.
    pub fn present_layers(&self, diff_ids: &[String], owners: Owners) -> io::Result<PresentLayers> {
        let _lock = self.lock()?;
        let sizes_of = |(_, image): (String, Image)| image.layers.into_iter().zip(image.layer_sizes_bytes);
        let sizes: BTreeMap<String, u64> = self.list()?.into_iter().flat_map(sizes_of).collect();
        let mut present: Vec<PresentLayer> = Vec::new();
        for diff_id in diff_ids {
            let name = layer_name(present.last().map_or("", |lower| &lower.name), diff_id, owners);
            let Some(&size_bytes) = sizes.get(&name) else { break };
            let lock = match File::open(self.0.join("layers").join(&name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => break,
                opened => opened?,
            };
            lock.lock_shared()?;
            present.push(PresentLayer { name, size_bytes, _lock: lock });
        }
        Ok(PresentLayers(present))
    }

    /// Like [`Self::load`], for a source that lacks the files of the `present` layers.
    pub fn load_above(
        &self,
        present: &PresentLayers,
        path: &Path,
        tag: Option<&str>,
        owners: Owners,
    ) -> io::Result<Loaded> {
        self.change(|names, incoming| {
            let source = match path {
                _ if path == Path::new("-") => Source::spool(io::stdin(), incoming)?,
                _ if path.is_dir() => Source::Directory(path.to_owned()),
                _ => Source::spool(File::open(path)?, incoming)?,
            };
            let (mut images, mut loaded) = (source.images()?, Loaded::default());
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
                let id = self.add(&source, found, present, incoming, owners, &mut loaded.warnings)?;
                let pinned = tags
                    .iter()
                    .flat_map(|tag| digests.iter().map(move |digest| format!("{}@{digest}", repository(tag).0)));
                names.extend(pinned.chain(tags.clone()).map(|name| (name, id.clone())));
                loaded.names.extend(tags);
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

    /// Makes the store if it is missing, and waits until nobody else changes it.
    fn lock(&self) -> io::Result<File> {
        // No other user may reach the programs in layers: some of them run as their owner.
        for name in ["images", "layers"] {
            let made = DirBuilder::new().recursive(true).mode(0o700).create(self.0.join(name));
            made.map_err(doing(format_args!("making {}", self.0.display())))?;
        }
        let lock = File::open(&self.0)?;
        lock.lock()?;
        Ok(lock)
    }

    fn change<T>(&self, change: impl FnOnce(&mut Names, &Path) -> io::Result<T>) -> io::Result<T> {
        let _lock = self.lock()?;
        let incoming = self.0.canonicalize()?.join("incoming");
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
    fn add(
        &self,
        source: &Source,
        found: Found,
        present: &PresentLayers,
        incoming: &Path,
        owners: Owners,
        warnings: &mut Vec<String>,
    ) -> io::Result<String> {
        let Found { names, id, config, layers, .. } = found;
        let refused = |reason: String| invalid(format_args!("image {}: {reason}", names.join(", ")));
        if !config.platform.is_native() {
            return Err(refused(format!("it is for {}, and not for this machine", config.platform)));
        }
        if layers.len() != config.rootfs.diff_ids.len() || !(1..=LAYERS_MAX).contains(&layers.len()) {
            return Err(refused(format!("it must have 1 to {LAYERS_MAX} layers, each with a digest")));
        }
        let settings = config.config.unwrap_or_default();
        let mut image = Image { id, owners: owners.to_string(), ..image_of(&settings).map_err(refused)? };
        let mut left_out = LeftOut::default();
        for (file, expected) in layers.iter().zip(&config.rootfs.diff_ids) {
            let name = layer_name(image.layers.last().map_or("", String::as_str), expected, owners);
            if let Some(layer) = present.0.iter().find(|layer| layer.name == name) {
                image.layers.push(name);
                image.layer_sizes_bytes.push(layer.size_bytes);
                continue;
            }
            let unpacked = incoming.join("layer");
            fs::create_dir(&unpacked)?;
            let content = layer::unpack(source.open(file)?, &unpacked, &self.layers(&image), owners, &mut left_out)
                .map_err(doing(format_args!("layer {file}")))?;
            if !expected.strip_prefix("sha256:").is_some_and(|expected| content.has_digest(expected)) {
                return Err(refused(format!("layer {file} is damaged: its digest is not {expected}")));
            }
            let place = self.0.join("layers").join(&name);
            if place.exists() {
                files::remove_entry(&unpacked)?
            } else {
                fs::rename(&unpacked, place)?
            }
            image.layers.push(name);
            image.layer_sizes_bytes.push(content.size_bytes);
        }
        image.size_bytes = image.layer_sizes_bytes.iter().sum();
        let stack = Stack(self.layers(&image));
        let [passwd, group] =
            ["/etc/passwd", "/etc/group"].map(|table| read_table(&stack, table).map_err(doing(table)));
        image.set_users(settings.user.as_deref().unwrap_or_default(), &passwd?, &group?).map_err(refused)?;
        files::write_json(&self.record(&image.id), &image)?;
        let health =
            settings.healthcheck.map(|_| "its health check is left out, as in Kubernetes: use a probe".to_owned());
        warnings.extend(
            left_out.sentences().chain(health).map(|sentence| format!("image {}: {sentence}", names.join(", "))),
        );
        Ok(image.id)
    }
}

/// An image without layers and users.
fn image_of(settings: &Settings) -> Result<Image, String> {
    let variable = |text: &String| match text.split_once('=') {
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => Err(format!("its variable {text:?} has no value")),
    };
    let stop_signal = |text: &str| signal::number(text).ok_or_else(|| format!("its stop signal {text:?} is unknown"));
    Ok(Image {
        // `ENTRYPOINT [""]` removes that of the base image.
        entrypoint: settings.entrypoint.clone().filter(|words| *words != [""]).unwrap_or_default(),
        command: settings.cmd.clone().unwrap_or_default(),
        env: settings.env.iter().flatten().map(variable).collect::<Result<_, _>>()?,
        working_dir: settings.working_dir.clone().unwrap_or_default(),
        stop_signal: settings.stop_signal.as_deref().filter(|text| !text.is_empty()).map(stop_signal).transpose()?,
        volumes: settings.volumes.iter().flat_map(BTreeMap::keys).cloned().collect(),
        ..Image::default()
    })
}

/// The name of a layer follows from everything that its files depend on: the layer below, its own archive, and the owners.
fn layer_name(lower: &str, archive: &str, owners: Owners) -> String {
    layer::hex(digest(&SHA256, format!("{lower} {archive} {owners}").as_bytes()))[..LAYER_DIGITS].to_owned()
}

/// A file of an image; empty if there is none.
fn read_table(stack: &Stack, table: &str) -> io::Result<String> {
    let mut bytes = Vec::new();
    if let Some((at, _)) = stack.find(&stack.resolve(Path::new(table))?)?.filter(|(_, found)| found.is_file()) {
        File::open(at)?.take(TABLE_BYTES_MAX).read_to_end(&mut bytes)?;
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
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
    fn a_manifest_that_differs_from_its_digest_is_refused() {
        let top = tempfile::tempdir().unwrap();
        let manifest = top.path().join("blobs").join(layout(top.path(), "one").replace(':', "/"));
        fs::write(&manifest, fs::read_to_string(&manifest).unwrap() + " ").unwrap();
        let error = Store::at(top.path().join("store")).load(top.path(), Some("app:1"), Owners::OneUser).unwrap_err();
        assert!(error.to_string().contains("is damaged"), "{error}");
    }

    #[test]
    fn settings_may_be_null_and_must_be_valid() {
        let image = |settings| image_of(&serde_json::from_value(settings).unwrap());
        let empty = json!({"User": null, "WorkingDir": null, "StopSignal": "", "Volumes": null, "Entrypoint": [""]});
        assert_eq!(image(empty), Ok(Image::default()));
        assert_eq!(image(json!({"StopSignal": "SIGNONE"})), Err(r#"its stop signal "SIGNONE" is unknown"#.to_owned()));
        assert_eq!(image(json!({"Env": ["A"]})), Err(r#"its variable "A" has no value"#.to_owned()));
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
