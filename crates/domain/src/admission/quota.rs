//! Resource quotas: the totals of the pods and the claims of a namespace.

use super::Refusal;
use super::amounts::{self, Resource, Side};
use crate::affinity::Requirement;
use crate::id::Name;
use crate::kept::elements;
use crate::names::in_namespace;
use crate::object_kind::StoredKind;
use crate::plan::stateful_set::is_over;
use crate::spec::{ClaimSpec, Template};
use crate::state::State;
use serde_json::Value;

/// Stands between the name of a storage class and a resource of its claims.
const OF_CLASS: &str = ".storageclass.storage.k8s.io/";

#[derive(Debug)]
pub(super) struct Quota {
    name: Name,
    /// A pod counts only if it meets all. A claim counts only if there are none.
    scopes: Vec<Requirement>,
    totals: Vec<Total>,
}

/// An entry of `spec.hard`.
#[derive(Debug)]
struct Total {
    key: String,
    counted: Counted,
    /// The limit as it is written.
    written: String,
    hard: u64,
    used: u64,
}

#[derive(Debug)]
enum Counted {
    Pods,
    OfPods(Resource, Side),
    /// The claims of this class, or all.
    Claims(Option<String>),
    Storage(Option<String>),
}

/// Whether a key of `spec.hard` is enforced.
#[must_use]
pub fn is_counted(key: &str) -> bool {
    Counted::parse(key).is_some()
}

impl Counted {
    fn parse(key: &str) -> Option<Self> {
        let (class, key) = key.split_once(OF_CLASS).map_or((None, key), |(class, key)| (Some(class.to_owned()), key));
        Some(match key {
            "pods" | "count/pods" => Self::Pods,
            "persistentvolumeclaims" | "count/persistentvolumeclaims" => Self::Claims(class),
            "requests.storage" => Self::Storage(class),
            _ => {
                let (side, name) = match key.strip_prefix("limits.") {
                    Some(name) => (Side::Limit, name),
                    None => (Side::Request, key.strip_prefix("requests.").unwrap_or(key)),
                };
                Self::OfPods(Resource::ALL.into_iter().find(|resource| resource.name() == name)?, side)
            }
        })
    }

    fn of_pod(&self, template: &Template) -> u64 {
        match self {
            Self::Pods => 1,
            Self::OfPods(resource, side) => resource.of_pod(template, *side),
            Self::Claims(_) | Self::Storage(_) => 0,
        }
    }

    fn of_claim(&self, claim: &ClaimSpec) -> u64 {
        let fits = |class: &Option<String>| {
            class.as_ref().is_none_or(|wanted| claim.class.as_ref().is_some_and(|own| own.as_str() == wanted))
        };
        match self {
            Self::Claims(class) if fits(class) => 1,
            Self::Storage(class) if fits(class) => claim.request_bytes,
            Self::Claims(_) | Self::Storage(_) | Self::Pods | Self::OfPods(..) => 0,
        }
    }

    fn format(&self, amount: u64) -> String {
        if let Self::OfPods(resource, _) = self { resource.format(amount) } else { amount.to_string() }
    }
}

impl Quota {
    /// The quotas of a namespace, with the present usage.
    pub(super) fn all_of(state: &State, namespace: &Name) -> Vec<Self> {
        let stored = state.stored_in(StoredKind::ResourceQuota, namespace);
        let mut all: Vec<Self> = stored.map(|(key, quota)| Self::parse(&key.name, &quota.json()["spec"])).collect();
        for quota in &mut all {
            for (_, pod) in in_namespace(&state.pods, namespace) {
                if !is_over(pod) && quota.selects(&pod.template) {
                    quota.count(|counted| counted.of_pod(&pod.template));
                }
            }
            if quota.scopes.is_empty() {
                for (_, claim) in in_namespace(&state.claims, namespace) {
                    quota.count(|counted| counted.of_claim(&claim.spec));
                }
            }
        }
        all
    }

    fn parse(name: &Name, spec: &Value) -> Self {
        let total = |(key, quantity): (&String, &Value)| {
            let counted = Counted::parse(key)?;
            let hard = match counted {
                Counted::OfPods(resource, _) => resource.parse(quantity),
                Counted::Pods | Counted::Claims(_) | Counted::Storage(_) => amounts::parse(quantity, 0),
            }?;
            Some(Total { key: key.clone(), counted, written: quantity.as_str()?.to_owned(), hard, used: 0 })
        };
        let named =
            elements(&spec["scopes"]).map(|scope| Requirement::from_json(scope, &"Exists".into(), &Value::Null));
        let selected = elements(&spec["scopeSelector"]["matchExpressions"])
            .map(|one| Requirement::from_json(&one["scopeName"], &one["operator"], &one["values"]));
        Self {
            name: name.clone(),
            scopes: named.chain(selected).collect(),
            totals: spec["hard"].as_object().into_iter().flatten().filter_map(total).collect(),
        }
    }

    fn selects(&self, template: &Template) -> bool {
        let is_best_effort = || {
            let amounts = [Resource::Cpu, Resource::Memory].into_iter();
            amounts
                .flat_map(|one| [Side::Request, Side::Limit].map(|side| one.of_pod(template, side)))
                .all(|sum| sum == 0)
        };
        self.scopes.iter().all(|scope| match scope.key.as_str() {
            "BestEffort" => is_best_effort(),
            "NotBestEffort" => !is_best_effort(),
            "Terminating" => template.deadline_ms != 0,
            "NotTerminating" => template.deadline_ms == 0,
            "PriorityClass" => scope.accepts(Some(template.priority_class()).filter(|name| !name.is_empty())),
            "CrossNamespacePodAffinity" => {
                template.pod_affinity.iter().any(|term| term.is_in_all_namespaces || !term.namespaces.is_empty())
            }
            _ => false,
        })
    }

    fn count(&mut self, amount: impl Fn(&Counted) -> u64) {
        for total in &mut self.totals {
            total.used = total.used.saturating_add(amount(&total.counted));
        }
    }

    /// Counts an object, unless there is no room for it.
    fn add(&mut self, amount: impl Fn(&Counted) -> u64) -> Result<(), Refusal> {
        for Total { key, counted, written, hard, used } in &self.totals {
            let requested = amount(counted);
            if requested > 0 && used.saturating_add(requested) > *hard {
                return Err(Refusal::QuotaExceeded {
                    quota: self.name.clone(),
                    resource: key.clone(),
                    requested: counted.format(requested),
                    used: counted.format(*used),
                    limited: written.clone(),
                });
            }
        }
        self.count(amount);
        Ok(())
    }

    pub(super) fn add_pod(&mut self, template: &Template) -> Result<(), Refusal> {
        if !self.selects(template) {
            return Ok(());
        }
        for Total { key, counted, .. } in &self.totals {
            if let Counted::OfPods(resource @ (Resource::Cpu | Resource::Memory), side) = counted
                && let Some(lacking) = template.every_container().find(|one| resource.of_container(one, *side) == 0)
            {
                let container = lacking.name.clone();
                return Err(Refusal::Unspecified { quota: self.name.clone(), resource: key.clone(), container });
            }
        }
        self.add(|counted| counted.of_pod(template))
    }

    pub(super) fn add_claim(&mut self, claim: &ClaimSpec, former: Option<&ClaimSpec>) -> Result<(), Refusal> {
        let growth = |counted: &Counted| {
            counted.of_claim(claim).saturating_sub(former.map_or(0, |former| counted.of_claim(former)))
        };
        if self.scopes.is_empty() { self.add(growth) } else { Ok(()) }
    }
}
