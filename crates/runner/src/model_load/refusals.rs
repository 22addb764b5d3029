//! Recognises errors such as "read-only replica" in the output of a user's command. Such a server is healthy, unlike one that is
//! down.

/// Words that mark the refusal of a replica. Only whole words match, so a host name such as `db-replica-0` does not.
const WORDS_OF_REPLICAS: [&str; 13] = [
    "replica",
    "standby",
    "secondary",
    "follower",
    "slave",
    "readonly",
    "--read-only",
    "--super-read-only",
    "read-only transaction",
    "session is read-only",
    "not primary",
    "not master",
    "not leader",
];

pub(super) fn role_in(error: &str) -> Option<&'static str> {
    let error = error.to_lowercase();
    let words = error.split_whitespace().map(|word| word.trim_end_matches(['.', ',', ';', ':']));
    let text = format!(" {} ", words.filter(|word| *word != "the").collect::<Vec<_>>().join(" "));
    let text = text.replace(" replica set ", " ");
    WORDS_OF_REPLICAS.iter().any(|words| text.contains(&format!(" {words} "))).then_some("replica")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_is_down_or_has_not_joined_names_no_role() {
        for (error, has_role) in [
            ("exit code 1: READONLY You can't write against a read only replica.", true),
            ("port 5432 failed: server is in hot standby mode", true),
            ("ERROR:  cannot execute INSERT in a read-only transaction", true),
            ("node is not the leader", true),
            ("exit code 2: slave", true),
            ("exit code 1", false),
            ("Could not connect to db-replica-0.db:6379", false),
            ("connection to server at \"replica\" failed", false),
            ("no replica set config has been received", false),
            ("/data/set: Read-only file system", false),
            ("etcdserver: no leader", false),
        ] {
            assert_eq!(role_in(error).is_some(), has_role, "{error}");
        }
    }
}
