//! Begins and ends partitions, delays and losses, in the proxies and in the networks of nodes and pods.

use anyhow::Context as _;

use super::Launcher;
use crate::network::End;
use crate::{Endpoint, FaultKind, ProcessName, Refused, Request};

impl Launcher {
    pub(super) fn on_link_fault(&mut self, request: &Request) -> anyhow::Result<String> {
        let (kind, for_ms) = request.link_fault().expect("invariant: the caller has matched the request");
        let endpoints = request.endpoints();
        for endpoint in &endpoints {
            match endpoint.process() {
                Some(name) => drop(self.slot(name)?),
                None if self.parts.pod_networks.is_some() => {}
                None => {
                    let refused = Refused::new(format!("{endpoint} has no network of its own"));
                    return Err(refused.hint("holdfast down; holdfast up --network=pods").into());
                }
            }
        }
        for other in &endpoints[1..] {
            self.check_way(&endpoints[0], other, matches!(kind, FaultKind::Partition { .. }))?;
        }
        let message = self.begin(kind, for_ms);
        self.impose_faults()?;
        Ok(message)
    }

    /// Refuses a fault between two ends that have no link on which it could be imposed.
    fn check_way(&self, target: &Endpoint, other: &Endpoint, is_cut: bool) -> Result<(), Refused> {
        let refused = Refused::new(format!("no link between {target} and {other}"));
        let is_server = |end: &Endpoint| matches!(end.process(), Some(ProcessName::Server(_)));
        if target == other || is_server(target) || is_server(other) {
            let has_proxy = target != other && target.process().and(other.process()).is_some();
            return if has_proxy { Ok(()) } else { Err(refused) };
        }
        match (&self.parts.pod_networks, &self.network) {
            (Some(_), _) => Ok(()),
            (None, Some(_)) if is_cut => Ok(()),
            (None, Some(_)) => {
                let text =
                    format!("the link between {target} and {other} can be cut but not delayed, and loses no packets");
                Err(Refused::new(text).hint(format!("holdfast fault partition {target} --from {other}")))
            }
            (None, None) => {
                Err(refused.hint("nodes have links to each other only with --network=pods or --network=netns"))
            }
        }
    }

    pub(super) fn on_heal(&mut self, target: Option<&Endpoint>) -> anyhow::Result<String> {
        if let Some(target) = target.and_then(Endpoint::process) {
            self.slot(target)?;
        }
        let ended = self.faults.heal(target)?;
        self.impose_faults()?;
        self.announce_ends(&ended);
        Ok(match ended.len() {
            0 => "no partitions or delays are active".into(),
            1 => "ended 1 fault".into(),
            count => format!("ended {count} faults"),
        })
    }

    pub(super) fn impose_faults(&mut self) -> anyhow::Result<()> {
        for (&(from, to), link) in &self.links {
            link.set(self.faults.effects_on_link(from, to));
        }
        if let Some(networks) = &self.parts.pod_networks {
            networks.directory.set_faults(&self.faults.of_pods()).context("changing the networks of the pods")?;
        }
        let Some(network) = &mut self.network else { return Ok(()) };
        let ends: Vec<End> = network.ends().collect();
        let ways = ends.iter().flat_map(|from| ends.iter().map(move |to| (*from, *to)));
        let cut = ways.filter(|(from, to)| self.faults.is_cut(*from, *to)).collect();
        network.set_cuts(&cut).context("changing the network of the nodes")
    }
}
