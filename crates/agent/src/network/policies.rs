//! Keeps the kernel's rules for network policies up to date.

use std::net::Ipv4Addr;

use agent_core::Input;
use api::manifest::POLICIES_FEATURE;
use domain::Names;
use domain::network_policy::{self, Isolation};
use pod_network::listeners::Protocol;
use pod_network::policies::{Filter, Permit, Policies, Ports};
use tokio::sync::{mpsc, watch};

use crate::network::services::RETRY_PAUSE;

/// Runs until the future is dropped. Until names are received, the rules of the former agent stay. While the kernel refuses the
/// rules, the node reports that as a feature.
pub(crate) async fn enforce(mut names: watch::Receiver<Names>, mut policies: Policies, inputs: mpsc::Sender<Input>) {
    let mut is_refused = false;
    while names.changed().await.is_ok() {
        let present = names.borrow_and_update().clone();
        let setting = tokio::task::spawn_blocking(move || {
            let ingress: Vec<Filter> = present.isolations().filter(|one| one.isolates_ingress).map(ingress).collect();
            let egress: Vec<Filter> = present.isolations().filter(|one| one.isolates_egress).map(egress).collect();
            let set = policies.set(&ingress, &egress);
            (policies, set)
        });
        // The task and the channel fail only when the agent is being stopped.
        let Ok((returned, set)) = setting.await else { return };
        policies = returned;
        if set.is_err() != is_refused {
            is_refused = set.is_err();
            let text = match &set {
                Ok(()) => "on".to_owned(),
                Err(error) => format!("off: the kernel has refused the rules: {error}"),
            };
            if inputs.send(Input::FeatureChanged { key: POLICIES_FEATURE.into(), text: text.into() }).await.is_err() {
                return;
            }
        }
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
