//! Calls from one machine to another. A network that the test makes for itself stands between them: its address is no loopback
//! address, so tokens are sent over TLS alone.

use crate::harness::{PATIENCE, eventually};
use crate::joining::{First, Place};
use crate::needs;
use access::{Authority, Grant, Role};
use api::v1::StatusRequest;
use api::v1::cluster_client::ClusterClient;
use rustix::process::Signal;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::{File, read_link};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsFd as _;
use std::process::{Command, Stdio};
use time_limit::{ChildInTime as _, CommandInTime as _};
use tonic::transport::Endpoint;
use tonic::{Code, Request, Status};

/// The only address of that network.
const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);

/// Does something in a network that ends with it. On Linux, each thread has a network of its own, and so have the processes that
/// it starts.
fn in_own_network(deed: impl FnOnce() + Send) {
    needs::success_of("unshare --net ip link set lo up", "root, unshare and ip");
    // This process keeps the network until the thread is in it, and ends at the latest with the test.
    let mut keeper = Command::new("unshare");
    keeper.args(["--net", "cat"]).stdin(Stdio::piped()).stdout(Stdio::null());
    let mut keeper = keeper.spawn().expect("unshare starts");
    let network = format!("/proc/{}/ns/net", keeper.id());
    let own = read_link("/proc/thread-self/ns/net").expect("this thread has a network");
    let is_there = || read_link(&network).is_ok_and(|found| found != own);
    assert!(eventually(PATIENCE, is_there), "unshare makes no network");
    std::thread::scope(|scope| {
        let done = scope.spawn(|| {
            let network = File::open(&network).expect("its keeper runs");
            move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network)).expect("root may enter it");
            let address = format!("{ADDRESS}/32");
            for arguments in [&["link", "set", "lo", "up"][..], &["address", "add", address.as_str(), "dev", "lo"]] {
                let output = Command::new("ip").args(arguments).output_in_time().expect("ip starts");
                assert!(output.status.success(), "ip {}: {output:?}", arguments.join(" "));
            }
            deed();
        });
        done.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });
    let _ = keeper.kill();
    keeper.wait_in_time().expect("a child can be waited for");
}

/// Sends a token unencrypted, as a program without TLS would.
fn call_in_the_clear(address: SocketAddr, token: &str) -> Status {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
        let mut request = Request::new(StatusRequest::default());
        request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().expect("a token is ASCII"));
        let channel = endpoint.connect().await.expect("the server listens");
        ClusterClient::new(channel).status(request).await.expect_err("the call is refused")
    })
}

#[test]
#[ignore = "needs root and ip"]
fn tokens_cross_the_network_over_tls_alone() {
    in_own_network(|| {
        let place = Place::at(ADDRESS);
        // The administrator's commands come over TLS.
        let first = First::begin(&place, "a");
        let address = first.server.port.address;

        let refused = first.server.run(None, &["status"]);
        assert!(refused.code == Some(1) && refused.stderr.contains("over TLS only"), "{refused:#?}");
        let refused = call_in_the_clear(address, &first.token);
        assert_eq!(refused.code(), Code::Unauthenticated);
        assert!(refused.message().contains("revoke it"), "{refused:?}");
        let stranger = Authority::generate().expect("random numbers");
        let grant = Grant { role: Role::Admin, name: "anna".to_owned(), number: 1, expires_at_s: 0 };
        let token = grant.sign(&stranger.fingerprint(), stranger.token_key());
        let refused = first.server.run(Some(&token), &["status"]);
        let expected = format!("the server at {address} is not of the cluster that this token is for");
        assert!(refused.code == Some(3) && refused.stderr.contains(&expected), "{refused:#?}");

        // So do the calls of servers and agents.
        let mut second = place.server("b");
        second.start(&[&first.join()], Some(&first.token(&["--join", "server"])));
        second.wait("s2 votes", || first.has_voters(&["s1", "s2"]));
        let mut agent = place.agent("n7", &[&first.server, &second]);
        agent.start(&[], Some(&first.token(&["--join", "node", "n7"])));
        agent.wait("n7 is ready", || first.is_ready("n7"));

        // While the authority is replaced, those who know only the former one are served.
        first.ok(&["token", "rotate"]);
        second.signal(Signal::KILL);
        second.start(&[], None);
        second.wait("s2 is back", || first.has_voters(&["s1", "s2"]));
        assert_eq!(second.run(Some(&first.token), &["get", "nodes"]).code, Some(0));

        // Servers and agents change over by themselves, and then the former authority can go.
        let former = first.token.clone();
        let first = First { token: first.token(&["bob", "--role=admin"]), ..first };
        second
            .wait("nobody needs the former authority", || first.run(&["token", "rotate", "--finish"]).code == Some(0));
        second.wait("both servers go on", || first.has_voters(&["s1", "s2"]));
        agent.wait("n7 is ready", || first.is_ready("n7"));
        let refused = first.server.run(Some(&former), &["status"]);
        assert!(refused.code == Some(3) && refused.stderr.contains(&expected), "{refused:#?}");
    });
}
