//! Ranks the ports of the Services of a release by how likely an application is to write to them.

use std::cmp::Reverse;

use runner::objects::{Objects, Service, ServicePort};
use timeline::Pod;
use timeline::pod::SET_POD_LABEL;

use super::discovery::Target;
use super::protocols::Protocol;

const SENTINEL_PORT: u16 = 26_379;
/// Those of ProxySQL, PgBouncer, MySQL Router and Pgpool. They may run beside the database.
const PROXY_PORTS: [u16; 4] = [6033, 6432, 6446, 9999];
/// Parts of the names of their Services.
const PROXY_NAMES: [&str; 4] = ["bouncer", "pool", "proxy", "router"];
/// Parts of the names of ports that are for no database.
const OTHER_PORTS: [&str; 7] = ["admin", "exporter", "http", "jmx", "metrics", "stats", "web"];
/// The beginnings of the last words in the names of Services that may have no pod, because there is no replica.
const FOR_READS: [&str; 7] = ["follower", "only", "read", "repl", "secondar", "slave", "standby"];
/// The last words of the names of Services that must lead to the primary alone.
const FOR_WRITES: [&str; 7] = ["leader", "master", "primary", "readwrite", "rw", "write", "writer"];

/// The likeliest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// Its name promises the primary, but it selects another pod.
    Astray,
    Proxy,
    Sentinel,
    /// It selects the primary alone.
    Primary,
    /// It selects several pods that may all take writes, or somebody else keeps its endpoints.
    Members,
    /// It has the port of the database, and leads to no pod that has it.
    Dead,
    Headless,
    /// Each pod has such a Service.
    OfOnePod,
    /// It selects the primary and a replica.
    Spreading,
    Replicas,
}

/// A port of a Service.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) service: String,
    pub(super) kind: Kind,
    /// The names to which a client connects.
    pub(super) hosts: Vec<String>,
    pub(super) port: u16,
    /// The pods that it selects.
    pub(super) pods: Vec<String>,
    /// Whether its number or its name says that it is for the database.
    pub(super) is_declared: bool,
    /// Whether its name promises the primary.
    pub(super) is_for_writes: bool,
}

impl Candidate {
    /// Whether applications are meant to use it, and it is not known to be broken.
    pub(super) const fn is_for_clients(&self) -> bool {
        self.is_declared && matches!(self.kind, Kind::Proxy | Kind::Primary | Kind::Members)
    }

    /// A Service that is named for the primary comes before Sentinel: it is there for applications that cannot ask Sentinel, and
    /// it breaks more easily.
    fn rank(&self) -> (Kind, bool) {
        match self.kind {
            Kind::Primary | Kind::Members | Kind::Dead if self.is_for_writes => (Kind::Sentinel, false),
            kind => (kind, true),
        }
    }
}

impl Kind {
    pub(super) const fn words(self) -> &'static str {
        match self {
            Self::Astray => "its name promises the primary, but it selects another pod",
            Self::Proxy => "a proxy of the release",
            Self::Sentinel => "Sentinel, which is asked for the primary",
            Self::Primary => "it selects the primary",
            Self::Members => "each of its endpoints takes writes",
            Self::Dead => "it has the port of the database, but leads to no pod with that port",
            Self::Headless => "a headless Service, whose pods are tried in turn",
            Self::OfOnePod => "the Service of one pod",
            Self::Spreading => "it spreads connections over the primary and its replicas",
            Self::Replicas => "it selects only replicas",
        }
    }
}

struct Ranking<'a> {
    objects: &'a Objects,
    target: &'a Target,
    protocol: &'a Protocol,
    /// The port of the database in its pods.
    port: u16,
}

