//! Clients that close their WebSocket right after their input, as Ansible does.

use crate::exec::is_alive;
use crate::harness::{Cluster, LONG_LEASE, PATIENCE, SMALL_WITHOUT_HOLDS};
use crate::port_forward::listen;
use crate::sets::{idle, set, writers};
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Message};

/// It writes all the time, so that output meets a client that has left.
const COUNTER: &str = "      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: busybox
        stdin: true
        stdinOnce: true
        command: [sh, -c, 'n=0; while read line; do echo line $((n=n+1)); done; echo total $n; exec sleep 100000']
";
const LINE_BYTES: usize = 1_000;

/// Opens `POD/SUBRESOURCE?QUERY` at a server.
async fn open(
    cluster: &Cluster,
    server: &str,
    path: &str,
) -> WebSocketStream<impl AsyncRead + AsyncWrite + Unpin + use<>> {
    let config = super::kubeconfig(cluster);
    let token = config["users"][0]["user"]["token"].as_str().expect("the kubeconfig has a token");
    let address = cluster.address(server);
    let url = format!("wss://{address}/api/v1/namespaces/default/pods/{path}").parse().expect("it is a URL");
    let request = ClientRequestBuilder::new(url)
        .with_header("Authorization", format!("Bearer {token}"))
        .with_sub_protocol("v4.channel.k8s.io");
    let stream = TcpStream::connect(address).await.expect("the server listens");
    let stream = access::bundle::connect_unverified(stream).await.expect("it has TLS");
    Box::pin(tokio_tungstenite::client_async(request, stream)).await.expect("the upgrade succeeds").0
}

/// Sends lines on the first channel, and closes the connection in the regular way.
async fn send_and_close(socket: WebSocketStream<impl AsyncRead + AsyncWrite + Unpin>, lines: usize) {
    let (mut sink, mut stream) = socket.split();
    let sending = async {
        for _ in 0..lines {
            let line = format!("\0{}\n", "x".repeat(LINE_BYTES - 1));
            sink.send(Message::binary(line)).await.expect("the server reads");
        }
        sink.send(Message::Close(None)).await.expect("the server reads");
    };
    let receiving =
        async { while !stream.next().await.expect("the close gets a reply").expect("it is whole").is_close() {} };
    tokio::time::timeout(PATIENCE, async { tokio::join!(sending, receiving) }).await.expect("the connection closes");
}

fn percent_encoded(text: &str) -> String {
    text.bytes().fold(String::new(), |encoded, byte| format!("{encoded}%{byte:02x}"))
}

#[tokio::test]
async fn input_before_a_regular_close_reaches_the_pod() {
    let cluster = Cluster::up_with(&["--nodes=1", "--network=host", LONG_LEASE]);
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.apply(&cluster.file("count.yaml", &set("count", 2, COUNTER)));
    cluster.wait_ready(&["web-0", "count-0", "count-1"]);
    let volume = cluster.volume_of("data-web-0").unwrap();
    let (leader, followers) = cluster.leader();
    for (server, counter) in [(leader, "count-0"), (followers[0], "count-1")] {
        for lines in [0, 1, 300] {
            // The command begins to read after the close.
            let name = format!("{server}-{lines}");
            let script =
                format!("cd $HOLDFAST_MOUNT_DATA; until [ -e {name} ]; do echo; sleep 0.05; done; wc -c >{name}.count");
            let path =
                format!("web-0/exec?stdin=1&stdout=1&command=sh&command=-c&command={}", percent_encoded(&script));
            send_and_close(open(&cluster, server, &path).await, lines).await;
            std::fs::write(volume.join(&name), "").unwrap();
            cluster.wait("the command has read all input", || {
                let count = std::fs::read_to_string(volume.join(format!("{name}.count")));
                count.is_ok_and(|count| count.trim().parse() == Ok(lines * LINE_BYTES))
            });
        }

        send_and_close(open(&cluster, server, &format!("{counter}/attach?stdin=1&stdout=1")).await, 500).await;
        cluster.wait("the container has read all input", || cluster.ok(&["logs", counter]).contains("total 500\n"));

        let listener = listen(&cluster);
        let path = format!("web-0/portforward?ports={}", listener.local_addr().unwrap().port());
        let counting = std::thread::spawn(move || std::io::copy(&mut listener.accept()?.0, &mut std::io::sink()));
        send_and_close(open(&cluster, server, &path).await, 3_000).await;
        cluster.wait("the port has read all input", || counting.is_finished());
        assert_eq!(counting.join().unwrap().unwrap(), 3_000 * LINE_BYTES as u64);
    }
}

#[tokio::test]
async fn a_command_ends_with_its_websocket_unless_input_is_due() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    cluster.apply(&cluster.file("web.yaml", &idle("web", 1, "")));
    cluster.wait_ready(&["web-0"]);
    for has_stdin in [true, false] {
        let path = format!("web-0/exec?stdin={has_stdin}&stdout=1&command=sleep&command=86471");
        let socket = open(&cluster, "s1", &path).await;
        cluster.wait("the command runs", || is_alive("86471"));
        if has_stdin {
            drop(socket);
        } else {
            send_and_close(socket, 0).await;
        }
        cluster.wait("the command ends", || !is_alive("86471"));
    }
}
