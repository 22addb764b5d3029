//! Connects this terminal to a program in a container: forwards input and size, and restores the terminal at the end.

use std::io::{IsTerminal as _, Read as _};

use messages::v1;
use rustix::termios::{OptionalActions, Termios};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

/// How many pieces of input are buffered before reading pauses.
pub const REQUESTS_MAX: usize = 16;
const READ_BYTES_MAX: usize = 32 * 1024;
/// The exit code of a process that a signal ended is this plus the number of the signal, as in shells.
const SIGNAL_BASE: i32 = 128;

/// Whether standard input is a terminal.
pub fn is_present() -> bool {
    std::io::stdin().is_terminal()
}

/// The size of the terminal, if standard input is one.
pub fn size() -> Option<v1::ExecTerminalSize> {
    let size = rustix::termios::tcgetwinsize(std::io::stdin()).ok()?;
    Some(v1::ExecTerminalSize { columns: size.ws_col.into(), rows: size.ws_row.into() })
}

/// Sends standard input, from a thread of its own because a blocking read cannot be cancelled.
pub fn forward_input<Q: Send + 'static>(requests: mpsc::Sender<Q>, request: fn(Vec<u8>) -> Q) {
    std::thread::spawn(move || {
        let mut buffer = vec![0; READ_BYTES_MAX];
        let mut stdin = std::io::stdin().lock();
        while let Ok(count @ 1..) = stdin.read(&mut buffer) {
            if requests.blocking_send(request(buffer[..count].to_vec())).is_err() {
                return;
            }
        }
    });
}

/// Sends the new size of the terminal whenever it changes, as long as another sender of requests exists.
pub fn forward_size<Q: Send + 'static>(requests: &mpsc::Sender<Q>, request: fn(v1::ExecTerminalSize) -> Q) {
    let requests = requests.downgrade();
    tokio::spawn(async move {
        let Ok(mut changes) = signal(SignalKind::window_change()) else { return };
        while changes.recv().await.is_some() {
            let Some(requests) = requests.upgrade() else { return };
            if let Some(size) = size() {
                let _ = requests.send(request(size)).await;
            }
        }
    });
}

/// Waits for a signal that asks this program to end, and catches them from this call on. Returns the exit code for it.
pub fn wait_for_signal() -> impl Future<Output = u8> {
    let wait = |kind: SignalKind| {
        let signals = signal(kind);
        async move {
            match signals {
                Ok(mut signals) => drop(signals.recv().await),
                Err(_) => std::future::pending().await,
            }
            u8::try_from(SIGNAL_BASE + kind.as_raw_value()).unwrap_or(u8::MAX)
        }
    };
    let [terminate, hangup, interrupt] =
        [SignalKind::terminate(), SignalKind::hangup(), SignalKind::interrupt()].map(wait);
    async {
        tokio::select! {
            code = terminate => code,
            code = hangup => code,
            code = interrupt => code,
        }
    }
}

/// The terminal in raw mode, in which it passes on every key. Dropping this restores the former mode.
#[derive(Debug)]
pub struct RawMode {
    before: Termios,
}

impl RawMode {
    /// `None` if standard input is not a terminal.
    pub fn begin() -> Option<Self> {
        let before = rustix::termios::tcgetattr(std::io::stdin()).ok()?;
        let mut raw = before.clone();
        raw.make_raw();
        rustix::termios::tcsetattr(std::io::stdin(), OptionalActions::Now, &raw).ok()?;
        Some(Self { before })
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        let _ = rustix::termios::tcsetattr(std::io::stdin(), OptionalActions::Now, &self.before);
    }
}
