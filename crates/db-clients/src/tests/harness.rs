//! Runs the program in a thread, and exchanges lines with it.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::{Data, Settings};

pub(super) const PASSWORD: &str = "hunter2";
const TIME_LIMIT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) fn settings(url: &str, data: Data) -> Settings {
    Settings {
        target: url.parse().unwrap(),
        password: Some(PASSWORD.to_owned()),
        data,
        isolation: None,
        before: Vec::new(),
        table: format!("{data:?}").to_lowercase(),
        localhost: vec![Ipv4Addr::LOCALHOST.into()],
        hosts: "/nonexistent".into(),
        resolv_conf: "/nonexistent".into(),
        connect_timeout_ms: 30_000,
        reconnects: false,
        tunnels: None,
        certificate: None,
    }
}

#[track_caller]
pub(super) fn wait_until(mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < TIME_LIMIT, "the condition has not become true");
        thread::sleep(POLL_INTERVAL);
    }
}

pub(super) struct Program {
    stream: BufReader<UnixStream>,
    thread: JoinHandle<io::Result<()>>,
}

impl Program {
    pub(super) fn start(settings: &Settings) -> Self {
        let (ours, theirs) = UnixStream::pair().unwrap();
        ours.set_read_timeout(Some(TIME_LIMIT)).unwrap();
        let thread = thread::spawn(move || crate::program::serve(theirs.try_clone()?, theirs));
        let mut program = Self { stream: BufReader::new(ours), thread };
        program.send(json!(settings));
        program
    }

    #[track_caller]
    pub(super) fn prepared(settings: &Settings) -> Self {
        let mut program = Self::start(settings);
        program.ok(json!({"f": "prepare"}));
        program
    }

    pub(super) fn send(&mut self, request: Value) -> &mut Self {
        writeln!(self.stream.get_mut(), "{request}").unwrap();
        self
    }

    pub(super) fn receive(&mut self) -> Value {
        let mut line = String::new();
        self.stream.read_line(&mut line).unwrap();
        assert!(!line.contains(PASSWORD), "{line}");
        serde_json::from_str(&line).unwrap()
    }

    /// Returns the value of a request that must be acknowledged.
    #[track_caller]
    pub(super) fn ok(&mut self, request: Value) -> Value {
        let mut response = self.send(request).receive();
        assert_eq!(response["type"], "ok", "{response}");
        response["value"].take()
    }

    #[track_caller]
    pub(super) fn fails(&mut self, request: Value, reason: &str) {
        self.send(request).expect_error("fail", reason);
    }

    #[track_caller]
    pub(super) fn expect_error(&mut self, outcome: &str, reason: &str) {
        let response = self.receive();
        assert_eq!(response["type"], outcome, "{response}");
        assert!(response["error"].as_str().unwrap().contains(reason), "{response}");
    }

    /// Closes the input, and waits for the end of the program.
    pub(super) fn finish(self) -> io::Result<()> {
        drop(self.stream);
        wait_until(|| self.thread.is_finished());
        self.thread.join().unwrap()
    }
}
