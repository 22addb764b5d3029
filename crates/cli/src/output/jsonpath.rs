//! Paths into objects, as kubectl writes them: `{.metadata.name}`. They are translated into JSONPath (RFC 9535), which has
//! the same meaning in a stricter syntax.

use serde_json::Value;
use serde_json_path::JsonPath;

/// The longest path.
const PATH_LEN_MAX: usize = 4096;
/// How deeply brackets can be nested. The library reads a filter again for each filter around it.
const BRACKETS_MAX: usize = 4;
/// How deeply parentheses can be nested.
const PARENTHESES_MAX: usize = 8;
/// How often a path can search at any depth, with `..`: each time, it finds a value once for every value around it.
const DEEP_SEARCHES_MAX: usize = 4;
/// How many paths a union can make: two brackets with two names each make four.
const UNION_MAX: usize = 256;

/// A path to values in an object. The braces around it, and the first dot, may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path {
    /// The paths of a union. In kubectl a union consists of paths; in the standard, it consists of names.
    queries: Vec<JsonPath>,
    /// Whether the path begins at the top of the document, also within a range.
    is_from_root: bool,
}

impl Path {
    /// Parses a path. The error is a sentence for users.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let path = match split_braces(text)? {
            Some((path, "")) => path.trim(),
            Some((_, rest)) => {
                return Err(format!("invalid path {text:?}: unexpected {rest:?} after the closing brace"));
            }
            None if text.ends_with('}') => return Err(format!("invalid path {text:?}: expected an opening brace")),
            None => text.trim(),
        };
        check_size(path)?;
        let standard = standard_forms(path)
            .ok_or_else(|| format!("invalid path {path:?}: expected a value such as .metadata.name"))?;
        if UNION_MAX < standard.len() {
            return Err(format!("invalid path {path:?}: its names make more than {UNION_MAX} combinations"));
        }
        let query =
            |standard: &String| JsonPath::parse(standard).map_err(|error| format!("invalid path {path:?}: {error}"));
        Ok(Self { queries: standard.iter().map(query).collect::<Result<_, _>>()?, is_from_root: path.starts_with('$') })
    }

    /// The values at this path; none if it does not exist.
    pub(crate) fn values<'a>(&self, object: &'a Value) -> Vec<&'a Value> {
        self.queries.iter().flat_map(|query| query.query(object).all()).collect()
    }

    /// The values at this path, as texts.
    pub(crate) fn texts(&self, object: &Value) -> Vec<String> {
        self.values(object).into_iter().map(text_of).collect()
    }

    /// The values at this path, which begins at `here` unless it begins with `$`.
    pub(crate) fn find<'a>(&self, root: &'a Value, here: &'a Value) -> Vec<&'a Value> {
        self.values(if self.is_from_root { root } else { here })
    }
}

/// The path within the braces at the beginning of a text, and the text after them. Nothing if there are no braces.
pub(crate) fn split_braces(text: &str) -> Result<Option<(&str, &str)>, String> {
    let Some(inner) = text.strip_prefix('{') else { return Ok(None) };
    let end = unquoted(inner).find(|(_, char)| *char == '}');
    let (end, _) = end.ok_or_else(|| format!("expected a closing brace after {text:?}"))?;
    Ok(Some((&inner[..end], &inner[end + 1..])))
}

/// A pattern that finds a character outside of brackets.
pub(crate) fn outside_of_brackets(wanted: char) -> impl FnMut(char) -> bool {
    let (mut depth, mut quote) = (0_usize, None);
    move |char| {
        match (quote, char) {
            (Some(open), _) => quote = quote.filter(|_| open != char),
            (None, '"' | '\'') if depth != 0 => quote = Some(char),
            (None, '[') => depth += 1,
            (None, ']') => depth = depth.saturating_sub(1),
            (None, _) => return depth == 0 && char == wanted,
        }
        false
    }
}

