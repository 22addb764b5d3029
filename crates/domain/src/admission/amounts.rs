//! The requests and limits of containers and pods, by the names that quotas and limit ranges use.

use crate::spec::{Container, Template};
use domain_types::quantity::Parts;
use serde_json::Value;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resource {
    Cpu,
    Memory,
    EphemeralStorage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Request,
    Limit,
}

impl Resource {
    pub(super) const ALL: [Self; 3] = [Self::Cpu, Self::Memory, Self::EphemeralStorage];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Cpu => "cpu",
            Self::Memory => "memory",
            Self::EphemeralStorage => "ephemeral-storage",
        }
    }

    /// Reads a quantity, in thousandths of a core or in bytes.
    pub(super) fn parse(self, quantity: &Value) -> Option<u64> {
        parse(quantity, if self == Self::Cpu { 3 } else { 0 })
    }

    pub(super) fn format(self, amount: u64) -> String {
        if self == Self::Cpu { format!("{amount}m") } else { amount.to_string() }
    }

    /// It is 0 if the container has none.
    pub(super) const fn of_container(self, container: &Container, side: Side) -> u64 {
        match (self, side) {
            (Self::Cpu, Side::Request) => container.requests.cpu_milli,
            (Self::Cpu, Side::Limit) => container.limits.cpu_milli,
            (Self::Memory, Side::Request) => container.requests.memory_bytes,
            (Self::Memory, Side::Limit) => container.limits.memory_bytes,
            (Self::EphemeralStorage, Side::Request) => container.storage_request_bytes,
            (Self::EphemeralStorage, Side::Limit) => container.storage_limit_bytes,
        }
    }

    pub(super) const fn set(self, container: &mut Container, side: Side, amount: u64) {
        *match (self, side) {
            (Self::Cpu, Side::Request) => &mut container.requests.cpu_milli,
            (Self::Cpu, Side::Limit) => &mut container.limits.cpu_milli,
            (Self::Memory, Side::Request) => &mut container.requests.memory_bytes,
            (Self::Memory, Side::Limit) => &mut container.limits.memory_bytes,
            (Self::EphemeralStorage, Side::Request) => &mut container.storage_request_bytes,
            (Self::EphemeralStorage, Side::Limit) => &mut container.storage_limit_bytes,
        } = amount;
    }

    /// The most that the containers of a pod have at one time.
    pub(super) fn of_pod(self, template: &Template, side: Side) -> u64 {
        let mut sidecars: u64 = 0;
        let mut most = 0;
        for container in &template.init_containers {
            let together = sidecars.saturating_add(self.of_container(container, side));
            most = most.max(together);
            if container.is_sidecar {
                sidecars = together;
            }
        }
        let amounts = template.containers.iter().map(|container| self.of_container(container, side));
        amounts.fold(sidecars, u64::saturating_add).max(most)
    }
}

/// A quantity times ten to the power of `scale`, rounded up.
pub(super) fn parse(quantity: &Value, scale: u8) -> Option<u64> {
    let amount = Parts::split(quantity.as_str()?).amount()?.scaled(scale);
    Some(amount.and_then(|amount| u64::try_from(amount).ok()).unwrap_or(u64::MAX))
}
