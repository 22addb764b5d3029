//! An example value for each field of a scenario. Error messages quote these.

use api::manifest::settings::Examples;

pub(crate) const SCENARIO: &Examples = &[
    ("", "steps: [{do: fault kill leader}]"),
    ("about", "The leader dies."),
    ("seed", "7"),
    ("servers", "3"),
    ("nodes", "3"),
    ("cluster", "{servers: 3, nodes: 3}"),
    ("needs", "{redis-cli: redis-tools}"),
    ("sets", "{web: 3}"),
    ("apply", "[db.yaml]"),
    ("with", "{cut: 8s}"),
    ("setup", "[{do: apply -f more.yaml}]"),
    ("pick", "{victim: leader}"),
    ("load", "[{name: changes}]"),
    ("operator", "{account: default/my-operator}"),
    ("policy", "force-delete after 5s"),
    ("reboot", "30s"),
    ("sweep", "{cut: [5s, 20s]}"),
    ("steady", "[rollout status sts/db]"),
    ("steps", "[{do: fault kill leader}]"),
    ("actions", "[{name: grow, do: scale sts/db --replicas=4}]"),
    ("expect", "[{end: recovers}]"),
    ("ready", "2m"),
    ("rest", "10s"),
    ("recovery", "settled"),
    ("repeat", "{times: 5}"),
    ("repeat.failed", "2 of 6"),
    ("repeat.seeds", "1-20"),
    ("repeat.times", "5"),
    ("pick.*", "{pod: {selector: app=db}}"),
    ("pick.*.pod", "{selector: app=db}"),
    ("pick.*.pod.selector", "app=db"),
    ("pick.*.pod.namespace", "shop"),
    ("pick.*.pod.container", "db"),
    ("pick.*.pod.where", "test -e /data/primary"),
    ("pick.*.pod.in", "pods -l app=sentinel"),
    ("pick.*.pod.except", "[primary]"),
    ("pick.*.pod.primaryOf", "writes"),
    ("pick.*.pod.replicaOf", "writes"),
    ("operator.account", "default/my-operator"),
    ("operator.command", "make run"),
    ("operator.backoff", "5s"),
    ("operator.quiet", "5s"),
    ("operator.within", "1m"),
    ("operator.ignore", "[update configmaps/lock]"),
    ("load.*.name", "writes"),
    ("load.*.clients", "3"),
    ("load.*.readers", "1"),
    ("load.*.every", "100ms"),
    ("load.*.at", "leader"),
    ("load.*.run", "./client.sh"),
    ("load.*.model", "set"),
    ("load.*.in", "pods -l app=db"),
    ("load.*.image", "redis"),
    ("load.*.keys", "5"),
    ("load.*.size", "100-9000"),
    ("load.*.settle", "1m"),
    ("load.*.add", "redis-cli sadd all $VALUE"),
    ("load.*.read", "redis-cli smembers all"),
    ("load.*.write", "redis-cli set $KEY $VALUE"),
    ("load.*.cas", "./compare-and-set.sh"),
    ("load.*.failsWith", "[1]"),
    ("load.*.client", "redis://db"),
    ("load.*.recipe", "etcd"),
    ("load.*.port", "2379"),
    ("load.*.user", "root"),
    ("load.*.password", "{secret: db, key: password}"),
    ("load.*.isolation", "serializable"),
    ("load.*.before", "[set a = 1]"),
    ("load.*.operations", "[read, write]"),
    ("load.*.entrance", "redis://db"),
    ("load.*.application", "{labels: {db-client: 'true'}}"),
    ("load.*.application.namespace", "web"),
    ("load.*.application.namespaceLabels", "{team: shop}"),
    ("load.*.application.labels", "{db-client: 'true'}"),
    ("load.*.certificate", "db-client-tls"),
    ("load.*.then", "{after: upgrade, in: pods -l app=db}"),
    ("load.*.then.after", "upgrade"),
    ("load.*.then.in", "pods -l app=db"),
    ("load.*.then.client", "redis://localhost"),
    ("load.*.then.port", "2379"),
    ("load.*.then.user", "root"),
    ("load.*.then.password", "{secret: db, key: password}"),
    ("load.*.then.entrance", "redis://db"),
    ("expect.*.about", "No pod runs twice."),
    ("expect.*.after", "cut"),
    ("expect.*.by", "30s"),
    ("expect.*.during", "faults"),
    ("expect.*.that", "rollout status sts/db"),
    ("expect.*.always", "elections = 0"),
    ("expect.*.never", "two-at-once"),
    ("expect.*.ever", "holds >= 1"),
    ("expect.*.end", "recovers"),
    ("expect.*.succeeds", "backup"),
    ("expect.*.is", "acknowledged-kept"),
    ("expect.*.object", "secret/tls"),
    ("expect.*.count", "1"),
    ("expect.*.minCreations", "1"),
    ("expect.*.maxCreations", "1"),
    ("expect.*.fields", "{spec.replicas: 3}"),
    // The fields of a step, in `setup`, `steps` and `actions`.
    ("*.*.name", "cut"),
    ("*.*.at", "5s"),
    ("*.*.after", "5s"),
    ("*.*.pick", "primary"),
    ("*.*.when", "rollout status sts/db"),
    ("*.*.within", "30s"),
    ("*.*.do", "get pods"),
    ("*.*.hits", "pods -l app=db"),
    ("*.*.prints", "Running"),
    ("*.*.retry", "30s"),
    ("*.*.timeout", "10s"),
    ("*.*.mayFail", "true"),
];

