//! Asks name servers for the addresses of a host.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::resolv_conf::ResolvConf;

/// The time after which the next name server is asked.
const SERVER_TIMEOUT: Duration = Duration::from_secs(2);
const DATAGRAM_BYTES_MAX: usize = 4_096;

/// The addresses of the first name of the search list that has any: those of IPv4, or else those of IPv6.
pub(super) async fn lookup(config: &ResolvConf, host: &str) -> io::Result<Vec<IpAddr>> {
    for name in config.candidates(host).iter().filter_map(|name| Name::from_ascii(name).ok()) {
        for kind in [RecordType::A, RecordType::AAAA] {
            let response = ask_any(&config.servers, Query::query(name.clone(), kind)).await?;
            if response.metadata.response_code != ResponseCode::NoError {
                break;
            }
            let addresses: Vec<IpAddr> = response.answers.iter().filter_map(|record| record.data.ip_addr()).collect();
            if !addresses.is_empty() {
                return Ok(addresses);
            }
        }
    }
    Err(io::Error::other("the pod's name servers have no address for it"))
}

/// Returns the first definite response, or else the result of the last server.
async fn ask_any(servers: &[SocketAddr], query: Query) -> io::Result<Message> {
    let mut request = Message::new(fastrand::u16(..), MessageType::Query, OpCode::Query);
    request.metadata.recursion_desired = true;
    request.add_query(query);
    let mut result = Err(io::Error::other("the pod has no name server"));
    for server in servers {
        result = timeout(SERVER_TIMEOUT, ask(*server, &request))
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
            .map_err(|error| io::Error::other(format!("asking {server}: {error}")));
        if let Ok(response) = &result
            && matches!(response.metadata.response_code, ResponseCode::NoError | ResponseCode::NXDomain)
        {
            break;
        }
    }
    result
}

async fn ask(server: SocketAddr, request: &Message) -> io::Result<Message> {
    let bytes = request.to_vec().map_err(io::Error::other)?;
    let any: IpAddr = if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(&bytes).await?;
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let length = socket.recv(&mut buffer).await?;
        if let Ok(response) = Message::from_vec(&buffer[..length])
            && response.metadata.id == request.metadata.id
        {
            return if response.metadata.truncation { ask_over_tcp(server, &bytes).await } else { Ok(response) };
        }
    }
}

async fn ask_over_tcp(server: SocketAddr, request: &[u8]) -> io::Result<Message> {
    let length = u16::try_from(request.len()).map_err(io::Error::other)?;
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(&[&length.to_be_bytes(), request].concat()).await?;
    let mut response = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut response).await?;
    Message::from_vec(&response).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use hickory_proto::rr::{RData, Record};

    use super::*;

    const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 64, 0, 7);

    /// Starts a name server that knows one name, and responds to all others with a code.
    async fn name_server(known: &'static str, otherwise: ResponseCode) -> SocketAddr {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        tokio::spawn(async move {
            let mut buffer = [0; 512];
            while let Ok((length, client)) = socket.recv_from(&mut buffer).await {
                let request = Message::from_vec(&buffer[..length]).unwrap();
                let name = request.queries[0].name();
                let mut response = Message::response(request.metadata.id, OpCode::Query);
                if name.to_ascii() == known {
                    response.add_answer(Record::from_rdata(name.clone(), 0, RData::A(ADDRESS.into())));
                } else {
                    response.metadata.response_code = otherwise;
                }
                socket.send_to(&response.to_vec().unwrap(), client).await.unwrap();
            }
        });
        address
    }

    #[tokio::test]
    async fn a_lookup_goes_on_to_the_next_server_and_the_next_domain() {
        let mut config = ResolvConf::parse("search a b");
        config.servers.push(name_server("other.", ResponseCode::ServFail).await);
        config.servers.push(name_server("db.b.", ResponseCode::NXDomain).await);
        assert_eq!(lookup(&config, "db").await.unwrap(), [ADDRESS]);
        assert!(lookup(&config, "web").await.unwrap_err().to_string().contains("no address"));
    }
}
