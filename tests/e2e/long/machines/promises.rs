//! The promises that hold while an operator works: changes are accepted and kept, and pods keep running.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::site::{DESK, Site};
use crate::harness::{PATIENCE, eventually};

/// The pause between two writes, which leaves the processors to the other tests.
const WRITE_PAUSE: Duration = Duration::from_millis(300);
/// The terms that may pass without a cause: a vote can be split, and a busy machine can stall a leader.
const SPARE_TERMS: u64 = 3;

/// One run of the container of a pod.
#[derive(Debug, PartialEq)]
pub(super) struct Life {
    pub(super) node: String,
    uid: String,
    process: String,
}

pub(super) fn items<'a>(object: &'a Value, field: &str) -> &'a [Value] {
    object[field].as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Waits until this many servers vote and all nodes and pods are ready. Returns the status.
#[track_caller]
pub(super) fn wait_whole(site: &Site, servers: usize) -> Value {
    site.wait("all servers, nodes and pods are ready", "status", |status| {
        let members = items(status, "members");
        members.len() == servers
            && members.iter().all(|member| member["reachable"] == true && member["learner"] != true)
            && ["nodesConnected", "nodesReady", "podsReady"].iter().all(|count| status[count] == 3)
    })
}

/// The pods by name. Each one is seen to run on its machine, and `web-1` serves the page in its volume to the others.
#[track_caller]
pub(super) fn lives(site: &Site) -> BTreeMap<String, Life> {
    let mut lives = BTreeMap::new();
    for pod in items(&site.json("get pods"), "items") {
        let name = text(&pod["metadata"]["name"]);
        let fetch = format!("holdfast exec {name} -- curl -sS -m 5 http://web-1.web");
        let is_served =
            name == "web-1" || eventually(PATIENCE, || site.run(DESK, &fetch).stdout == "hello from web-1\n");
        assert!(is_served, "{fetch}: {:?}", site.run(DESK, &fetch));
        let node = text(&pod["spec"]["nodeName"]);
        let process = text(&pod["status"]["containerStatuses"][0]["containerID"]);
        site.ok(&node, &format!("kill -0 {}", process.trim_start_matches("process://")));
        lives.insert(name, Life { node, uid: text(&pod["metadata"]["uid"]), process });
    }
    lives
}

/// The acknowledged writes of a test. Each one is an annotation of its own.
#[derive(Default)]
pub(super) struct Writes {
    count: usize,
}

impl Writes {
    /// Does some work while a client writes. No write may fail or get lost, no pod may restart, and the leader may change only
    /// as often as the work says in its result. A write fails after 10 s. Shorter times are only printed, because they
    /// depend on the load of the machine.
    #[track_caller]
    pub(super) fn during(&mut self, site: &Site, what: &str, work: impl FnOnce() -> u64) {
        let term = || site.json("status")["term"].as_u64().expect("a status has its term");
        let (pods, first_term, first_count) = (lives(site), term(), self.count);
        let (elections, longest) = std::thread::scope(|scope| {
            let (working, ended) = mpsc::channel();
            let writer = scope.spawn(|| self.write_until(site, ended));
            let elections = work();
            drop(working);
            (elections, writer.join().expect("every write is acknowledged"))
        });
        let (terms, count) = (term() - first_term, self.count - first_count);
        println!("{what}: {count} writes, the longest took {longest:.2?}; {terms} terms for {elections} lost leaders");
        assert!(terms <= 2 * elections + SPARE_TERMS, "{what}: too many elections");
        self.are_kept(site);
        assert_eq!(lives(site), pods, "{what}: pods were restarted");
    }

    /// Returns the time of the slowest write.
    fn write_until(&mut self, site: &Site, ended: Receiver<()>) -> Duration {
        let mut longest = Duration::ZERO;
        loop {
            let started = Instant::now();
            self.write(site);
            longest = longest.max(started.elapsed());
            if ended.recv_timeout(WRITE_PAUSE) != Err(RecvTimeoutError::Timeout) {
                return longest;
            }
        }
    }

    pub(super) fn write(&mut self, site: &Site) {
        site.ok(DESK, &format!("holdfast annotate sts/web write-{}=done", self.count));
        self.count += 1;
    }

    #[track_caller]
    pub(super) fn are_kept(&self, site: &Site) {
        let set = site.json("get sts web");
        let is_lost = |number: &usize| set["metadata"]["annotations"][format!("write-{number}")] != "done";
        assert_eq!((0..self.count).filter(is_lost).collect::<Vec<_>>(), [0; 0], "acknowledged writes are lost");
    }
}
