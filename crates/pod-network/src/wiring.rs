//! Makes network namespaces, and connects a child to its parent: a node to the core, or a pod to its node.

use std::fs;
use std::io;
use std::net::Ipv4Addr;

use crate::addresses::{Addresses, private};
use crate::namespace::{Namespace, aside};
use crate::netlink::{LOOPBACK, Prefix, TABLE_MAIN, Way};
use crate::refusal::Step;

/// The device that leads from a child to its parent.
pub(crate) const UPLINK: &str = "eth0";
/// The device that leads from a router to its shaper.
pub(crate) const SHAPER_LINK: &str = "shaper";

/// The purpose of a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Pod,
    /// It forwards packets: the core, or a node.
    Router,
    /// It has sockets of the daemon, and forwards nothing.
    Terminal,
}

/// Makes a namespace without wires.
pub(crate) fn create(role: Role) -> io::Result<Namespace> {
    aside(|| {
        let namespace = Namespace::create_here().map_err(|error| Step::NetworkNamespace.failed(error))?;
        configure(&namespace, role).map_err(|error| Step::Settings.failed(error))?;
        Ok(namespace)
    })
}

fn configure(namespace: &Namespace, role: Role) -> io::Result<()> {
    let set = |name: &str, value: &str| fs::write(format!("/proc/sys/net/{name}"), value);
    set("ipv4/conf/all/route_localnet", "1")?;
    set("ipv4/ip_unprivileged_port_start", "0")?;
    if role == Role::Pod {
        set("ipv4/ping_group_range", &format!("{0} {0}", rustix::process::getegid().as_raw()))?;
    } else {
        // A new namespace inherits these from the machine.
        set("ipv4/ip_forward", if role == Role::Router { "1" } else { "0" })?;
        // Packets come back from a shaper by another device than that of their sender.
        set("ipv4/conf/all/rp_filter", "0")?;
        set("ipv4/conf/default/rp_filter", "0")?;
        set("ipv4/conf/all/accept_local", "1")?;
    }
    // Wires carry no IPv6. The loopback device exists already, and keeps it.
    match set("ipv6/conf/default/disable_ipv6", "1") {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        written => written?,
    }
    namespace.netlink().set_loopback_up()?;
    namespace.netlink().narrow_loopback()
}

/// Gives a router its address. It is on the loopback device, because the kernel removes routes together with their source
/// address, and a node must not lose its pods with its wire.
pub(crate) fn name_router(router: &Namespace, address: Ipv4Addr) -> io::Result<()> {
    add_addresses(router, LOOPBACK, address)
}

fn add_addresses(namespace: &Namespace, link: &str, address: Ipv4Addr) -> io::Result<()> {
    [address, private(address)].into_iter().try_for_each(|form| namespace.netlink().add_address(link, form, 32))
}

/// Lays a wire, which is called `link` in the parent. Older devices of these names lead to namespaces that are about to go.
pub(crate) fn lay_wire(parent: &Namespace, link: &str, child: &Namespace) -> io::Result<()> {
    let lay = || parent.netlink().add_routed_wire(link, UPLINK, child.as_fd());
    let laid = match lay() {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            parent.netlink().remove_link(link)?;
            child.netlink().remove_link(UPLINK)?;
            lay()
        }
        laid => laid,
    };
    laid.map_err(|error| Step::Wire.failed(error))?;
    parent.netlink().set_up(link)?;
    child.netlink().set_up(UPLINK)
}

/// A wire with an address at each end.
#[derive(Debug)]
pub(crate) struct Wire<'a> {
    pub(crate) link: &'a str,
    pub(crate) parent: (&'a Namespace, Ipv4Addr),
    pub(crate) child: (&'a Namespace, Ipv4Addr),
}

impl Wire<'_> {
    /// Lays the wire to a child with this role, and adds the routes of both sides.
    pub(crate) fn connect(&self, addresses: Addresses, role: Role) -> io::Result<()> {
        let Self { link, parent: (parent, above), child: (child, below) } = *self;
        lay_wire(parent, link, child)?;
        add_addresses(child, if role == Role::Router { LOOPBACK } else { UPLINK }, below)?;
        let all_private = Prefix { first: private(addresses.all().first), ..addresses.all() };
        for (range, own, other) in [(Prefix::ALL, below, above), (all_private, private(below), private(above))] {
            child.netlink().add_route(TABLE_MAIN, range, Way::Wire { link: UPLINK, via: above, source: Some(own) })?;
            let down = Way::Wire { link, via: below, source: Some(other) };
            parent.netlink().add_route(TABLE_MAIN, Prefix::one(own), down)?;
        }
        Ok(())
    }
}
