//! The kubeconfig of a cluster, its token, and the stable port.

use crate::harness::{Cluster, Follower, PATIENCE, SERVERS, SMALL, Said};
use crate::joining::{First, Place};
use serde_json::Value;
use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use time_limit::CommandInTime as _;

const TOKEN: &str = "local-kubeconfig";

fn parse(text: &str) -> Value {
    api::manifest::parse_value("kubeconfig", text).expect("a kubeconfig is YAML")
}

fn read(path: &Path) -> Value {
    parse(&fs::read_to_string(path).expect("the kubeconfig exists"))
}

fn saved(cluster: &Cluster) -> Value {
    read(&cluster.path("kubeconfig"))
}

fn token(config: &Value) -> &str {
    config["users"][0]["user"]["token"].as_str().expect("the user has a token")
}

fn contexts(config: &Value) -> Vec<&str> {
    config["contexts"].as_array().into_iter().flatten().filter_map(|context| context["name"].as_str()).collect()
}

/// The address of the main context.
fn address(config: &Value) -> String {
    let server = config["clusters"][0]["cluster"]["server"].as_str().and_then(|url| url.strip_prefix("https://"));
    server.expect("the server has an address with TLS").to_owned()
}

/// Whether the token of a kubeconfig is an administrator's, at its address and over TLS.
fn works(cluster: &Cluster, config: &Value) -> bool {
    let mut command = cluster.command(&["--cluster", &address(config), "get", "secrets"]);
    command.env("HOLDFAST_TOKEN", token(config)).output_in_time().expect("the binary starts").status.success()
}

/// Runs the binary with the directory of the test as its home.
fn run_at_home(cluster: &Cluster, arguments: &[&str]) -> Said {
    let mut command = cluster.command(arguments);
    command.env("HOME", cluster.working_dir()).env_remove("KUBECONFIG");
    let said = Said::from(command.output_in_time().expect("the binary starts"));
    assert_eq!(said.code, Some(0), "holdfast {}: {said:#?}", arguments.join(" "));
    said
}

/// Asks for `/readyz`. Returns the connection, which stays open, and the head of the response.
fn ask_readiness(address: &str) -> io::Result<(TcpStream, String)> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(b"GET /readyz HTTP/1.1\r\nhost: test\r\n\r\n")?;
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte)?;
        head.push(byte[0].into());
    }
    Ok((stream, head))
}

/// A connection through the stable port to a ready follower.
fn connect_to_follower(cluster: &Cluster) -> TcpStream {
    let (address, mut found) = (address(&saved(cluster)), None);
    cluster.wait("the port leads to a ready follower", || {
        let is_good = |head: &str| head.starts_with("HTTP/1.1 200") && head.contains("holdfast-role: follower");
        found = ask_readiness(&address).ok().filter(|(_, head)| is_good(head));
        found.is_some()
    });
    found.expect("the wait has found it").0
}

/// The server to which the stable port leads now.
fn chosen_server(cluster: &Cluster) -> Option<&'static str> {
    let config = saved(cluster);
    let mut command = cluster.command(&["--cluster", &address(&config), "status", "-o", "json"]);
    let output = command.env("HOLDFAST_TOKEN", token(&config)).output_in_time().expect("the binary starts");
    let status: Value = serde_json::from_slice(&output.stdout).ok()?;
    SERVERS.into_iter().find(|server| status["answeredBy"] == *server)
}

#[test]
fn up_writes_a_private_kubeconfig_whose_port_and_token_last() {
    let cluster = Cluster::prepared(&SMALL);
    let up = Follower::start(&cluster, &["up", SMALL[0], SMALL[1]]);
    let line = up.next_line("  export ");
    let path = cluster.path("kubeconfig").canonicalize().unwrap();
    assert_eq!(line, format!("  export KUBECONFIG={}", path.display()));
    assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
    let first = saved(&cluster);
    assert_eq!(contexts(&first), ["holdfast", "holdfast-s1"]);
    assert_eq!(first["current-context"], "holdfast");
    assert_eq!(first["clusters"][0]["cluster"]["tls-server-name"], "holdfast");
    assert_eq!(cluster.description()["kubernetes"], address(&first));
    assert_eq!(parse(&cluster.ok(&["kubeconfig"])), first);
    assert!(works(&cluster, &first));
    let refused = cluster.refused(&["--cluster", &address(&first), "get", "pods"]);
    assert!(refused.contains("only callers with a token"), "the port does not pass on the owner's rights: {refused}");

    cluster.ok(&["down"]);
    assert_eq!(up.end(&cluster).code, Some(0));
    assert!(cluster.try_up().stdout.contains(&line));
    let second = saved(&cluster);
    assert_eq!((address(&second), token(&second)), (address(&first), token(&first)));

    cluster.ok(&["down"]);
    let _other_program = TcpListener::bind(address(&first)).unwrap();
    let said = cluster.try_up();
    assert!(said.stderr.contains(&format!("another program uses {}", address(&first))), "{said:#?}");
    assert_ne!(address(&saved(&cluster)), address(&first));
    assert!(works(&cluster, &saved(&cluster)));
}