/// Refuses a path that would take too long to read or to follow.
fn check_size(path: &str) -> Result<(), String> {
    if PATH_LEN_MAX < path.len() {
        return Err(format!("invalid path: it has {} bytes, and at most {PATH_LEN_MAX} are allowed", path.len()));
    }
    let refuse = |reason: String| Err(format!("invalid path {path:?}: {reason}"));
    let (mut brackets, mut parentheses) = (0_usize, 0_usize);
    for (_, char) in unquoted(path) {
        match char {
            '[' => brackets += 1,
            ']' => brackets = brackets.saturating_sub(1),
            '(' => parentheses += 1,
            ')' => parentheses = parentheses.saturating_sub(1),
            _ => {}
        }
        if BRACKETS_MAX < brackets {
            return refuse(format!("brackets can be nested {BRACKETS_MAX} levels deep at most"));
        }
        if PARENTHESES_MAX < parentheses {
            return refuse(format!("parentheses can be nested {PARENTHESES_MAX} levels deep at most"));
        }
    }
    if DEEP_SEARCHES_MAX < path.replace("\\.", "_").matches("..").count() {
        return refuse(format!("\"..\" can be used {DEEP_SEARCHES_MAX} times at most"));
    }
    Ok(())
}

/// The text of a value: a string as it is, and everything else as JSON.
pub(crate) fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Converts a path to the syntax of the standard. It stops once there are more than [`UNION_MAX`] paths. In kubectl's syntax a path begins with a dot, and dots and slashes in
/// names are escaped with backslashes.
fn standard_forms(path: &str) -> Option<Vec<String>> {
    let path = path.trim_start_matches(['$', '@']);
    let mut standard = vec!["$".to_owned()];
    let append = |standard: &mut Vec<String>, part: &str| standard.iter_mut().for_each(|path| path.push_str(part));
    let mut rest = path.strip_prefix('.').filter(|rest| !rest.starts_with('.')).unwrap_or(path);
    while !rest.is_empty() && standard.len() <= UNION_MAX {
        let len = if rest.starts_with('[') { bracket_len(rest)? } else { 0 };
        if len != 0 {
            match quoted_paths(&rest[1..len - 1]) {
                Some(paths) => {
                    let joined =
                        paths.iter().flat_map(|path| standard.iter().map(move |before| format!("{before}{path}")));
                    standard = joined.collect();
                }
                None => append(&mut standard, &standard_filter(&rest[..len])),
            }
            rest = &rest[len..];
        } else if let Some(deep) = rest.strip_prefix("..") {
            append(&mut standard, "..");
            rest = deep;
            continue;
        } else {
            let (name, after) = take_name(rest);
            match name.as_str() {
                "" => return None,
                "*" => append(&mut standard, "[*]"),
                name => append(&mut standard, &bracketed(name)),
            }
            rest = after;
        }
        // A dot separates names; two dots match any depth.
        rest = match rest.strip_prefix('.') {
            Some("") => return None,
            Some(next) if !next.starts_with('.') => next,
            _ => rest,
        };
    }
    Some(standard)
}

/// A bracket as the standard writes it. The paths of its filter, which begin at `@` or `$`, may have names with dashes, and
/// with dots behind backslashes.
fn standard_filter(bracket: &str) -> String {
    let mut standard = String::new();
    let mut rest = bracket;
    while let Some((at, _)) = unquoted(rest).find(|(_, char)| matches!(char, '@' | '$')) {
        standard.push_str(&rest[..=at]);
        rest = &rest[at + 1..];
        loop {
            let is_end = |char| matches!(char, '.' | '[') || ends_path(char);
            let name = rest.strip_prefix('.').filter(|name| !name.is_empty() && !name.starts_with('*'));
            if let Some(name) = name.filter(|name| !name.starts_with(is_end)) {
                let (name, after) = take_name_until(name, is_end);
                standard.push_str(&bracketed(&name));
                rest = after;
            } else if let Some(len) = rest.starts_with('[').then(|| bracket_len(rest)).flatten() {
                standard.push_str(&standard_filter(&rest[..len]));
                rest = &rest[len..];
            } else {
                break;
            }
        }
    }
    standard + rest
}

