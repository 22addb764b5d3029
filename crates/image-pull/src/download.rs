//! The directory of one name while it is pulled: an OCI layout below `downloads` in the store.
//!
//! A blob has its final name from its first byte on, and is hashed again by each pull that finds it. So nothing has to be synced, and
//! a kill or a full disk leaves a download that goes on.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use container_runtime::files;
use hyper::header::{CONTENT_RANGE, HeaderValue, RANGE};
use hyper::{HeaderMap, Method, StatusCode};
use ring::digest::{Context, SHA256};

use crate::digest::Digest;
use crate::endpoint::{Endpoint, PAUSE_FIRST, TRIES_MAX};
use crate::error::PullError;
use crate::pull::Progress;
use crate::resolve::{Layer, Resolved};

/// A download that nobody has continued for this long is removed by the next pull of any image.
const ABANDONED_AFTER: Duration = Duration::from_secs(7 * 24 * 3_600);
const BLOBS: &str = "blobs/sha256";
/// The file with the size of all blobs of a download, for the processes that wait for it.
const SIZE_FILE: &str = "size";
const WAIT_PAUSE: Duration = Duration::from_millis(100);

/// The directory, which is locked.
#[derive(Debug)]
pub(crate) struct Download {
    dir: PathBuf,
    _lock: File,
}

/// The bytes of a blob that are in its file.
struct Part {
    file: File,
    hasher: Context,
    size_bytes: u64,
}

/// The progress of another process, if it has begun to download.
fn progress_in(dir: &Path) -> Option<Progress> {
    let all_bytes = fs::read_to_string(dir.join(SIZE_FILE)).ok()?.parse().ok()?;
    let sizes = fs::read_dir(dir.join(BLOBS)).ok()?.filter_map(|entry| Some(entry.ok()?.metadata().ok()?.len()));
    Some(Progress::Downloading { done_bytes: sizes.sum::<u64>().min(all_bytes), all_bytes })
}

impl Download {
    /// Waits while another process pulls the same name, and reports the progress of that.
    pub(crate) fn open(store: &Path, name: &str, report: &dyn Fn(Progress)) -> io::Result<Self> {
        let all = store.join("downloads");
        let dir = all.join(Digest::of(name.as_bytes()).digits());
        loop {
            DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
            let lock = match File::open(&dir) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                opened => opened?,
            };
            let mut reported = None;
            while !try_lock(&lock)? {
                // The other one removes its files before it unlocks.
                let progress = progress_in(&dir).or(reported).unwrap_or(Progress::WaitingForOther);
                if reported.replace(progress) != Some(progress) {
                    report(progress);
                }
                std::thread::sleep(WAIT_PAUSE);
            }
            // The former holder removes the directory when it has succeeded.
            if fs::metadata(&dir).is_ok_and(|now| lock.metadata().is_ok_and(|locked| locked.ino() == now.ino())) {
                lock.set_modified(SystemTime::now())?;
                remove_abandoned(&all)?;
                return Ok(Self { dir, _lock: lock });
            }
        }
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    fn blob(&self, digest: &Digest) -> PathBuf {
        self.dir.join(BLOBS).join(digest.digits())
    }

    /// Writes all files but the layers, and removes the blobs of a version that the name had before.
    pub(crate) fn describe(&self, image: &Resolved) -> io::Result<()> {
        fs::create_dir_all(self.dir.join(BLOBS))?;
        for entry in fs::read_dir(self.dir.join(BLOBS))? {
            let path = entry?.path();
            if image.layers.iter().all(|layer| self.blob(&layer.digest) != path) {
                fs::remove_file(path)?;
            }
        }
        image.documents.iter().try_for_each(|bytes| fs::write(self.blob(&Digest::of(bytes)), bytes))?;
        fs::write(
            self.dir.join("index.json"),
            serde_json::json!({"manifests": [{"digest": image.digest.to_string()}]}).to_string(),
        )
    }

    pub(crate) fn note_size(&self, all_bytes: u64) -> io::Result<()> {
        fs::write(self.dir.join(SIZE_FILE), all_bytes.to_string())
    }

    /// Completes the file of a layer. `on_size` gets its size whenever that changes.
    pub(crate) async fn fetch(
        &self,
        endpoint: &Endpoint<'_>,
        layer: &Layer,
        on_size: &dyn Fn(u64),
    ) -> Result<(), PullError> {
        let failed = PullError::store(&self.dir);
        let mut part = Part::open(&self.blob(&layer.digest)).map_err(&failed)?;
        // Bytes of an earlier pull may be wrong by a crash, or may have come from another mirror.
        let mut has_older_bytes = 0 < part.size_bytes;
        loop {
            on_size(part.size_bytes);
            self.fill(&mut part, endpoint, layer, on_size).await?;
            if part.size_bytes == layer.size_bytes && Digest::from(part.hasher.clone()) == layer.digest {
                return Ok(());
            }
            part.clear().map_err(&failed)?;
            if !std::mem::take(&mut has_older_bytes) {
                return Err(endpoint.fault(format!("sends wrong bytes for {}", layer.digest)));
            }
        }
    }

