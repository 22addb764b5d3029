//! A registry on loopback, whose responses a test can change.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use images::oci::Platform;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

/// The manifests and blobs of a repository, by their digests and tags.
#[derive(Clone, Debug, Default)]
pub(crate) struct Repository(pub(crate) BTreeMap<String, Vec<u8>>);

#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: String,
    /// With its query.
    pub(crate) target: String,
    headers: BTreeMap<String, String>,
    pub(crate) body: String,
    pub(crate) source: SocketAddr,
}

#[derive(Clone, Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    headers: Vec<(&'static str, String)>,
    pub(crate) body: Vec<u8>,
    /// The connection ends after so many bytes of the body.
    pub(crate) cut_after: usize,
    /// It stays open and silent in place of that end.
    pub(crate) hangs: bool,
}

#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    requests: Arc<Mutex<Vec<Request>>>,
}

pub(crate) fn digest_of(bytes: &[u8]) -> String {
    let digits: String = digest(&SHA256, bytes).as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    format!("sha256:{digits}")
}

/// A layer with one file, which has its name 1,000 times.
pub(crate) fn layer(file: &str) -> Vec<u8> {
    let (content, mut header) = (file.repeat(1_000), tar::Header::new_gnu());
    header.set_size(content.len() as u64);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_data(&mut header, file, content.as_bytes()).expect("memory can be written");
    archive.into_inner().expect("memory can be written")
}

pub(crate) fn native() -> Value {
    let native = Platform::native().to_string();
    json!({"os": "linux", "architecture": native.trim_start_matches("linux/")})
}

impl Repository {
    /// With the tag `1`, which has a layer for each file.
    pub(crate) fn of(files: &[&str]) -> Self {
        let mut repository = Self::default();
        let image = repository.add_image(files, native());
        repository.tag("1", &image);
        repository
    }

    /// Returns the descriptor.
    pub(crate) fn add(&mut self, bytes: impl Into<Vec<u8>>) -> Value {
        let bytes = bytes.into();
        let (digest, size) = (digest_of(&bytes), bytes.len());
        self.0.insert(digest.clone(), bytes);
        json!({"digest": digest, "size": size})
    }

    /// Returns the entry for an index.
    pub(crate) fn add_image(&mut self, files: &[&str], platform: Value) -> Value {
        let layers: Vec<Value> = files.iter().map(|file| self.add(layer(file))).collect();
        let mut config = platform.clone();
        config["rootfs"] = json!({"diff_ids": layers.iter().map(|layer| &layer["digest"]).collect::<Vec<_>>()});
        let config = self.add(config.to_string());
        let mut entry = self.add(json!({"schemaVersion": 2, "config": config, "layers": layers}).to_string());
        entry["platform"] = platform;
        entry
    }

    pub(crate) fn tag(&mut self, tag: &str, descriptor: &Value) {
        self.0.insert(tag.to_owned(), self.0[descriptor["digest"].as_str().expect("it is a text")].clone());
    }

    /// The response of a registry that works.
    pub(crate) fn answer(&self, request: &Request) -> Response {
        let path = request.target.split('?').next().unwrap_or_default();
        let Some(bytes) = path.rsplit('/').next().and_then(|name| self.0.get(name)) else {
            return Response::error(404, "manifest unknown");
        };
        let response = match request.range() {
            Some(first) => Response::new(206, &bytes[first..])
                .with("content-range", format!("bytes {first}-{}/{}", bytes.len() - 1, bytes.len())),
            None => Response::new(200, bytes.as_slice()),
        };
        response.with("docker-content-digest", digest_of(bytes))
    }
}

impl Request {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }

    pub(crate) fn range(&self) -> Option<usize> {
        self.header("range")?.strip_prefix("bytes=")?.strip_suffix('-')?.parse().ok()
    }

    pub(crate) fn is_for_layer(&self, file: &str) -> bool {
        self.target.contains(&digest_of(&layer(file)))
    }

    fn read(stream: &TcpStream) -> Option<Self> {
        let mut reader = BufReader::new(stream);
        // A handshake of TLS begins with this byte, and has no end of a line.
        reader.fill_buf().ok()?.first().filter(|byte| **byte != 0x16)?;
        let lines: Vec<String> =
            reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let mut words = lines.first()?.split(' ').map(str::to_owned);
        let pairs = lines.iter().filter_map(|line| line.split_once(": "));
        let headers: BTreeMap<_, _> = pairs.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
        let mut body = String::new();
        reader
            .take(headers.get("content-length").map_or(Some(0), |length| length.parse().ok())?)
            .read_to_string(&mut body)
            .ok()?;
        Some(Self { method: words.next()?, target: words.next()?, headers, body, source: stream.peer_addr().ok()? })
    }
}

impl Response {
    pub(crate) fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        Self { status, headers: Vec::new(), body: body.into(), cut_after: usize::MAX, hangs: false }
    }

    pub(crate) fn error(status: u16, message: &str) -> Self {
        Self::new(status, json!({"errors": [{"code": "CODE", "message": message}]}).to_string())
    }

    pub(crate) fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    pub(crate) fn cut(self, cut_after: usize) -> Self {
        Self { cut_after, ..self }
    }

    fn write(&self, mut stream: &TcpStream, has_body: bool) -> std::io::Result<()> {
        let headers: String = self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let head = format!("HTTP/1.1 {} X\r\ncontent-length: {}\r\n{headers}\r\n", self.status, self.body.len());
        let length = if has_body { self.cut_after.min(self.body.len()) } else { 0 };
        stream.write_all(&[head.as_bytes(), &self.body[..length]].concat())?;
        if self.hangs { stream.read(&mut [0]).map(drop) } else { Ok(()) }
    }
}

impl Server {
    pub(crate) fn of(repository: Repository) -> Self {
        Self::start(move |request| repository.answer(request))
    }

    /// It runs until the tests end.
    pub(crate) fn start(mut answer: impl FnMut(&Request) -> Response + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let server = Self { address: listener.local_addr().expect("it is bound"), requests: Arc::default() };
        let requests = Arc::clone(&server.requests);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let request = Request::read(&stream);
                let response = request.as_ref().map_or_else(|| Response::new(400, "this is plain HTTP"), &mut answer);
                let has_body = request.as_ref().is_none_or(|request| request.method != "HEAD");
                requests.lock().expect("nobody has panicked").extend(request);
                // A client may leave early.
                std::thread::spawn(move || response.write(&stream, has_body));
            }
        });
        server
    }

    /// The name of its image with the tag `1`.
    pub(crate) fn image(&self) -> String {
        format!("{}/db:1", self.address)
    }

    /// The requests since the last call.
    pub(crate) fn take_requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.requests.lock().expect("nobody has panicked"))
    }
}
