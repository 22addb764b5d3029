//! The way from a pod to the Kubernetes API: the service `kubernetes`, the certificate in every namespace, and the volume with the
//! token of its account. A cluster has these from event level 2 on, once it has an authority.

use crate::config::{ConfigKind, ConfigRef, ConfigSpec};
use crate::event::Event;
use crate::id::{Key, Name, Uid};
use crate::lookup::ACCOUNT;
use crate::object::{Node, Service};
use crate::object_kind::ObjectKind;
use crate::spec::{
    EnvValue, FieldFile, KeyFile, Labels, LocalSource, LocalVolume, Mount, Projection, ServicePort, ServiceSpec,
    Template,
};
use crate::state::State;
use crate::status::NOTED_SINCE;
use memchr::memmem;
use std::sync::Arc;

/// The name of the service, in the namespace `default`.
pub const SERVICE: &str = "kubernetes";
/// Its address, 127.112.0.0, which no other service can get. With private addresses it is the first of those.
pub const ADDRESS: u32 = crate::address::SERVICES.first;
/// Its port.
pub const PORT: u16 = 443;
/// The port of its Endpoints, at the same address. An agent without root can listen on it, and no common program does.
pub const ENDPOINT_PORT: u16 = 17_443;
/// The config map with the certificates of the authorities,
pub const ROOT_CONFIG: &str = "kube-root-ca.crt";
/// and its key.
pub const ROOT_FILE: &str = "ca.crt";
/// The beginning of the name of the volume with the token.
pub const VOLUME_PREFIX: &str = "kube-api-access-";
/// Where containers find it.
pub const MOUNT_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The lifetime by which Kubernetes marks the token of that volume. It really lasts for a year.
pub const TOKEN_SECONDS: u64 = 3_607;
/// The entry in the information of a node that says whether its pods get tokens.
pub const FEATURE: &str = "feature/kubernetes-api";

const CERTIFICATE_END: &str = "-----END CERTIFICATE-----";

/// What a pod gets. It is decided when the pod is created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ApiAccess {
    /// The variables with the address of the API.
    pub has_address: bool,
    /// The volume with the token of its account.
    pub has_token: bool,
    /// Variables for the services of its namespace.
    pub has_service_links: bool,
}

/// The key of the service.
#[must_use]
pub fn service_key() -> Key {
    Key::new("default", SERVICE)
}

/// The name of the volume with the token of a pod.
#[must_use]
pub fn volume_name(pod: Uid) -> Name {
    format!("{VOLUME_PREFIX}{:05x}", pod.0 & 0xf_ffff).into()
}

impl Node {
    pub(crate) fn gives_tokens(&self) -> bool {
        self.has_feature(FEATURE)
    }
}

impl Service {
    /// Whether it is the built-in service `kubernetes`.
    pub(crate) const fn is_api(&self) -> bool {
        self.address == ADDRESS || self.address == crate::address::PRIVATE_SERVICES.first
    }

    /// Whether the cluster derives its Endpoints and its EndpointSlice. Those of other services are written by clients.
    #[must_use]
    pub fn has_derived_endpoints(&self) -> bool {
        !self.spec.selector.is_empty() || self.is_api()
    }
}

impl State {
    /// Whether the cluster itself keeps this object. One of the same name from an earlier release stays its user's.
    #[must_use]
    pub fn is_built_in(&self, kind: ObjectKind, key: &Key) -> bool {
        let has_name = match kind {
            ObjectKind::ConfigMap => key.name.as_str() == ROOT_CONFIG,
            ObjectKind::Service => key.name.as_str() == SERVICE && key.namespace.as_str() == "default",
            _ => false,
        };
        has_name && self.meta(kind, key).is_none_or(|meta| !self.is_before_level_two(meta.uid))
    }

    /// The certificates of the authorities, without their keys. Pods that were stored below level 2 got none.
    fn certificates(&self) -> impl Iterator<Item = &str> {
        let authorities = self.access.authorities.iter().filter(|_| NOTED_SINCE <= self.event_level);
        authorities.filter_map(|authority| {
            let pem = authority.pem.as_str();
            let start = memmem::find(pem.as_bytes(), b"-----BEGIN CERTIFICATE-----")?;
            let length = memmem::find(&pem.as_bytes()[start..], CERTIFICATE_END.as_bytes())? + CERTIFICATE_END.len();
            Some(&pem[start..start + length])
        })
    }

    fn root_config(&self) -> ConfigSpec {
        let text: String = self.certificates().flat_map(|certificate| [certificate, "\n"]).collect();
        ConfigSpec { data: [(ROOT_FILE.into(), text.into())].into(), ..ConfigSpec::default() }
    }

