//! `two-at-once` for pods of different names.

use super::results::{marks, mentions, result_of};
use super::{alone, read};
use crate::harness::{Cluster, Said};
use crate::writers::database;

/// Runs steps that expect `never: two-at-once` on a Deployment whose pod is on `n1`.
fn run(manifest: &str, steps: &str) -> (Cluster, Said) {
    let place = Cluster::prepared(&[]);
    place.file("db.yaml", manifest);
    let scenario = format!(
        "cluster: {{servers: 1, nodes: 2}}
setup:
- {{do: cordon n2}}
- {{do: apply -f db.yaml}}
- {{do: rollout status deploy/db}}
- {{do: uncordon n2}}
steps:{steps}
expect: [{{never: two-at-once}}]
rest: 1s
"
    );
    place.file("mine.yaml", &scenario);
    let said = alone(&place, "experiment run mine.yaml");
    (place, said)
}

/// Whether a run has failed because two pods wrote to one volume. Otherwise it must have passed.
#[track_caller]
fn has_two_writers(place: &Cluster, said: &Said) -> bool {
    let result = result_of(place, said);
    let has_overlap = result["measures"]["twoCopiesMs"].as_u64() > Some(0);
    assert_eq!(
        (said.code, marks(&result).as_str()),
        if has_overlap { (Some(1), "✗") } else { (Some(0), "✓") },
        "{said:#?}"
    );
    assert_eq!(mentions(&result["expectations"][0]["seen"], &["volume pvc-"]), has_overlap, "{said:#?}");
    has_overlap
}

#[test]
fn the_successor_after_a_forced_exit_is_a_second_writer() {
    for (mode, exit) in [("ReadWriteOnce", "delete pod -l app=db --force"), ("ReadWriteMany", "delete node n1")] {
        let steps = format!(
            "
- {{do: fault partition n1}}
- {{when: wait --for=condition=Held pod -l app=db, do: {exit}}}
- {{do: rollout status deploy/db}}"
        );
        let (place, said) = run(&database(mode, "Recreate"), &steps);
        assert!(has_two_writers(&place, &said), "{said:#?}");
        let report = read(&place, "holdfast-runs/mine-1/report.html");
        assert!(report.contains("runs beside db-") && report.contains("Both write to volume pvc-"), "{report}");
    }
}

#[test]
fn a_rolling_update_has_two_writers_unless_the_claim_is_shared() {
    let steps = "\n- {do: rollout restart deploy/db}\n- {do: rollout status deploy/db}";
    for (mode, strategy, expected) in [
        ("ReadWriteOnce", "RollingUpdate", true),
        ("ReadWriteOnce", "Recreate", false),
        ("ReadWriteMany", "RollingUpdate", false),
    ] {
        let (place, said) = run(&database(mode, strategy), steps);
        assert_eq!(has_two_writers(&place, &said), expected, "{mode}, {strategy}: {said:#?}");
    }
}
