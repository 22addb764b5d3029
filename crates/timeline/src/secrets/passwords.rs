//! Recognises passwords in configuration files, URLs and JSON by the words around them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::Value;

use super::{HIDDEN, KEYWORDS, Secrets, VALUE_BYTES_MIN};

/// A setting holds a password if its name has one of these endings, in any case.
const PASSWORD_ENDINGS: [&str; 9] =
    ["pass", "password", "passwd", "passphrase", "pwd", "pw", "token", "masterauth", "primaryauth"];
/// The endings of the names of other credentials, without `_` and `-`. `secretKey` is left out, because it often names a key of a
/// Secret.
const CREDENTIAL_ENDINGS: [&str; 4] = ["apikey", "clientsecret", "secretaccesskey", "cliauth"];
/// These names say that there is no password.
const NEGATIONS: [&str; 2] = ["nopass", "no-password"];
const REDIS_SETTINGS: [&str; 4] = ["requirepass", "masterauth", "primaryauth", "sentinel-pass"];
/// The short flags that are followed by a password, each with the prefixes of the clients that have it.
const SHORT_FLAGS: [(&str, &[&str]); 2] = [("-a", &["redis-", "valkey-", "keydb-"]), ("-p", &["mongo", "cqlsh"])];
/// These clients take `-pPASSWORD`.
const MYSQL_CLIENTS: [&str; 2] = ["mysql", "mariadb"];
/// These clients take `USER:PASSWORD` after `-u` or `--user`.
const LOGIN_CLIENTS: [&str; 2] = ["curl", "etcdctl"];
const QUOTES: [char; 2] = ['"', '\''];
/// The length of a password's SHA-256 hash in a Redis ACL rule, in hex digits.
const HASH_CHARS: usize = 64;

pub fn is_password_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let joined = name.replace(['_', '-'], "");
    if CREDENTIAL_ENDINGS.iter().any(|ending| joined.ends_with(ending)) {
        return !joined.contains("existing");
    }
    PASSWORD_ENDINGS.iter().any(|ending| name.ends_with(ending))
        && !NEGATIONS.iter().any(|ending| name.ends_with(ending))
}

/// Returns whether the text is a placeholder that a template or a shell expands.
pub fn is_placeholder(text: &str) -> bool {
    let is_variable = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_');
    ["{{", "${", "$("].iter().any(|start| text.starts_with(start)) || text.strip_prefix('$').is_some_and(is_variable)
}

/// Returns each string and number of a document, with the names of the fields above it, joined by dots.
pub fn leaves(path: &str, document: &Value) -> Vec<(String, String)> {
    let of_field = |(name, field): (&String, &Value)| {
        // In a list of variables, the name is a sibling of the value.
        let name = if name == "value" { document["name"].as_str().unwrap_or(name) } else { name };
        leaves(format!("{path}.{name}").trim_start_matches('.'), field)
    };
    let of_item = |(index, item): (usize, &Value)| {
        // In a list of arguments, the flag is the previous item.
        let flag = index.checked_sub(1).and_then(|before| document[before].as_str()?.strip_prefix("--"));
        match flag.filter(|flag| !flag.contains(['=', ' '])) {
            Some(flag) => leaves(&format!("{path}.{flag}"), item),
            None => leaves(path, item),
        }
    };
    match document {
        Value::Object(fields) => fields.iter().flat_map(of_field).collect(),
        Value::Array(items) => items.iter().enumerate().flat_map(of_item).collect(),
        Value::String(text) => vec![(path.to_owned(), text.clone())],
        Value::Number(number) => vec![(path.to_owned(), number.to_string())],
        Value::Null | Value::Bool(_) => Vec::new(),
    }
}

/// Returns the passwords in a setting whose value is known exactly.
pub fn passwords_in_setting(name: &str, value: &str) -> Vec<String> {
    // A value that starts with `/` is a path, as for `pgpass`, unless the setting's name ends in `password` or `key`.
    let is_path =
        value.starts_with('/') && !["password", "key"].iter().any(|end| name.to_ascii_lowercase().ends_with(end));
    let is_password = is_password_name(name) || name.strip_suffix('s').is_some_and(is_password_name);
    // No shell expands the value, so `$ecret` is a literal, not a variable.
    let is_literal = !is_placeholder(value) || !value.contains(['{', '(']) && value.contains(char::is_lowercase);
    if is_password && !is_path && is_literal {
        return Vec::from_iter(is_searchable(value).then(|| value.to_owned()));
    }
    // In Docker's configuration, the field `auth` holds USER:PASSWORD.
    if name.to_ascii_lowercase().ends_with(".auth")
        && let Ok(pair) = STANDARD_NO_PAD.decode(value.replace(['\r', '\n', '='], ""))
        && let Some((_, password)) = str::from_utf8(&pair).unwrap_or_default().split_once(':')
    {
        return [value, password].into_iter().filter(|text| is_searchable(text)).map(str::to_owned).collect();
    }
    passwords_in(value)
}

