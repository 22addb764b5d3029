//! The errors for callers without the right to a call. They name the caller as this server knows it, its rights, and the
//! missing one.

use ::access::{Caller, Grant, Right};
use api::ApiError;
use api::reason;
use domain::access::{Refusal, Role};
use std::time::Duration;

/// The caller sent no token, and is no trusted user.
pub(super) fn of_missing_token(trusted_users: &[u32], user: Option<u32>) -> ApiError {
    match (trusted_users.first(), user) {
        (Some(owner), Some(user)) => {
            let text = format!("this cluster is user {owner}'s, and this program is user {user}'s");
            ApiError::new(reason::NOT_OWNER, text)
        }
        _ => ApiError::new(reason::NO_TOKEN, "this cluster serves only callers with a token, and this call has none"),
    }
}

/// The caller sent something else than a token.
pub(super) fn of_no_token() -> ApiError {
    ApiError::new(reason::BAD_TOKEN, format!("the call has no usable token: {}", ::access::token::NoToken))
}

/// The caller sent the token of a service account over gRPC.
pub(super) fn of_account() -> ApiError {
    ApiError::new(reason::BAD_TOKEN, "the token of a service account works only with the Kubernetes API")
}

/// The token was changed on its way.
pub(super) fn of_changed_token() -> ApiError {
    ApiError::new(reason::BAD_TOKEN, "the token is damaged: its signature does not fit. Was it copied whole?")
}

/// The token is of an authority that this cluster does not have, or has no more.
pub(super) fn of_other_cluster() -> ApiError {
    let text = "the token is of another cluster, or of an authority that this cluster has replaced";
    ApiError::new(reason::OTHER_AUTHORITY, text)
}

/// This server could not get the state that says whether a token counts.
pub(super) fn of_unchecked_token(why: ApiError) -> ApiError {
    if why.code() != tonic::Code::Unavailable {
        return why;
    }
    let text = "this server cannot check the token without a leader: it has just started, or the token is newer than its state";
    ApiError::new(reason::NO_LEADER, text)
}

/// The call came unencrypted from another machine.
pub(super) fn of_plain_call(has_token: bool) -> ApiError {
    let text = "this cluster accepts calls from other machines over TLS only";
    let leaked = if has_token { ". The token of this call was readable on its way: revoke it" } else { "" };
    ApiError::new(reason::PLAIN_TEXT, format!("{text}{leaked}"))
}

/// A request to the Kubernetes API came unencrypted.
pub(super) fn of_plain_request() -> ApiError {
    ApiError::new(
        reason::PLAIN_TEXT,
        "the Kubernetes API is served over TLS only: `holdfast kubeconfig` prints what a client needs",
    )
}

/// A request to the Kubernetes API has no token.
pub(super) fn of_anonymous_request() -> ApiError {
    ApiError::new(
        reason::NO_TOKEN,
        "the Kubernetes API always needs a token: `holdfast kubeconfig` prints what a client needs",
    )
}

/// The token does not count any more. `since_ms` says since when, if that is known.
pub(super) fn of_token(grant: &Grant, why: Refusal, since_ms: u64, now: Duration) -> ApiError {
    let age = now.saturating_sub(Duration::from_millis(since_ms));
    let (reason, text) = match why {
        Refusal::Revoked => (reason::REVOKED, format!("was revoked {} ago", roughly(age))),
        Refusal::Expired => (reason::EXPIRED, format!("expired {} ago", roughly(age))),
        Refusal::Replaced => (reason::REVOKED, "was replaced by a newer one of the same name".to_owned()),
        Refusal::Used => (reason::USED, "works only once, and was used already".to_owned()),
        Refusal::Unknown => {
            (reason::REVOKED, "is not known to this cluster: it has ended, or was lost in a restore".to_owned())
        }
    };
    ApiError::new(reason, format!("{} {text}", name(grant)))
}