/// Whether a character ends a path within a filter.
fn ends_path(char: char) -> bool {
    char.is_whitespace() || matches!(char, '=' | '!' | '<' | '>' | '&' | '|' | '(' | ')' | ',' | ']')
}

fn bracketed(name: &str) -> String {
    format!("[{}]", Value::from(name))
}

/// The paths in brackets that contain only quoted texts: `'metadata.name','status.phase'` are two paths of two names
/// each.
fn quoted_paths(inside: &str) -> Option<Vec<String>> {
    let mut rest = inside.trim();
    let mut paths = Vec::new();
    loop {
        let quote = rest.chars().next().filter(|char| matches!(char, '\'' | '"'))?;
        let (text, after) = rest[1..].split_once(quote)?;
        paths.push(names(text));
        let after = after.trim_start();
        match after.strip_prefix(',') {
            Some(next) => rest = next.trim_start(),
            None => return after.is_empty().then_some(paths),
        }
    }
}

/// The names in a text, which are separated by dots. A text with a slash is a single name, that of a label.
fn names(text: &str) -> String {
    if text.contains('/') {
        return bracketed(&text.replace("\\.", "."));
    }
    let mut rest = text;
    let mut names = String::new();
    loop {
        let (name, after) = take_name(rest);
        names.push_str(&bracketed(&name));
        match after.strip_prefix('.') {
            Some(next) => rest = next,
            None if after.is_empty() => return names,
            None => return bracketed(text),
        }
    }
}

/// A name up to the next dot or bracket that has no backslash before it.
fn take_name(text: &str) -> (String, &str) {
    take_name_until(text, |char| matches!(char, '.' | '['))
}

/// A name up to a character that ends it and has no backslash before it.
fn take_name_until(text: &str, is_end: impl Fn(char) -> bool) -> (String, &str) {
    let mut name = String::new();
    let mut chars = text.char_indices();
    while let Some((at, char)) = chars.next() {
        match char {
            '\\' => name.extend(chars.next().map(|(_, char)| char)),
            char if is_end(char) => return (name, &text[at..]),
            char => name.push(char),
        }
    }
    (name, "")
}

/// The length of a bracket with its content.
fn bracket_len(text: &str) -> Option<usize> {
    let mut depth = 0;
    unquoted(text).find_map(|(at, char)| {
        depth += i32::from(char == '[') - i32::from(char == ']');
        (depth == 0).then_some(at + 1)
    })
}

/// The characters outside of quotes, with their positions.
fn unquoted(text: &str) -> impl Iterator<Item = (usize, char)> {
    let mut quote = None;
    let mut is_escaped = false;
    text.char_indices().filter(move |&(_, char)| {
        let was_escaped = is_escaped;
        is_escaped = char == '\\' && !was_escaped;
        match quote {
            Some(open) if char == open && !was_escaped => quote = None,
            Some(_) => {}
            None if matches!(char, '"' | '\'') => quote = Some(char),
            None => return true,
        }
        false
    })
}

#[cfg(test)]
mod tests {
    use allocation_counter::measure;
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;
    use serde_json::{Map, json};

    use super::*;
    use crate::output::template::Template;

    #[test]
    fn the_braces_of_a_path_belong_together() {
        assert_eq!(Path::parse("{.metadata.name}"), Path::parse(".metadata.name"));
        let table = [
            ("{.metadata.name", "closing brace"),
            (".metadata.name}", "opening brace"),
            ("{.metadata}.name", "after the closing brace"),
            ("{.a}{.b}", "after the closing brace"),
        ];
        for (path, reason) in table {
            let error = Path::parse(path).unwrap_err();
            assert!(error.contains(reason), "{path}: {error}");
        }
    }

