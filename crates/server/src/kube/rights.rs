//! Whether the roles of a user allow a request. The holder of a token has only the role of that, which the registry checks.

use super::failure::Failure;
use super::route::Path;
use super::{Call, proxy, streams};
use access::{Caller, Right};
use domain::State;
use hyper::{HeaderMap, Method};
use percent_encoding::percent_decode_str;
use resources::Filter;
use resources::rights::{Action, User};
use resources::write::{Class, Refusal, Subject};

const IMPERSONATE: &str = "impersonate-";

impl Call {
    /// Whether roles and bindings decide what the caller may do.
    pub(super) const fn has_roles(&self) -> bool {
        matches!(self.context.caller, Caller::Permitted(_))
    }

    /// Refuses an action that the roles of the user do not allow in a state.
    pub(super) fn check_roles(&self, state: &State, action: &Action<'_>) -> Result<(), Refusal> {
        if self.kube.roles.allow(state, &self.user, action) {
            return Ok(());
        }
        let subject =
            Subject { group: action.group.to_owned(), kind: action.resource.to_owned(), name: action.name.to_owned() };
        Err(Refusal::forbidden_for(subject, &format!("User {:?} cannot {action}", self.user.name)))
    }

    async fn require(&self, action: &Action<'_>) -> Result<(), Failure> {
        self.kube.check(self.context.deadline, |state| Ok(self.check_roles(state, action)?)).await
    }

    /// The verb of a request, as roles name it.
    pub(super) fn verb(&self, path: &Path<'_>, method: &Method) -> Option<&'static str> {
        let [resource, name, subresource] = path.names();
        Some(match *method {
            // A WebSocket begins with a GET, and the right to read must not run commands.
            _ if resource == "pods" && streams::SUBRESOURCES.contains(&subresource) => "create",
            Method::GET if path.is_watch || name.is_empty() && self.query.flag("watch") => "watch",
            Method::GET if name.is_empty() => "list",
            Method::GET => "get",
            Method::HEAD | Method::OPTIONS if subresource == proxy::SUBRESOURCE => "get",
            Method::POST => "create",
            Method::PUT => "update",
            Method::PATCH => "patch",
            Method::DELETE if name.is_empty() => "deletecollection",
            Method::DELETE => "delete",
            _ => return None,
        })
    }

    /// Refuses a request that the roles of the user do not allow.
    pub(super) async fn authorize(&self, path: &Path<'_>, method: &Method) -> Result<(), Failure> {
        if !self.has_roles() {
            return Ok(());
        }
        let [resource, name, subresource] = path.names();
        let not_allowed = || Refusal::new(Class::NotAllowed, format!("no resource takes {method}"));
        let verb = self.verb(path, method).ok_or_else(not_allowed)?;
        let selected =
            Filter::name_in(self.query.text("fieldSelector")).filter(|_| name.is_empty() && method == Method::GET);
        let group = path.group();
        // A namespace counts as a part of itself.
        let namespace = path.namespace.unwrap_or(if (group, resource) == ("", "namespaces") { name } else { "" });
        self.require(&Action {
            verb,
            group,
            resource,
            subresource,
            namespace,
            name: selected.as_deref().unwrap_or(name),
        })
        .await
    }

    /// Refuses a document of discovery to a user who is not authenticated, unless its roles allow it.
    pub(super) async fn authorize_discovery(&self, path: &str) -> Result<(), Failure> {
        if self.user.is_authenticated() {
            return Ok(());
        }
        self.require(&Action { verb: "get", name: path, ..Action::default() }).await
    }

    /// Becomes the user that the headers name, if they name one and the caller may. Events keep the name of the caller.
    pub(super) async fn impersonate(&mut self, headers: &HeaderMap) -> Result<(), Failure> {
        let given: Vec<(&str, &str)> = headers
            .iter()
            .filter_map(|(name, value)| {
                Some((name.as_str().strip_prefix(IMPERSONATE)?, value.to_str().unwrap_or_default()))
            })
            .collect();
        if given.is_empty() {
            return Ok(());
        }
        if !self.context.caller.may(Right::Admin) {
            return Err(Failure::forbidden("impersonation needs the role admin"));
        }
        let name = given.iter().find(|(header, name)| *header == "user" && !name.is_empty());
        let name = name.ok_or_else(|| Failure::bad_request("impersonation needs the header Impersonate-User"))?.1;
        let groups = given.iter().filter(|(header, _)| *header == "group").map(|(_, group)| (*group).to_owned());
        let mut user = User::in_groups(name, groups.collect());
        for (header, name) in given {
            let key = header.strip_prefix("extra-").map(|key| percent_decode_str(key).decode_utf8_lossy());
            let action = impersonation(header, key.as_deref(), name)
                .ok_or_else(|| Failure::bad_request(format!("there is no header {IMPERSONATE}{header}")))?;
            if self.has_roles() {
                self.require(&action).await?;
            }
            match (header, &key) {
                ("uid", _) => name.clone_into(&mut user.uid),
                (_, Some(key)) => {
                    let values = user.extra.entry(key.as_ref()).or_insert_with(|| serde_json::json!([]));
                    values.as_array_mut().into_iter().for_each(|values| values.push(name.into()));
                }
                _ => {}
            }
        }
        (self.context.caller, self.user) = (Caller::Permitted(self.context.caller.to_string()), user);
        Ok(())
    }
}

/// The right that a header needs. `extra` is the key in its name.
fn impersonation<'a>(header: &str, extra: Option<&'a str>, name: &'a str) -> Option<Action<'a>> {
    let (core, group) = (Action { verb: "impersonate", name, ..Action::default() }, "authentication.k8s.io");
    Some(match (header, User::account_of(name)) {
        ("user", Some((namespace, name))) => Action { resource: "serviceaccounts", namespace, name, ..core },
        ("user", None) => Action { resource: "users", ..core },
        ("group", _) => Action { resource: "groups", ..core },
        ("uid", _) => Action { group, resource: "uids", ..core },
        _ => Action { group, resource: "userextras", subresource: extra?, ..core },
    })
}