/// Returns the passwords in a text: in URLs, in Redis ACL rules, and in settings such as `requirepass`.
pub fn passwords_in(text: &str) -> Vec<String> {
    if let Ok(document @ Value::Object(_)) = serde_json::from_str(text) {
        return leaves("", &document).iter().flat_map(|(name, value)| passwords_in_setting(name, value)).collect();
    }
    let mut found = Vec::new();
    for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
        let of_redis = redis_passwords(line);
        if of_redis.is_empty() {
            found.extend(after_names(line));
        }
        found.extend(of_redis);
        found.extend(in_urls(line));
    }
    found.into_iter().filter(|word| is_searchable(word) && !is_placeholder(word)).map(str::to_owned).collect()
}

fn in_urls(line: &str) -> impl Iterator<Item = &str> {
    let authorities = line.split("://").skip(1).filter_map(|rest| rest.split(['/', ' ']).next());
    authorities.filter_map(|authority| Some(authority.rsplit_once('@')?.0.split_once(':')?.1))
}

/// Returns the password in `USER:PASSWORD@tcp(HOST)/DATABASE`, which Go's driver for MySQL takes.
fn in_mysql_address(word: &str) -> Option<&str> {
    let (login, _) = ["@tcp(", "@unix(", "@("].iter().find_map(|start| word.rsplit_once(start))?;
    (!login.contains(char::is_whitespace)).then_some(login.split_once(':')?.1)
}

pub fn passwords_in_urls(text: &str) -> Vec<String> {
    in_urls(text).filter(|word| is_searchable(word) && !is_placeholder(word)).map(str::to_owned).collect()
}

/// Returns the passwords in a text such as `host=db password=sesame`, or in the query of a URL.
pub fn passwords_in_connection_string(text: &str) -> Vec<String> {
    let settings = text.split([' ', '?', '&', ';']).filter_map(|setting| setting.split_once('='));
    let values = settings.filter(|(name, _)| is_password_name(name)).filter_map(|(_, value)| {
        if value.starts_with(QUOTES) {
            Some(first_word(&text[offset(text, value)..]).0)
        } else {
            value.split(['"', '\'', '\\']).next()
        }
    });
    values.filter(|value| is_literal_word(value)).map(str::to_owned).collect()
}

/// Returns the passwords in the words of a command, including its script after `-c`.
pub fn passwords_in_command(words: &[String]) -> Vec<String> {
    let takes_script = |flag: &str| {
        flag.strip_prefix('-').is_some_and(|rest| rest.contains('c') && rest.chars().all(char::is_alphabetic))
    };
    let mut found = passwords_of_arguments(words);
    for (index, word) in words.iter().enumerate() {
        let is_script = index > 0 && takes_script(&words[index - 1]);
        found.extend(if is_script { passwords_in_script(word) } else { passwords_in_word(word) });
    }
    found.retain(|word| is_literal_word(word));
    found
}

/// Returns the passwords in a shell script.
pub fn passwords_in_script(script: &str) -> Vec<String> {
    let mut found = passwords_in_sql(script);
    for line in script.replace("\\\n", " ").lines() {
        // A quoted text may go on in the next line.
        let words = shlex::split(line).unwrap_or_else(|| line.split_whitespace().map(str::to_owned).collect());
        for command in words.split_inclusive(|word| word.ends_with(';') || ["&&", "||", "|"].contains(&word.as_str())) {
            let command: Vec<String> = command.iter().map(|word| word.trim_end_matches(';').to_owned()).collect();
            found.extend(passwords_in_command(&command));
        }
    }
    found.retain(|word| is_literal_word(word));
    found
}

fn passwords_in_word(word: &str) -> Vec<String> {
    let mut found = passwords_in_sql(word);
    found.extend(in_urls(word).chain(in_mysql_address(word)).map(str::to_owned));
    match word.split_once('=').filter(|(name, _)| is_password_name(name) && !name.contains([' ', '?'])) {
        Some((_, value)) => found.push(value.to_owned()),
        None => found.extend(passwords_in_connection_string(word)),
    }
    found
}

/// Returns the passwords in statements that create or change a user.
fn passwords_in_sql(text: &str) -> Vec<String> {
    let lower = text.to_ascii_lowercase();
    let starts = [" password '", " identified by '"].into_iter().flat_map(|start| lower.match_indices(start));
    let of_users =
        starts.filter(|(at, _)| [" user ", " role ", "grant "].iter().any(|word| lower[..*at].contains(word)));
    of_users.filter_map(|(at, start)| Some(text[at + start.len()..].split_once('\'')?.0.to_owned())).collect()
}

