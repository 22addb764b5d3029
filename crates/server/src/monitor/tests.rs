use super::members::{Member, Probe};
use super::*;
use monitoring::{Format, Page, Problems, Pulse, clock, listen};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tonic::codegen::http::{HeaderMap, header::ACCEPT};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn metrics_come_in_the_format_that_was_asked_for() {
    let table = [
        ("", Format::Text),
        ("*/*", Format::Text),
        ("application/json", Format::Text),
        ("text/plain;version=0.0.4", Format::Text),
        ("application/openmetrics-text;q=0", Format::Text),
        ("application/openmetrics-text; q=0.2, text/plain", Format::Text),
        ("Application/OpenMetrics-Text, */*", Format::OpenMetrics),
        (
            "application/openmetrics-text;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.3,*/*;q=0.2",
            Format::OpenMetrics,
        ),
    ];
    for (accept, format) in table {
        assert_eq!(Format::asked_in(&HeaderMap::from_iter([(ACCEPT, accept.parse().unwrap())])), format, "{accept}");
    }
    for (format, end) in [
        (Format::Text, "# HELP a_total A.\n# TYPE a_total counter\na_total 1\n"),
        (Format::OpenMetrics, "# HELP a A.\n# TYPE a counter\na_total 1\n# EOF\n"),
    ] {
        let mut page = Page::new(format);
        page.counter("a_total", "A", 1);
        assert!(page.finish().ends_with(end), "{format:?}");
    }
}

#[test]
fn callers_cannot_add_labels() {
    let (requests, mut page) = (requests::Requests::new(), Page::new(Format::Text));
    drop([requests.begin("/a/b"), requests.begin("/holdfast.v1.Pods/web-0")]);
    requests.write(&mut page);
    assert!(page.finish().ends_with("counter\nholdfast_requests_total{method=\"unknown\",code=\"Cancelled\"} 2\n"));
}

#[test]
fn a_problem_is_logged_while_it_lasts_and_at_its_end() {
    let (start, mut problems, mut lines) = (Instant::now(), Problems::default(), Vec::new());
    for second in 0..300 {
        let now = start + SECOND * second;
        for (name, _) in [("short", 3), ("long", 200)].into_iter().filter(|(_, end)| second < *end) {
            problems.note(name, now, String::new());
        }
        lines.extend(problems.review(now));
    }
    assert_eq!(lines.iter().map(|line| line.lasted.as_secs()).collect::<Vec<_>>(), [3, 13, 26, 52, 104, 164, 200]);
    assert_eq!(lines.iter().position(|line| line.sentence.is_none()), Some(6));
}

#[test]
fn each_missed_heartbeat_counts_once() {
    let start = Instant::now();
    let (at, mut pulse) = (|ms| start + Duration::from_millis(ms), Pulse::new(start));
    assert_eq!(pulse.beat(at(1_400), SECOND), 0);
    assert_eq!(pulse.take_missed(at(4_000), SECOND), 2);
    assert_eq!(pulse.take_missed(at(4_100), SECOND), 0);
    assert_eq!(pulse.beat(at(5_400), SECOND), 1);
    assert_eq!(pulse.beat(at(6_400), SECOND), 0);
}

#[test]
fn a_slow_answer_does_not_look_like_a_wrong_clock() {
    let mut answer = tonic::Response::new(());
    assert_eq!(clock::offset(&answer, 100_000, SECOND), None);
    for (other_ms, offset) in [(91_000u64, 0.0), (100_000, 0.0), (103_000, 3.0), (88_000, -2.0)] {
        answer.metadata_mut().insert(clock::HEADER, other_ms.into());
        assert_eq!(clock::offset(&answer, 100_000, 10 * SECOND), Some(offset));
    }
    assert_eq!(clock::complaint("s2", "s1", 0.9), None);
    assert_eq!(clock::complaint("s2", "s1", -2.0).unwrap(), "the clock of s2 is 2.0 s behind the clock of s1");
}

#[test]
fn a_blocked_server_is_not_healthy_and_a_waiting_founder_is() {
    let start = Instant::now();
    assert!(health::check_steps(Some(start), SECOND, start + 5 * SECOND).is_ok());
    assert!(health::check_steps(Some(start), SECOND, start + 40 * SECOND).is_err());
    assert!(health::check_steps(None, SECOND, start + 40 * SECOND).is_ok());
}

#[test]
fn the_leader_judges_a_member_by_raft_and_a_follower_by_its_own_calls() {
    let probe = Probe { answered_at: Instant::now(), outcome: Ok(None) };
    let observed = Observed { probes: [(2, probe)].into(), ..Observed::default() };
    let follower = control_core::Status { id: 1, leader: Some(3), applied: 9, ..Default::default() };
    let leader = control_core::Status { leader: Some(1), matched: [(2, 4)].into(), ..follower.clone() };
    let view = |status| Member::of(2, status, &observed).map(|member| (member.failure.is_none(), member.lag));
    assert_eq!([view(&follower), view(&leader)], [Some((true, None)), Some((false, Some(5)))]);
}

#[tokio::test]
async fn a_port_has_one_server_and_may_be_held_for_it() {
    let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let held = TcpSocket::new_v4().unwrap();
    held.set_reuseport(true).unwrap();
    held.bind(any).unwrap();
    let address = held.local_addr().unwrap();
    for _ in 0..2 {
        let server = listen(address).await.unwrap();
        let second = listen(address).await.unwrap_err();
        assert_eq!(second.kind(), io::ErrorKind::AddrInUse);
        drop(server);
        assert!(TcpStream::connect(address).await.is_err(), "clients are refused, and do not wait");
    }
    let other = TcpListener::bind(any).await.unwrap();
    let refused = listen(other.local_addr().unwrap()).await.unwrap_err();
    assert_eq!(refused.kind(), io::ErrorKind::AddrInUse);
}
