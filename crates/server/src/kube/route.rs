//! What the path of a request names.

use super::proxy;
use super::unserved::Unserved;
use domain::id::Key;
use percent_encoding::percent_decode_str;
use resources::Resource;
use resources::discovery::{LOCAL_REVIEW, REVIEWS};
use std::sync::Arc;

/// Whether a path belongs to the Kubernetes API.
pub(super) fn is_ours(path: &str) -> bool {
    matches!(path.split('/').nth(1), Some("api" | "apis" | "openapi" | "version"))
}

/// The decoded parts of a path. A slash at its end has no meaning.
pub(super) fn parts(path: &str) -> Vec<String> {
    path.trim_end_matches('/')
        .split('/')
        .skip(1)
        .map(|part| percent_decode_str(part).decode_utf8_lossy().into_owned())
        .collect()
}

/// A path that is no document of discovery.
#[derive(Debug)]
pub(super) enum Route {
    Objects(Target),
    Review { api_version: &'static str, kind: &'static str, namespace: Option<String> },
    Unserved(Unserved),
}

/// The objects of a resource, or one of them.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) resource: Arc<Resource>,
    pub(super) namespace: Option<String>,
    pub(super) name: Option<String>,
    pub(super) subresource: Option<&'static str>,
    /// Whether the path has the old form of a watch.
    pub(super) is_watch: bool,
}

impl Target {
    /// The key of the object, or the first key of the list.
    pub(super) fn key(&self) -> Key {
        Key::new(self.namespace.as_deref().unwrap_or_default(), self.name.as_deref().unwrap_or_default())
    }
}

/// A path that names a resource, whether that exists or not.
#[derive(Debug)]
pub(super) struct Path<'a> {
    pub(super) api_version: String,
    pub(super) is_watch: bool,
    pub(super) namespace: Option<&'a str>,
    /// The plural, and what follows it.
    pub(super) rest: &'a [&'a str],
}

impl<'a> Path<'a> {
    pub(super) fn of(parts: &'a [&'a str]) -> Option<Self> {
        let (api_version, rest) = match parts {
            // The path behind a proxy is that of a pod.
            _ if parts.iter().take(proxy::PREFIX_PARTS).any(|part| part.is_empty()) => return None,
            ["api", version @ "v1", rest @ ..] => ((*version).to_owned(), rest),
            ["apis", group, version, rest @ ..] => (format!("{group}/{version}"), rest),
            _ => return None,
        };
        let (is_watch, rest) = rest.strip_prefix(&["watch"]).map_or((false, rest), |rest| (true, rest));
        let (namespace, rest) = match rest {
            ["namespaces", namespace, below @ ..] if !matches!(below, [] | ["status" | "finalize"]) => {
                (Some(*namespace), below)
            }
            _ => (None, rest),
        };
        (!rest.is_empty()).then_some(Self { api_version, is_watch, namespace, rest })
    }

    pub(super) fn group(&self) -> &str {
        self.api_version.split_once('/').map_or("", |(group, _)| group)
    }

    /// The plural, the name and the subresource. Those that it lacks are empty.
    pub(super) fn names(&self) -> [&'a str; 3] {
        [0, 1, 2].map(|at| self.rest.get(at).copied().unwrap_or_default())
    }

    /// Its route, if that is built in.
    pub(super) fn route(&self) -> Option<Route> {
        let is_review = |(of, kind, plural): &(&str, &str, &str)| {
            *of == self.api_version && self.rest == [*plural] && self.namespace.is_some() == (*kind == LOCAL_REVIEW)
        };
        if let Some((api_version, kind, _)) = REVIEWS.into_iter().find(is_review).filter(|_| !self.is_watch) {
            return Some(Route::Review { api_version, kind, namespace: self.namespace.map(str::to_owned) });
        }
        if let Some(unserved) = Unserved::of(&self.api_version, self.rest) {
            return Some(Route::Unserved(unserved));
        }
        self.route_in(Arc::clone(Resource::find(&self.api_version, self.rest[0])?))
    }

    /// Its route in the resource that it names.
    pub(super) fn route_in(&self, resource: Arc<Resource>) -> Option<Route> {
        let Self { is_watch, namespace, .. } = *self;
        let (name, subresource) = match self.rest {
            [_] => (None, None),
            [_, name] => (Some(*name), None),
            [_, name, below] | [_, name, below @ "proxy", ..] if !is_watch => {
                (Some(*name), Some(*resource.subresources().iter().find(|known| *known == below)?))
            }
            _ => return None,
        };
        let is_in_scope =
            if resource.is_namespaced() { namespace.is_some() || name.is_none() } else { namespace.is_none() };
        let (namespace, name) = (namespace.map(str::to_owned), name.map(str::to_owned));
        is_in_scope.then_some(Route::Objects(Target { resource, namespace, name, subresource, is_watch }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_names_a_resource_in_its_scope() {
        let table = [
            ("/api/v1/pods/", "pods / -"),
            ("/api/v1/namespaces/a/pods/web%2D0/log", "pods a/web-0 log"),
            ("/api/v1/watch/namespaces/a/pods/b", "watch pods a/b -"),
            ("/api/v1/namespaces/a", "namespaces /a -"),
            ("/api/v1/namespaces/a/status", "namespaces /a status"),
            ("/apis/apps/v1/namespaces/a/statefulsets/b/scale", "statefulsets a/b scale"),
            ("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", "SelfSubjectAccessReview"),
            ("/apis/apiregistration.k8s.io/v1/apiservices", "APIService"),
            ("/api/v1/namespaces/a/services/b:80/proxy/c//d", "services a/b:80 proxy"),
            ("/apis/apps/v1/watch/namespaces/a/statefulsets//b", ""),
            ("/api/v1/pods/b", ""),
            ("/api/v1/namespaces/a/nodes", ""),
            ("/api/v1/namespaces//pods", ""),
            ("/api/v1/namespaces/a/pods/b/scale", ""),
            ("/apis/apps/v1/pods", ""),
            ("/apis/apps/v1", ""),
        ];
        for (path, expected) in table {
            let parts = parts(path);
            let found =
                match Path::of(&parts.iter().map(String::as_str).collect::<Vec<_>>()).and_then(|path| path.route()) {
                    Some(Route::Objects(target)) => {
                        let (watch, key) = (if target.is_watch { "watch " } else { "" }, target.key());
                        format!(
                            "{watch}{} {}/{} {}",
                            target.resource.row.plural,
                            key.namespace,
                            key.name,
                            target.subresource.unwrap_or("-")
                        )
                    }
                    Some(Route::Review { kind, .. } | Route::Unserved(Unserved::Kind { kind, .. })) => kind.to_owned(),
                    Some(Route::Unserved(Unserved::Part(why))) => why,
                    None => String::new(),
                };
            assert_eq!(found, expected, "{path}");
        }
    }
}