#[test]
fn the_port_leaves_a_server_that_is_cut_off_or_killed() {
    let cluster = Cluster::up_with(&["--nodes=0"]);
    let _connection = connect_to_follower(&cluster);
    let cut = chosen_server(&cluster).unwrap();
    cluster.ok(&["fault", "partition", cut]);
    cluster.wait("the port leads to another server", || chosen_server(&cluster).is_some_and(|server| server != cut));
    cluster.ok(&["fault", "heal"]);

    let _connection = connect_to_follower(&cluster);
    let killed = chosen_server(&cluster).unwrap();
    cluster.ok(&["fault", "kill", killed]);
    connect_to_follower(&cluster);
    assert_ne!(chosen_server(&cluster).unwrap(), killed);
}

#[test]
fn the_port_and_the_contexts_follow_the_members() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.ok(&["member", "add"]);
    assert_eq!(contexts(&saved(&cluster)), ["holdfast", "holdfast-s1", "holdfast-s2"]);
    cluster.ok(&["member", "remove", "s1"]);
    assert_eq!(contexts(&saved(&cluster)), ["holdfast", "holdfast-s2"]);
    cluster.wait("the port leads to the new server", || chosen_server(&cluster) == Some("s2"));
}

#[test]
fn a_rotation_renews_the_token_unless_it_was_revoked() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    let first = saved(&cluster);
    cluster.ok(&["token", "rotate"]);
    assert_ne!(saved(&cluster)["clusters"], first["clusters"], "it has the new certificate");
    assert!(works(&cluster, &first) && works(&cluster, &saved(&cluster)));
    cluster.ok(&["token", "rotate", "--finish"]);
    let second = saved(&cluster);
    assert!(token(&second) != token(&first) && works(&cluster, &second));

    cluster.ok(&["token", "revoke", TOKEN]);
    cluster.ok(&["token", "rotate"]);
    let said = cluster.run(&["token", "rotate", "--finish"]);
    assert!(said.code == Some(0) && said.stderr.contains("was revoked"), "{said:#?}");
    assert_eq!(token(&saved(&cluster)), token(&second));
    let said = cluster.run(&["kubeconfig"]);
    assert!(said.stderr.contains("was revoked; the kubeconfig gets a new one"), "{said:#?}");
    let third = saved(&cluster);
    assert!(works(&cluster, &third));

    // As after a restore, the cluster lists a valid token of this name, and the file has another one.
    cluster.ok(&["token", "revoke", TOKEN]);
    cluster.ok(&["token", "create", TOKEN, "--role=admin"]);
    assert!(!works(&cluster, &third));
    cluster.ok(&["kubeconfig"]);
    assert!(works(&cluster, &saved(&cluster)));
}

#[test]
fn a_context_is_merged_on_request_and_removed_by_a_purge() {
    let cluster = Cluster::prepared(&[]);
    fs::create_dir(cluster.working_dir().join(".kube")).unwrap();
    let text = "current-context: work\ncontexts: [{name: work, context: {cluster: work}}] # mine\n";
    let path = cluster.file(".kube/config", text);
    run_at_home(&cluster, &["up", "--detach", "--servers=1", "--nodes=0"]);
    assert_eq!(fs::read_to_string(&path).unwrap(), text);

    let name = format!("holdfast-{}", &cluster.description()["cluster_id"].as_str().unwrap()[..8]);
    run_at_home(&cluster, &["kubeconfig", "--merge"]);
    assert_eq!(read(&path)["current-context"], "work");
    run_at_home(&cluster, &["token", "rotate"]);
    let said = run_at_home(&cluster, &["token", "rotate", "--finish"]);
    assert!(said.stderr.contains("is out of date"), "{said:#?}");
    run_at_home(&cluster, &["kubeconfig", "--merge", "--use"]);
    let merged = read(&path);
    assert_eq!(contexts(&merged), ["work", &name]);
    assert!(merged["current-context"] == name && works(&cluster, &merged));

    let mut into_own = cluster.command(&["kubeconfig", "--merge"]);
    let said = Said::from(into_own.env("KUBECONFIG", cluster.path("kubeconfig")).output_in_time().unwrap());
    assert!(said.code == Some(1) && said.stderr.contains("unset KUBECONFIG"), "{said:#?}");

    run_at_home(&cluster, &["down"]);
    assert_eq!(read(&path), merged);
    run_at_home(&cluster, &["down", "--purge"]);
    assert_eq!(contexts(&read(&path)), ["work"]);
    assert!(!fs::read_to_string(&path).unwrap().contains(&name) && !cluster.path("").exists());
}

#[test]
fn a_cluster_on_other_machines_gives_a_kubeconfig_with_the_token_of_the_caller() {
    let place = Place::new();
    let first = First::begin(&place, "a");
    let viewer = first.token(&["anna"]);
    let said = first.server.run(Some(&viewer), &["kubeconfig", "--endpoint=lb.example:443"]);
    assert_eq!(said.code, Some(0), "{said:#?}");
    let config = parse(&said.stdout);
    assert_eq!((address(&config).as_str(), token(&config)), ("lb.example:443", viewer.as_str()));
    assert_eq!(contexts(&config), ["holdfast", "holdfast-s1"]);

    first.ok(&["token", "revoke", "anna"]);
    let joining = first.token(&["--join=server"]);
    for (token, reason) in [(None, "needs a token"), (Some(&joining), "admin or view"), (Some(&viewer), "was revoked")]
    {
        let said = first.server.run(token.map(String::as_str), &["kubeconfig"]);
        assert!(said.code == Some(1) && said.stdout.is_empty() && said.stderr.contains(reason), "{said:#?}");
    }
}
