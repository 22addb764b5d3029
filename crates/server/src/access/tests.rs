//! The decisions of the guard, for callers from everywhere.

use super::*;
use crate::engine::core::Latest;
use crate::net::transport::Encryption;
use ::access::account_token::{Bound, Claims};
use ::access::{Grant, Role};
use api::reason;
use domain::{Event, State};
use std::collections::BTreeMap;

const OWNER: u32 = 1_000;
const PATIENCE: Duration = Duration::from_secs(60);
const CALL: &str = "/holdfast.v1.Pods/Delete";

fn guard(access: AccessConfig, own: &Authority) -> Guard {
    guard_in("data".into(), access, own)
}

fn guard_in(data_dir: PathBuf, access: AccessConfig, own: &Authority) -> Guard {
    let (core, _) = Core::new(Latest::default(), Vec::new());
    let listen = ([127, 0, 0, 1], 7000).into();
    let config = ServerConfig { access, ..ServerConfig::new(1, listen, data_dir, BTreeMap::new(), "c") };
    Guard::new(&config, Some(own.clone()), core)
}

fn closed(own: &Authority) -> Guard {
    guard(AccessConfig { authority: None, trusted_users: vec![OWNER], requires_tokens: true }, own)
}

fn grant(role: Role, name: &str, number: u64) -> Grant {
    Grant { role, name: name.to_owned(), number, expires_at_s: 0 }
}

fn header(authority: &Authority, grant: &Grant) -> HeaderMap {
    let token = grant.sign(&authority.fingerprint(), authority.token_key());
    HeaderMap::from_iter([(AUTHORIZATION, format!("{}{token}", BEARER.to_lowercase()).parse().unwrap())])
}

/// The name of the caller, or the reason of the refusal.
fn outcome(admitted: Result<Admitted, ApiError>) -> String {
    admitted.map_or_else(|error| error.reason().to_owned(), |admitted| admitted.caller.to_string())
}

#[test]
fn callers_need_a_token_unless_they_are_trusted_and_tls_from_other_machines() {
    let own = Authority::generate().unwrap();
    let (closed, open) = (closed(&own), guard(AccessConfig::default(), &own));
    let (none, admin) = (HeaderMap::new(), header(&own, &grant(Role::Admin, "admin", 0)));
    let from = |address: [u8; 4], user, is_encrypted| Origin {
        address: Some(address.into()),
        user,
        encryption: Encryption::known(is_encrypted),
        ..Origin::default()
    };
    let (plain, tls) = (false, true);
    let (here, elsewhere) = ([127, 0, 0, 1], [10, 0, 0, 9]);
    // The origin, the headers, and the outcomes on a closed and on an open server.
    let table = [
        (from(here, Some(OWNER), plain), &none, "user/1000", "user/1000"),
        (from(here, Some(0), plain), &none, "user/0", "user/0"),
        (from(here, Some(7), plain), &none, reason::NOT_OWNER, "user/7"),
        (from(here, Some(7), plain), &admin, "token/admin", "token/admin"),
        (from([127, 0, 0, 2], None, plain), &none, reason::NO_TOKEN, ""),
        (from([127, 0, 0, 2], None, plain), &admin, "token/admin", "token/admin"),
        (from(elsewhere, None, plain), &none, reason::PLAIN_TEXT, ""),
        (from(elsewhere, None, plain), &admin, reason::PLAIN_TEXT, "token/admin"),
        (from(elsewhere, None, tls), &none, reason::NO_TOKEN, ""),
        (from(elsewhere, None, tls), &admin, "token/admin", "token/admin"),
    ];
    for (origin, headers, if_closed, if_open) in table {
        let found = [&closed, &open].map(|guard| outcome(guard.admit(CALL, headers, Some(&origin), Freshness::Recent)));
        assert_eq!(found, [if_closed, if_open], "{origin:?} {headers:?}");
        for guard in [&closed, &open] {
            assert!(
                guard.admit("/grpc.health.v1.Health/Check", headers, Some(&origin), Freshness::Recent).is_ok(),
                "{origin:?}"
            );
            let unknown =
                guard.admit("/holdfast.v1.Pods/Unheard", headers, Some(&origin), Freshness::Recent).unwrap_err();
            assert_eq!(unknown.code(), tonic::Code::Unimplemented);
        }
    }
    let leaked = closed.admit(CALL, &admin, Some(&from(elsewhere, None, plain)), Freshness::Recent).unwrap_err();
    assert!(leaked.message().contains("revoke it"), "{leaked}");
}