/// A time in the largest unit of which it has two, or in seconds.
fn roughly(age: Duration) -> String {
    let seconds = age.as_secs();
    let units = [("day", 86_400), ("hour", 3_600), ("minute", 60), ("second", 1)];
    let (unit, length) = units.into_iter().find(|(_, length)| 2 * length <= seconds).unwrap_or(("second", 1));
    let count = seconds / length;
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

/// The caller is known, and its role does not allow the call.
pub(super) fn of_path(caller: &Caller, path: &str, needed: Right) -> ApiError {
    of_role(caller, &path.rsplit('.').next().unwrap_or(path).replace('/', "."), needed)
}

/// The same for a call with any name.
pub(crate) fn of_role(caller: &Caller, call: &str, needed: Right) -> ApiError {
    let needs = match needed {
        Right::Anybody => "nothing",
        Right::View => "the role view or admin",
        Right::Admin => "the role admin",
        Right::Node => "the token of an agent",
        Right::Server => "the token of a server",
        Right::Join => "a join token",
    };
    let text = match caller {
        Caller::Holder(grant) => format!("{} may {}, and {call} needs {needs}", name(grant), allowed(grant.role)),
        Caller::Anybody { .. } | Caller::User { .. } | Caller::Unknown { .. } | Caller::Permitted(_) => {
            format!("{call} needs {needs}")
        }
    };
    ApiError::new(reason::ROLE, text)
}

/// The caller speaks for another node or server than its own.
pub(crate) fn of_other_name(caller: &Caller, claimed: &str) -> ApiError {
    let text = match caller {
        Caller::Holder(grant) => format!("{} does not allow to speak for {claimed}", name(grant)),
        Caller::Anybody { .. } | Caller::User { .. } | Caller::Unknown { .. } | Caller::Permitted(_) => {
            format!("this caller may not speak for {claimed}")
        }
    };
    ApiError::new(reason::OTHER_NAME, text)
}

fn name(grant: &Grant) -> String {
    match grant.role {
        Role::Admin | Role::View => format!("token \"{}\"", grant.name),
        Role::Node => format!("the token of node {}", grant.name),
        Role::Server => format!("the token of server {}", grant.name),
        Role::JoinServer | Role::JoinNode => format!("join token \"{}\"", grant.name),
    }
}

const fn allowed(role: Role) -> &'static str {
    match role {
        Role::Admin => "do everything but speak for nodes and servers",
        Role::View => "look",
        Role::Node => "speak for its node",
        Role::Server => "speak for its server",
        Role::JoinServer => "add one server",
        Role::JoinNode => "add one node",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_says_who_calls_and_what_is_missing() {
        let grant = |role, name: &str| Grant { role, name: name.to_owned(), number: 1, expires_at_s: 0 };
        let grafana = Caller::Holder(grant(Role::View, "grafana"));
        let now = Duration::from_secs(1_000_000);
        let revoked = of_token(&grant(Role::Admin, "anna"), Refusal::Revoked, 1_000 * (1_000_000 - 200), now);
        let table = [
            (
                of_path(&grafana, "/holdfast.v1.Pods/Exec", Right::Admin),
                "token \"grafana\" may look, and Pods.Exec needs the role admin",
            ),
            (of_missing_token(&[0], Some(1_000)), "this cluster is user 0's, and this program is user 1000's"),
            (revoked, "token \"anna\" was revoked 3 minutes ago"),
            (
                of_other_name(&Caller::Holder(grant(Role::Node, "n7")), "node n8"),
                "the token of node n7 does not allow to speak for node n8",
            ),
        ];
        for (status, text) in table {
            assert_eq!(status.message(), text);
        }
        for (seconds, text) in
            [(0, "0 seconds"), (1, "1 second"), (119, "119 seconds"), (120, "2 minutes"), (200_000, "2 days")]
        {
            assert_eq!(roughly(Duration::from_secs(seconds)), text);
        }
    }
}
