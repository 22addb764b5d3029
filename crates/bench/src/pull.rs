//! Measures `image pull` beside `skopeo copy` and `umoci unpack`, with Debian's `docker-registry` on loopback.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};
use std::{fs, io};

use clap::Args;
use console::error::CliError;
use local_cluster::HeldPort;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use super::Common;
use super::machine::{Machine, Usage};
use super::report::{Cell, Report, Rows, median_and_spread};

const LAYERS: u32 = 10;
/// Each file has so many random bytes, and as many of text, so a layer is compressed to a half.
const HALF_FILE_BYTES: usize = 50_000;
const READY_WITHIN: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(10);

/// The flags of `bench pull`.
#[derive(Debug, Args)]
pub struct Pull {
    #[command(flatten)]
    pub(super) common: Common,
    /// Size of the download; the files of the image are twice as large.
    #[arg(long, value_name = "COUNT", default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    megabytes: u32,
    /// Number of pulls by each side, in turns.
    #[arg(long, value_name = "COUNT", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
}

/// The times of one side in seconds, and the most memory of any of its processes.
#[derive(Default)]
struct Side {
    seconds: Vec<f64>,
    peak_mib: f64,
}

pub(super) async fn run(args: &Pull) -> Result<Report, CliError> {
    let machine = Machine::look(&args.common.scratch)?;
    let sides = measure(args).await.map_err(|error| CliError::refused(error.to_string()))?;
    let mut rows = Rows::new("pull", &["PROGRAMS", "MEDIAN S", "SPREAD PERCENT", "PEAK MIB"]);
    for (name, side) in ["holdfast", "skopeo and umoci"].into_iter().zip(sides) {
        let (median, spread) = median_and_spread(side.seconds);
        rows.push(vec![
            Cell::word(name),
            Cell::Number(median, 2),
            Cell::Number(spread, 0),
            Cell::Number(side.peak_mib, 1),
        ]);
    }
    Ok(Report::new("pull", machine).with(rows))
}

async fn measure(args: &Pull) -> io::Result<[Side; 2]> {
    let scratch = tempfile::Builder::new().prefix("holdfast-pull-").tempdir_in(&args.common.scratch)?;
    let dir = scratch.path();
    let (address, _registry) = start_registry(dir).await?;
    let image = format!("{address}/bench:1");
    push(dir, &image, args.megabytes).await?;

    let [mut own, mut other] = [Side::default(), Side::default()];
    for _ in 0..args.rounds {
        let holdfast = |words: &[&str]| {
            let mut command = Command::new(std::env::current_exe()?);
            command.args(words).arg(&image).env("HOLDFAST_IMAGE_STORE", dir.join("store"));
            io::Result::Ok(command)
        };
        own.time(vec![holdfast(&["image", "pull"])?]).await?;
        finish(holdfast(&["image", "rm"])?).await?;

        let copy = command(dir, &format!("skopeo copy --src-tls-verify=false docker://{image} oci:copy:1"));
        other.time(vec![copy, command(dir, "umoci unpack --rootless --image copy:1 bundle")]).await?;
        ["copy", "bundle"].into_iter().try_for_each(|name| fs::remove_dir_all(dir.join(name)))?;
    }
    Ok([own, other])
}

impl Side {
    async fn time(&mut self, commands: Vec<Command>) -> io::Result<()> {
        // The files of the other side must not be written back meanwhile.
        rustix::fs::sync();
        let began_at = Instant::now();
        for command in commands {
            self.peak_mib = finish(command).await?.max(self.peak_mib);
        }
        self.seconds.push(began_at.elapsed().as_secs_f64());
        Ok(())
    }
}

async fn start_registry(dir: &Path) -> io::Result<(SocketAddr, Child)> {
    let address = HeldPort::take((Ipv4Addr::LOCALHOST, 0).into())?.address();
    let storage = json!({"filesystem": {"rootdirectory": dir.join("registry")}});
    let config = json!({"version": "0.1", "http": {"addr": address}, "storage": storage});
    fs::write(dir.join("registry.json"), config.to_string())?;
    let mut serve = command(dir, "docker-registry serve registry.json");
    // The registry takes every variable that begins with REGISTRY_ for a setting.
    let registry = spawn(serve.env_remove("REGISTRY_AUTH_FILE").stderr(Stdio::null()))?;
    let listening = async {
        while TcpStream::connect(address).await.is_err() {
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::time::timeout(READY_WITHIN, listening)
        .await
        .map_err(|_| io::Error::other("docker-registry does not listen"))?;
    Ok((address, registry))
}

async fn push(dir: &Path, image: &str, megabytes: u32) -> io::Result<()> {
    finish(command(dir, "umoci init --layout source")).await?;
    finish(command(dir, "umoci new --image source:1")).await?;
    let (files, mut random) = (dir.join("files"), fastrand::Rng::with_seed(1));
    let mut content: Vec<u8> = b"some text\n".iter().copied().cycle().take(2 * HALF_FILE_BYTES).collect();
    for layer in 0..LAYERS {
        fs::create_dir(&files)?;
        for number in 0..(megabytes / LAYERS).max(1) as usize * 1_000_000 / HALF_FILE_BYTES {
            random.fill(&mut content[..HALF_FILE_BYTES]);
            fs::write(files.join(number.to_string()), &content)?;
        }
        finish(command(dir, &format!("umoci insert --rootless --image source:1 files /{layer}"))).await?;
        fs::remove_dir_all(&files)?;
    }
    finish(command(dir, &format!("skopeo copy --dest-tls-verify=false oci:source:1 docker://{image}"))).await?;
    fs::remove_dir_all(dir.join("source"))
}

fn command(dir: &Path, line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words).current_dir(dir);
    command
}

fn spawn(command: &mut Command) -> io::Result<Child> {
    let program = command.as_std().get_program().display().to_string();
    let child = command.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true).spawn();
    child.map_err(|error| {
        io::Error::other(format!("starting {program}: {error}; this needs docker-registry, skopeo and umoci"))
    })
}

/// Runs a command to its end. Returns its peak of memory in MiB, which cannot be read afterwards.
async fn finish(mut command: Command) -> io::Result<f64> {
    let child = spawn(command.stderr(Stdio::piped()))?;
    let (pid, mut ending, mut peak_mib) = (child.id().unwrap_or_default(), Box::pin(child.wait_with_output()), 0.0);
    let output = loop {
        match tokio::time::timeout(POLL, &mut ending).await {
            Ok(output) => break output?,
            Err(_) => peak_mib = Usage::of(pid).peak_mib.max(peak_mib),
        }
    };
    if !output.status.success() {
        let (program, said) = (command.as_std().get_program().display(), String::from_utf8_lossy(&output.stderr));
        return Err(io::Error::other(format!("{program} has failed: {}", said.trim())));
    }
    Ok(peak_mib)
}
