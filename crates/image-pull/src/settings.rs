//! The ways by which registries are reached.

use std::str::FromStr;
use std::time::Duration;

use hyper_util::client::proxy::matcher::Matcher;
use url::{Host, Position, Url};

use crate::authorities::Authorities;
use crate::reference::{DOCKER_HUB, Reference, parse_host};

/// The variable with the only hosts that a pull may call, separated by commas.
pub const ALLOWED_VARIABLE: &str = "HOLDFAST_REGISTRIES";
/// The host that serves `docker.io`.
const DOCKER_HUB_HOST: &str = "registry-1.docker.io";
const SILENCE_MAX: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct Settings {
    /// They are tried in this order, before their registry.
    pub mirrors: Vec<Mirror>,
    /// The registries that may be called with plain HTTP, besides those on loopback.
    pub insecure: Vec<String>,
    /// The only hosts that may be called, each with or without a port. `None` allows all.
    pub allowed: Option<Vec<String>>,
    pub proxies: Matcher,
    pub authorities: Authorities,
    /// A connection is given up if nothing arrives for this long.
    pub silence_max: Duration,
}

/// An address that has the images of a registry, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mirror {
    registry: String,
    url: Url,
}

/// A mirror, or the registry itself.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    /// `HOST[:PORT]`, as logins and messages name it.
    pub(crate) name: String,
    /// The URL of the API, which ends with `/v2/`.
    pub(crate) base: Url,
    /// The same with plain HTTP, if that may be tried next.
    pub(crate) plain_base: Option<Url>,
    /// The registry that a mirror is asked about.
    pub(crate) mirrored: Option<String>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            mirrors: Vec::new(),
            insecure: Vec::new(),
            allowed: None,
            proxies: Matcher::builder().build_lossy(),
            authorities: Authorities::default(),
            silence_max: SILENCE_MAX,
        }
    }
}

impl Settings {
    /// With the proxies, the authorities and the allowed hosts of this process.
    #[must_use]
    pub fn of_environment() -> Self {
        let hosts = |list: &str| list.split(',').map(|host| host.trim().to_ascii_lowercase()).collect();
        Self {
            allowed: std::env::var_os(ALLOWED_VARIABLE).map(|list| hosts(&list.to_string_lossy())),
            proxies: Matcher::from_env(),
            authorities: Authorities::of_machine(),
            ..Self::default()
        }
    }

    /// The places that are asked for an image, in order.
    pub(crate) fn origins(&self, reference: &Reference) -> Result<Vec<Origin>, url::ParseError> {
        let registry = &reference.registry;
        let of_mirror = |mirror: &Mirror| Origin {
            name: authority(&mirror.url).to_owned(),
            base: mirror.url.clone(),
            plain_base: None,
            mirrored: Some(registry.clone()),
        };
        let host = if registry == DOCKER_HUB { DOCKER_HUB_HOST } else { registry };
        let (base, plain) = (Url::parse(&format!("https://{host}/v2/"))?, Url::parse(&format!("http://{host}/v2/"))?);
        let plain_base = (is_loopback(&plain) || self.insecure.contains(registry)).then_some(plain);
        let own = Origin { name: registry.clone(), base, plain_base, mirrored: None };
        Ok(self.mirrors.iter().filter(|mirror| mirror.registry == *registry).map(of_mirror).chain([own]).collect())
    }

    /// The mirrors and the registry of an image as one text. Clusters share a pulled image only if they have the same route for it.
    #[must_use]
    pub fn route(&self, reference: &Reference) -> String {
        let registry = &reference.registry;
        let mirrors = self.mirrors.iter().filter(|mirror| mirror.registry == *registry);
        let scheme = if self.insecure.contains(registry) { "http://" } else { "" };
        let places = mirrors.map(|mirror| mirror.url.as_str().replace(',', "%2C"));
        places.chain([format!("{scheme}{registry}")]).collect::<Vec<_>>().join(",")
    }

    pub(crate) fn allows(&self, url: &Url) -> bool {
        let is_named = |entry: &String| url.host_str() == Some(entry) || authority(url) == entry;
        self.allowed.as_ref().is_none_or(|allowed| allowed.iter().any(is_named))
    }
}

impl FromStr for Mirror {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let expected = "expected REGISTRY=URL, such as docker.io=https://mirror.example.com";
        let (registry, url) = text.split_once('=').ok_or(expected)?;
        let mut url = Url::parse(url).ok().filter(|url| ["http", "https"].contains(&url.scheme())).ok_or(expected)?;
        if !url.username().is_empty() || url.password().is_some() || url.query().is_some() {
            return Err("the URL of a mirror has neither a login nor a query: use docker login".to_owned());
        }
        let path = url.path().trim_end_matches('/');
        // A path such as /v2/hub leads to the API already.
        let path = if path.split('/').any(|part| part == "v2") { format!("{path}/") } else { format!("{path}/v2/") };
        url.set_path(&path);
        Ok(Self { registry: parse_host(registry)?, url })
    }
}

/// `HOST[:PORT]`. Messages show no more of a URL, because its query may be a key.
pub(crate) fn authority(url: &Url) -> &str {
    &url[Position::BeforeHost..Position::AfterPort]
}

pub(crate) fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirrors_come_first_and_only_some_registries_may_use_plain_http() {
        let mirrors = [
            "index.docker.io=http://one.example/",
            "quay.io=https://other.example",
            "docker.io=https://two.example/v2/hub",
        ];
        let settings = Settings {
            mirrors: mirrors.iter().map(|text| text.parse().unwrap()).collect(),
            insecure: vec!["lab.example".to_owned()],
            ..Settings::default()
        };
        assert_eq!(
            ["redis", "lab.example/db", "db.example/db"].map(|name| settings.route(&name.parse().unwrap())),
            ["http://one.example/v2/,https://two.example/v2/hub/,docker.io", "http://lab.example", "db.example"]
        );
        for (name, expected) in [
            ("redis", "http://one.example/v2/ https://two.example/v2/hub/ https://registry-1.docker.io/v2/"),
            ("127.0.0.1:5000/db", "https://127.0.0.1:5000/v2/ http://127.0.0.1:5000/v2/"),
            ("lab.example/db", "https://lab.example/v2/ http://lab.example/v2/"),
            ("lab.example:5000/db", "https://lab.example:5000/v2/"),
            ("localhost.example/db", "https://localhost.example/v2/"),
        ] {
            let origins = settings.origins(&name.parse().unwrap()).unwrap();
            let bases = origins.into_iter().flat_map(|origin| [Some(origin.base), origin.plain_base]).flatten();
            assert_eq!(bases.map(String::from).collect::<Vec<_>>().join(" "), expected);
        }
    }

    #[test]
    fn a_mirror_needs_a_registry_and_a_plain_url() {
        for text in [
            "https://one.example",
            "docker.io=one.example",
            "docker.io=ftp://one.example",
            "docker.io=https://a:b@one.example",
        ] {
            assert!(text.parse::<Mirror>().is_err(), "{text}");
        }
    }
}
