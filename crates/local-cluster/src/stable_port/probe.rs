//! Asks a server for `/readyz` while the stable port has connections.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::choice::{Health, Servers};

const REQUEST: &[u8] = b"GET /readyz HTTP/1.1\r\nhost: holdfast\r\nconnection: close\r\n\r\n";
/// The header line with which the leader answers.
const LEADER_HEADER: &str = "holdfast-role: leader";
/// The pause between two probes of a server.
const INTERVAL: Duration = Duration::from_millis(500);
/// How long a probe may take. A server that is cut off needs up to 2 s to say so.
const TIMEOUT: Duration = Duration::from_millis(2_500);
/// The rest of a longer response is not read.
const RESPONSE_BYTES_MAX: u64 = 4_096;

/// Records the health of one server whenever the port is used, until the port is closed.
pub(super) async fn keep_probing(
    id: u64,
    address: SocketAddr,
    servers: watch::Sender<Servers>,
    mut is_used: watch::Receiver<bool>,
) {
    let record = |health, at| servers.send_modify(|servers| servers.record(id, health, at));
    loop {
        if !*is_used.borrow() {
            // The result would be out of date when the next connection arrives.
            record(Health::Unknown, Instant::now());
        }
        if is_used.wait_for(|is_used| *is_used).await.is_err() {
            return;
        }
        let started_at = Instant::now();
        let health = match timeout(TIMEOUT, ask(address)).await {
            Ok(Ok(response)) => health_of(&String::from_utf8_lossy(&response)),
            Ok(Err(_)) | Err(_) => Health::Silent,
        };
        // A server is unready while a probe waits for it.
        record(health, if health.is_ready() { Instant::now() } else { started_at });
        sleep(INTERVAL).await;
    }
}

async fn ask(address: SocketAddr) -> io::Result<Vec<u8>> {
    let mut stream = outbound::connect(address).await?;
    stream.write_all(REQUEST).await?;
    let mut response = Vec::new();
    stream.take(RESPONSE_BYTES_MAX).read_to_end(&mut response).await?;
    Ok(response)
}

fn health_of(response: &str) -> Health {
    let mut head = response.lines().take_while(|line| !line.is_empty());
    let status = head.next().and_then(|line| line.strip_prefix("HTTP/1.1 ")?.split(' ').next());
    match status {
        Some("200") if head.any(|line| line.eq_ignore_ascii_case(LEADER_HEADER)) => Health::ReadyLeader,
        Some("200") => Health::ReadyFollower,
        Some(_) => Health::Unready,
        None => Health::Silent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_and_the_role_are_read_from_the_head() {
        for (response, expected) in [
            ("HTTP/1.1 200 OK\r\nHoldfast-Role: leader\r\n\r\nok\n", Health::ReadyLeader),
            ("HTTP/1.1 200 OK\r\nholdfast-role: follower\r\n\r\nok\n", Health::ReadyFollower),
            ("HTTP/1.1 200 OK\r\n\r\nholdfast-role: leader\n", Health::ReadyFollower),
            ("HTTP/1.1 503 Service Unavailable\r\nholdfast-role: leader\r\n\r\n", Health::Unready),
            ("", Health::Silent),
            ("200 OK", Health::Silent),
        ] {
            assert_eq!(health_of(response), expected, "{response:?}");
        }
    }
}