    /// The events that create or restore the built-in objects of a namespace.
    pub(crate) fn missing_built_ins(&self, namespace: &Name) -> Vec<Event> {
        if self.certificates().next().is_none() || self.is_ending(namespace) {
            return Vec::new();
        }
        let config = Key::new(namespace.as_str(), ROOT_CONFIG);
        let known = self.configs.get(&(ConfigKind::ConfigMap, config.clone()));
        let lacks_config = known.is_none_or(|known| known.spec.data != self.root_config().data);
        let lacks_service = namespace.as_str() == "default" && !self.services.contains_key(&service_key());
        let mut events: Vec<Event> =
            [(lacks_config, ObjectKind::ConfigMap, config), (lacks_service, ObjectKind::Service, service_key())]
                .into_iter()
                .filter(|(is_lacking, kind, key)| *is_lacking && self.is_built_in(*kind, key))
                .map(|(_, kind, object)| Event::BuiltInApplied { kind, object })
                .collect();
        if lacks_service && self.service_range().first != ADDRESS {
            events.push(self.service_event(self.service_range().first));
        }
        events
    }

    /// The event of a user that has the effect of [`Event::BuiltInApplied`].
    pub(crate) fn built_in_event(&self, kind: ObjectKind, key: &Key) -> Event {
        if kind != ObjectKind::ConfigMap {
            return self.service_event(ADDRESS);
        }
        let (labels, annotations) =
            self.meta(kind, key).map(|meta| (meta.labels.clone(), meta.annotations.clone())).unwrap_or_default();
        let spec = Arc::new(self.root_config());
        Event::ConfigApplied { kind: ConfigKind::ConfigMap, config: key.clone(), labels, annotations, spec }
    }

    fn service_event(&self, address: u32) -> Event {
        let annotations =
            self.services.get(&service_key()).map(|known| known.meta.annotations.clone()).unwrap_or_default();
        let port =
            ServicePort { name: "https".into(), protocol: "TCP".into(), port: PORT.into(), ..Default::default() };
        Event::ServiceApplied {
            service: service_key(),
            labels: Labels::from([("component".into(), "apiserver".into()), ("provider".into(), SERVICE.into())]),
            annotations,
            spec: ServiceSpec { has_address: true, ports: vec![port], ..ServiceSpec::default() },
            address,
        }
    }

    /// What a new pod gets. The programs of a set from an earlier release have never seen the variables of services, and may take
    /// one such as `REDIS_PORT` for their own.
    pub(crate) fn api_access(&self, namespace: &Name, template: &Template, set: Option<Uid>) -> ApiAccess {
        if self.certificates().next().is_none() {
            return ApiAccess::default();
        }
        let account = self.stored.get(&(ACCOUNT, Key::new(namespace.as_str(), template.account())));
        let is_declined = template.options.has_no_token
            || account.is_some_and(|account| account.facts.has_no_token) && !template.asks_for_token();
        let is_old = set.is_some_and(|set| self.is_before_level_two(set)) && !template.asks_for_service_links();
        ApiAccess {
            has_address: true,
            has_token: !is_declined && template.every_container().any(|container| lacks_mount(&container.mounts)),
            has_service_links: !template.options.has_no_service_links && !is_old,
        }
    }
}

fn lacks_mount(mounts: &[Mount]) -> bool {
    mounts.iter().all(|mount| mount.path != MOUNT_PATH)
}

impl Template {
    /// Adds the volume with the token, the certificate and the namespace, as Kubernetes writes it.
    pub fn add_token_volume(&mut self, name: &Name) {
        let root = ConfigRef { kind: ConfigKind::ConfigMap, name: ROOT_CONFIG.into(), is_optional: false };
        let items = vec![KeyFile { key: ROOT_FILE.into(), path: ROOT_FILE.to_owned(), mode: None }];
        let value = EnvValue::Field("metadata.namespace".into());
        let sources = vec![
            Projection::default(),
            Projection { config: Some(root), items, fields: Vec::new() },
            Projection {
                fields: vec![FieldFile { path: "namespace".to_owned(), value, mode: None }],
                ..Default::default()
            },
        ];
        self.local_volumes
            .push(LocalVolume { name: name.clone(), source: LocalSource::Projected { sources, mode: 0o644 } });
        self.set_token_source(name, TOKEN_SECONDS);
        let mount = Mount { volume: name.clone(), path: MOUNT_PATH.to_owned(), read_only: true, ..Mount::default() };
        let containers = self.init_containers.iter_mut().chain(&mut self.containers);
        containers.filter(|one| lacks_mount(&one.mounts)).for_each(|container| container.mounts.push(mount.clone()));
    }

    /// The same template without such a volume, which the Kubernetes API shows as a part of a pod.
    pub(crate) fn without_token_volume(mut self) -> Self {
        let is_other = |volume: &Name| !volume.as_str().starts_with(VOLUME_PREFIX);
        self.local_volumes.retain(|volume| is_other(&volume.name));
        self.forget_kept_of_volumes(VOLUME_PREFIX);
        let containers = self.init_containers.iter_mut().chain(&mut self.containers);
        containers.for_each(|container| container.mounts.retain(|mount| is_other(&mount.volume)));
        self
    }
}
