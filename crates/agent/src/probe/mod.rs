//! One attempt of a probe: a command, an HTTP request, or a connection.
//! Never counts successes or failures; that is agent-core's.

mod http;
mod write_first;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use container_runtime::exec::ExecContext;
use domain::spec::HttpOptions;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tonic::transport::Endpoint;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::network::ports;

/// What to try.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Probe {
    /// Healthy when the command exits with 0.
    Exec { argv: Vec<String>, context: ExecContext },
    /// Healthy when the answer is 200 to 399, after redirects within the same host.
    HttpGet { ip: IpAddr, port: u16, path: String, http: HttpOptions },
    /// Healthy when the connection is accepted.
    TcpSocket { ip: IpAddr, port: u16 },
    /// Healthy when the health service says SERVING.
    Grpc { ip: IpAddr, port: u16, service: String },
}

/// The network in which a probe runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Network {
    /// That of the agent. The address of a pod may lead to a server there, so connections are [`outbound`] ones.
    Machine,
    /// That of a node whose pods have a network each.
    Node,
}

impl Network {
    async fn connect(self, address: SocketAddr) -> Result<TcpStream, String> {
        let connected = match self {
            Self::Machine => outbound::connect_to_pod(address).await,
            Self::Node => TcpStream::connect(address).await,
        };
        connected.map_err(|error| format!("connecting to {address}: {error}"))
    }
}

/// Tries once. The error is a sentence for people.
///
/// A port that containers of this user cannot have is looked for where they were told to move it ([`ports`]).
pub async fn run(probe: &Probe, network: Network, timeout: Duration) -> Result<(), String> {
    let attempt = async {
        match probe {
            Probe::Exec { argv, context } => context.run(argv).await,
            Probe::HttpGet { ip, port, path, http } => http::get(network, *ip, *port, path, http).await,
            Probe::Grpc { ip, port, service } => {
                grpc(network, SocketAddr::new(*ip, ports::effective(*port)), service).await
            }
            Probe::TcpSocket { ip, port } => {
                network.connect(SocketAddr::new(*ip, ports::effective(*port))).await.map(drop)
            }
        }
    };
    match tokio::time::timeout(timeout, attempt).await {
        Ok(result) => result,
        Err(_) => Err(format!("no answer within {} ms", timeout.as_millis())),
    }
}

async fn grpc(network: Network, address: SocketAddr, service: &str) -> Result<(), String> {
    let failed = |error: &dyn std::fmt::Display| format!("asking {address} by gRPC: {error}");
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|error| failed(&error))?;
    let connector = tower::service_fn(move |_| async move {
        let stream = network.connect(address).await.map_err(io::Error::other)?;
        stream.set_nodelay(true)?;
        io::Result::Ok(TokioIo::new(stream))
    });
    let channel = endpoint.connect_with_connector(connector).await.map_err(|error| failed(&error))?;
    let request = HealthCheckRequest { service: service.to_owned() };
    let reply = HealthClient::new(channel).check(request).await.map_err(|status| failed(&status.message()))?;
    match reply.into_inner().status() {
        ServingStatus::Serving => Ok(()),
        status => Err(format!("{address} says {}", status.as_str_name())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;
    use tokio_stream::wrappers::TcpListenerStream;

    #[test]
    fn the_addresses_that_are_called_from_localhost_are_those_at_which_servers_trust_nobody() {
        let pods = domain::address::PODS;
        assert_eq!(outbound::PODS, Ipv4Addr::from(pods.first)..=Ipv4Addr::from(pods.first + pods.count - 1));
    }

    #[tokio::test]
    async fn grpc_asks_the_standard_health_service() {
        let (health, service) = tonic_health::server::health_reporter();
        health.set_service_status("db", tonic_health::ServingStatus::Serving).await;
        health.set_service_status("ill", tonic_health::ServingStatus::NotServing).await;
        let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let (ip, port) = (IpAddr::V4(Ipv4Addr::LOCALHOST), listener.local_addr().unwrap().port());
        let server = tonic::transport::Server::builder().add_service(service);
        let serving = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let ask = async |service: &str| {
            let probe = Probe::Grpc { ip, port, service: service.to_owned() };
            run(&probe, Network::Machine, Duration::from_secs(10)).await
        };
        assert_eq!(ask("").await, Ok(()), "the server as a whole");
        assert_eq!(ask("db").await, Ok(()));
        assert!(ask("ill").await.unwrap_err().ends_with("says NOT_SERVING"));
        let unknown = ask("unknown").await.unwrap_err();
        assert!(unknown.starts_with(&format!("asking 127.0.0.1:{port} by gRPC: ")), "{unknown}");
        serving.abort();
        let _ = serving.await;
        assert!(ask("").await.is_err(), "nobody is there");
    }
}