#[test]
fn the_token_of_an_account_gives_no_call_the_rights_of_its_user() {
    let [own, former] = [(); 2].map(|()| Authority::generate().unwrap());
    let claims = Claims::new(Bound::default(), Vec::new(), 0, u64::MAX);
    let tokens = [&own, &former].map(|authority| closed(authority).sign_account(&claims).unwrap());
    for guard in [closed(&own), guard(AccessConfig::default(), &own)] {
        for user in [Some(OWNER), Some(0), None] {
            let origin = Origin { address: Some([127, 0, 0, 1].into()), user, ..Origin::default() };
            let admit = |path, token: &str| {
                let headers = HeaderMap::from_iter([(AUTHORIZATION, format!("{BEARER}{token}").parse().unwrap())]);
                guard.admit(path, &headers, Some(&origin), Freshness::Recent)
            };
            for token in [&tokens[0], &tokens[1], &tokens[0][..tokens[0].len() - 1]] {
                assert_eq!(outcome(admit(CALL, token)), reason::BAD_TOKEN, "{user:?}");
                assert!(admit("/grpc.health.v1.Health/Check", token).is_ok());
            }
            assert!(user.is_none() || admit(CALL, "a-password-for-something-else").is_ok());
        }
    }
}

#[tokio::test]
async fn a_revoked_token_ends_the_streams_of_its_holder() {
    let own = Authority::generate().unwrap();
    let guard = closed(&own);
    let headers = header(&own, &grant(Role::View, "anna", 2));
    let admit = || guard.admit("/holdfast.v1.History/Watch", &headers, None, Freshness::Recent);
    assert_eq!(outcome(admit()), reason::PLAIN_TEXT, "an unknown origin may be anywhere");
    let origin = Origin { address: Some([127, 0, 0, 2].into()), ..Origin::default() };
    let admit = || guard.admit("/holdfast.v1.History/Watch", &headers, Some(&origin), Freshness::Recent);
    assert_eq!(outcome(admit()), reason::BEHIND, "the token is newer than the state");

    let mut state = State::default();
    let publish = |state: &State| guard.shared.core.publish_state(Arc::new(state.clone()));
    let (fingerprint, pem) = (own.fingerprint().to_string().into(), own.to_pem().into());
    state.apply(&Event::AuthorityAdded { fingerprint, pem });
    state.apply(&Event::TokenCreated { token: "anna".into(), role: Role::View, expires_at_ms: 0 });
    publish(&state);
    assert_eq!(outcome(admit()), "token/anna");
    let end = tokio::spawn(guard.clone().end_of(admit().unwrap().basis.unwrap()));
    state.apply(&Event::TokenRevoked { token: "anna".into() });
    publish(&state);
    assert_eq!(outcome(admit()), reason::REVOKED);
    let ended = tokio::time::timeout(PATIENCE, end).await.expect("the stream ends").unwrap();
    assert_eq!(ended.reason(), reason::REVOKED);
}

#[tokio::test]
async fn the_streams_of_strangers_end_when_an_open_cluster_is_closed() {
    let own = Authority::generate().unwrap();
    let guard = guard(AccessConfig::default(), &own);
    let admit = |path| guard.admit(path, &HeaderMap::new(), None, Freshness::Recent);
    assert!(admit(CALL).unwrap().basis.is_none(), "a short call costs no more than before");
    let end = tokio::spawn(guard.clone().end_of(admit("/holdfast.v1.History/Watch").unwrap().basis.unwrap()));
    let mut state = State::default();
    state.apply(&Event::TokensRequired);
    guard.shared.core.publish_state(Arc::new(state));
    let ended = tokio::time::timeout(PATIENCE, end).await.expect("the stream ends").unwrap();
    assert_eq!(ended.reason(), reason::NO_TOKEN);
    assert_eq!(outcome(admit(CALL)), reason::PLAIN_TEXT);
}

#[tokio::test]
async fn a_closed_cluster_stays_closed_while_a_server_starts() {
    let (own, directory) = (Authority::generate().unwrap(), tempfile::tempdir().unwrap());
    let start = || guard_in(directory.path().to_owned(), AccessConfig::default(), &own);
    let former = start();
    assert!(!former.is_closed());
    let mut state = State::default();
    state.apply(&Event::TokensRequired);
    former.shared.core.publish_state(Arc::new(state));
    former.note_closure().await;
    assert!(start().is_closed(), "its state is empty");
}
