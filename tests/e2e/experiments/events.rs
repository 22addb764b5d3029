//! Steps that wait for events or for the recovery, picks with `except`, and clients that only read.

use super::histories::run;
use super::*;

/// The command lines of the steps, as the report shows them.
fn commands(place: &Cluster) -> Vec<String> {
    let result = result(place, "mine-1");
    let steps = result["steps"].as_array().expect("it is a list");
    steps.iter().map(|step| step["command"].as_str().expect("it is a text").to_owned()).collect()
}

#[test]
fn events_count_from_the_previous_step_and_need_no_server() {
    let (place, said) = run(r#"
actions: [{name: ignored, do: exec store-0 -- false}]
steps:
- {do: fault crash pod/store-0}
- {when: [starts pod/store-0, recovers], within: 2m, do: 'exec {event-pod} -- true', retry: 1m}
- {when: logs store-0 matches says, within: 200ms, do: fault list, mayFail: true}
- {do: fault kill s1}
- {do: fault crash pod/store-1}
- {when: "logs -l app=store matches 'says [0-9]{2}$'", within: 2m, do: 'fault crash pod/{event-pod}'}
"#);
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert!(said.stderr.contains("timed out: logs store-0 matches says"), "{said:#?}");
    let commands = commands(&place);
    assert_eq!(commands.len(), 6, "{commands:?}");
    assert!(commands[1].contains("exec store-0"), "{commands:?}");
    assert!(commands[5].contains("fault crash pod/store-1"), "{commands:?}");
}

#[test]
fn the_roles_of_a_pick_and_of_a_load_move() {
    let (place, said) = run(r#"
setup:
- {do: "exec store-0 -- sh -c 'touch $HOLDFAST_MOUNT_DATA/leads'"}
pick:
  follower: {pod: {selector: app=store, except: [leader]}}
  leader: {pod: {selector: app=store, where: 'test -e $HOLDFAST_MOUNT_DATA/leads'}}
load:
- name: w
  model: register
  in: pods -l app=store
  keys: 1
  readers: 1
  failsWith: [1]
  write: test -e $HOLDFAST_MOUNT_DATA/leads || { echo replica; exit 1; }
  read: 'true'
steps:
- {do: "exec {leader} -- sh -c 'rm $HOLDFAST_MOUNT_DATA/leads'"}
- {do: "exec {follower} -- sh -c 'touch $HOLDFAST_MOUNT_DATA/leads'"}
- {when: [moves w, moves leader], within: 2m, do: 'get pod {event-pod}'}
- {when: recovers, within: 2m, pick: [follower, leader], do: 'get pod {follower}'}
"#);
    let commands = commands(&place);
    assert_eq!(commands.len(), 5, "{said:#?}");
    assert!(commands[3].contains("get pod store-1") && commands[4].contains("get pod store-0"), "{commands:?}");
    let history = read(&place, "holdfast-runs/mine-1/data/history-w.jsonl");
    let of_readers: Vec<&str> = history.lines().filter(|line| line.contains(" reader #1")).collect();
    assert!(!of_readers.is_empty() && of_readers.iter().all(|line| line.contains(r#""f":"read""#)), "{history}");
}
