//! The parts of Kubernetes' API that Holdfast lacks. Their paths are refused with the reason, because a bare 404 tells a user nothing.

use super::failure::Failure;
use super::{Call, Request, Response, media, output, watches};
use hyper::{Method, StatusCode};
use resources::Form;
use resources::discovery::UNSERVED;
use resources::write::{Class, Refusal};
use serde_json::json;

/// Resources with a subresource, and why that is not served.
const SUBRESOURCES: [(&str, &str, &str); 5] = [
    ("namespaces", "finalize", "a namespace goes as soon as it is empty, and has no metadata.finalizers"),
    ("nodes", "proxy", "use a port-forward"),
    ("pods", "binding", "there is one scheduler; name the node in spec.nodeName"),
    ("pods", "ephemeralcontainers", "the containers of a pod cannot change; use exec"),
    ("pods", "resize", "the resources of a pod cannot change; replace it"),
];

/// A path that is not served.
#[derive(Debug)]
pub(super) enum Unserved {
    /// A kind that discovery lists only for this. `has_name` is whether the path names one object.
    Kind { api_version: &'static str, kind: &'static str, has_name: bool },
    /// Anything else, with a sentence.
    Part(String),
}

impl Unserved {
    /// `rest` has the parts of the path from the plural on.
    pub(super) fn of(api_version: &str, rest: &[&str]) -> Option<Self> {
        match (api_version, rest) {
            ("autoscaling/v1", ["horizontalpodautoscalers", ..]) => {
                Some(Self::Part("Holdfast stores a HorizontalPodAutoscaler only as autoscaling/v2".to_owned()))
            }
            ("v1", [plural, _, below, ..]) => {
                let (.., why) = SUBRESOURCES.into_iter().find(|(of, own, _)| (of, own) == (plural, below))?;
                Some(Self::Part(format!("Holdfast does not serve {plural}/{below}: {why}")))
            }
            (_, [plural, name @ ..]) => {
                let (api_version, kind, ..) =
                    UNSERVED.into_iter().find(|(of, _, own, _)| *of == api_version && own == plural)?;
                Some(Self::Kind { api_version, kind, has_name: !name.is_empty() })
            }
            (_, []) => None,
        }
    }

    /// A cluster has no objects of such a kind, and says so: `kubectl apply --prune` lists them.
    pub(super) fn respond(self, call: &Call, request: &Request) -> Result<Response, Failure> {
        let method = request.method();
        let why = match self {
            Self::Kind { has_name: true, .. } if method == Method::GET || method == Method::DELETE => {
                return Err(Failure::no_route());
            }
            Self::Kind { api_version, kind, .. } if method == Method::GET => {
                let version = call.kube.registry.forward().core().state().revision.to_string();
                let (api_version, kind) = match media::form(request.headers(), &call.query)? {
                    Form::Metadata => ("meta.k8s.io/v1", "PartialObjectMetadata"),
                    Form::Object | Form::Table(_) => (api_version, kind),
                };
                if call.query.flag("watch") {
                    let bookmark =
                        json!({"apiVersion": api_version, "kind": kind, "metadata": {"resourceVersion": version}});
                    return watches::of_nothing(call, bookmark);
                }
                let list = json!({"apiVersion": api_version, "kind": format!("{kind}List"), "metadata": {"resourceVersion": version}, "items": []});
                return Ok(output::whole(StatusCode::OK, media::JSON, list.to_string()));
            }
            Self::Kind { kind, .. } => format!("Holdfast does not serve the kind {kind}"),
            Self::Part(why) => why,
        };
        Err(Refusal::new(Class::Invalid, why).into())
    }
}
