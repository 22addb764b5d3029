//! Paths into objects, as kubectl writes them: `{.metadata.name}`.

use schema::json_path::JsonPath;
use serde_json::Value;

/// The longest path.
const PATH_LEN_MAX: usize = 4096;
/// How often a path can search at any depth, with `..`: each time, it finds a value once for every value around it.
const DEEP_SEARCHES_MAX: usize = 4;
/// How many paths a union can make: two brackets with two names each make four.
const UNION_MAX: usize = 256;

/// A path to values in an object. The braces around it, and the first dot, may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path {
    query: JsonPath,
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
        if path.len() > PATH_LEN_MAX {
            return Err(format!("invalid path: it has {} bytes, and at most {PATH_LEN_MAX} are allowed", path.len()));
        }
        let refuse = |reason: &str| format!("invalid path {path:?}: {reason}");
        let steps = path.trim_start_matches(['$', '@']);
        let dot = if steps.starts_with(['.', '[']) { "" } else { "." };
        let is_unfinished = steps.len() > 1 && steps.ends_with('.') && !steps.ends_with("\\.");
        let query = match JsonPath::parse(&format!("{dot}{steps}")) {
            Some(query) if !is_unfinished => query,
            _ => return Err(refuse(r#"expected a value such as .metadata.name or .items[?(@.kind=="Pod")]"#)),
        };
        if query.combinations() > UNION_MAX {
            return Err(refuse(&format!("its names make more than {UNION_MAX} combinations")));
        }
        if query.deep_searches() > DEEP_SEARCHES_MAX {
            return Err(refuse(&format!("\"..\" can be used {DEEP_SEARCHES_MAX} times at most")));
        }
        Ok(Self { query, is_from_root: path.starts_with('$') })
    }

    /// The values at this path; none if it does not exist.
    pub(crate) fn values<'a>(&self, object: &'a Value) -> Vec<&'a Value> {
        self.query.all(object)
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

/// The text of a value: a string as it is, and everything else as JSON.
pub(crate) fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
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
                let escaped = |name: &str| name.chars().flat_map(|char| ['\\', char]).collect::<String>();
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
}
