//! Seeded random input for exec, attach, copy and port-forward, which either side may end early. The node must stay Ready.

use crate::harness::{Cluster, PATIENCE, SMALL, what_happened};
use crate::port_forward::listen;
use crate::sets::{set, writers};
use api::v1::pods_client::PodsClient;
use api::v1::{self, attach_request, copy_request, exec_reply, exec_request, port_forward_request};
use client::{Channel, Client, ClusterAddress};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use std::io::Read as _;
use tokio::sync::oneshot;
use tonic::{Response, Status, Streaming};

/// The largest input of each round. Its actual size is at least half of that.
const SIZES: [usize; 4] = [1, 5_000, 300_000, 4 << 20];
/// Long enough for a busy machine, and shorter than [`PATIENCE`].
const LEASE: &str = "--server-argument=--lease=15s";

/// Containers that discard their input. The one with a terminal takes control characters as data.
const READERS: &str = "      terminationGracePeriodSeconds: 1
      containers:
      - {name: pipe, image: busybox, stdin: true, command: [sh, -c, 'cat >/dev/null']}
      - {name: terminal, image: busybox, stdin: true, tty: true, command: [sh, -c, 'stty raw -echo; echo raw; cat >/dev/null']}
";

/// The input of one call.
#[derive(Clone)]
struct Input {
    pieces: Vec<Vec<u8>>,
    /// Whether the client disconnects after the last piece, instead of waiting for the result.
    disconnects: bool,
}

impl Input {
    fn new(random: &mut fastrand::Rng, mut bytes: &[u8], disconnects: bool) -> Self {
        let mut pieces = Vec::new();
        while !bytes.is_empty() {
            let len_max = 1 << random.u32(8..=19);
            let (piece, rest) = bytes.split_at(random.usize(1..=len_max).min(bytes.len()));
            pieces.push(piece.to_vec());
            bytes = rest;
        }
        Self { pieces, disconnects }
    }

    /// Makes the call, which must start, and returns its replies. After a disconnection there are none.
    async fn send<Q: Send + 'static, R>(
        self,
        start: Q,
        request: fn(Vec<u8>) -> Q,
        call: impl AsyncFnOnce(Box<dyn Stream<Item = Q> + Send + Unpin>) -> Result<Response<Streaming<R>>, Status>,
    ) -> Result<Vec<R>, Status> {
        let (sent, is_sent) = oneshot::channel::<()>();
        let end = stream::once(Box::pin(async move { drop(sent) })).flat_map(|()| stream::empty());
        let requests = stream::iter([start]).chain(stream::iter(self.pieces).map(request)).chain(end);
        let calling = async {
            let replies = call(Box::new(requests)).await.expect("the call starts").into_inner();
            tokio::select! {
                replies = replies.try_collect() => replies,
                _ = is_sent, if self.disconnects => Ok(Vec::new()),
            }
        };
        tokio::time::timeout(PATIENCE, Box::pin(calling)).await.expect("the call ends")
    }
}

/// Returns the output of the script.
async fn exec(pods: &mut PodsClient<Channel>, script: &str, tty: bool, input: Input) -> Vec<u8> {
    let command = ["sh", "-c", script].map(str::to_owned).into();
    let start = v1::ExecStart { name: "web-0".into(), command, stdin: true, tty, ..Default::default() };
    let start = v1::ExecRequest { content: Some(exec_request::Content::Start(start)) };
    let request = |piece: Vec<u8>| v1::ExecRequest { content: Some(exec_request::Content::Stdin(piece)) };
    let mut output = Vec::new();
    for reply in input.send(start, request, async |requests| pods.exec(requests).await).await.expect(script) {
        if let Some(exec_reply::Content::Stdout(data)) = reply.content {
            output.extend_from_slice(&data);
        }
    }
    output
}

/// The container goes on, so the client always disconnects.
async fn attach(pods: &mut PodsClient<Channel>, container: &str, input: Input) {
    let start =
        v1::AttachStart { name: "read-0".into(), container: container.into(), stdin: true, ..Default::default() };
    let start = v1::AttachRequest { content: Some(attach_request::Content::Start(start)) };
    let request = |piece: Vec<u8>| v1::AttachRequest { content: Some(attach_request::Content::Stdin(piece)) };
    let input = Input { disconnects: true, ..input };
    input.send(start, request, async |requests| pods.attach(requests).await).await.expect(container);
}

/// Returns whether the copy is complete.
async fn copy(pods: &mut PodsClient<Channel>, input: Input) -> bool {
    let start =
        v1::CopyStart { name: "web-0".into(), path: "/data/copy".into(), to_container: true, ..Default::default() };
    let start = v1::CopyRequest { content: Some(copy_request::Content::Start(start)) };
    let request = |piece: Vec<u8>| v1::CopyRequest { content: Some(copy_request::Content::Data(piece)) };
    let replies =
        input.send(start, request, async |requests| pods.copy(requests).await).await.expect("it has a result");
    replies.iter().any(|reply| reply.content == Some(v1::copy_reply::Content::IsComplete(true)))
}

