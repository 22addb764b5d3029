//! The kinds of faults that a search can draw, and the flags that narrow them.

use std::collections::BTreeMap;
use std::fmt;

use clap::{Args, ValueEnum};
use console::error::CliError;
use console::{duration, print};

use super::targets::Targets;

const FAULTS_DEFAULT: u64 = 6;
const LONGEST_DEFAULT: &str = "45s";

/// Most are named like their verbs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Kind {
    Crash,
    Pause,
    Partition,
    Split,
    Bridge,
    Ring,
    Delay,
    Reset,
    PowerLoss,
    SlowVolume,
    Torn,
    FailSync,
    Clock,
    Damage,
    Delete,
    Rollout,
    Drain,
    Restart,
    Action,
    Scale,
    VolumeLoss,
    Stale,
    Lag,
    Fail,
    Down,
    Isolate,
}

/// Validates `KIND:FAILURE`.
pub(super) fn validate_accepted(text: &str) -> Result<(), String> {
    crate::accepted::validate_scoped::<Kind>(text, "kind", "crash:lost-writes")
}

impl Kind {
    /// The kinds for `--account`, the likeliest to find a bug first.
    pub(super) const OF_ACCOUNTS: [Self; 6] =
        [Self::Fail, Self::Crash, Self::Down, Self::Lag, Self::Stale, Self::Isolate];

    /// Whether it is a fault of pods. The others are only for `--account`.
    pub(super) const fn is_of_pods(self) -> bool {
        !matches!(self, Self::Stale | Self::Lag | Self::Fail | Self::Down | Self::Isolate)
    }

    /// The others are over at once.
    pub(super) const fn lasts(self) -> bool {
        self.cuts_off()
            || matches!(self, Self::Bridge | Self::Ring | Self::Delay | Self::Clock | Self::SlowVolume | Self::FailSync)
    }

    /// Whether the other pods have to go on without its pods.
    pub(super) const fn cuts_off(self) -> bool {
        matches!(self, Self::Pause | Self::Partition | Self::Split)
    }

    /// The others take a workload or an action.
    pub(super) const fn takes_pods(self) -> bool {
        !matches!(self, Self::Rollout | Self::Scale | Self::Action)
    }

    pub(super) const fn begins_pairs(self) -> bool {
        !matches!(self, Self::Drain | Self::Scale | Self::VolumeLoss | Self::Torn | Self::FailSync)
    }

    /// A correct program may lose data by these.
    const fn needs_request(self) -> bool {
        matches!(self, Self::Damage | Self::Scale | Self::VolumeLoss | Self::Torn | Self::FailSync)
    }

    /// Whether it needs a storage class with faults.
    pub(super) const fn is_of_disks(self) -> bool {
        matches!(self, Self::PowerLoss | Self::SlowVolume | Self::Torn | Self::FailSync)
    }

    /// The verb in the evidence of its first step.
    pub(super) fn verb(self) -> String {
        match self {
            Self::SlowVolume | Self::FailSync => "volume".to_owned(),
            Self::Torn => Self::PowerLoss.to_string(),
            kind => kind.to_string(),
        }
    }

    /// Whether it takes all pods, in some order.
    pub(super) const fn is_of_group(self) -> bool {
        matches!(self, Self::Bridge | Self::Ring)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("invariant: no kind is hidden").get_name())
    }
}

/// The kinds of a search, each with the number of pods that it may hit in one episode.
pub(super) type Kinds = BTreeMap<Kind, usize>;

#[derive(Debug, Args)]
pub(super) struct Choice {
    /// Try only these kinds of faults [default: all that can work, except for damage, torn, fail-sync, scale and
    /// volume-loss]. Naming a disk fault makes fuse the default storage class. With --account: fail, crash, down, lag,
    /// stale and isolate.
    #[arg(long, value_name = "KINDS", value_enum, value_delimiter = ',')]
    kinds: Vec<Kind>,
    /// Maximum number of pods that a kind of fault hits in one episode, such as power-loss=1; 0 disables the kind.
    #[arg(long, value_name = "KIND=COUNT", value_delimiter = ',', value_parser = parse_limit)]
    limit: Vec<(Kind, usize)>,
    /// Maximum number of faults in one episode; values above 2 count as 2.
    #[arg(long, value_name = "COUNT", default_value_t = FAULTS_DEFAULT, value_parser = clap::value_parser!(u64).range(1..=50))]
    pub(super) faults: u64,
    /// Maximum time that a fault lasts while the search waits for a reaction. Set it well above the failover time.
    #[arg(long = "longest", value_name = "TIME", default_value = LONGEST_DEFAULT, value_parser = parse_longest)]
    pub(super) longest_s: u64,
}

