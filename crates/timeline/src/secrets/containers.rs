//! Finds the passwords in the variables and commands of containers.

use std::collections::BTreeSet;

use serde_json::Value;

use super::passwords::{
    is_literal_word, is_password_name, passwords_in, passwords_in_command, passwords_in_script, passwords_in_setting,
};
use crate::log::{Change, Transition};
use crate::{ObjectKind, SecretValue, Snapshot, Timeline};

/// The key that selects a command-line password in `--public`. For a password in an environment variable, the key is the variable's name.
pub const COMMAND_KEY: &str = "command";
/// The Neo4j environment variable whose value is `USER/PASSWORD`.
const LOGIN_OF_NEO4J: &str = "NEO4J_AUTH";

/// Returns the passwords of all containers, probes and hooks within a document, at any depth, so also in a custom object.
pub fn passwords_in_document(document: &Value) -> Vec<SecretValue> {
    let fields = match document {
        Value::Object(fields) => fields,
        Value::Array(items) => return items.iter().flat_map(passwords_in_document).collect(),
        _ => return Vec::new(),
    };
    let secret = format!("of the container {}", document["name"].as_str().unwrap_or_default());
    let value = |key: &str, text: String| SecretValue {
        secret: secret.trim_end().to_owned(),
        key: key.to_owned(),
        bytes: text.into(),
    };
    let list = |field: &str| document[field].as_array().into_iter().flatten();
    let words: Vec<String> = list("command").chain(list("args")).filter_map(text_of).collect();
    let mut found: Vec<_> = passwords_in_command(&words).into_iter().map(|text| value(COMMAND_KEY, text)).collect();
    for variable in list("env") {
        if let Some((name, text)) = variable["name"].as_str().zip(text_of(&variable["value"])) {
            found.extend(passwords_in_variable(name, &text).into_iter().map(|text| value(name, text)));
        }
    }
    found.extend(fields.values().flat_map(passwords_in_document));
    found
}

fn text_of(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned).or_else(|| value.as_number().map(ToString::to_string))
}

fn passwords_in_variable(name: &str, value: &str) -> Vec<String> {
    if is_password_name(name) {
        // A switch such as ALLOW_EMPTY_PASSWORD may have any case.
        let is_switch = ["true", "false"].iter().any(|word| value.eq_ignore_ascii_case(word));
        return if is_switch { Vec::new() } else { passwords_in_setting(name, value) };
    }
    if name == LOGIN_OF_NEO4J {
        let password = value.split_once('/').map(|(_, password)| password.to_owned());
        return Vec::from_iter(password.filter(|password| is_literal_word(password)));
    }
    if serde_json::from_str::<Value>(value).is_ok_and(|json| json.is_object()) {
        return passwords_in(value);
    }
    // The value may be a URL, a connection string, or a list of arguments.
    passwords_in_script(value)
}

/// Returns the passwords of the pods and workloads of a snapshot, which a chart or an operator may have made.
pub fn passwords_in_objects(objects: &Snapshot) -> Vec<SecretValue> {
    objects.all_json(has_containers).iter().flat_map(|object| passwords_in_document(&object["spec"])).collect()
}

/// Returns the passwords of each pod, and of each version of each workload.
pub fn passwords_in_log(timeline: &Timeline) -> Vec<SecretValue> {
    let is_wanted = |change: &Change| has_containers(change.kind) && !change.is_bookkeeping;
    let mut pods = BTreeSet::new();
    let mut found = Vec::new();
    for Transition { after, changes, .. } in timeline.transitions(is_wanted) {
        for Change { kind, key, .. } in changes.into_iter().filter(is_wanted) {
            // The commands and variables of a pod never change.
            if (kind != ObjectKind::Pod || pods.insert(after.uid(kind, &key)))
                && let Some(object) = after.json(kind, &key)
            {
                found.extend(passwords_in_document(&object["spec"]));
            }
        }
    }
    found
}

const fn has_containers(kind: ObjectKind) -> bool {
    use ObjectKind::{CronJob, DaemonSet, Deployment, Job, Pod, ReplicaSet, StatefulSet};
    matches!(kind, Pod | StatefulSet | Deployment | ReplicaSet | DaemonSet | Job | CronJob)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_has_passwords_in_its_variables_and_commands() {
        for (container, expected) in [
            ("env: [{name: POSTGRES_PASSWORD, value: 'open sesame'}, {name: USER, value: anna}]", "open sesame"),
            ("env: [{name: REDISCLI_AUTH, value: 123456}]", "123456"),
            ("env: [{name: URL, value: 'db://ann:sesame@db/shop'}]", "sesame"),
            ("env: [{name: DSN, value: 'ann:sesame@tcp(db:3306)/shop'}]", "sesame"),
            ("args: ['--dsn=ann:sesame@(db:3306)/']", "sesame"),
            ("env: [{name: NEO4J_AUTH, value: neo4j/sesame}]", "sesame"),
            ("env: [{name: JAVA_OPTS, value: -Xmx1g -Ddb.password=sesame}]", "sesame"),
            ("env: [{name: REDIS_ARGS, value: --requirepass sesame --port 6379}]", "sesame"),
            (r#"env: [{name: CONFIG, value: '{"db": {"password": "sesame"}}'}]"#, "sesame"),
            ("command: [redis-server, --requirepass], args: [sesame]", "sesame"),
            ("args: [--db-password=sesame]", "sesame"),
            ("command: [bash, -euc], args: [\"echo it's\\nPGPASSWORD=sesame psql\"]", "sesame"),
            ("readinessProbe: {exec: {command: [redis-cli, -a, sesame, ping]}}", "sesame"),
            ("lifecycle: {preStop: {exec: {command: [sh, -c, 'mysqladmin -uroot -psesame shutdown']}}}", "sesame"),
            ("command: [/bin/curl, -u, 'ann:sesame', db]", "sesame"),
            ("command: [psql, -c, \"alter user ann password 'sesame'\"]", "sesame"),
            ("command: [sh, -c, 'redis-cli ping; ls -a data; mkdir -parents']", ""),
            ("args: [--password, $(WORD), --password-file=/etc/word, 'db://ann:$(WORD)@db']", ""),
            ("env: [{name: ALLOW_EMPTY_PASSWORD, value: 'True'}, {name: DB_PASSWORD, value: $(WORD)}]", ""),
            ("env: [{name: GREETING, value: the password comes later}]", ""),
        ] {
            let document = api::manifest::parse_value("", &format!("spec: {{containers: [{{{container}}}]}}")).unwrap();
            let mut found: Vec<_> = passwords_in_document(&document).into_iter().map(|value| value.bytes).collect();
            found.dedup();
            assert_eq!(String::from_utf8(found.join(&b'|')).unwrap(), expected, "{container}");
        }
    }
}
