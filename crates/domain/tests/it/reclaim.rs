//! A cluster deletes only storage that a claim has released, and gives new claims only storage that is new.

use crate::story::{Story, key, labels};
use domain::driver::{DRIVER_CEPHFS, DRIVER_DIR, DRIVER_LOOP};
use domain::id::{Key, VolumeName};
use domain::object::VolumePhase;
use domain::spec::{AccessModes, ClaimSpec, ClassSpec, Labels, Reclaim, VolumeSpec};
use domain::{Command, Draft, Event, EventLevel, Outcome, Rejection};

fn cluster() -> Story {
    let mut story = Story::with_nodes(1);
    story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
    story
}

fn once() -> AccessModes {
    AccessModes { read_write_once: true, ..AccessModes::default() }
}

/// Makes a volume with the handle `archive` and the policy `Delete`, and a class of its name with these parameters.
fn import(story: &mut Story, name: &str, driver: &str, parameters: &[(&str, &str)]) -> Result<Outcome, Rejection> {
    let class = ClassSpec { provisioner: driver.into(), parameters: labels(parameters), ..ClassSpec::default() };
    story.ask(Command::ApplyClass {
        class: name.into(),
        spec: class,
        labels: Labels::new(),
        annotations: Labels::new(),
    });
    let spec = VolumeSpec {
        capacity_bytes: 1 << 20,
        access: once(),
        class: name.into(),
        driver: driver.into(),
        handle: "archive".into(),
        reclaim: Reclaim::Delete,
        ..VolumeSpec::default()
    };
    story.submit(Command::ApplyVolume {
        volume: name.into(),
        labels: Labels::new(),
        annotations: Labels::new(),
        spec,
        drops_claim: false,
    })
}

fn claim(story: &mut Story, class: &str) -> Key {
    story.ask(Command::ApplyClaim {
        claim: key("data"),
        labels: Labels::new(),
        annotations: Labels::new(),
        spec: ClaimSpec { access: once(), request_bytes: 1, class: Some(class.into()), ..ClaimSpec::default() },
        finalizers: Vec::new(),
    });
    key("data")
}

#[test]
fn the_policy_acts_only_when_a_claim_releases_the_volume() {
    for driver in [DRIVER_DIR, DRIVER_LOOP, DRIVER_CEPHFS] {
        let mut story = cluster();
        import(&mut story, "disk", driver, &[]).unwrap();
        story.ask(Command::DeleteVolume { volume: "disk".into() });
        assert!(story.draft.state().volumes.is_empty(), "{driver}");
        assert!(!story.log.iter().any(|event| matches!(event, Event::VolumeDeletionRequested { .. })), "{driver}");

        import(&mut story, "disk", driver, &[]).unwrap();
        let claim = claim(&mut story, "disk");
        story.ask(Command::DeleteClaim { claim });
        assert_eq!(story.draft.state().volumes[&VolumeName::new("disk")].phase, VolumePhase::Deleting, "{driver}");
    }
}

#[test]
fn the_same_data_gives_a_new_volume_another_name_after_another_start() {
    let older = cluster().draft.state().clone();
    let volume = |seed| {
        let mut story = Story { draft: Draft::resumed(older.clone()).with_seed(seed), ..Story::default() };
        let claim = claim(&mut story, "standard");
        let state = story.draft.state();
        let name = state.claims[&claim].volume.clone().expect("it is bound");
        let handle = &state.volumes[&name].spec.handle;
        assert!(handle.as_str() == name.as_str() && state.has_provisioned(handle), "{name} {handle}");
        name
    };
    assert_eq!(volume(1), volume(1));
    assert_ne!(volume(1), volume(2));
}

#[test]
fn a_subvolume_is_identified_by_its_file_system_its_group_and_its_name() {
    const FS: &str = "fsName";
    const GROUP: &str = "subvolumeGroup";
    let table: [(_, &[_], &[_], _); 8] = [
        (DRIVER_CEPHFS, &[(FS, "a")], &[(FS, "a")], true),
        (DRIVER_CEPHFS, &[(FS, "a")], &[(FS, "b")], false),
        (DRIVER_CEPHFS, &[(FS, "a")], &[], true),
        (DRIVER_CEPHFS, &[(GROUP, "a")], &[(FS, "a"), (GROUP, "a")], true),
        (DRIVER_CEPHFS, &[(GROUP, "a")], &[(GROUP, "b")], false),
        (DRIVER_CEPHFS, &[(GROUP, "a")], &[], false),
        (DRIVER_CEPHFS, &[(GROUP, "")], &[], true),
        (DRIVER_DIR, &[(GROUP, "a")], &[(GROUP, "b")], true),
    ];
    for (driver, first, second, is_same) in table {
        let mut story = cluster();
        import(&mut story, "first", driver, first).unwrap();
        let result = import(&mut story, "second", driver, second);
        assert_eq!(result.is_err(), is_same, "{driver} {first:?} {second:?}: {result:?}");
        if !is_same {
            let again = import(&mut story, "second", driver, second);
            assert!(matches!(again, Ok(Outcome::Unchanged(_))), "{again:?}");
            let handles: Vec<_> = story.draft.state().volumes.values().map(|one| one.spec.handle_for_nodes()).collect();
            assert_eq!(handles[0].as_str(), "archive");
            assert!(matches!(domain::storage_name::split_alias(handles[1].as_str()), ("archive", Some(_))));
        }
    }
}