/// Returns the passwords after the short flags of well-known clients. In other programs, these flags have other meanings.
fn passwords_of_clients<'a>(words: &[&'a str]) -> Vec<&'a str> {
    let arguments_of = |clients: &[&str]| {
        let is_client = |word: &&str| {
            let name = word.rsplit('/').next().unwrap_or_default();
            clients.iter().any(|client| name.starts_with(client))
        };
        words.iter().position(is_client).map_or(&[][..], |at| &words[at..])
    };
    let mut found = Vec::new();
    for (flag, clients) in SHORT_FLAGS {
        found.extend(arguments_of(clients).windows(2).filter(|pair| pair[0] == flag).map(|pair| pair[1]));
    }
    found.extend(arguments_of(&MYSQL_CLIENTS).iter().filter_map(|word| word.strip_prefix("-p")));
    for pair in arguments_of(&LOGIN_CLIENTS).windows(2) {
        let login = if ["-u", "--user"].contains(&pair[0]) { Some(pair[1]) } else { pair[1].strip_prefix("--user=") };
        found.extend(login.and_then(|login| Some(login.split_once(':')?.1)));
    }
    found
}

/// Returns the passwords that are arguments of one program: after a flag such as `--pass`, or in `CONFIG SET` and `ACL SETUSER` of Redis.
fn passwords_of_arguments(words: &[String]) -> Vec<String> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let has = |wanted: &str| words.iter().any(|word| word.eq_ignore_ascii_case(wanted));
    let is_config_set = has("config") && has("set");
    let is_name = |name: &str| {
        name.starts_with("--") && !name.contains('=') && is_password_name(name)
            || is_config_set && REDIS_SETTINGS.contains(&name)
    };
    // The flag may take no value, and be followed by another flag or a redirection.
    let is_value = |value: &str| !["-", "<", ">", "2>"].iter().any(|start| value.starts_with(start));
    let after_name = words.windows(2).filter(|pair| is_name(pair[0]) && is_value(pair[1])).map(|pair| pair[1]);
    let of_rule = if has("setuser") { acl_passwords(&words) } else { Vec::new() };
    after_name.chain(of_rule).chain(passwords_of_clients(&words)).map(str::to_owned).collect()
}

/// Returns whether a word of a command can be a password, and is no path, variable or template.
pub(crate) fn is_literal_word(word: &str) -> bool {
    is_searchable(word) && !word.starts_with(['/', '`', '$', '{'])
}

/// Hides the passwords in a file. Redis passwords are hidden even if they are short or commented out.
pub fn hide_passwords(text: &str) -> String {
    let mut hidden = String::new();
    let mut end = 0;
    for password in text.lines().flat_map(|line| redis_passwords(line.trim_start_matches(['#', ' ']))) {
        let start = offset(text, password);
        hidden.extend([&text[end..start], HIDDEN]);
        end = start + password.len();
    }
    Secrets::new(passwords_in(text).iter().map(String::as_bytes)).hide(&(hidden + &text[end..]))
}

pub fn is_searchable(text: &str) -> bool {
    text.len() >= VALUE_BYTES_MIN && !KEYWORDS.contains(&text)
}

/// Returns the byte offset of `slice` within `text`.
fn offset(text: &str, slice: &str) -> usize {
    slice.as_ptr().addr() - text.as_ptr().addr()
}

/// Returns the values that follow password-like names in a line. The format is unknown, so an unquoted value is returned once for
/// each place where it could end.
fn after_names(line: &str) -> Vec<&str> {
    let is_between = |one: char| one.is_whitespace() || matches!(one, '=' | ':' | ',' | ';' | '"' | '\'');
    let mut found = Vec::new();
    let mut end = 0;
    for name in line.split(is_between).filter(|word| is_password_name(word)) {
        let start = offset(line, name);
        if start < end {
            continue;
        }
        let after = line[start + name.len()..].trim_start_matches(QUOTES).trim_start();
        let assigned = after.strip_prefix("=> ").or_else(|| after.strip_prefix(['=', ':']));
        let rest = assigned.unwrap_or(after.trim_start_matches(',')).trim_start();
        let (word, _) = first_word(rest);
        if word.starts_with(['{', '/']) || is_placeholder(word.trim_end_matches(is_between)) {
            continue;
        }
        if rest.starts_with(QUOTES) {
            found.push(word);
            continue;
        }
        let shortest = word.split([',', ';', '&']).next().unwrap_or(word).trim_end_matches(QUOTES);
        if KEYWORDS.contains(&shortest) {
            continue;
        }
        end = offset(line, shortest) + shortest.len();
        found.extend([shortest, word.trim_end_matches([',', ';', '"', '\''])]);
        // In a script, a command may follow the assignment of a variable.
        let is_variable = after.starts_with('=') && !name.contains(char::is_lowercase);
        if assigned.is_some() && !is_variable && line[..start].trim().is_empty() {
            found.extend(rest.split(" #").next().map(str::trim_end));
        }
    }
    found
}