#[cfg(test)]
pub(crate) mod tests {
    use api::manifest::settings::{parse_as, parse_with_examples};
    use serde::de::DeserializeOwned;

    use super::*;

    const SHAPES: [&str; 11] =
        ["~", "x", "-1", "1.5", "99999999999999999999", "true", "[x]", "[[x]]", "[{zzz: x}]", "{zzz: x}", "{zzz: [x]}"];
    const RUST_WORDS: [&str; 9] = ["u8", "u16", "u32", "u64", "usize", "struct", "enum", "variant", "unit"];

    /// A position in a file at which the test puts values.
    #[derive(Clone)]
    struct Hole {
        /// The file, with `@` at the place.
        text: String,
        /// The path of the position, as errors show it.
        path: String,
    }

    impl Hole {
        fn read<T: DeserializeOwned>(&self, value: &str, examples: &Examples) -> Result<(), String> {
            parse_with_examples::<T>(&self.text.replace('@', value), examples).map(drop)
        }

        fn inner(&self, value: &str, segment: &str) -> Self {
            Self { text: self.text.replace('@', value), path: format!("{}{segment}", self.path) }
        }

        /// Returns the positions nested directly in this one. Field names come from the parser's error, so new fields are covered automatically.
        fn children<T: DeserializeOwned>(&self) -> Vec<Self> {
            let error_of = |value| self.read::<T>(value, &[]).err().unwrap_or_default();
            let field = |name: &str| self.inner(&format!("{{{name}: @}}"), &format!(": {name}"));
            let of_map = error_of("{zzz: [[x]]}");
            let mut children =
                match of_map.strip_prefix(&self.path).unwrap_or_default().split_once(", expected one of ") {
                    Some((": unknown field `zzz`", names)) => names.split(", ").map(field).collect(),
                    _ if of_map.starts_with(&format!("{}: zzz", self.path)) => vec![field("zzz")],
                    _ if of_map == format!("{}: missing field `pod`", self.path) => vec![field("pod")],
                    _ => Vec::new(),
                };
            if error_of("[[x]]").starts_with(&format!("{}[0]", self.path)) {
                children.push(self.inner("[@]", "[0]"));
            }
            children
        }
    }

    /// Puts a value of each type into each field. Each error must name the field, and show an example that is valid there.
    /// Returns the number of positions tried.
    pub(crate) fn check_every_field<T: DeserializeOwned>(examples: &Examples) -> usize {
        let mut holes = vec![Hole { text: "@".to_owned(), path: "line 1".to_owned() }];
        let mut count = 0;
        while let Some(hole) = holes.pop() {
            count += 1;
            holes.extend(hole.children::<T>());
            let name = hole.path.rsplit(": ").next().filter(|name| !name.contains(['[', ' ']) && *name != "zzz");
            for shape in SHAPES {
                let Err(error) = hole.read::<T>(shape, examples) else { continue };
                let context = format!("{}: {error}", hole.text.replace('@', shape));
                assert!(!error.split(' ').any(|word| RUST_WORDS.contains(&word)), "{context}");
                // The value is valid, but its map lacks another required field.
                if error.contains("missing field") {
                    assert!(error.starts_with("line 1: ") && error.contains(", as in `"), "{context}");
                    continue;
                }
                assert!(error.starts_with(&hole.path) && error.contains("expected"), "{context}");
                assert!(error.contains("unknown field") || error.contains(", as in `"), "{context}");
                if let Some(name) = name.filter(|_| error.starts_with(&format!("{}: expected", hole.path))) {
                    let (_, example) = error.split_once(&format!(", as in `{name}: ")).expect(&context);
                    let example = example.trim_end_matches('`');
                    let refusal = hole.read::<T>(example, &[]).err().unwrap_or_default();
                    assert!(!refusal.starts_with(&hole.path), "{example}: {refusal}");
                }
            }
        }
        assert!(parse_as::<T>(examples[0].1).is_ok());
        count
    }
}
