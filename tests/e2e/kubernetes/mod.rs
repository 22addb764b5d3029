//! The Kubernetes API, with the real programs of its users.

mod both_apis;
mod deployments;
mod driver;
mod fault_objects;
mod from_pods;
mod holds;
mod in_turn;
mod jobs;
mod kubectl;
mod long;
mod nodes;
mod proxy;
mod python;
mod revisions;
mod rules;
mod tutorial;
mod websockets;

use crate::harness::{Cluster, SMALL, Said};
use crate::needs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use time_limit::CommandInTime as _;

pub(crate) use driver::Kubectl;

/// Pods with a volume, a log, a port and a terminal, and an object of each other kind.
const SHOP: &str = include_str!("shop.yaml");

fn apply_shop(cluster: &Cluster) {
    cluster.apply(&cluster.file("shop.yaml", SHOP));
    cluster.wait_ready(&["shop-0", "shop-1"]);
}

fn kubeconfig(cluster: &Cluster) -> serde_json::Value {
    let text = std::fs::read_to_string(cluster.path("kubeconfig")).expect("up has written it");
    api::manifest::parse_value("kubeconfig", &text).expect("a kubeconfig is YAML")
}

#[test]
fn the_owner_gets_nothing_without_tls() {
    let cluster = Cluster::up_with(&SMALL);
    let config = kubeconfig(&cluster);
    let bearer = format!("authorization: Bearer {}\r\n", config["users"][0]["user"]["token"].as_str().unwrap());
    for (path, header) in [("/version", ""), ("/api/v1/secrets", ""), ("/api/v1/secrets", &bearer)] {
        let (mut stream, mut answer) = (TcpStream::connect(cluster.address("s1")).unwrap(), String::new());
        write!(stream, "GET {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n{header}\r\n").unwrap();
        stream.read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with("HTTP/1.1 401") && answer.contains("over TLS only"), "{answer}");
    }
}

#[test]
#[ignore = "needs curl"]
fn the_owner_gets_nothing_without_a_token() {
    needs::program("curl");
    let cluster = Cluster::up_with(&SMALL);
    let config = kubeconfig(&cluster);
    let good = config["users"][0]["user"]["token"].as_str().unwrap();
    let url = format!("https://{}/api/v1/nodes", cluster.address("s1"));
    for (token, code) in [("", "401"), ("sesame", "401"), (&good[..good.len() - 2], "401"), (good, "200")] {
        let header = if token.is_empty() {
            "origin: https://example.com".to_owned()
        } else {
            format!("authorization: Bearer {token}")
        };
        let mut curl = Command::new("curl");
        curl.args([
            "--silent",
            "--insecure",
            "--noproxy",
            "*",
            "--retry",
            "9",
            "--write-out",
            "%{http_code}",
            "--header",
            &header,
            &url,
        ]);
        let said = Said::from(curl.output_in_time().unwrap());
        assert!(said.stdout.ends_with(code), "{token}: {said:#?}");
    }
}

#[test]
#[ignore = "needs kubectl"]
fn a_client_learns_the_features_and_the_holder_of_a_token() {
    let cluster = Cluster::up_with(&SMALL);
    let kubectl = Kubectl::newest(&cluster);
    kubectl.shows("get --raw /metrics", &[r#"kubernetes_feature_enabled{name="VolumeAttributesClass",stage=""} 0"#]);
    let token = cluster.ok(&["token", "create", "anna", "--role=view"]).trim().to_owned();
    let review =
        serde_json::json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}});
    cluster.file("review.json", &review.to_string());
    let holder = || kubectl.ok("create -f review.json -o jsonpath={.status.authenticated}:{.status.user.username}");
    let name = kubectl.ok(&format!("auth whoami --token={token} -o jsonpath={{.status.userInfo.username}}"));
    assert_eq!(holder(), format!("true:{name}"));
    cluster.ok(&["token", "revoke", "anna"]);
    assert_eq!(holder(), ":");
}