/// Returns the first word of a text, without the quotes around it, and the rest.
pub(crate) fn first_word(text: &str) -> (&str, &str) {
    let bytes = text.as_bytes();
    let mut at = 1;
    while text.starts_with(QUOTES) && at < bytes.len() {
        let is_quote = bytes[at] == bytes[0];
        if is_quote && bytes.get(at + 1) != Some(&bytes[0]) {
            return (&text[1..at], &text[at + 1..]);
        }
        at += if is_quote || bytes[at] == b'\\' { 2 } else { 1 };
    }
    text.split_once(char::is_whitespace).unwrap_or((text, ""))
}

fn words(mut text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    while !text.trim_start().is_empty() {
        let (word, rest) = first_word(text.trim_start());
        words.push(word);
        text = rest;
    }
    words
}

/// Returns the passwords in a line of a Redis configuration, in order.
pub fn redis_passwords(line: &str) -> Vec<&str> {
    let all = words(line);
    let mut found = match all[..] {
        [name, password] | ["sentinel", name, password] if REDIS_SETTINGS.contains(&name) => vec![password],
        ["sentinel", "auth-pass", _, password] => vec![password],
        _ => acl_passwords(&all),
    };
    if found.is_empty() {
        // A script may quote a whole ACL rule, so search inside each quoted string, too.
        found = all.iter().flat_map(|quoted| acl_passwords(&words(quoted))).collect();
    }
    found.retain(|word| !word.is_empty() && !is_placeholder(word));
    found
}

/// Returns the passwords and their hashes in a rule such as `user ann on >sesame ~*`.
fn acl_passwords<'a>(words: &[&'a str]) -> Vec<&'a str> {
    let is_start = |word: &&str| ["user", "--user", "setuser"].iter().any(|start| word.eq_ignore_ascii_case(start));
    let Some(start) = words.iter().position(is_start) else { return Vec::new() };
    let rules = words.get(start + 2..).unwrap_or_default();
    // In a shell command, `>` and `<` are redirections, and mark no passwords.
    let is_command = start > 0;
    let is_rule = |word: &&str| ["on", "off"].contains(word) || word.starts_with(['~', '+']);
    if is_command && !words[start].eq_ignore_ascii_case("setuser") && !rules.iter().any(is_rule) {
        return Vec::new();
    }
    let password = |rule: &&'a str| match rule.trim_start_matches('\\').split_at_checked(1)? {
        (">" | "<", word) if !(is_command && word.starts_with(['/', '>', '<', '&'])) => Some(word),
        ("#" | "!", hash) if hash.len() == HASH_CHARS => Some(hash),
        _ => None,
    };
    rules.iter().filter_map(password).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_file_loses_its_passwords_and_keeps_its_names() {
        let hashed = format!("user ann on #{} ~*", "5e".repeat(32));
        for (text, expected) in [
            ("user x on >pw ~* +@all", "user x on >… ~* +@all"),
            ("user default on >a=b:c\"d >/second <third allkeys", "user default on >… >… <… allkeys"),
            ("# user x on \">two words\"", "# user x on \">…\""),
            (&hashed, "user ann on #… ~*"),
            ("echo 'user x on >sesame' >users.acl", "echo 'user x on >…' >users.acl"),
            ("redis-cli ACL SETUSER x '>sesame' >/dev/null", "redis-cli ACL SETUSER x '>…' >/dev/null"),
            ("sentinel auth-pass mymaster sesame", "sentinel auth-pass mymaster …"),
            (r#"requirepass "a \"b=c d""#, r#"requirepass "…""#),
            ("password = k7=open: sesame # new", "password = … # new"),
            ("password: 'it''s mine'", "password: '…'"),
            (r#"{"args": ["--password", "sesame"]}"#, r#"{"args": ["--password", "…"]}"#),
            ("PGPASSWORD=k7=sesame psql", "PGPASSWORD=… psql"),
            (r#"{"user": "keeper", "password": "a\"b, c"}"#, r#"{"user": "keeper", "password": "…"}"#),
        ] {
            assert_eq!(hide_passwords(text).replace(HIDDEN, "…"), expected);
        }
        for text in ["user default on nopass allkeys", "echo user ann >file", "user x on >$WORD", "pgpass: /data/file"]
        {
            assert_eq!(hide_passwords(text), text);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(300) })]

        #[test]
        fn malformed_line_does_not_stop_redaction(line in "(user |on |pass|requirepass |[ö\"'\\\\ >#=:,x]){0,16}") {
            let hidden = hide_passwords(&format!("{line}\nuser x on >SESAME"));
            prop_assert!(!hidden.contains("SESAME"));
        }
    }
}
