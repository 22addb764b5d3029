//! Turns a command into the faults that it begins or ends.

use fault_hooks::DiskFault;

use crate::arguments::{DamageKind, DiskState, VolumeState};
use crate::names::Names;
use crate::{Damage, Endpoint, Error, FaultKind, Injection, ProcessName, Selector, Target, VolumeFault, parse_account};

/// One thing that a launcher does for a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    Begin(FaultKind),
    /// These nodes lose power at the same moment.
    PowerLoss {
        nodes: Vec<ProcessName>,
        torn_seed: Option<u64>,
    },
    /// Ends the faults of one target, or of all.
    Heal(Option<Endpoint>),
    /// Ends the faults of the account `NAMESPACE/NAME`.
    HealAccount(String),
    /// Ends the fault with this ID.
    End(u64),
    Resume(Endpoint),
    Clear,
}

/// Finds the processes or pods that a selector stands for.
pub type Resolve<'a> = dyn FnMut(&Selector) -> Result<Vec<Endpoint>, Error> + 'a;

impl Injection {
    /// All selectors of the command.
    pub fn selectors(&self, namespace: &str) -> Result<Vec<Selector>, Error> {
        let mut selectors = Vec::new();
        self.effects(namespace, &mut |selector| {
            selectors.push(selector.clone());
            Ok(selector.names())
        })?;
        Ok(selectors)
    }

    /// The error for a command that has no effects, because its group has turned out too small.
    pub const fn error_without_effects(&self) -> Option<Error> {
        Some(Error::NothingToCut(match self {
            Self::Bridge(_) => "a bridge needs at least 3 members",
            Self::Ring(_) => "a ring needs at least 4 members",
            Self::Split { .. } => "no pod is left for the other side",
            _ => return None,
        }))
    }

    pub fn effects(&self, namespace: &str, resolve: &mut Resolve<'_>) -> Result<Vec<Effect>, Error> {
        if let Some(kind) = self.of_account(namespace)? {
            return Ok(vec![Effect::Begin(kind)]);
        }
        let mut names = Names { namespace, resolve };
        Ok(match self {
            Self::Heal { .. } => match self.targets().as_slice() {
                [] | [Target::Selector(Selector::Every(None))] => vec![Effect::Heal(None)],
                [Target::Fault(id)] => vec![Effect::End(*id)],
                [account @ Target::Account(_)] => {
                    vec![Effect::HealAccount(parse_account(&account.to_string(), namespace).map_err(Error::Usage)?)]
                }
                targets => names.any(targets)?.into_iter().map(|name| Effect::Heal(Some(name))).collect(),
            },
            Self::Resume { target } => names.any(target)?.into_iter().map(Effect::Resume).collect(),
            Self::Clear { .. } => vec![Effect::Clear],
            Self::PowerLoss { cut, timing, .. } => {
                let nodes = names.processes(&self.targets())?;
                let torn_seed = cut.torn.then(|| cut.seed.unwrap_or_default());
                vec![match cut.after.clone() {
                    Some(after) => {
                        Effect::Begin(FaultKind::PowerLossAfter { nodes, after, torn_seed, off_ms: timing.for_ms })
                    }
                    None => Effect::PowerLoss { nodes, torn_seed },
                }]
            }
            _ => self.faults(&mut names)?.into_iter().map(Effect::Begin).collect(),
        })
    }

