//! Finds the values of Redis's setting `requirepass` in configuration files, scripts and arguments.

pub(super) const NAME: &str = "requirepass";

pub(super) fn in_arguments(words: &[&str]) -> Vec<String> {
    let is_flag = |word: &str| word.strip_prefix("--") == Some(NAME);
    let after_flags = words.windows(2).filter(|pair| is_flag(pair[0])).map(|pair| pair[1].to_owned());
    after_flags.chain(words.iter().flat_map(|word| in_text(word))).collect()
}

/// The last value comes first, because it overrides the others.
pub(super) fn in_text(text: &str) -> Vec<String> {
    text.lines().rev().filter(|line| !line.trim_start().starts_with('#')).filter_map(in_line).collect()
}

fn in_line(line: &str) -> Option<String> {
    let start = line.to_ascii_lowercase().rfind(NAME)?;
    let before = line[..start].trim_end_matches('-');
    let value = line[start + NAME.len()..].strip_prefix([' ', '\t', '='])?.trim_start();
    // A script may quote the whole setting, as in `echo "requirepass sesame"`.
    let outer_quote = before.chars().next_back().filter(|char| ['"', '\''].contains(char));
    let is_script = !before.trim().is_empty();
    if let Some(quoted) = value.strip_prefix("\\\"") {
        return Some(quoted.split_once("\\\"")?.0.to_owned());
    }
    if let Some(quoted) = value.strip_prefix('\'') {
        return Some(quoted.split_once('\'')?.0.to_owned());
    }
    let unquoted = value.strip_prefix('"');
    let word = unquoted.unwrap_or(value);
    if word.starts_with("$(") {
        return Some(word[..=word.find(')')?].to_owned());
    }
    if unquoted.is_some() {
        return until_double_quote(word);
    }
    let is_end = |char: char| char.is_whitespace() || Some(char) == outer_quote || is_script && char == ';';
    word.split(is_end).next().map(str::to_owned)
}

/// The text before the next double quote that is not escaped.
fn until_double_quote(text: &str) -> Option<String> {
    let mut value = String::new();
    let mut chars = text.chars();
    loop {
        match chars.next()? {
            '"' => return Some(value),
            '\\' => value.push(chars.next()?),
            char => value.push(char),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_is_found_in_each_form_of_quoting() {
        for (text, expected) in [
            ("port 1\r\nrequirepass a#b;c\r\n", &["a#b;c"][..]),
            ("  REQUIREPASS\t\"a \\\"b\"", &["a \"b"]),
            ("requirepass 'a b'\nrequirepass c", &["c", "a b"]),
            ("# requirepass foobared\nrequirepass\nrequirepassword a", &[]),
            ("exec redis-server --requirepass a; exit", &["a"]),
            ("echo \"requirepass $A\" >> redis.conf", &["$A"]),
            ("echo \"requirepass \\\"${A}\\\"\" >> redis.conf", &["${A}"]),
            ("--requirepass=\"$(cat \"$FILE\")\" --port 1", &["$(cat \"$FILE\")"]),
        ] {
            assert_eq!(in_text(text), expected, "{text}");
        }
        assert_eq!(in_arguments(&["--port", "1", "--requirepass", "a 'b'"]), ["a 'b'"]);
    }
}