impl Default for Choice {
    fn default() -> Self {
        let longest_s = parse_longest(LONGEST_DEFAULT).expect("invariant: the default is valid");
        Self { kinds: Vec::new(), limit: Vec::new(), faults: FAULTS_DEFAULT, longest_s }
    }
}

impl Choice {
    /// The kinds for the search of an account.
    pub(super) fn of_account(&self) -> Result<Vec<Kind>, CliError> {
        if let Some(other) = self.kinds.iter().find(|kind| !Kind::OF_ACCOUNTS.contains(kind)) {
            return Err(CliError::usage(format!(
                "--kinds {other}: with --account, expected fail, crash, down, lag, stale or isolate"
            )));
        }
        Ok(Kind::OF_ACCOUNTS.into_iter().filter(|kind| self.kinds.is_empty() || self.kinds.contains(kind)).collect())
    }

    /// The first fault of disks that `--kinds` names.
    pub(super) fn named_disk_fault(&self) -> Option<Kind> {
        self.kinds.iter().copied().find(|kind| kind.is_of_disks())
    }

    /// Whether a fault may be aimed at a file operation, and so these are worth learning.
    pub(super) fn may_aim_at_files(&self) -> bool {
        self.kinds.is_empty() || self.kinds.contains(&Kind::PowerLoss) || self.needs_large_values()
    }

    /// Whether it names a fault that small records rarely meet.
    pub(super) fn needs_large_values(&self) -> bool {
        self.kinds.iter().any(|kind| matches!(kind, Kind::Torn | Kind::FailSync))
    }

    /// The kinds that are wanted and can work. It prints them, and the reasons for the others.
    pub(super) fn kinds(&self, targets: &Targets) -> Result<Kinds, CliError> {
        let limits = BTreeMap::from_iter(self.limit.iter().copied());
        let mut kinds = Kinds::new();
        let mut left_out = BTreeMap::<&str, Vec<String>>::new();
        for &kind in Kind::value_variants() {
            let limit = limits.get(&kind).copied().unwrap_or(usize::MAX);
            let is_named = self.kinds.contains(&kind);
            if !kind.is_of_pods() && !is_named {
                continue;
            }
            let is_wanted = limit > 0 && (is_named || self.kinds.is_empty() && !kind.needs_request());
            let unwanted = if limit == 0 { "--limit is 0" } else { "not named in `experiment search --kinds`" };
            let risk = (!is_named && targets.harms_spared_pods(kind)).then_some(
                "not named in `experiment search --kinds`, and other pods without claims would lose their files",
            );
            match if is_wanted { targets.obstacle(kind, limit).or(risk) } else { Some(unwanted) } {
                Some(reason) if is_named && is_wanted => {
                    return Err(CliError::usage(format!("--kinds {kind}: {reason}")));
                }
                Some(reason) => left_out.entry(reason).or_default().push(kind.to_string()),
                None => drop(kinds.insert(kind, limit)),
            }
        }
        for (reason, names) in left_out {
            print::sentence(&format!("faults left out: {} ({reason})", names.join(", ")));
        }
        if kinds.is_empty() {
            return Err(CliError::usage("no kind of fault is left"));
        }
        print::sentence(&format!(
            "faults to try: {}",
            kinds.keys().map(Kind::to_string).collect::<Vec<_>>().join(", ")
        ));
        Ok(kinds)
    }
}

fn parse_limit(text: &str) -> Result<(Kind, usize), String> {
    let limit = text.split_once('=').and_then(|(kind, count)| Kind::from_str(kind, false).ok().zip(count.parse().ok()));
    limit.ok_or_else(|| "expected a kind of --kinds and a number, such as power-loss=1".to_owned())
}

fn parse_longest(text: &str) -> Result<u64, String> {
    let seconds = duration::parse_ms(text)? / 1_000;
    if (1..=3_600).contains(&seconds) { Ok(seconds) } else { Err("expected 1s to 1h".to_owned()) }
}
