//! The admission of new pods and claims, with the profile `kubernetes`: the objects that a pod names, limit ranges, Pod Security and
//! quotas. A controller creates no pod that is refused, and tries again when one of these changes.

mod amounts;
mod limit_range;
mod pod_security;
mod quota;
mod references;

pub use quota::is_counted;
pub use references::missing_reference;

use self::limit_range::Limits;
use self::quota::Quota;
use crate::id::{Key, Name};
use crate::level::EventLevel;
use crate::object_kind::StoredKind;
use crate::spec::{ClaimSpec, Template};
use crate::state::State;
use std::borrow::Cow;
use std::sync::Arc;

/// Servers of 0.6.0 do not know [`Rules::admits_pods`](crate::profile::Rules::admits_pods).
pub const ADMISSION_SINCE: EventLevel = EventLevel(6);
/// The annotation of a pod that has got resources from a limit range.
pub(crate) const LIMITED: &str = "kubernetes.io/limit-ranger";
/// The stored kinds that decide whether a pod is admitted.
pub const KINDS: [StoredKind; 5] = [
    StoredKind::LimitRange,
    StoredKind::PriorityClass,
    StoredKind::ResourceQuota,
    StoredKind::RuntimeClass,
    StoredKind::ServiceAccount,
];

/// Why a pod or a claim is not created. The words are those of Kubernetes, which users search for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The pod names a service account that does not exist.
    #[error("error looking up service account {0}: serviceaccount {name:?} not found", name = .0.name.as_str())]
    MissingAccount(Key),
    /// The pod names a class that does not exist.
    #[error("there is no {kind} {:?}", name.as_str())]
    MissingClass { kind: &'static str, name: Name },
    /// The pod breaks the Pod Security standard of its namespace.
    #[error("violates PodSecurity \"{level}\": {}", violations.join(", "))]
    PodSecurity { level: &'static str, violations: Vec<String> },
    /// A resource is outside of a limit range.
    #[error("LimitRange {range}: {rule}")]
    OutOfRange { range: Name, rule: String },
    /// A container lacks a request or a limit that a quota counts.
    #[error("failed quota: {quota}: must specify {resource} for: {container}")]
    Unspecified { quota: Name, resource: String, container: Name },
    /// A quota has no room.
    #[error("exceeded quota: {quota}, requested: {resource}={requested}, used: {used}, limited: {limited}")]
    QuotaExceeded { quota: Name, resource: String, requested: String, used: String, limited: String },
}

/// The rules of one namespace. It counts the objects that it admits, so one value can judge several.
#[derive(Debug)]
pub(crate) struct Admission<'a> {
    state: &'a State,
    namespace: &'a Name,
    limits: Limits,
    quotas: Vec<Quota>,
}

impl<'a> Admission<'a> {
    /// `None` if the cluster admits everything.
    pub(crate) fn of(state: &'a State, namespace: &'a Name) -> Option<Self> {
        state.rules.admits_pods.then(|| Self {
            state,
            namespace,
            limits: Limits::of(state, namespace),
            quotas: Quota::all_of(state, namespace),
        })
    }

    pub(crate) fn admit_pod(&mut self, template: &Template) -> Result<(), Refusal> {
        missing_reference(self.state, self.namespace, template).map_or(Ok(()), Err)?;
        let template = self.limits.fill_in(template);
        self.limits.check_pod(&template)?;
        pod_security::check(self.state, self.namespace, pod_security::ENFORCE, &template)?;
        self.quotas.iter_mut().try_for_each(|quota| quota.add_pod(&template))
    }

    /// A claim that grows has a `former` spec.
    pub(crate) fn admit_claim(&mut self, claim: &ClaimSpec, former: Option<&ClaimSpec>) -> Result<(), Refusal> {
        self.limits.check_claim(claim)?;
        self.quotas.iter_mut().try_for_each(|quota| quota.add_claim(claim, former))
    }
}

impl State {
    /// Why the next pod of this template is not created.
    #[must_use]
    pub fn pod_refusal(&self, namespace: &Name, template: &Template) -> Option<Refusal> {
        Admission::of(self, namespace)?.admit_pod(template).err()
    }

    /// How many of the wanted pods of a template are admitted.
    pub(crate) fn admitted_pods(&self, namespace: &Name, template: &Template, wanted: usize) -> usize {
        if wanted == 0 {
            return 0;
        }
        let Some(mut admission) = Admission::of(self, namespace) else { return wanted };
        (0..wanted).take_while(|_| admission.admit_pod(template).is_ok()).count()
    }

    /// The violations of the Pod Security standard that the namespace enforces, in both profiles.
    #[must_use]
    pub fn pod_security_refusal(&self, namespace: &Name, template: &Template) -> Option<Refusal> {
        pod_security::check(self, namespace, pod_security::ENFORCE, template).err()
    }

    /// The Pod Security standards of the namespace that a template breaks: the enforced one, or else the one that only warns.
    #[must_use]
    pub fn pod_security_warning(&self, namespace: &Name, template: &Template) -> Option<String> {
        match self.pod_security_refusal(namespace, template) {
            Some(refusal) if self.rules.admits_pods => Some(format!("no such pod is created, because it {refusal}")),
            Some(refusal) => Some(format!("Kubernetes would create no such pod, because it {refusal}")),
            None => pod_security::check(self, namespace, pod_security::WARN, template)
                .err()
                .map(|refusal| format!("the pod {refusal}")),
        }
    }

    /// The template of a new pod, with the default resources of its namespace.
    pub(crate) fn with_default_resources(&self, pod: &Key, template: &Arc<Template>) -> Arc<Template> {
        if !self.rules.admits_pods {
            return Arc::clone(template);
        }
        let Cow::Owned(filled) = Limits::of(self, &pod.namespace).fill_in(template) else {
            return Arc::clone(template);
        };
        // The pods of one owner are neighbours by name, and keep sharing their template.
        let mut neighbours = self.pods.get_prev(pod).into_iter().chain(self.pods.get_next(pod));
        let same = neighbours.find(|(_, other)| *other.template == filled);
        same.map_or_else(|| Arc::new(filled), |(_, other)| Arc::clone(&other.template))
    }

    /// Whether the end of a pod or a claim may make room for another one.
    pub(crate) fn has_quota(&self, namespace: &Name) -> bool {
        self.rules.admits_pods && self.stored_in(StoredKind::ResourceQuota, namespace).next().is_some()
    }
}
