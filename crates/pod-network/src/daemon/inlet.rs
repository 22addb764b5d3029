//! From the machine to pods. The daemon listens on the machine at the address of each pod, and connects to the pod from a namespace
//! beside the core, so that faults apply.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use crate::addresses::Addresses;
use crate::directory::{Forward, PodRecord};
use crate::listeners::Port;
use crate::namespace::{Namespace, Worker};
use crate::relay::{OpenPort, Relay};
use crate::wiring::{self, Role, Wire};

/// How many ports of a pod are forwarded: TCP before UDP, and the lowest first.
const PORTS_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct Inlet {
    addresses: Addresses,
    relay: Arc<Relay>,
    port_on_machine: fn(u16) -> u16,
}

impl Inlet {
    pub(super) fn start(core: &Namespace, addresses: Addresses, port_on_machine: fn(u16) -> u16) -> io::Result<Self> {
        let inlet = wiring::create(Role::Terminal)?;
        let wire = Wire { link: "inlet", parent: (core, addresses.core()), child: (&inlet, addresses.inlet()) };
        wire.connect(addresses, Role::Terminal)?;
        Ok(Self { addresses, relay: Relay::new(Some(Worker::start(&inlet)?)), port_on_machine })
    }
}

/// The ports of one pod, each with its port on the machine, or the reason against one.
#[derive(Debug, Default)]
pub(super) struct Forwards(BTreeMap<Port, Result<OpenPort, String>>);

impl Forwards {
    pub(super) fn update(&mut self, inlet: &Inlet, pod: &PodRecord) {
        let mut former = std::mem::take(&mut self.0);
        for &port in pod.ports.iter().take(PORTS_MAX) {
            let on_machine = Port { number: (inlet.port_on_machine)(port.number), ..port };
            let node = inlet.addresses.node_address_of(pod.address).filter(|_| pod.ports_of_node.contains(&port));
            let targets = vec![(node.unwrap_or(pod.address), port.number).into()];
            let forward = match former.remove(&port) {
                _ if on_machine != port && pod.ports.contains(&on_machine) => {
                    Err(format!("it would be at port {}, which the pod uses, too", on_machine.number))
                }
                Some(Ok(open)) => {
                    open.set_targets(targets);
                    Ok(open)
                }
                Some(Err(_)) | None => Ok(inlet.relay.open(
                    port.protocol,
                    (inlet.addresses.on_machine(pod.address), on_machine.number).into(),
                    targets,
                )),
            };
            self.0.insert(port, forward);
        }
    }

    pub(super) fn list(&self) -> impl Iterator<Item = Forward> {
        let state = |open: &OpenPort| open.failure.borrow().clone().map_or(Ok(open.address.port()), Err);
        self.0.iter().map(move |(&port, open)| Forward {
            port,
            on_machine: open.as_ref().map_err(String::clone).and_then(state),
        })
    }
}