    /// Connects again as long as that leads further.
    async fn fill(
        &self,
        part: &mut Part,
        endpoint: &Endpoint<'_>,
        layer: &Layer,
        on_size: &dyn Fn(u64),
    ) -> Result<(), PullError> {
        let (mut furthest, mut fruitless_tries) = (part.size_bytes, 0);
        while part.size_bytes < layer.size_bytes {
            let error = match self.receive(part, endpoint, layer, on_size).await {
                Ok(()) if layer.size_bytes <= part.size_bytes => break,
                Ok(()) => endpoint
                    .fault(format!("sends only {} of {} bytes of {}", part.size_bytes, layer.size_bytes, layer.digest)),
                Err(error @ (PullError::Broken { .. } | PullError::Unreachable { .. })) => error,
                Err(error) => return Err(error),
            };
            fruitless_tries = if furthest < part.size_bytes { 0 } else { fruitless_tries + 1 };
            furthest = furthest.max(part.size_bytes);
            if fruitless_tries == TRIES_MAX {
                return Err(error);
            }
            tokio::time::sleep(PAUSE_FIRST * fruitless_tries).await;
        }
        Ok(())
    }

    /// One request for the rest of a layer. It ends once the file is too long.
    async fn receive(
        &self,
        part: &mut Part,
        endpoint: &Endpoint<'_>,
        layer: &Layer,
        on_size: &dyn Fn(u64),
    ) -> Result<(), PullError> {
        let failed = PullError::store(&self.dir);
        let range = HeaderValue::try_from(format!("bytes={}-", part.size_bytes))
            .expect("invariant: digits are valid in a header");
        let headers = HeaderMap::from_iter((0 < part.size_bytes).then_some((RANGE, range)));
        let mut response = endpoint.send(Method::GET, &format!("blobs/{}", layer.digest), headers).await?;
        let continues = response
            .header(CONTENT_RANGE)
            .is_some_and(|range| range.starts_with(&format!("bytes {}-", part.size_bytes)));
        match response.status {
            StatusCode::PARTIAL_CONTENT if continues => {}
            StatusCode::OK => part.clear().map_err(&failed)?,
            // The next request has no range.
            StatusCode::PARTIAL_CONTENT | StatusCode::RANGE_NOT_SATISFIABLE => return part.clear().map_err(&failed),
            _ => return Err(endpoint.refusal(response, &format!("the layer {}", layer.digest)).await),
        }
        while part.size_bytes <= layer.size_bytes
            && let Some(bytes) = response.next_part().await?
        {
            part.append(&bytes).map_err(&failed)?;
            on_size(part.size_bytes);
        }
        Ok(())
    }

    /// Removes the directory. Without this call, the next pull of the name goes on with it.
    pub(crate) fn remove(self) -> io::Result<()> {
        files::remove_tree(&self.dir)
    }

    pub(crate) fn has_blobs(&self) -> bool {
        self.dir.join(BLOBS).exists()
    }
}

impl Part {
    fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let (mut part, mut buffer) = (Self { file, hasher: Context::new(&SHA256), size_bytes: 0 }, vec![0; 1 << 16]);
        while let length @ 1.. = part.file.read(&mut buffer)? {
            part.count(&buffer[..length]);
        }
        Ok(part)
    }

    fn count(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
        self.size_bytes += bytes.len() as u64;
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes).map(|()| self.count(bytes))
    }

    fn clear(&mut self) -> io::Result<()> {
        (self.hasher, self.size_bytes) = (Context::new(&SHA256), 0);
        self.file.set_len(0)?;
        self.file.rewind()
    }
}

fn try_lock(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn remove_abandoned(all: &Path) -> io::Result<()> {
    for entry in fs::read_dir(all)? {
        let path = entry?.path();
        // The store may be in a directory that has other uses.
        if !path.file_name().and_then(|name| name.to_str()).is_some_and(Digest::are_digits) {
            continue;
        }
        let dir = match File::open(&path) {
            // Its pull has just ended.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            opened => opened?,
        };
        if dir.metadata()?.modified()?.elapsed().is_ok_and(|age| ABANDONED_AFTER < age) && try_lock(&dir)? {
            files::remove_entry(&path)?;
        }
    }
    Ok(())
}
