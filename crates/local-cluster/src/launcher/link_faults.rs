//! Brings about the faults of links, in the proxies and in the networks of nodes and pods.

use std::io;

use anyhow::Context as _;
use faults::{Endpoint, Fault, FaultKind, ProcessName};
use pod_network::hits::HitRecorder;

use super::Launcher;
use crate::Refused;

const DNS_PORT: u16 = 53;

impl Launcher {
    /// Refuses a fault that names something that does not exist, or has no links.
    pub(super) fn check_links(&self, kind: &FaultKind) -> anyhow::Result<()> {
        for endpoint in &kind.endpoints() {
            match endpoint.process() {
                Some(name) => drop(self.slot(name)?),
                None if self.parts.pod_networks.is_some() => {}
                None => return Err(without_network(endpoint).into()),
            }
        }
        check_dns_port(kind)?;
        // A split cuts those links that there are.
        for links in kind.on_links().iter().filter(|_| !matches!(kind, FaultKind::Split { .. })) {
            links.others.iter().try_for_each(|other| self.check_way(&links.target, other))?;
        }
        Ok(())
    }

    /// Refuses a fault between two ends that have no link on which it could be imposed.
    fn check_way(&self, target: &Endpoint, other: &Endpoint) -> Result<(), Refused> {
        let refused = Refused::new(format!("no link between {target} and {other}"));
        let is_server = |end: &Endpoint| matches!(end.process(), Some(ProcessName::Server(_)));
        if target == other || is_server(target) || is_server(other) {
            let has_proxy = target != other && target.process().and(other.process()).is_some();
            return if has_proxy { Ok(()) } else { Err(refused) };
        }
        if self.parts.pod_networks.is_none() {
            return Err(refused.hint("nodes have links to each other only after `holdfast up --network=pods`"));
        }
        Ok(())
    }

    pub(super) fn reset_links(&self, target: ProcessName) {
        self.links.iter().filter(|((from, to), _)| *from == target || *to == target).for_each(|(_, link)| link.reset());
    }

    /// Breaks the connections of a pod, for the fault that is added next.
    pub(super) fn reset_pod(&self, pod: &Endpoint, since_ms: u64) -> anyhow::Result<()> {
        let (Some(networks), Endpoint::Pod { namespace, name }) = (&self.parts.pod_networks, pod) else {
            return Err(without_network(pod).into());
        };
        let id = self.faults.next_id();
        networks.directory.track_hits(id, since_ms).context("recording the hits of a fault")?;
        // Two copies of a pod have a network each.
        for container in self.running_containers(pod, None)? {
            let reset = networks.directory.reset(format!("{namespace}/{name}"), container.process, id);
            reset.with_context(|| format!("breaking the connections of {pod}"))?;
        }
        Ok(())
    }

    /// Prunes the records of hits for a new fault, and creates one if it is a fault of links.
    pub(super) fn track_hits(&self, fault: &Fault) -> io::Result<()> {
        let Some(networks) = &self.parts.pod_networks else { return Ok(()) };
        networks.directory.prune_hits(fault.id)?;
        if fault.kind.on_links().is_empty() {
            return Ok(());
        }
        networks.directory.track_hits(fault.id, fault.since_ms)
    }

    /// The recorders of the faults that apply to the data that `from` sends to `to`.
    fn hit_recorders(&self, from: ProcessName, to: ProcessName) -> Vec<HitRecorder> {
        let Some(networks) = &self.parts.pod_networks else { return Vec::new() };
        self.faults.between(from, to).iter().map(|fault| HitRecorder::new(&networks.directory, fault)).collect()
    }

    pub(super) fn impose_on_links(&self) -> anyhow::Result<()> {
        for (&(from, to), link) in &self.links {
            link.set_recorders(self.hit_recorders(from, to), self.hit_recorders(to, from));
            link.set(self.faults.effects_on_link(from, to));
        }
        if let Some(networks) = &self.parts.pod_networks {
            networks.directory.set_faults(&self.faults.of_pods()).context("changing the networks of the pods")?;
        }
        Ok(())
    }
}

/// Refuses a fault that is meant for name lookups, which pass no shaper. Between pods, port 53 is like any other.
fn check_dns_port(kind: &FaultKind) -> Result<(), Refused> {
    for links in kind.on_links() {
        let is_between_pods = !links.others.is_empty() && links.others.iter().all(|end| end.process().is_none());
        if links.port == Some(DNS_PORT) && !is_between_pods {
            let text = "a fault of port 53 would not affect name lookups: pods find names in /etc/hosts and at the DNS \
                        server of their node, and no fault applies to either";
            return Err(
                Refused::new(text).hint("for a DNS server that runs in a pod, add --from pods or --from pod/NAME")
            );
        }
    }
    Ok(())
}

fn without_network(pod: &Endpoint) -> Refused {
    Refused::new(format!("{pod} has no network of its own")).hint("holdfast down; holdfast up --network=pods")
}
