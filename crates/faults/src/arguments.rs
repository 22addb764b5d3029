//! The arguments that several verbs of `fault` share, and the text of their values.

use std::fmt;
use std::path::{Component, Path, PathBuf};
use std::str::FromStr;

use clap::{Args, ValueEnum};
use console::duration;

use crate::{Target, Targets};

/// A clock is wrong by a year at most.
const CLOCK_MS_MAX: u64 = 366 * 86_400_000;
/// The range of the interval of `--every`.
const EVERY_MS: std::ops::RangeInclusive<u64> = 10..=86_400_000;

/// The links that a fault affects.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub struct Links {
    /// A server (s1), a node with its pods (n1), or a pod (pod/web-0, pod/NAMESPACE/web-0).
    pub target: Targets,
    /// Only the links to these servers, nodes and pods.
    #[arg(long, value_delimiter = ',', value_name = "NAMES")]
    pub from: Vec<Target>,
    /// Only one direction: the traffic to the target (in) or from it (out).
    #[arg(long, value_name = "DIRECTION", value_enum)]
    pub one_way: Option<OneWay>,
    /// Only a pod's packets to or from this TCP or UDP port.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub port: Option<u16>,
    #[command(flatten)]
    pub timing: Timing,
}

impl Links {
    /// All links of the targets, in both directions.
    pub const fn of(target: Targets, timing: Timing) -> Self {
        Self { target, from: Vec::new(), one_way: None, port: None, timing }
    }
}

/// An account with a fault that lasts.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub struct Account {
    /// A service account: account/operator or account/NAMESPACE/operator.
    pub account: Targets,
    #[command(flatten)]
    pub timing: Timing,
}

/// One kind, as one account sees it.
#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub struct AccountView {
    /// A service account: account/operator or account/NAMESPACE/operator.
    pub account: Targets,
    /// A kind, such as statefulsets or stores.example.com.
    pub kind: String,
    #[command(flatten)]
    pub timing: Timing,
}

#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub struct Group {
    /// The pods, servers or nodes of the group, in their order.
    #[arg(value_name = "NAMES")]
    pub members: Targets,
    #[command(flatten)]
    pub timing: Timing,
}

#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub struct Process {
    /// A server (s1) or a node (n1).
    pub target: Targets,
    #[command(flatten)]
    pub timing: Timing,
}

#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub struct ProcessOrPod {
    /// A server (s1), the agent of a node (n1), or a pod (pod/web-0).
    pub target: Targets,
    #[command(flatten)]
    pub timing: Timing,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
pub struct Timing {
    /// End the fault after this time.
    #[arg(long = "for", value_name = "TIME", value_parser = duration::parse_ms)]
    pub for_ms: Option<u64>,
    #[command(flatten)]
    pub repetition: Repetition,
}

impl Timing {
    /// A fault that is not repeated.
    pub fn once(for_ms: Option<u64>) -> Self {
        Self { for_ms, repetition: Repetition::default() }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Args)]
