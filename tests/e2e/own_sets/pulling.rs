//! `image pull` from a real registry. `crates/image-pull/tests` has one that misbehaves.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::registries::Registries;
use super::*;
use crate::harness::{SMALL_WITHOUT_HOLDS, Said};

/// Pushes an image with a shell, whose file `/version` has the tag. Returns its digest.
pub(super) fn push(registries: &Registries, place: &Cluster, tag: &str, flags: &str) -> String {
    let layers = json!([{"programs": ["/bin/sh", "/bin/sleep", "/bin/cat"]}, {"files": {"/version": tag}, "owned": {"/own": 70}}]);
    make_image(
        place,
        "db.tar",
        &json!({"name": "db", "oci": true, "config": {"Cmd": ["sleep", "1000"]}, "layers": layers}),
    );
    registries.push(&place.working_dir().join("db.tar"), tag, flags)
}

/// Runs `image pull` with the test's directory as home.
fn pull(place: &Cluster, words: &str) -> Said {
    let mut command = place.command(&["image", "pull"]);
    let path = format!("{}:/usr/bin:/bin", place.working_dir().display());
    command.args(words.split(' ')).env("HOME", place.working_dir()).env("PATH", path);
    for variable in ["DOCKER_CONFIG", "REGISTRY_AUTH_FILE", "XDG_RUNTIME_DIR", "XDG_CONFIG_HOME"] {
        command.env_remove(variable);
    }
    command.output_in_time().expect("the binary starts").into()
}

#[track_caller]
fn pulls(place: &Cluster, words: &str) -> Said {
    let said = pull(place, words);
    assert_eq!(said.code, Some(0), "{words}: {said:#?}");
    said
}

#[track_caller]
fn fails(place: &Cluster, words: &str, reason: &str) -> Said {
    let said = pull(place, words);
    assert!(said.code == Some(1) && said.stderr.contains(reason), "{words}: {said:#?}");
    said
}

#[test]
#[ignore = "needs root, user namespaces, docker-registry, skopeo, openssl and python3"]
fn the_images_of_manifests_are_pulled_through_a_mirror_and_run() {
    let registries = Registries::start();
    as_user_and_root(&SMALL_WITHOUT_HOLDS, |cluster| {
        let digests = [("oci", ""), ("docker", "--format v2s2"), ("zstd", "--dest-compress-format zstd")]
            .map(|(tag, flags)| push(&registries, cluster, tag, flags));
        let pod = format!(
            "      containers: [{{name: a, image: 'db:oci'}}, {{name: b, image: 'docker.io/library/db@{}'}}, {{name: c, image: 'db:zstd'}}]",
            digests[1]
        );
        cluster.file("set.yaml", &set("db", 1, &pod));
        let words = format!("-f set.yaml db:oci --registry-mirror docker.io=http://{}", registries.mirror);
        let lines = |end| {
            ["db:oci", &format!("db@{}", digests[1]), "db:zstd"].map(|name| format!("image/{name} {end}\n")).concat()
        };
        assert_eq!([pulls(cluster, &words).stdout, pulls(cluster, &words).stdout], ["pulled", "unchanged"].map(lines));
        let layers = fs::read_dir(cluster.working_dir().join("images/layers")).expect("the store exists");
        assert_eq!(layers.count(), 4, "the lower layer is stored once");

        assert_eq!(pulls(cluster, "-f set.yaml").stdout, lines("unchanged"), "no registry is asked for a loaded image");

        ok(cluster, "apply --wait -f set.yaml");
        let versions =
            ["a", "b", "c"].map(|container| ok(cluster, &format!("exec db-0 -c {container} -- cat /version")));
        assert_eq!(versions, ["oci", "docker", "zstd"]);
        // Only an image that the registry knows by this digest gets that name.
        ok(cluster, &format!("image rm db@{}", digests[0]));
    });
}

