//! `pods/proxy` and `services/proxy`.

use super::driver::Kubectl;
use crate::harness::{Cluster, PATIENCE};
use crate::needs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::Command;
use time_limit::CommandInTime as _;

const CORE: &str = "/api/v1/namespaces/default";

#[test]
#[ignore = "needs kubectl, openssl, Python and networks of pods"]
fn a_proxy_reaches_a_pod_without_credentials_until_a_fault_cuts_it_off() {
    needs::program("openssl");
    needs::python();
    let cluster = Cluster::up_with(&["--servers=3", "--nodes=1"]);
    let kubectl = Kubectl::newest(&cluster);
    let line = "req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=other";
    let made = Command::new("openssl").args(line.split(' ')).current_dir(cluster.working_dir()).output_in_time();
    assert!(made.unwrap().status.success());
    kubectl.ok("create secret tls tls --cert=cert.pem --key=key.pem");
    kubectl.apply(include_str!("manifests/echo.yaml"));
    cluster.wait_ready(&["echo"]);

    for target in ["pods/echo", "pods/https:echo:8443", "services/echo:web", "services/https:echo:443"] {
        assert_eq!(kubectl.ok(&format!("get --raw {CORE}/{target}/proxy/a/b?c=d")), "GET /a/b?c=d None");
    }
    let get = format!("get --raw {CORE}/pods/echo/proxy");
    assert_eq!(kubectl.ok(&format!("delete --raw {CORE}/pods/echo/proxy/a")), "DELETE /a None");
    assert_eq!(kubectl.ok(&format!("{get}/large")).len(), "GET /large None".len() * 100_000);
    assert_eq!(kubectl.run(&format!("{get}/broken"), &[]).code, Some(1));
    kubectl.fails(&format!("get --raw {CORE}/pods/echo:8081/proxy"), "does not answer");
    kubectl.fails(&format!("get --raw {CORE}/services/echo:other/proxy"), "has no port");

    let local = kubectl.follow("proxy --port=0");
    let mut stream = TcpStream::connect(local.next_line("Starting to serve on ").rsplit(' ').next().unwrap()).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    write!(
        stream,
        "GET {CORE}/pods/echo/proxy/ HTTP/1.1\r\nhost: localhost\r\nconnection: Upgrade\r\nupgrade: echo\r\n\r\n"
    )
    .unwrap();
    let mut lines = BufReader::new(stream.try_clone().unwrap()).lines().map(Result::unwrap);
    let head: Vec<_> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
    assert!(head[0].starts_with("HTTP/1.1 101"), "{head:?}");
    writeln!(stream, "ping").unwrap();
    assert_eq!(lines.next().unwrap(), "PING");

    for target in ["pod/echo", "n1"] {
        kubectl.fault("cut", &format!("action: partition, target: {target}"));
        kubectl.fails(&get, "ServiceUnavailable");
        kubectl.ok("delete fault cut");
        cluster.wait("the pod responds again", || kubectl.run(&get, &[]).stdout == "GET / None");
    }
}
