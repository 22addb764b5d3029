//! Keeps the kernel's rules for network policies up to date.

use std::net::Ipv4Addr;
use std::time::Duration;

use domain::Names;
use domain::network_policy::{self, Isolation};
use pod_network::listeners::Protocol;
use pod_network::policies::{Filter, Permit, Policies, Ports};
use tokio::sync::watch;

/// The pause before another attempt after the kernel has refused the rules.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Runs until the future is dropped. Until names are received, the rules of the former agent stay.
pub(crate) async fn enforce(mut names: watch::Receiver<Names>, mut policies: Policies) {
    while names.changed().await.is_ok() {
        let present = names.borrow_and_update().clone();
        let setting = tokio::task::spawn_blocking(move || {
            let ingress: Vec<Filter> = present.isolations().filter(|one| one.isolates_ingress).map(ingress).collect();
            let egress: Vec<Filter> = present.isolations().filter(|one| one.isolates_egress).map(egress).collect();
            let set = policies.set(&ingress, &egress);
            (policies, set)
        });
        // The task fails only when the agent is being stopped.
        let Ok((returned, set)) = setting.await else { return };
        policies = returned;
        if let Err(error) = set {
            tracing::error!(%error, "enforcing network policies");
            tokio::time::sleep(RETRY_PAUSE).await;
            names.mark_changed();
        }
    }
}

fn ingress(policy: &Isolation) -> Filter {
    filter(policy, &policy.ingress)
}

fn egress(policy: &Isolation) -> Filter {
    let dns = [(Protocol::Udp, policy.permits_dns_udp), (Protocol::Tcp, policy.permits_dns_tcp)];
    Filter {
        dns: dns.into_iter().filter_map(|(protocol, is_permitted)| is_permitted.then_some(protocol)).collect(),
        permits_machine: policy.permits_api,
        ..filter(policy, &policy.egress)
    }
}

fn filter(policy: &Isolation, permits: &[network_policy::Permit]) -> Filter {
    let port = |number: u32| u16::try_from(number).unwrap_or(u16::MAX);
    let ports = |ports: &network_policy::Ports| Ports {
        protocol: Protocol::named(ports.protocol.as_str()),
        numbers: port(ports.numbers.first)..=port(ports.numbers.last),
        address: (ports.address != 0).then(|| ports.address.into()),
    };
    let permit = |permit: &network_policy::Permit| Permit {
        peers: permit.peers.iter().map(|span| span.first.into()..=span.last.into()).collect(),
        ports: permit.ports.iter().map(ports).collect(),
    };
    Filter {
        pods: policy.pods.iter().copied().map(Ipv4Addr::from).collect(),
        permits: permits.iter().map(permit).collect(),
        ..Filter::default()
    }
}
