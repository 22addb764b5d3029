//! Tokens and the authorities that sign them: which ones count, and which commands are refused.

use crate::story::{Story, key, set};
use domain::access::{ADMINISTRATOR, AUTHORITIES_MAX, Freshness, PEM_BYTES_MAX, Refusal, Role, TOKENS_MAX, Verdict};
use domain::id::{Key, Name, Revision, ServerId};
use domain::why::Exit;
use domain::{Command, Draft, Event, ObjectKind, Outcome, Rejection, Request, State};

const HOUR_MS: u64 = 3_600_000;

fn create(story: &mut Story, token: &str, role: Role, expires_at_ms: u64) -> Result<u64, Rejection> {
    story.submit(Command::CreateToken { token: token.into(), role, expires_at_ms })?;
    Ok(story.draft.state().access.tokens[&Name::new(token)].number.0)
}

fn revoke(story: &mut Story, token: &str) -> Result<Outcome, Rejection> {
    story.submit(Command::RevokeToken { token: token.into(), by: Name::default() })
}

fn use_once(story: &mut Story, token: &str, number: u64) -> Result<Outcome, Rejection> {
    story.submit(Command::UseToken { token: token.into(), number: Revision(number) })
}

fn add_authority(story: &mut Story, fingerprint: &str, pem: &str) -> Result<Outcome, Rejection> {
    story.submit(Command::AddAuthority { fingerprint: fingerprint.into(), pem: pem.into() })
}

fn refusal(story: &Story, token: &str, number: u64) -> Option<Refusal> {
    story.draft.state().access.refusal(token, number)
}

