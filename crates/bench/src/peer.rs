//! `bench-peer`: the hidden verb for both ends of a connection that `bench network` measures, in pods and on the machine.

use std::ffi::OsString;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use cli::daemon::LogFormat;
use console::error::CliError;
use console::print;

use super::load::Latencies;

/// The server sends this byte back, and drops all others.
const PING: u8 = 1;
const BUFFER_BYTES: usize = 128 << 10;

/// `listen ADDRESS` serves until it is killed. `measure ADDRESS MILLISECONDS` prints the result of [`measure`] as JSON.
pub fn run(arguments: Vec<OsString>) -> ExitCode {
    let words: Vec<&str> = arguments.iter().filter_map(|word| word.to_str()).collect();
    let done = match (&words[..], words.last().and_then(|last| last.parse().ok())) {
        (["listen", address], _) => TcpListener::bind(address).and_then(|listener| serve(&listener)),
        (["measure", address, _], Some(ms)) => {
            measure(address, Duration::from_millis(ms)).map(|result| print::line(serde_json::json!(result).to_string()))
        }
        _ => Err(io::Error::other("usage: bench-peer listen ADDRESS | measure ADDRESS MILLISECONDS")),
    };
    done.map_or_else(|error| LogFormat::Text.fail(&CliError::refused(error.to_string())), |()| ExitCode::SUCCESS)
}

/// Serves one connection after another.
pub(super) fn serve(listener: &TcpListener) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let (mut stream, _) = listener.accept()?;
        stream.set_nodelay(true)?;
        // The client reports a connection that breaks.
        while stream.read(&mut buffer).is_ok_and(|length| 0 < length) {
            if buffer[0] == PING {
                stream.write_all(&[PING])?;
            }
        }
    }
}

/// The median and the 99th percentile of a round trip in milliseconds, and the throughput in Gbit/s.
fn measure(address: &str, each: Duration) -> io::Result<[f64; 3]> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    let (began, mut trips) = (Instant::now(), Latencies::default());
    while began.elapsed() < each {
        let sent_at = Instant::now();
        stream.write_all(&[PING])?;
        stream.read_exact(&mut [0])?;
        trips.add(sent_at.elapsed());
    }
    let (began, zeros, mut bytes) = (Instant::now(), vec![0; BUFFER_BYTES], 0);
    while began.elapsed() < each {
        bytes += stream.write(&zeros)?;
    }
    // The server closes its side when it has read everything.
    stream.shutdown(Shutdown::Write)?;
    stream.read_to_end(&mut Vec::new())?;
    let gigabits = bytes as f64 * 8e-9 / began.elapsed().as_secs_f64();
    Ok([trips.quantile_ms(0.5), trips.quantile_ms(0.99), gigabits])
}