/// Sends the input to a port that returns up to `echoed` bytes, and then closes. Returns the bytes that came back.
async fn forward(
    cluster: &Cluster,
    pods: &mut PodsClient<Channel>,
    echoed: u64,
    input: Input,
) -> Result<Vec<u8>, Status> {
    let listener = listen(cluster);
    let port = listener.local_addr().expect("it has an address").port().into();
    std::thread::spawn(move || {
        let (stream, _) = listener.accept()?;
        std::io::copy(&mut (&stream).take(echoed), &mut &stream)
    });
    let start = v1::PortForwardStart { name: "web-0".into(), port, ..Default::default() };
    let start = v1::PortForwardRequest { content: Some(port_forward_request::Content::Start(start)) };
    let request = |piece: Vec<u8>| v1::PortForwardRequest { content: Some(port_forward_request::Content::Data(piece)) };
    let mut output = Vec::new();
    for reply in input.send(start, request, async |requests| pods.port_forward(requests).await).await? {
        if let Some(v1::port_forward_reply::Content::Data(data)) = reply.content {
            output.extend_from_slice(&data);
        }
    }
    Ok(output)
}

/// A tar archive of one file.
fn archive_of(content: &[u8]) -> Vec<u8> {
    let mut header = tar::Header::new_gnu();
    header.set_size(content.len() as u64);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_data(&mut header, "file", content).expect("memory takes it");
    archive.into_inner().expect("memory takes it")
}

#[allow(clippy::print_stdout, reason = "the output of a failed test names its last input")]
async fn round(
    cluster: &Cluster,
    pods: &mut PodsClient<Channel>,
    random: &mut fastrand::Rng,
    size_max: usize,
    disconnects: bool,
) {
    let mut bytes = vec![0; random.usize(size_max / 2..=size_max)];
    random.fill(&mut bytes);
    let cut = random.usize(..=bytes.len() / 2);
    println!("{} bytes, early end at {cut}, disconnects: {disconnects}", bytes.len());
    let input = Input::new(random, &bytes, disconnects);

    assert!(exec(pods, "cat", false, input.clone()).await == bytes || disconnects);
    assert!(exec(pods, &format!("head -c {cut}"), false, input.clone()).await == bytes[..cut] || disconnects);
    exec(pods, "exec <&-; head -c 1000000 /dev/zero", false, input.clone()).await;
    // Control characters may end this command at any time. Pasted lines fill its terminal instead.
    exec(pods, "sleep 0.1", true, input.clone()).await;
    exec(pods, "sleep 0.1", true, Input::new(random, &b"pasted line\n".repeat(bytes.len() / 12), disconnects)).await;

    attach(pods, "pipe", input.clone()).await;
    attach(pods, "terminal", input.clone()).await;

    let archive = archive_of(&bytes);
    if !disconnects {
        assert!(copy(pods, Input::new(random, &archive, false)).await);
        let volume = cluster.volume_of("data-web-0").expect("the claim has a volume");
        assert!(std::fs::read(volume.join("copy")).expect("it was copied") == bytes);
    }
    assert!(!copy(pods, Input::new(random, &archive[..=cut], disconnects)).await);
    assert!(!copy(pods, input.clone()).await || bytes.is_empty());

    assert!(forward(cluster, pods, u64::MAX, input.clone()).await.expect("the port echoes") == bytes || disconnects);
    match forward(cluster, pods, cut as u64, input).await {
        Ok(output) => assert!(bytes.starts_with(&output)),
        Err(status) => assert_eq!(api::reason::of(&status), api::reason::CONNECTION_BROKE, "{status}"),
    }
}

#[tokio::test]
async fn random_input_with_early_ends_leaves_the_node_ready() {
    let cluster = Cluster::up_with(&[SMALL[0], SMALL[1], "--network=host", LEASE]);
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.apply(&cluster.file("read.yaml", &set("read", 1, READERS)));
    cluster.wait_ready(&["web-0", "read-0"]);
    cluster.wait("the terminal is raw", || cluster.ok(&["logs", "read-0", "-c", "terminal"]).contains("raw"));
    let client = Client::new(&ClusterAddress::Directory(cluster.data_dir().into()));
    let mut pods = PodsClient::new(client.connect(&cluster.address("s1")).await.unwrap());
    let mut random = fastrand::Rng::with_seed(1);
    for disconnects in [false, true] {
        for size_max in SIZES {
            Box::pin(round(&cluster, &mut pods, &mut random, size_max, disconnects)).await;
        }
    }
    assert_eq!(cluster.ok(&["exec", "web-0", "--", "echo", "alive"]), "alive\n");
    assert_eq!(what_happened(&cluster.events(), &["NodeUnreachable", "PodHeld"]), []);
    assert!(cluster.is_ready("web-0") && cluster.is_ready("read-0"));
}
