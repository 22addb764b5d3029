//! The stable port in front of stand-ins for servers.

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};

use super::*;

const PATIENCE: Duration = Duration::from_secs(30);

/// A ready server. It answers a line other than a probe with its role and the address of the caller, and then waits.
async fn stand_in(role: &'static str) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(stream, role));
        }
    });
    Ok(address)
}

async fn answer(mut stream: TcpStream, role: &str) -> io::Result<()> {
    let mut request = [0; 1_024];
    let length = stream.read(&mut request).await?;
    if request[..length].starts_with(b"GET /readyz") {
        return stream.write_all(format!("HTTP/1.1 200 OK\r\nholdfast-role: {role}\r\n\r\n").as_bytes()).await;
    }
    let caller = stream.peer_addr()?.ip();
    stream.write_all(format!("{role} {caller}\n").as_bytes()).await?;
    stream.read_to_end(&mut Vec::new()).await.map(drop)
}

/// A connection through the port, and the answer of its server.
async fn call(port: &StablePort) -> io::Result<(BufReader<TcpStream>, String)> {
    let mut stream = BufReader::new(TcpStream::connect(port.address()).await?);
    stream.write_all(b"hello\n").await?;
    let mut line = String::new();
    timeout(PATIENCE, stream.read_line(&mut line)).await??;
    Ok((stream, line))
}

#[tokio::test]
async fn connections_go_to_a_follower_without_rights_until_it_is_removed() {
    let mut servers =
        BTreeMap::from([(1, stand_in("leader").await.unwrap()), (2, stand_in("follower").await.unwrap())]);
    let mut port = StablePort::listen(None).await.unwrap();
    port.set_servers(&servers);
    // An open connection keeps the probes running, so the choice does not depend on their speed.
    let _first = call(&port).await.unwrap();
    timeout(PATIENCE, port.servers.subscribe().wait_for(Servers::are_all_probed)).await.unwrap().unwrap();
    let (mut stream, answer) = call(&port).await.unwrap();
    assert_eq!(answer, "follower 127.0.0.2\n");

    servers.remove(&2);
    port.set_servers(&servers);
    assert_eq!(timeout(PATIENCE, stream.read(&mut [0])).await.unwrap().unwrap(), 0);
    assert_eq!(call(&port).await.unwrap().1, "leader 127.0.0.2\n");
}

#[tokio::test]
async fn a_connection_is_closed_when_its_server_stays_silent_and_another_is_ready() {
    // The first server answers no probe, and keeps its connection open.
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let mut servers = BTreeMap::from([(1, listener.local_addr().unwrap())]);
    let mut port = StablePort::listen(None).await.unwrap();
    port.set_servers(&servers);
    let mut stream = TcpStream::connect(port.address()).await.unwrap();
    stream.write_all(b"hello").await.unwrap();
    let _server_end = loop {
        let (mut accepted, _) = listener.accept().await.unwrap();
        if accepted.read_u8().await.is_ok_and(|first| first == b'h') {
            break accepted;
        }
    };
    servers.insert(2, stand_in("leader").await.unwrap());
    port.set_servers(&servers);
    assert_eq!(timeout(PATIENCE, stream.read(&mut [0])).await.unwrap().unwrap(), 0);
}

#[tokio::test]
async fn a_client_loses_its_place_some_time_after_the_server_has_closed() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let connect = async || {
        let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (near, listener.accept().await.unwrap().0)
    };
    let ((mut client, mut to_client), (mut to_server, server)) = (connect().await, connect().await);
    drop(server);
    let copying = tokio::spawn(async move { copy(&mut to_client, &mut to_server).await });
    assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
    tokio::time::pause();
    assert_eq!(timeout(2 * LINGER_MAX, copying).await.unwrap().unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);
}

#[tokio::test]
async fn probes_end_after_the_last_connection() {
    let mut port = StablePort::listen(None).await.unwrap();
    port.set_servers(&BTreeMap::from([(1, stand_in("leader").await.unwrap())]));
    let connection = call(&port).await.unwrap();
    assert!(port.servers.borrow().has_ready());
    drop(connection);
    let mut servers = port.servers.subscribe();
    timeout(PATIENCE, servers.wait_for(|servers| !servers.are_all_probed())).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_port_that_is_taken_is_replaced() {
    let first = StablePort::listen(None).await.unwrap();
    let second = StablePort::listen(Some(first.address())).await.unwrap();
    assert_ne!(first.address(), second.address());
    assert!([first, second].iter().all(|port| PORTS.contains(&port.address().port())));
}