#[track_caller]
fn is_invalid(outcome: Result<impl std::fmt::Debug, Rejection>, expected: &str) {
    match outcome {
        Err(Rejection::Invalid { rule, .. }) => assert!(rule.contains(expected), "{rule}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_revoked_token_stays_refused_and_its_name_can_be_used_again() {
    let mut story = Story::default();
    let first = create(&mut story, "anna", Role::Admin, 0).unwrap();
    assert_eq!((refusal(&story, "anna", first), refusal(&story, "anna", first + 1)), (None, Some(Refusal::Unknown)));
    let again = create(&mut story, "anna", Role::View, 0);
    assert!(matches!(again, Err(Rejection::AlreadyExists { kind: "token", .. })), "{again:?}");

    revoke(&mut story, "anna").unwrap();
    assert_eq!(refusal(&story, "anna", first), Some(Refusal::Revoked));
    assert!(matches!(revoke(&mut story, "anna"), Ok(Outcome::Unchanged(_))));
    let second = create(&mut story, "anna", Role::View, 0).unwrap();
    assert_eq!((refusal(&story, "anna", first), refusal(&story, "anna", second)), (Some(Refusal::Revoked), None));
    let unknown = revoke(&mut story, "ana");
    assert!(matches!(unknown, Err(Rejection::NotFound { kind: "token", .. })), "a slip of the pen: {unknown:?}");
}

#[test]
fn tokens_without_a_record_can_be_revoked_again_and_again() {
    for token in ["node/n7", "server/s2"] {
        let mut story = Story::default();
        assert_eq!(refusal(&story, token, 0), None);
        revoke(&mut story, token).unwrap();
        let revoked = story.draft.state().revision.0;
        // The agent may have joined again since, and has a newer token.
        let newer = revoked + 1;
        assert_eq!((refusal(&story, token, 0), refusal(&story, token, newer)), (Some(Refusal::Revoked), None));
        assert!(matches!(revoke(&mut story, token), Ok(Outcome::Committed(_))));
        assert_eq!(refusal(&story, token, newer), Some(Refusal::Revoked));
    }
}

#[test]
fn a_token_for_joining_works_once() {
    let mut story = Story::default();
    let number = create(&mut story, "n8", Role::JoinNode, HOUR_MS).unwrap();
    let command = Command::UseToken { token: "n8".into(), number: Revision(number) };
    let request = |id: &str| Request {
        actor: "user".into(),
        caller: "token/n8".into(),
        id: Some(id.into()),
        is_plain: false,
        expected: None,
        command: command.clone(),
    };
    let Ok(Outcome::Committed(batch)) = story.draft.submit(&request("a"), 10) else { panic!("it is new") };
    assert_eq!((batch.called_by(0), &batch.events[0]), ("token/n8", &Event::TokenUsed { token: "n8".into() }));
    assert!(matches!(story.draft.submit(&request("a"), 11), Ok(Outcome::Repeat(_))), "the answer was lost");
    let refused = story.draft.submit(&request("b"), 12).unwrap_err();
    assert_eq!(refused.to_string(), "the token \"n8\" cannot be used: it works only once, and was used already");
    assert_eq!(refusal(&story, "n8", number), Some(Refusal::Used));

    // The next one with this name works, and the former one does not.
    let next = create(&mut story, "n8", Role::JoinNode, HOUR_MS).unwrap();
    assert_eq!((refusal(&story, "n8", number), refusal(&story, "n8", next)), (Some(Refusal::Replaced), None));
    use_once(&mut story, "n8", number).unwrap_err();
    use_once(&mut story, "n8", next).unwrap();
}

#[test]
fn only_valid_tokens_for_joining_are_used() {
    let why = |story: &mut Story, token: &str, number| match use_once(story, token, number) {
        Err(Rejection::TokenRefused { why, .. }) => Some(why),
        Ok(Outcome::Committed(_)) => None,
        other => panic!("{other:?}"),
    };
    let mut story = Story::default();
    let anna = create(&mut story, "anna", Role::Admin, 0).unwrap();
    let late = create(&mut story, "late", Role::JoinServer, HOUR_MS).unwrap();
    let gone = create(&mut story, "gone", Role::JoinServer, 2 * HOUR_MS).unwrap();
    let good = create(&mut story, "good", Role::JoinServer, 2 * HOUR_MS).unwrap();
    revoke(&mut story, "gone").unwrap();
    story.now_ms = HOUR_MS;
    assert_eq!(why(&mut story, "anna", anna), Some(Refusal::Unknown), "it is not for joining");
    assert_eq!(why(&mut story, "late", late), Some(Refusal::Expired));
    assert_eq!(why(&mut story, "gone", gone), Some(Refusal::Revoked));
    assert_eq!(why(&mut story, "good", good + 1), Some(Refusal::Unknown));
    assert_eq!(why(&mut story, "nobody", 1), Some(Refusal::Unknown));
    assert_eq!(why(&mut story, "good", good), None);
}

#[test]
fn names_fit_into_tokens_and_belong_to_their_role() {
    let long = "x".repeat(254);
    for (token, role) in [
        ("", Role::Admin),
        ("Anna", Role::Admin),
        ("a b", Role::View),
        ("a..b", Role::View),
        ("-a", Role::JoinNode),
        ("node/n7", Role::Admin),
        ("n7", Role::Node),
        ("server/s2", Role::Node),
        ("node/", Role::Node),
        ("node/a/b", Role::Node),
        (long.as_str(), Role::Admin),
    ] {
        is_invalid(create(&mut Story::default(), token, role, 0), "must be");
    }
    let mut story = Story::default();
    for (role, token) in Role::ALL.into_iter().zip(["anna", "a.b-1", "n7.example.com", "s2", "join", "n8"]) {
        create(&mut story, role.key(token).as_str(), role, 0).unwrap();
    }
    story.now_ms = HOUR_MS;
    is_invalid(create(&mut story, "late", Role::View, HOUR_MS), "future");
    is_invalid(revoke(&mut story, "node/N7"), "lower-case");
}

#[test]
fn expired_tokens_are_forgotten_and_never_count_again() {
    let mut story = Story::default();
    let (lasting, brief) =
        (create(&mut story, "anna", Role::Admin, 0).unwrap(), create(&mut story, "ci", Role::View, HOUR_MS).unwrap());
    revoke(&mut story, "anna").unwrap();
    create(&mut story, "anna", Role::Admin, HOUR_MS).unwrap();
    revoke(&mut story, "node/n7").unwrap();
    story.now_ms = HOUR_MS;
    create(&mut story, "eve", Role::View, 0).unwrap();
    let known: Vec<_> = story.draft.state().access.tokens.keys().map(ToString::to_string).collect();
    assert_eq!(known, ["eve", "node/n7"]);
    assert_eq!(refusal(&story, "anna", lasting), Some(Refusal::Unknown), "it had no end of its own");
    assert_eq!(refusal(&story, "ci", brief), Some(Refusal::Unknown));
    assert_eq!(refusal(&story, "node/n7", 0), Some(Refusal::Revoked));
}

#[test]
fn there_is_room_for_a_new_token_as_long_as_one_cannot_be_used_any_more() {
    let mut state = State::default();
    for number in 0..TOKENS_MAX {
        state.apply(&Event::TokenCreated { token: format!("t{number}").into(), role: Role::View, expires_at_ms: 0 });
    }
    let mut story = Story { draft: Draft::new(state), ..Story::default() };
    is_invalid(create(&mut story, "more", Role::View, 0), &TOKENS_MAX.to_string());
    let (first, second) = (story.draft.state().access.tokens[&Name::new("t5")].number.0, "t9");
    revoke(&mut story, second).unwrap();
    revoke(&mut story, "t5").unwrap();
    create(&mut story, "more", Role::View, 0).unwrap();
    let tokens = &story.draft.state().access.tokens;
    assert_eq!((tokens.len(), tokens.contains_key(&Name::new("t5"))), (TOKENS_MAX, false), "the oldest is forgotten");
    assert_eq!(refusal(&story, "t5", first), Some(Refusal::Unknown));
}

#[test]
fn the_newest_authority_signs_and_the_last_one_stays() {
    let mut story = Story::default();
    is_invalid(story.submit(Command::RequireTokens), "none yet");
    add_authority(&mut story, "old", "PRIVATE KEY").unwrap();
    assert!(matches!(add_authority(&mut story, "old", "PRIVATE KEY"), Ok(Outcome::Unchanged(_))));
    let anna = create(&mut story, "anna", Role::Admin, 0).unwrap();
    let remove = |story: &mut Story, fingerprint: &str| {
        story.submit(Command::RemoveAuthority { fingerprint: fingerprint.into() })
    };
    is_invalid(remove(&mut story, "old"), "add another");
    add_authority(&mut story, "new", "PRIVATE KEY").unwrap();
    let access = &story.draft.state().access;
    let names: Vec<_> = access.authorities.iter().map(|authority| authority.fingerprint.as_str()).collect();
    assert_eq!(names, ["new", "old"]);
    assert!(!format!("{:?}", story.draft.state()).contains("PRIVATE KEY"), "logs must not have the key");
    assert_eq!(access.signer(Revision(anna)).map(|signer| signer.fingerprint.as_str()), Some("old"));

    remove(&mut story, "old").unwrap();
    assert!(matches!(remove(&mut story, "old"), Err(Rejection::NotFound { kind: "authority", .. })));
    create(&mut story, "anna", Role::Admin, 0).expect("her token ended with the authority");
    story.ask(Command::RequireTokens);
    assert!(matches!(story.submit(Command::RequireTokens), Ok(Outcome::Unchanged(_))));

    is_invalid(add_authority(&mut story, "long", &"x".repeat(PEM_BYTES_MAX + 1)), "bytes");
    for number in 1..AUTHORITIES_MAX {
        add_authority(&mut story, &format!("a{number}"), "x").unwrap();
    }
    is_invalid(add_authority(&mut story, "more", "x"), &AUTHORITIES_MAX.to_string());
}

#[test]
fn the_caller_is_recorded_for_the_events_of_its_request_alone() {
    let mut story = Story::with_nodes(2);
    let command = Command::ApplySet { set: key("web"), labels: [].into(), annotations: [].into(), spec: set(1) };
    let request = Request {
        actor: "user".into(),
        caller: "token/anna".into(),
        id: None,
        is_plain: false,
        expected: None,
        command,
    };
    let Ok(Outcome::Committed(batch)) = story.draft.submit(&request, 100) else { panic!("it is new") };
    let callers: Vec<_> = (0..batch.events.len()).map(|index| batch.called_by(index)).collect();
    assert_eq!((callers[0], callers[callers.len() - 1]), ("token/anna", ""), "{batch:#?}");
    assert_eq!(callers.iter().filter(|caller| caller.is_empty()).count(), batch.planned as usize);
}

#[test]
fn only_listed_tokens_of_people_count_and_an_old_state_decides_nothing() {
    use Verdict::{Counts, Refused, Undecided};
    let mut story = Story::default();
    let anna = create(&mut story, "anna", Role::Admin, 0).unwrap();
    let eve = create(&mut story, "eve", Role::Admin, 0).unwrap();
    revoke(&mut story, "eve").unwrap();
    let (later, unknown) = (story.draft.state().revision.0 + 1, Refused(Refusal::Unknown));
    // The verdicts of an unconfirmed, a recent and the present state.
    let table = [
        ("anna", anna, [Undecided, Counts, Counts]),
        ("eve", eve, [Refused(Refusal::Revoked); 3]),
        ("eve", later, [Undecided, Undecided, unknown]),
        ("max", later, [Undecided, Undecided, unknown]),
        ("max", anna, [unknown; 3]),
        ("max", 0, [unknown; 3]),
        (ADMINISTRATOR, 0, [Undecided, Counts, Counts]),
        (ADMINISTRATOR, later, [Undecided, Undecided, unknown]),
        ("node/n7", later, [Counts; 3]),
        ("server/s2", 0, [Counts; 3]),
    ];
    for (key, number, expected) in table {
        let verdict = |freshness| story.draft.state().access.verdict(key, number, freshness);
        let found = [Freshness::Unconfirmed, Freshness::Recent, Freshness::Present].map(verdict);
        assert_eq!(found, expected, "{key} {number}");
    }
}

#[test]
fn the_unlisted_token_of_a_restore_is_told_from_those_of_lost_changes() {
    let saved = Story::with_nodes(1).draft.state().clone();
    let lost = Revision(saved.revision.0 + 1);
    let (_, restored) = saved.restored(None, 10).unwrap();
    assert!(restored.is_token_of_restore(ADMINISTRATOR, restored.revision));
    assert!(
        !restored.is_token_of_restore(ADMINISTRATOR, lost) && !restored.is_token_of_restore("eve", restored.revision)
    );
}

#[test]
fn an_administrator_is_always_left() {
    let mut story = Story::default();
    let revoke_by = |story: &mut Story, token: &str, by: &str| match story
        .submit(Command::RevokeToken { token: token.into(), by: by.into() })
    {
        Err(Rejection::AdministratorIsLast { .. }) => false,
        outcome => outcome.map(|_| true).unwrap(),
    };
    assert!(!revoke_by(&mut story, ADMINISTRATOR, ADMINISTRATOR));
    create(&mut story, "anna", Role::Admin, 0).unwrap();
    assert!(revoke_by(&mut story, "anna", ADMINISTRATOR), "the caller stays, though no event lists it");
    for (token, role) in [("anna", Role::Admin), ("max", Role::Admin), ("eve", Role::View)] {
        create(&mut story, token, role, 0).unwrap();
    }
    create(&mut story, "brief", Role::Admin, HOUR_MS).unwrap();
    story.now_ms = HOUR_MS;
    assert!(revoke_by(&mut story, ADMINISTRATOR, ADMINISTRATOR));
    // Both have called at the same moment.
    assert!(revoke_by(&mut story, "max", "anna") && !revoke_by(&mut story, "anna", "max"));
    assert!(!revoke_by(&mut story, "anna", "anna") && revoke_by(&mut story, "eve", "anna"));
    assert!(revoke_by(&mut story, "anna", ""), "the caller needs no token");
}

#[test]
fn a_caller_whose_token_has_ended_since_its_call_cannot_revoke_the_last_administrator() {
    let mut story = Story::default();
    add_authority(&mut story, "old", "").unwrap();
    create(&mut story, "former", Role::Admin, 0).unwrap();
    add_authority(&mut story, "new", "").unwrap();
    create(&mut story, "brief", Role::Admin, HOUR_MS).unwrap();
    create(&mut story, "anna", Role::Admin, 0).unwrap();
    story.submit(Command::RemoveAuthority { fingerprint: "old".into() }).unwrap();
    story.now_ms = HOUR_MS;
    for caller in ["former", "brief"] {
        let outcome = story.submit(Command::RevokeToken { token: "anna".into(), by: caller.into() });
        assert!(matches!(outcome, Err(Rejection::AdministratorIsLast { .. })), "{caller}: {outcome:?}");
    }
}

#[test]
fn the_tokens_of_a_majority_of_the_servers_stay() {
    let mut state = State::default();
    state.apply(&Event::ServersFounded { servers: [1, 2, 3].map(ServerId).into() });
    let mut story = Story { draft: Draft::new(state), ..Story::default() };
    revoke(&mut story, "server/s1").unwrap();
    assert_eq!(revoke(&mut story, "server/s2").unwrap_err(), Rejection::ServerIsNeeded { server: ServerId(2) });
    revoke(&mut story, "server/s9").unwrap();
}

#[test]
fn an_agent_keeps_its_former_token_while_that_authority_counts() {
    let mut story = Story::default();
    let renewal = |story: &Story, held: &[&str]| {
        let tokens = story.draft.state().access.renewal(&held.iter().copied().map(Name::new).collect::<Vec<_>>())?;
        Some([vec![tokens.newest], tokens.former].concat().iter().map(Name::as_str).collect::<Vec<_>>().join(" "))
    };
    assert_eq!(renewal(&story, &[]), None);
    add_authority(&mut story, "old", "x").unwrap();
    assert_eq!(renewal(&story, &["lost", "old"]).unwrap(), "old", "as after a restore");
    add_authority(&mut story, "new", "x").unwrap();
    assert_eq!([&["old"][..], &[]].map(|held| renewal(&story, held).unwrap()), ["new old", "new"]);
    assert_eq!([&["new", "old"][..], &["new"]].map(|held| renewal(&story, held)), [None, None]);
    story.ask(Command::RemoveAuthority { fingerprint: "old".into() });
    assert_eq!(renewal(&story, &["new", "old"]).unwrap(), "new");
}

#[test]
fn why_names_the_revoked_token_of_a_node_until_it_has_joined_again() {
    let mut story = Story::with_nodes(1);
    story.apply("web", set(1));
    story.partition("n1");
    let blames_token = |story: &Story| {
        [(ObjectKind::Pod, key("web-0")), (ObjectKind::Node, Key::cluster_wide("n1"))].map(|(kind, key)| {
            let why = domain::explain(story.draft.state(), kind, &key).unwrap();
            let is_blamed = why.evidence.iter().any(|line| line.contains("the token of node n1 was revoked"));
            assert_eq!(why.exits.contains(&Exit::JoinAgain("n1".into())), is_blamed, "{why:?}");
            assert_eq!(why.exits.contains(&Exit::Heal("n1".into())), !is_blamed, "{why:?}");
            is_blamed
        })
    };
    assert_eq!(blames_token(&story), [false; 2]);
    revoke(&mut story, "node/n1").unwrap();
    let number = create(&mut story, "n1", Role::JoinNode, HOUR_MS).unwrap();
    assert_eq!(blames_token(&story), [true; 2]);
    use_once(&mut story, "n1", number).unwrap();
    // Expired tokens are forgotten now.
    story.now_ms = HOUR_MS;
    create(&mut story, "eve", Role::View, 0).unwrap();
    assert_eq!(blames_token(&story), [false; 2]);
}