#[test]
#[ignore = "needs docker-registry, skopeo, openssl and python3"]
fn a_private_registry_needs_its_authority_and_a_login_or_a_token() {
    let (registries, place) = (Registries::start(), Cluster::prepared(&[]));
    push(&registries, &place, "1", "");
    let (home, host) = (place.working_dir(), &registries.with_password);
    let (private, public) = (format!("{host}/library/db:1"), format!("{}/library/db:1", registries.with_tokens));
    fails(&place, &private, &format!("put that of its authority into /etc/docker/certs.d/{host}/ca.crt"));
    for host in [host, &registries.with_tokens] {
        let dir = home.join(".docker/certs.d").join(host);
        fs::create_dir_all(&dir)
            .and_then(|()| fs::copy(registries.authority(), dir.join("ca.crt")))
            .expect("there is room");
    }
    let said = fails(&place, &format!("{private} {public}"), "denies access without a login");
    assert!(
        said.stdout == format!("image/{public} pulled\n") && said.stderr.contains("1 of 2 images were not pulled"),
        "{said:#?}"
    );

    let config = json!({"credsStore": "test", "auths": {host: {"username": "ann", "password": "hunter2"}}});
    place.file(".docker/config.json", &config.to_string());
    let said = fails(&place, &private, "denies access to the login from");
    assert!(
        said.stderr.contains("from docker-credential-test is left out") && !said.stderr.contains("hunter2"),
        "{said:#?}"
    );

    let script = format!(
        "#!/bin/sh\n[ \"$1 $(cat)\" = 'get {host}' ] && echo '{}'",
        json!({"Username": "ann", "Secret": "sesame"})
    );
    // Another process writes the helper: a child that a test forks meanwhile would keep the file open and busy.
    let helper = home.join("docker-credential-test");
    assert!(
        Command::new("cp")
            .args([&place.file("script", &script), &helper])
            .status_in_time()
            .expect("there is cp")
            .success()
    );
    fs::set_permissions(helper, fs::Permissions::from_mode(0o755)).expect("it is ours");
    assert_eq!(pulls(&place, &private).stdout, format!("image/{private} pulled\n"));
    fails(&place, &private.replace("db:1", "db:2"), "does not have the tag 2 of library/db (manifest unknown)");
}

#[test]
#[ignore = "needs root, docker-registry, skopeo, openssl and python3"]
fn a_full_disk_leaves_the_store_whole_and_the_pull_goes_on() {
    needs::root();
    let (registries, place) = (Registries::start(), Cluster::prepared(&[]));
    push(&registries, &place, "1", "");
    // The disk grows until the pull succeeds, so it fills at many steps of the download and of the unpacking.
    let script = format!(
        "mkdir images && mount -t tmpfs -o size=4k none images || exit
         for kib in $(seq 4 200 20000); do
             mount -o remount,size=${{kib}}k images && {program} image pull {}/library/db:1 && break
             [ -z \"$({program} image ls 2>/dev/null || echo broken)\" ] || exit
         done
         ls images/downloads; cat images/layers/*/version",
        registries.plain,
        program = crate::harness::PRESENT,
    );
    let mut shell = Command::new("unshare");
    shell.args(["--mount", "sh", "-c", &script]).current_dir(place.working_dir());
    shell.envs(place.command(&[]).get_envs().filter_map(|(name, value)| Some((name, value?))));
    let said = Said::from(shell.output_in_time().expect("there is unshare"));
    assert_eq!(said.stdout, format!("image/{}/library/db:1 pulled\n1", registries.plain), "{said:#?}");
    let errors: Vec<&str> = said.stderr.lines().filter(|line| line.starts_with("error:")).collect();
    assert!(5 < errors.len() && errors.iter().all(|line| line.contains("No space left")), "{said:#?}");
}

#[test]
fn a_wrong_name_is_refused_before_anything_is_pulled() {
    let place = Cluster::prepared(&[]);
    let said = pull(&place, "db Redis:7");
    assert!(
        said.code == Some(2) && said.stderr.contains("'Redis:7'") && said.stderr.contains("lower-case"),
        "{said:#?}"
    );
    place.file("set.yaml", &set("db", 1, "      containers: [{name: a, image: db}, {name: b, image: 'db:1+2'}]"));
    fails(&place, "-f set.yaml", r#"image "db:1+2": invalid tag"#);
    assert!(!place.working_dir().join("images").exists());

    place.file("set.yaml", &set("db", 1, "      containers: [{name: a, image: holdfast/writer}]"));
    assert!(pulls(&place, "-f set.yaml").stderr.contains("No images found"));
}