pub struct Repetition {
    /// Repeat the command at this interval, until Ctrl-C.
    #[arg(long, value_name = "TIME", value_parser = parse_every)]
    pub every: Option<u64>,
    /// With --every: stop after this many times.
    #[arg(long, value_name = "COUNT", requires = "every", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub times: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum OneWay {
    In,
    Out,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DiskState {
    Full,
    Slow,
    Fail,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum VolumeState {
    /// Writes that need more space fail.
    Full,
    /// Reads, writes and syncs fail with an I/O error.
    Fail,
    /// Each sync takes longer.
    Slow,
    /// The next sync of a changed file fails. Its data stays readable, and is lost at the next power loss.
    FailSync,
}

/// The moment and the kind of a power loss.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct PowerCut {
    /// Cut the power right after the next such operation: create, remove, rename, truncate or sync, and a path in the volume, with * for any characters.
    #[arg(long, value_name = "OPERATION")]
    pub after: Option<disk_model::Pattern>,
    /// With --after: return only when the power is cut, and fail if the operation does not come within this time.
    #[arg(long = "wait", value_name = "TIME", requires = "after", value_parser = duration::parse_ms)]
    pub wait_ms: Option<u64>,
    /// Keep about half of the unsynced sectors.
    #[arg(long)]
    pub torn: bool,
    /// With --torn: the seed that chooses the sectors [default: derived from the scenario's seed, or random].
    #[arg(long, value_name = "NUMBER", requires = "torn")]
    pub seed: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DamageKind {
    /// One bit is flipped.
    Bit,
    /// Up to 4 KiB at the end are lost.
    End,
}

/// A length of time that is usually below a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShortTime {
    pub ms: u64,
    pub(crate) has_unit: bool,
}

impl ShortTime {
    pub const fn of_ms(ms: u64) -> Self {
        Self { ms, has_unit: true }
    }
}

impl FromStr for ShortTime {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let ms = duration::parse_ms(text)?;
        Ok(Self { ms, has_unit: ms == 0 || text.parse::<u64>().is_err() })
    }
}

impl fmt::Display for ShortTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ms {
            0 => f.write_str("0ms"),
            ms if self.has_unit => f.write_str(&duration::to_text(ms)),
            ms => write!(f, "{}", ms / 1_000),
        }
    }
}

pub(crate) fn parse_permille(text: &str) -> Result<u32, String> {
    let percent = text.strip_suffix('%').and_then(|number| number.parse::<f64>().ok());
    let percent = percent.filter(|percent| (0.1..=99.9).contains(percent));
    let expected = || "expected 0.1% to 99.9%; `fault partition` loses all packets".to_owned();
    percent.map(|percent| (percent * 10.0).round() as u32).ok_or_else(expected)
}

pub(crate) fn parse_percent(text: &str) -> Result<u32, String> {
    let percent =
        text.strip_suffix('%').and_then(|number| number.parse().ok()).filter(|percent| (1..=99).contains(percent));
    percent.ok_or_else(|| "expected 1% to 99%; `fault pause` stops a process altogether".to_owned())
}

pub(crate) fn parse_positive_size(text: &str) -> Result<u64, String> {
    let bytes = api::quantity::parse_bytes(text).map_err(|error| error.to_string())?;
    if bytes == 0 { Err("expected more than 0".to_owned()) } else { Ok(bytes) }
}

pub(crate) fn parse_path_in_volume(text: &str) -> Result<PathBuf, String> {
    let path = Path::new(text);
    if text.is_empty() || path.components().any(|part| matches!(part, Component::RootDir | Component::ParentDir)) {
        return Err("expected a path from the root of the volume, without the mount path, such as wal/1.log".to_owned());
    }
    Ok(path.to_owned())
}

fn parse_every(text: &str) -> Result<u64, String> {
    Some(duration::parse_ms(text)?)
        .filter(|every_ms| EVERY_MS.contains(every_ms))
        .ok_or_else(|| "expected 10ms to 24h".to_owned())
}

pub(crate) fn parse_offset(text: &str) -> Result<i64, String> {
    let (sign, time) = text.strip_prefix('-').map_or((1, text.strip_prefix('+').unwrap_or(text)), |time| (-1, time));
    let ms = Some(duration::parse_ms(time)?).filter(|ms| *ms <= CLOCK_MS_MAX).ok_or("expected a year at most")?;
    Ok(sign * ms.cast_signed())
}

/// An offset in the largest unit of which it is a multiple.
pub(crate) fn offset_text(ahead_ms: i64) -> String {
    let units = [(3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let (unit_ms, unit) = units.into_iter().find(|(unit_ms, _)| ahead_ms % unit_ms == 0).unwrap_or((1, "ms"));
    format!("{:+}{unit}", ahead_ms / unit_ms)
}
