//! The commands that `up` suggests once the cluster is ready. They work for the sets that it has just applied.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpListener};
use std::path::Path;

use api::manifest::Object;
use api::v1;
use client::{Client, Resource, objects};
use console::error::CliError;
use console::print;
use local_cluster::shell_word;

use crate::local::cluster_flag;
use crate::output::namespace;
use crate::targets::{self, PodTarget};

/// The first local port for a port that a browser can open.
const WEB_PORT: u16 = 8080;
/// How many local ports are tried, from the first one upwards.
const PORTS_TRIED: u16 = 20;
/// Ports below this one are reserved for root.
const USER_PORT_MIN: u16 = 1024;

/// Prints that the cluster is ready, and the next commands to try. `sets` are the namespaces and names of the sets that were
/// just applied, `nodes` are those of the cluster.
pub(super) async fn print(
    client: &Client,
    data_dir: &Path,
    sets: &[(String, String)],
    nodes: &[Object],
    kubeconfig: Option<&Path>,
) -> Result<(), CliError> {
    let flag = cluster_flag(data_dir, "--cluster");
    let servers = client.addresses().collect::<Vec<_>>().join(", ");
    let pod = first_pod(client, sets).await;
    let has_sets = pod.is_some() || !objects::list(client, Resource::StatefulSet, "", "").await?.1.is_empty();
    let mut commands = match pod {
        Some(pod) => for_pod(&pod, is_free),
        None => vec![Suggestion::new("status"), Suggestion::new("get all,pvc,pv -o wide")],
    };
    commands.extend(nodes.first().map(|node| Suggestion::new(format!("fault partition {}", node.name()))));
    print::sentence(&format!("the cluster is ready; its servers are {servers}"));
    print::line("next:");
    if !has_sets {
        print::line(format!("  holdfast example web | holdfast{flag} apply -f -"));
    }
    for Suggestion { command, note } in commands {
        print::line(format!("  holdfast{flag} {command}"));
        if let Some(note) = note {
            print::line(format!("      {note}"));
        }
    }
    if let Some(path) = kubeconfig {
        print::line(format!("  export KUBECONFIG={}", shell_word(path)));
        print::line("      then kubectl and k9s show this cluster");
    }
    Ok(())
}

/// Prints the command that stops a cluster which runs without this command.
pub(super) fn print_down(data_dir: &Path) {
    print::line(format!("  holdfast down{}", cluster_flag(data_dir, "--data-dir")));
}

/// A command to try, without the name of the program.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Suggestion {
    command: String,
    /// What to do while it runs.
    note: Option<String>,
}

impl Suggestion {
    fn new(command: impl Into<String>) -> Self {
        Self { command: command.into(), note: None }
    }
}

/// A pod of the first of these sets that has any.
async fn first_pod(client: &Client, sets: &[(String, String)]) -> Option<v1::Pod> {
    for (namespace, name) in sets {
        // A set may have no pods, and then its commands would show nothing.
        if let Ok(pod) = targets::find_pod(client, namespace, &PodTarget::Set(name.clone())).await {
            return Some(pod);
        }
    }
    None
}

/// The commands that show a pod, and connect this machine to its port if it has one.
fn for_pod(pod: &v1::Pod, is_free: impl Fn(u16) -> bool) -> Vec<Suggestion> {
    let metadata = pod.metadata.clone().unwrap_or_default();
    let flag = namespace::flag(&metadata.namespace);
    let mut commands = vec![Suggestion::new(format!("get pods{flag}"))];
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let ports: Vec<_> =
        containers.flat_map(|container| &container.ports).filter(|port| port.protocol != "UDP").collect();
    let web = ports.iter().find(|port| web_scheme(port).is_some());
    let Some(port) = web.or(ports.first()) else { return commands };
    let Ok(remote) = u16::try_from(port.container_port) else { return commands };
    let scheme = web_scheme(port);
    // Clients of other programs look for them at their usual port.
    let first = if scheme.is_some() || remote < USER_PORT_MIN { WEB_PORT } else { remote };
    if let Some(local) = (first..=first.saturating_add(PORTS_TRIED - 1)).find(|&port| is_free(port)) {
        commands.push(Suggestion {
            command: format!("port-forward{flag} pod/{} {local}:{remote}", metadata.name),
            note: scheme.map(|scheme| format!("while it runs, open {scheme}://localhost:{local} in a browser")),
        });
    }
    commands
}

/// The beginning of the address that a browser opens, if the port seems to be for browsers.
fn web_scheme(port: &v1::ContainerPort) -> Option<&'static str> {
    match (port.name.as_str(), port.container_port) {
        ("https", _) | (_, 443 | 8443) => Some("https"),
        (name, _) if ["http", "web", "www"].iter().any(|word| name.starts_with(word)) => Some("http"),
        (_, 80 | 8000 | 8080) => Some("http"),
        _ => None,
    }
}

/// Whether no program listens at this port of the addresses that `port-forward` uses.
fn is_free(port: u16) -> bool {
    let is_taken =
        |address: IpAddr| TcpListener::bind((address, port)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
    ![IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()].into_iter().any(is_taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(namespace: &str, ports: &[(&str, i32, &str)]) -> v1::Pod {
        let port = |&(name, container_port, protocol): &(&str, i32, &str)| v1::ContainerPort {
            name: name.to_owned(),
            container_port,
            protocol: protocol.to_owned(),
            host_ip: "".into(),
            host_port: 0,
        };
        let container = v1::Container { ports: ports.iter().map(port).collect(), ..v1::Container::default() };
        let metadata =
            v1::ObjectMeta { name: "web-0".into(), namespace: namespace.into(), ..v1::ObjectMeta::default() };
        let spec = v1::PodSpec { containers: vec![container], ..v1::PodSpec::default() };
        v1::Pod { metadata: Some(metadata), spec: Some(spec), ..v1::Pod::default() }
    }

    /// The commands and notes for a pod with these ports, where the local port 8080 is taken.
    fn suggested(namespace: &str, ports: &[(&str, i32, &str)]) -> Vec<String> {
        let suggestions = for_pod(&pod(namespace, ports), |port| port != 8080);
        suggestions.into_iter().flat_map(|one| [Some(one.command), one.note]).flatten().collect()
    }

    #[test]
    fn a_pod_with_a_port_is_shown_and_reached() {
        let open = |address: &str| format!("while it runs, open {address} in a browser");
        assert_eq!(suggested("default", &[]), ["get pods"]);
        assert_eq!(suggested("", &[("dns", 53, "UDP")]), ["get pods"]);
        assert_eq!(
            suggested("default", &[("peer", 7000, "TCP"), ("", 80, "")]),
            ["get pods", "port-forward pod/web-0 8081:80", &open("http://localhost:8081")]
        );
        assert_eq!(
            suggested("blue", &[("https", 4000, "TCP")]),
            ["get pods -n blue", "port-forward -n blue pod/web-0 8081:4000", &open("https://localhost:8081")]
        );
        assert_eq!(suggested("default", &[("redis", 6379, "TCP")])[1..], ["port-forward pod/web-0 6379:6379"]);
        assert_eq!(suggested("default", &[("smtp", 25, "TCP")])[1..], ["port-forward pod/web-0 8081:25"]);
    }

    #[test]
    fn a_port_at_which_a_program_listens_is_not_free() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert!(!is_free(listener.local_addr().unwrap().port()));
    }
}
