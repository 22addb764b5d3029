//! A proxy that intercepts one response.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// Forwards one connection, and holds back the response to the first request that contains a marker.
pub(super) struct Proxy {
    pub(super) port: u16,
    held: mpsc::Receiver<mpsc::Sender<()>>,
}

impl Proxy {
    pub(super) fn start(server_port: u16, marker: &'static str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (held_sender, held) = mpsc::channel();
        thread::spawn(move || {
            let (client, _) = listener.accept()?;
            let server = TcpStream::connect(("127.0.0.1", server_port))?;
            let (marked_sender, marked) = mpsc::channel();
            let on_request =
                |bytes: &[u8]| !String::from_utf8_lossy(bytes).contains(marker) || marked_sender.send(()).is_ok();
            let on_response = |_: &[u8]| {
                if marked.try_recv().is_err() {
                    return true;
                }
                let (release, released) = mpsc::channel();
                held_sender.send(release).is_ok() && released.recv().is_ok()
            };
            thread::scope(|scope| {
                scope.spawn(|| forward(&client, &server, on_request));
                forward(&server, &client, on_response)
            })
        });
        Self { port, held }
    }

    /// Waits for the response, and closes the connection instead of forwarding it.
    pub(super) fn drop_response(self) {
        drop(self.wait());
    }

    /// Waits for the response, and forwards it after an action.
    pub(super) fn delay_response(self, action: impl FnOnce()) {
        let release = self.wait();
        action();
        release.send(()).unwrap();
    }

    fn wait(self) -> mpsc::Sender<()> {
        self.held.recv_timeout(Duration::from_secs(60)).unwrap()
    }
}

fn forward(mut from: &TcpStream, mut to: &TcpStream, may_pass: impl Fn(&[u8]) -> bool) -> io::Result<()> {
    let mut buffer = [0; 4_096];
    while let Ok(length @ 1..) = from.read(&mut buffer)
        && may_pass(&buffer[..length])
    {
        to.write_all(&buffer[..length])?;
    }
    to.shutdown(Shutdown::Both)
}
