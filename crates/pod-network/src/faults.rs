//! Faults of a network, and their combined effect on the traffic from one end to another.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A loss of everything, in thousandths.
const PERMILLE_ALL: u32 = 1_000;
/// The time after which TCP first repeats a lost packet. It doubles with each further loss.
const RETRANSMISSION: Duration = Duration::from_millis(200);
/// More losses of the same packet add no time.
const RETRANSMISSIONS_MAX: u32 = 9;

/// Something that sends and receives packets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Party {
    /// A node with all its pods.
    Node(u8),
    /// Every pod that has this name, as `NAMESPACE/NAME`.
    Pod(String),
}

/// The effect of a single fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Harm {
    Cut,
    Delay { delay_ms: u64, jitter_ms: u64 },
    Loss { permille: u32 },
    Narrow { bytes_per_s: u64 },
}

/// A fault between parties of the type `P`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault<P = Party> {
    pub target: P,
    /// The other ends; empty means all.
    pub others: Vec<P>,
    /// Whether it applies to traffic that the target receives.
    pub is_in: bool,
    /// Whether it applies to traffic that the target sends.
    pub is_out: bool,
    pub harm: Harm,
    /// Only the packets of TCP and UDP to or from this port.
    #[serde(default)]
    pub port: Option<u16>,
    /// The launcher's number of the fault, under which its hits are recorded. The silence of a node without power has none.
    #[serde(default)]
    pub id: Option<u64>,
}

impl<P> Fault<P> {
    /// The part of the fault between those parties that `convert` knows, if there is such a part.
    pub fn among<Q>(self, convert: impl Fn(&P) -> Option<Q>) -> Option<Fault<Q>> {
        let (target, others): (Q, Vec<Q>) = (convert(&self.target)?, self.others.iter().filter_map(convert).collect());
        let Self { is_in, is_out, harm, port, id, .. } = self;
        (others.is_empty() == self.others.is_empty()).then_some(Fault { target, others, is_in, is_out, harm, port, id })
    }
}

/// The effect of all faults on one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effect {
    /// Nothing passes.
    pub is_cut: bool,
    /// Everything arrives later by this time,
    pub delay_ms: u64,
    /// give or take up to this time.
    pub jitter_ms: u64,
    /// The share of packets that are lost, in thousandths.
    pub loss_permille: u32,
    /// The most that passes in a second.
    pub bytes_per_s: Option<u64>,
}

impl Effect {
    /// Combines faults, which are given oldest first. Of the delays or losses of one end the newest counts, and of those of both
    /// ends the greater one. Traffic within a target is not affected.
    pub fn of<P>(faults: &[Fault<P>], is_sender: impl Fn(&P) -> bool, is_receiver: impl Fn(&P) -> bool) -> Self {
        Self::of_ports(faults, &[], is_sender, is_receiver)
    }

    /// The same for packets with these ports, to which the faults of a port apply as well.
    pub(crate) fn of_ports<P>(
        faults: &[Fault<P>],
        ports: &[u16],
        is_sender: impl Fn(&P) -> bool,
        is_receiver: impl Fn(&P) -> bool,
    ) -> Self {
        let faults = faults.iter().filter(|fault| fault.port.is_none_or(|port| ports.contains(&port)));
        let [mut sent, mut received] = [Self::default(); 2];
        for Fault { target, others, is_in, is_out, harm, .. } in faults {
            let effect = match (is_sender(target), is_receiver(target)) {
                (true, false) if *is_out && (others.is_empty() || others.iter().any(&is_receiver)) => &mut sent,
                (false, true) if *is_in && (others.is_empty() || others.iter().any(&is_sender)) => &mut received,
                _ => continue,
            };
            match *harm {
                Harm::Cut => effect.is_cut = true,
                Harm::Delay { delay_ms, jitter_ms } => (effect.delay_ms, effect.jitter_ms) = (delay_ms, jitter_ms),
                Harm::Loss { permille } => effect.loss_permille = permille,
                Harm::Narrow { bytes_per_s } => effect.bytes_per_s = Some(bytes_per_s),
            }
        }
        let (delay_ms, jitter_ms) = (sent.delay_ms, sent.jitter_ms).max((received.delay_ms, received.jitter_ms));
        let loss_permille = sent.loss_permille.max(received.loss_permille);
        let is_cut = sent.is_cut || received.is_cut;
        let bytes_per_s = sent.bytes_per_s.into_iter().chain(received.bytes_per_s).min();
        Self { is_cut, delay_ms, jitter_ms, loss_permille, bytes_per_s }
    }

    /// How long so many bytes occupy the link.
    pub fn time_for(self, bytes: usize) -> Duration {
        self.bytes_per_s.map_or(Duration::ZERO, |rate| Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64))
    }

    /// Draws the delay of a packet; `None` if it is lost.
    pub(crate) fn on_packet(self) -> Option<Duration> {
        (!self.is_cut && !self.draw_loss()).then(|| self.draw_delay())
    }

    /// Draws the time that losses add to a piece of a TCP stream. A stream loses nothing: each loss costs a retransmission.
    pub fn draw_retransmissions(self) -> Duration {
        let losses = (0..RETRANSMISSIONS_MAX).take_while(|_| self.draw_loss());
        losses.map(|count| RETRANSMISSION * (1 << count)).sum()
    }

    fn draw_loss(self) -> bool {
        fastrand::u32(..PERMILLE_ALL) < self.loss_permille
    }

    /// Draws the delay, with its jitter.
    pub fn draw_delay(self) -> Duration {
        let (shortest, longest) =
            (self.delay_ms.saturating_sub(self.jitter_ms), self.delay_ms.saturating_add(self.jitter_ms));
        Duration::from_millis(fastrand::u64(shortest..=longest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_applies_to_traffic_that_enters_or_leaves_its_target() {
        // An end is written as its node and its pod.
        let ways = [("1a", "1b"), ("1a", "2c"), ("2c", "1a"), ("1b", "2c"), ("1a", "")];
        for (target, others, is_in, expected) in [
            ('1', "", true, [false, true, true, true, true]),
            ('a', "", true, [true, true, true, false, true]),
            ('a', "2", false, [false, true, false, false, false]),
            ('b', "a", true, [true, false, false, false, false]),
        ] {
            let faults = [Fault {
                target,
                others: others.chars().collect(),
                is_in,
                is_out: true,
                harm: Harm::Cut,
                port: None,
                id: None,
            }];
            let cuts = ways.map(|(from, to)| Effect::of(&faults, |p| from.contains(*p), |p| to.contains(*p)).is_cut);
            assert_eq!(cuts, expected, "{faults:?}");
        }
    }

    #[test]
    fn jitter_and_loss_keep_their_bounds() {
        fastrand::seed(1);
        let effect = Effect { is_cut: false, delay_ms: 50, jitter_ms: 10, loss_permille: 200, bytes_per_s: None };
        let delays: Vec<u128> = (0..10_000).filter_map(|_| Some(effect.on_packet()?.as_millis())).collect();
        assert!((7_800..8_200).contains(&delays.len()), "{}", delays.len());
        assert_eq!((delays.iter().min(), delays.iter().max()), (Some(&40), Some(&60)));
        let repeated = (0..10_000).filter(|_| effect.draw_retransmissions() >= RETRANSMISSION).count();
        assert!((1_800..2_200).contains(&repeated), "{repeated}");
    }
}
