//! The live page, in a real browser.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use super::*;
use crate::harness::{Follower, SHORT_LEASE, SMALL};
use crate::needs::{self, PYTHON};

#[test]
#[ignore = "needs python3, chromium and chromedriver"]
fn a_click_on_cut_holds_a_pod_and_the_slider_goes_back() {
    needs::python();
    needs::program("chromedriver");
    let cluster = Cluster::up_with(&SHORT_LEASE);
    apply_ledger(&cluster);
    let page = Follower::start(&cluster, &["page"]);
    let (address, node) = (page.next_line("http://127.0.0.1:"), cluster.node_of("ledger-1"));
    let mut browser = Command::new(PYTHON);
    browser
        .args(["-c", include_str!("page.py"), &address, &node])
        .env("HOME", cluster.working_dir())
        .env("TMPDIR", cluster.working_dir());
    let said = Said::from(browser.output().unwrap());
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert!(cluster.events().iter().any(|event| event.what() == ("PodHeld", "ledger-1")));
}

#[test]
fn the_page_takes_no_request_without_its_key_or_for_another_host() {
    let cluster = Cluster::up_with(&SMALL);
    let page = Follower::start(&cluster, &["page"]);
    let address = page.next_line("http://127.0.0.1:");
    let (socket, key) = address["http://".len()..].split_once('/').unwrap();
    let post = |host: &str, key: &str, line: &str| {
        let mut stream = TcpStream::connect(socket).unwrap();
        let request =
            format!("POST /{key}fault HTTP/1.1\r\nHost: {host}\r\nContent-Length: {}\r\n\r\n{line}", line.len());
        stream.write_all(request.as_bytes()).unwrap();
        let mut status = [0; 12];
        stream.read_exact(&mut status).unwrap();
        String::from_utf8_lossy(&status[9..]).into_owned()
    };
    let other_key = format!("{}/", "0".repeat(key.len() - 1));
    for (host, key) in [(socket, ""), (socket, "/"), (socket, &other_key), ("example.org:80", key)] {
        assert_eq!(post(host, key, "fault kill n1"), "403", "{host} {key}");
    }
    assert_eq!(post(socket, key, "fault run two-writers"), "400");
    assert_eq!(ok(&cluster, "fault list"), "");
    assert_eq!(post(socket, key, "fault delay any node 1ms"), "200");
    assert!(ok(&cluster, "fault list").contains("the page"));
}
