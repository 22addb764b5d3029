//! Recognises passwords in configuration files with lines such as `password = sesame`, like `my.cnf`.

use super::passwords::{
    first_word, is_literal_word, is_password_name, passwords_in_connection_string, redis_passwords,
};

const ENDINGS: [&str; 7] = [".cnf", ".conf", ".cfg", ".ini", ".env", ".properties", ".toml"];
/// The Galera setting whose value is `USER:PASSWORD`.
const LOGIN_SETTING: &str = "wsrep_sst_auth";

/// Finds the passwords in a configuration file. If `name` lacks a configuration file extension, the text may be a script, so only
/// sections such as `[client]` are searched.
pub fn passwords_in_config(name: &str, text: &str) -> Vec<String> {
    let is_config = ENDINGS.iter().any(|ending| name.ends_with(ending));
    let mut is_in_config = is_config;
    let mut found = Vec::new();
    let mut others = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
        if is_config {
            found.extend(redis_passwords(line).into_iter().map(str::to_owned));
        }
        match setting(line) {
            Some((name, value)) if is_in_config && is_password_name(name) => found.push(value.to_owned()),
            Some((LOGIN_SETTING, login)) => found.extend(login.split_once(':').map(|(_, word)| word.to_owned())),
            Some((_, value)) if is_in_config => {
                found.extend(passwords_in_connection_string(value));
                others.push(value);
            }
            _ if line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).is_some_and(is_name) => {
                is_in_config = true;
            }
            // This line is the next field of the enclosing YAML, so the embedded file ends here.
            None if line.contains(": ") || line.ends_with(':') => is_in_config = is_config,
            Some(_) | None => {}
        }
    }
    // Skip a password that is also another setting's value: replacing `root` would rename the user, too.
    found.retain(|word| is_literal_word(word) && !others.contains(&word.as_str()));
    found
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|one| one.is_alphanumeric() || "_-.".contains(one))
}

/// Returns the name and the value in a line, without quotes and without a comment.
fn setting(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.strip_prefix("export ").unwrap_or(line).split_once('=')?;
    let value = value.trim();
    let value = if value.starts_with(['"', '\'']) { first_word(value).0 } else { value.split(" #").next()?.trim_end() };
    Some((name.trim(), value)).filter(|(name, _)| is_name(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_settings_of_a_configuration_count() {
        for (name, text, expected) in [
            ("my.cnf", "[client]\nuser=ann\npassword = open sesame # new", &["open sesame"][..]),
            ("my.cnf", "[mysqld]\nreport-password=\"a#b c\"\nwsrep_sst_auth='sst:sesame'", &["a#b c", "sesame"]),
            ("my.cnf", "#password=sesame\npassword\npassword=${WORD}\nuser=root\npassword=root", &[]),
            ("values.yaml", "a: |\n  [client]\n  password=sesame\nb: |\n  token = args.token", &["sesame"]),
            ("db.conf", "primary_conninfo = 'host=db password=sesame'\nrequirepass barley", &["sesame", "barley"]),
            ("prod.env", "export DB_PASSWORD=sesame", &["sesame"]),
            ("run.sh", "[ -e file ]\npassword=none", &[]),
        ] {
            assert_eq!(passwords_in_config(name, text), expected, "{text}");
        }
    }
}