/// The likeliest comes first. Without a protocol there are none.
pub(super) fn candidates(objects: &Objects, target: &Target) -> Vec<Candidate> {
    let Some((protocol, port)) = &target.pods.protocol else { return Vec::new() };
    let ranking = Ranking { objects, target, protocol, port: *port };
    let mut all: Vec<Candidate> = ranking.services().flat_map(|service| ranking.candidates_of(service)).collect();
    all.sort_by_key(|candidate| {
        (candidate.rank(), !candidate.is_declared, Reverse(candidate.pods.len()), candidate.service.len())
    });
    all
}

fn last_word(service: &Service) -> &str {
    service.metadata.name.rsplit('-').next().unwrap_or_default()
}

fn is_for_writes(service: &Service) -> bool {
    FOR_WRITES.contains(&last_word(service))
}

fn is_for_reads(service: &Service) -> bool {
    let word = last_word(service);
    !is_for_writes(service) && (word == "ro" || FOR_READS.iter().any(|start| word.starts_with(start)))
}

impl Ranking<'_> {
    fn services(&self) -> impl Iterator<Item = &Service> {
        self.objects.services.iter().filter(|service| service.metadata.namespace == self.target.pods.namespace)
    }

    fn has_data(&self, pod: &Pod) -> bool {
        self.target.pods.names.iter().any(|own| own == pod.name())
    }

    fn candidates_of(&self, service: &Service) -> Vec<Candidate> {
        let implied = [ServicePort { port: self.port, ..ServicePort::default() }];
        let is_headless = service.is_headless();
        let ports = match service.spec.ports.as_slice() {
            [] if is_headless => &implied,
            ports => ports,
        };
        let tcp = ports.iter().filter(|port| matches!(port.protocol.as_str(), "" | "TCP"));
        tcp.filter_map(|port| self.candidate(service, port, is_headless)).collect()
    }

    fn candidate(&self, service: &Service, port: &ServicePort, is_headless: bool) -> Option<Candidate> {
        let (outer, port_name, wanted) = (port.port, port.name.as_str(), port.target());
        let mut pods: Vec<&Pod> = self.objects.long_running_pods().filter(|pod| service.selects(pod)).collect();
        let selects_pods = !pods.is_empty();
        pods.retain(|pod| wanted.number().is_some() || wanted.declared_by(pod).is_some());
        let inner = wanted.number().or_else(|| wanted.declared_by(pods.first()?));
        let has_number = |numbers: &[u16]| numbers.iter().any(|one| *one == outer || Some(*one) == inner);
        let is_declared = has_number(&[self.port, self.protocol.port])
            || self.protocol.port_names.iter().any(|name| name == port_name);
        let is_sentinel = self.protocol.name.starts_with("redis")
            && (has_number(&[SENTINEL_PORT]) || port_name.ends_with("sentinel"));
        let leads_to_data = pods.iter().any(|pod| self.has_data(pod));
        let has_selector = !service.spec.selector.is_empty();
        let is_for_reads = is_for_reads(service);
        let lacks_port = leads_to_data && pods.iter().all(|pod| wanted.declared_by(pod).is_none());
        let is_direct = leads_to_data && inner == Some(self.port);
        let is_other = OTHER_PORTS.iter().any(|word| port_name.contains(word));
        let has_proxy_port = has_number(&PROXY_PORTS) && !is_other;
        let is_named_proxy = is_declared && PROXY_NAMES.iter().any(|word| last_word(service).contains(word));
        let kind = if is_sentinel && !pods.is_empty() {
            Kind::Sentinel
        } else if is_sentinel && has_selector && !selects_pods {
            Kind::Dead
        } else if is_headless {
            is_direct.then_some(Kind::Headless)?
        } else if is_direct {
            self.kind_of_direct(service, &pods)
        } else if !has_selector {
            is_declared.then_some(Kind::Members)?
        } else if has_proxy_port && !pods.is_empty() {
            Kind::Proxy
        } else if pods.is_empty() && (has_proxy_port || is_named_proxy) {
            (!is_for_reads).then_some(Kind::Proxy)?
        } else if pods.is_empty() || lacks_port {
            is_declared.then_some(if is_for_reads { Kind::Replicas } else { Kind::Dead })?
        } else {
            (is_declared || !leads_to_data && !is_other).then_some(Kind::Proxy)?
        };
        // A ready-made client tries all addresses of a name.
        let has_pod_names = kind == Kind::Headless
            && self.protocol.recipe.is_some()
            && pods.iter().all(|pod| self.objects.subdomain_of(pod).as_ref() == Some(&service.metadata.name));
        let pod_name = |pod: &&Pod| format!("{}.{}", pod.name(), service.metadata.name);
        Some(Candidate {
            service: service.metadata.name.clone(),
            kind,
            hosts: if has_pod_names {
                pods.iter().map(pod_name).collect()
            } else {
                vec![service.metadata.name.clone()]
            },
            port: inner.filter(|_| is_headless).unwrap_or(outer),
            pods: pods.iter().map(|pod| pod.name().to_owned()).collect(),
            is_declared: is_declared || is_sentinel || has_proxy_port,
            is_for_writes: is_for_writes(service),
        })
    }

    /// The kind of a Service with an address, which leads to the port of the database in `pods`.
    fn kind_of_direct(&self, service: &Service, pods: &[&Pod]) -> Kind {
        let Target { primaries, is_sharded, pods: data, .. } = self.target;
        let has_own = |pod: &String| self.services().any(|other| other.spec.selector.get(SET_POD_LABEL) == Some(pod));
        if service.spec.selector.contains_key(SET_POD_LABEL) && data.names.len() > 1 && data.names.iter().all(has_own) {
            return Kind::OfOnePod;
        }
        let Some(primaries) = primaries.as_ref().filter(|_| !is_sharded) else { return Kind::Members };
        match pods.iter().filter(|pod| primaries.iter().any(|primary| primary == pod.name())).count() {
            1 if pods.len() == 1 => Kind::Primary,
            // The members of etcd and ZooKeeper pass writes on to their leader.
            count if count == pods.len() || self.protocol.recipe.is_some() => Kind::Members,
            _ if is_for_writes(service) => Kind::Astray,
            0 => Kind::Replicas,
            _ => Kind::Spreading,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::pods::DataPods;
    use crate::check::protocols;

    /// Each service is `NAME SPEC`. db-0 is the primary, db-1 its replica, and proxy another pod.
    fn ranked(protocol: &str, services: &[&str]) -> String {
        let pod = |name: &str, labels: &str| {
            format!(
                "- {{kind: Pod, metadata: {{namespace: a, name: {name}, labels: {{{labels}, {SET_POD_LABEL}: {name}}},
                     ownerReferences: [{{kind: StatefulSet, name: db}}]}}, spec: {{containers: [{{ports: [{{name: data, containerPort: 6379}}]}}]}}}}\n"
            )
        };
        let mut text = pod("db-0", "app: db, role: primary")
            + &pod("db-1", "app: db, role: replica")
            + &pod("proxy", "app: proxy")
            + "- {kind: StatefulSet, metadata: {namespace: a, name: db}, spec: {serviceName: all}}\n";
        for (name, spec) in services.iter().map(|service| service.split_once(' ').unwrap()) {
            text += &format!(
                "- {{kind: Service, metadata: {{namespace: a, name: {name}}}, spec: {{{}}}}}\n",
                spec.replace("POD", SET_POD_LABEL)
            );
        }
        let protocol = protocols::built_in().into_iter().find(|one| one.name == protocol).unwrap();
        let names = vec!["db-0".to_owned(), "db-1".to_owned()];
        let pods = DataPods { namespace: "a".into(), names, protocol: Some((protocol, 6379)), ..DataPods::default() };
        let target = Target { pods, primaries: Some(vec!["db-0".into()]), ..Target::default() };
        let all = candidates(&Objects::from_yaml(&text), &target);
        all.iter()
            .map(|candidate| format!("{:?} {}:{}", candidate.kind, candidate.hosts.join("+"), candidate.port))
            .collect::<Vec<_>>()
            .join(", ")
    }

    #[test]
    fn the_service_that_an_application_would_take_comes_first() {
        let headless = "all clusterIP: None, selector: {app: db}";
        let spreading = "any selector: {app: db}, ports: [{port: 6379}]";
        let primary = "rw selector: {role: primary}, ports: [{port: 80, targetPort: data}]";
        let sentinel = "watch selector: {app: db}, ports: [{port: 26379}, {port: 9121}]";
        let proxy = "front selector: {app: proxy}, ports: [{name: stats, port: 1}, {port: 2}, {port: 6379}]";
        let dead = "typo selector: {app: bd}, ports: [{port: 6379}]";
        let own =
            ["zero selector: {POD: db-0}, ports: [{port: 6379}]", "one selector: {POD: db-1}, ports: [{port: 6379}]"];
        for (protocol, services, expected) in [
            ("redis", &[spreading, headless, primary][..], "Primary rw:80, Headless all:6379, Spreading any:6379"),
            (
                "redis",
                &[primary, sentinel, proxy],
                "Proxy front:6379, Proxy front:2, Primary rw:80, Sentinel watch:26379",
            ),
            ("redis", &[sentinel, own[0]], "Sentinel watch:26379, Primary zero:6379"),
            ("redis", &[sentinel, dead], "Sentinel watch:26379, Dead typo:6379"),
            (
                "redis",
                &[sentinel, "db-master selector: {app: none}, ports: [{port: 6379}]"],
                "Dead db-master:6379, Sentinel watch:26379",
            ),
            ("redis", &[sentinel, "db-master ports: [{port: 6379}]"], "Members db-master:6379, Sentinel watch:26379"),
            ("redis", &[headless, dead], "Dead typo:6379, Headless all:6379"),
            ("redis", &[primary, dead], "Primary rw:80, Dead typo:6379"),
            ("redis", &[headless, &sentinel.replace("app: db", "app: bd")], "Dead watch:26379, Headless all:6379"),
            ("redis", &[primary, "a selector: {app: typo}, ports: [{port: 6432}]"], "Proxy a:6432, Primary rw:80"),
            (
                "redis",
                &[primary, "db-haproxy selector: {app: typo}, ports: [{port: 6379}]"],
                "Proxy db-haproxy:6379, Primary rw:80",
            ),
            ("redis", &[primary, "site selector: {app: proxy}, ports: [{name: http, port: 9999}]"], "Primary rw:80"),
            ("redis", &["db-secondary selector: {app: none}, ports: [{port: 6379}]"], "Replicas db-secondary:6379"),
            ("redis", &["db-rocket selector: {app: none}, ports: [{port: 6379}]"], "Dead db-rocket:6379"),
            (
                "redis",
                &["db-rw selector: {role: replica}, ports: [{port: 6379}]", primary],
                "Astray db-rw:6379, Primary rw:80",
            ),
            ("redis", &["db-ro selector: {app: none}, ports: [{port: 6379}]"], "Replicas db-ro:6379"),
            ("redis", &["db selector: {app: db}, ports: [{port: 6379, targetPort: 6380}]"], "Dead db:6379"),
            ("redis", &["db selector: {app: db}, ports: [{port: 6379, targetPort: typo}]"], "Dead db:6379"),
            ("redis", &["db ports: [{port: 6379}]", "api ports: [{port: 443}]"], "Members db:6379"),
            ("redis", &[own[0]], "Primary zero:6379"),
            ("redis", &[own[0], own[1], headless], "Headless all:6379, OfOnePod one:6379, OfOnePod zero:6379"),
            ("etcd", &[headless, spreading], "Members any:6379, Headless db-0.all+db-1.all:6379"),
        ] {
            assert_eq!(ranked(protocol, services), expected);
        }
    }
}