    /// The pieces of paths, good and bad.
    const WORDS: &[&str] = &[
        "{",
        "}",
        "[",
        "]",
        "(",
        ")",
        ".",
        "..",
        "*",
        "@",
        "$",
        "?",
        "?(@",
        "==",
        "!",
        "&&",
        "||",
        "<",
        ",",
        ":",
        "'",
        "\"",
        "\\",
        "-1",
        "0",
        "a",
        "é",
        "['a','b']",
        "[?(@.a)]",
        "[?(@.a=='b')]",
        "[0,0]",
        "length(",
        "range ",
        "end",
        " ",
        "\n",
        "\u{0}",
    ];

    fn config() -> ProptestConfig {
        ProptestConfig {
            cases: 2_000,
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        }
    }

    /// Objects with the names that users give: with dots, slashes, quotes and blanks.
    fn object() -> impl Strategy<Value = Value> {
        let name = select(&["a", "b-c", "app.io/name", "x y", "it's", "[0]", "é", "\\", "@", "$", ".", "\"", ""][..]);
        any::<u8>().prop_map(Value::from).prop_recursive(4, 20, 4, move |inner| {
            let fields = prop::collection::vec((name.clone().prop_map(str::to_owned), inner.clone()), 1..4);
            let object = fields.prop_map(|fields| Value::Object(fields.into_iter().collect::<Map<_, _>>()));
            prop_oneof![object, prop::collection::vec(inner, 1..3).prop_map(Value::from)]
        })
    }

    /// The path of each value, as users write it.
    fn paths<'a>(value: &'a Value, path: &str) -> Vec<(String, &'a Value)> {
        let inner: Vec<(String, &Value)> = match value {
            Value::Array(items) => items.iter().enumerate().map(|(at, item)| (format!("{path}[{at}]"), item)).collect(),
            Value::Object(fields) => {
                let escaped = |name: &str| name.replace('\\', "\\\\").replace('.', "\\.").replace('[', "\\[");
                let named = fields.iter().filter(|(name, _)| !name.is_empty());
                named.map(|(name, value)| (format!("{path}.{}", escaped(name)), value)).collect()
            }
            _ => Vec::new(),
        };
        inner
            .into_iter()
            .flat_map(|(path, value)| [vec![(path.clone(), value)], paths(value, &path)].concat())
            .collect()
    }

    proptest! {
        #![proptest_config(config())]

        #[test]
        fn every_value_is_found_at_its_path(object in object()) {
            for (path, value) in paths(&object, "") {
                prop_assert_eq!(Path::parse(&path).map(|path| path.values(&object) == [value]), Ok(true), "{}", path);
            }
        }

        #[test]
        fn no_text_takes_much_time_or_memory(words in prop::collection::vec(select(WORDS), 0..40)) {
            let text = words.concat();
            let used = measure(|| {
                let document = json!({"a": {"a": [1, {"a": "b"}], "b": "c"}});
                let _ = Path::parse(&text).map(|path| path.values(&document).len());
                let _ = Template::parse(&text).map(|template| template.render(&document));
            });
            prop_assert!(used.bytes_max < 16 << 20 && used.count_total < 500_000, "{used:?} for {text:?}");
        }
    }

    /// The library reads a filter again for each filter, function and pair of parentheses around it.
    #[test]
    fn the_deepest_paths_that_are_allowed_are_read_quickly() {
        let around = |before: &str, count: usize, inner: &str, after: &str| {
            format!("{}{inner}{}", before.repeat(count), after.repeat(count))
        };
        let deepest = [
            around(".a[?(@", BRACKETS_MAX, ".b", ")]"),
            around(".a[?(@", BRACKETS_MAX, ".b", "==)]"),
            format!(".a[?{}]", around("(", PARENTHESES_MAX, "@.b", ")")),
            format!(".a[?{}]", around("!(", PARENTHESES_MAX, "@.b =", ")")),
            format!(".a[?({}==1)]", around("length(", PARENTHESES_MAX - 1, "@.b", ")")),
            format!(".a[?({})]", around("count(@[?", BRACKETS_MAX - 1, "@.b", "])==1")),
        ];
        for path in deepest {
            let used = measure(|| drop(Path::parse(&path)));
            assert!(used.count_total < 500_000, "{used:?} for {path}");
        }
    }
}
