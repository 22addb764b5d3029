//! What the path of a request names.

use super::unserved::Unserved;
use domain::id::Key;
use percent_encoding::percent_decode_str;
use resources::Resource;
use resources::discovery::REVIEWS;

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
    Review { api_version: &'static str, kind: &'static str },
    Unserved(Unserved),
}

/// The objects of a resource, or one of them.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) resource: &'static Resource,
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

impl Route {
    pub(super) fn of(parts: &[&str]) -> Option<Self> {
        let (version, rest) = match parts {
            _ if parts.contains(&"") => return None,
            ["api", version @ "v1", rest @ ..] => ((*version).to_owned(), rest),
            ["apis", group, version, rest @ ..] => (format!("{group}/{version}"), rest),
            _ => return None,
        };
        if let Some((api_version, kind, _)) =
            REVIEWS.into_iter().find(|(of, _, plural)| *of == version && rest == [*plural])
        {
            return Some(Self::Review { api_version, kind });
        }
        let (is_watch, rest) = rest.strip_prefix(&["watch"]).map_or((false, rest), |rest| (true, rest));
        let (namespace, rest) = match rest {
            ["namespaces", namespace, below @ ..] if !matches!(below, [] | ["status" | "finalize"]) => {
                (Some(*namespace), below)
            }
            _ => (None, rest),
        };
        if let Some(unserved) = Unserved::of(&version, rest) {
            return Some(Self::Unserved(unserved));
        }
        let (plural, rest) = rest.split_first()?;
        let resource = Resource::find(&version, plural)?;
        let (name, subresource) = match rest {
            [] => (None, None),
            [name] => (Some(*name), None),
            [name, below] if !is_watch => {
                (Some(*name), Some(*resource.subresources().iter().find(|known| *known == below)?))
            }
            _ => return None,
        };
        let is_in_scope =
            if resource.is_namespaced() { namespace.is_some() || name.is_none() } else { namespace.is_none() };
        let (namespace, name) = (namespace.map(str::to_owned), name.map(str::to_owned));
        is_in_scope.then_some(Self::Objects(Target { resource, namespace, name, subresource, is_watch }))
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
            ("/api/v1/pods/b", ""),
            ("/api/v1/namespaces/a/nodes", ""),
            ("/api/v1/namespaces//pods", ""),
            ("/api/v1/namespaces/a/pods/b/scale", ""),
            ("/apis/apps/v1/pods", ""),
            ("/apis/apps/v1", ""),
        ];
        for (path, expected) in table {
            let parts = parts(path);
            let found = match Route::of(&parts.iter().map(String::as_str).collect::<Vec<_>>()) {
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