    fn faults(&self, names: &mut Names<'_, '_>) -> Result<Vec<FaultKind>, Error> {
        match *self {
            Self::Partition(ref links) => {
                names.links(links, |target, from, direction| FaultKind::Partition { target, from, direction })
            }
            Self::Delay { by, jitter: Some(jitter), .. } if jitter.ms > by.ms => {
                Err(Error::Usage("--jitter must not be longer than the delay".to_owned()))
            }
            Self::Delay { ref links, by, jitter } => names.links(links, |target, from, direction| FaultKind::Delay {
                target,
                from,
                direction,
                delay_ms: by.ms,
                jitter_ms: jitter.map_or(0, |jitter| jitter.ms),
            }),
            Self::Loss { ref links, permille } => {
                names.links(links, |target, from, direction| FaultKind::Loss { target, from, direction, permille })
            }
            Self::Bandwidth { ref links, bytes_per_s } => names
                .links(links, |target, from, direction| FaultKind::Bandwidth { target, from, direction, bytes_per_s }),
            Self::Split { ref side, ref from, .. } => names.split(side, from),
            Self::Bridge(ref group) => names.group(&group.members, |members| FaultKind::Bridge { members }),
            Self::Ring(ref group) => names.group(&group.members, |members| FaultKind::Ring { members }),
            Self::Disk { ref process, state, sync_time } => {
                let fault = match (state, sync_time.map(|time| time.ms)) {
                    (DiskState::Slow, sync_ms) => DiskFault::Slow { sync_ms: sync_ms.unwrap_or(0) },
                    (DiskState::Full, None) => DiskFault::Full,
                    (DiskState::Fail, None) => DiskFault::Failing,
                    (_, Some(_)) => {
                        return Err(Error::Usage("only a slow disk takes a time; --for ends a fault".to_owned()));
                    }
                };
                names.each(&process.target, |target| FaultKind::Disk { target, fault })
            }
            Self::Clock { ref process, ahead_ms } => names.either(
                &process.target,
                |target| FaultKind::Clock { target, ahead_ms },
                |target| FaultKind::PodClock { target, ahead_ms },
            ),
            Self::Cpu { ref target, percent, .. } => {
                Ok(names.any(target)?.into_iter().map(|target| FaultKind::Cpu { target, percent }).collect())
            }
            Self::Volume { .. } | Self::Damage { .. } | Self::Memory { .. } | Self::Crash { .. } => {
                self.faults_of_pods(names)
            }
            Self::Reset { ref target, .. } => {
                names.either(target, |target| FaultKind::Reset { target }, |target| FaultKind::PodReset { target })
            }
            Self::Kill(ref process) => names.each(&process.target, |target| FaultKind::Kill { target }),
            Self::Shutdown(ref process) => names.each(&process.target, |target| FaultKind::Shutdown { target }),
            Self::Pause(ref process) => names.either(
                &process.target,
                |target| FaultKind::Pause { target },
                |target| FaultKind::PodPause { target },
            ),
            Self::Restart { ref target, new_boot, .. } => {
                names.each(target, |target| FaultKind::Restart { target, new_boot })
            }
            Self::Heal { .. }
            | Self::Resume { .. }
            | Self::Clear { .. }
            | Self::PowerLoss { .. }
            | Self::Fail { .. }
            | Self::Down(_)
            | Self::Isolate(_)
            | Self::Stale { .. }
            | Self::Lag(_) => Ok(Vec::new()),
        }
    }

    /// The faults of the verbs that take only pods.
    fn faults_of_pods(&self, names: &mut Names<'_, '_>) -> Result<Vec<FaultKind>, Error> {
        match *self {
            Self::Volume { ref target, state, sync_time, ref path, ref volume, .. } => {
                if path.is_some() && state != VolumeState::FailSync {
                    return Err(Error::Usage("only fail-sync takes --path".to_owned()));
                }
                let fault = match (state, sync_time) {
                    (VolumeState::Slow, time) => VolumeFault::Slow { sync_ms: time.map_or(0, |time| time.ms) },
                    (_, Some(_)) => {
                        return Err(Error::Usage("only a slow volume takes a time; --for ends a fault".to_owned()));
                    }
                    (VolumeState::Full, None) => VolumeFault::Full,
                    (VolumeState::Fail, None) => VolumeFault::Failing,
                    (VolumeState::FailSync, None) => VolumeFault::FailSync,
                };
                names.each_pod(target, |target| FaultKind::Volume {
                    target,
                    volume: volume.clone(),
                    fault,
                    sync: path.clone(),
                })
            }
            Self::Damage { ref target, ref path, damage, ref volume, seed, .. } => {
                let damage = match damage {
                    DamageKind::Bit => Damage::Bit,
                    DamageKind::End => Damage::End,
                };
                let seed = seed.unwrap_or_default();
                names.each_pod(target, |target| FaultKind::Damage {
                    target,
                    volume: volume.clone(),
                    path: path.clone(),
                    damage,
                    seed,
                })
            }
            Self::Memory { ref target, bytes, .. } => {
                names.each_pod(target, |target| FaultKind::Memory { target, bytes })
            }
            Self::Crash { ref target, ref container, no_backoff, .. } => {
                names.each_pod(target, |target| FaultKind::Crash { target, container: container.clone(), no_backoff })
            }
            _ => Ok(Vec::new()),
        }
    }
}
