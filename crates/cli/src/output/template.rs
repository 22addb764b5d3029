//! Templates of paths, as kubectl writes them: `{range .items[*]}{.metadata.name}{"\n"}{end}`.

use serde_json::Value;

use crate::output::jsonpath::{Path, split_braces, text_of};

/// How deeply ranges can be nested.
const RANGES_MAX: usize = 16;

/// A text with expressions in braces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Template(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Values(Path),
    /// A part that is repeated for each value at a path.
    Range(Path, Vec<Part>),
}

impl Template {
    /// Parses a template. The error is a sentence for users. A text without braces is a path.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if !text.contains('{') {
            return Ok(Self(vec![Part::Values(Path::parse(text)?)]));
        }
        // The open ranges, outermost first. The first one stands for the template itself.
        let mut open: Vec<(Option<Path>, Vec<Part>)> = vec![(None, Vec::new())];
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            let (expression, after) = split_braces(&rest[before.len()..])?.unwrap_or(("", after));
            let expression = expression.trim();
            rest = after;
            let parts = &mut open.last_mut().expect("invariant: the template itself is open").1;
            parts.push(Part::Text(before.to_owned()));
            if let Some(path) = expression.strip_prefix("range ") {
                if RANGES_MAX < open.len() {
                    return Err(format!("ranges can be nested {RANGES_MAX} levels deep at most"));
                }
                open.push((Some(Path::parse(path)?), Vec::new()));
            } else if expression == "end" {
                let Some((Some(path), parts)) = open.pop() else { return Err("{end} without {range …}".to_owned()) };
                let outer = &mut open.last_mut().expect("invariant: the template itself is open").1;
                outer.push(Part::Range(path, parts));
            } else if expression.starts_with(['"', '\'']) {
                parts.push(Part::Text(unquote(expression)?));
            } else {
                parts.push(Part::Values(Path::parse(expression)?));
            }
        }
        match (open.pop(), open.is_empty()) {
            (Some((None, mut parts)), true) => {
                parts.push(Part::Text(rest.to_owned()));
                Ok(Self(parts))
            }
            _ => Err("{range …} without {end}".to_owned()),
        }
    }

    /// Fills in the values of a document. Missing ones are left out, as in kubectl.
    pub(crate) fn render(&self, document: &Value) -> String {
        let mut rendered = String::new();
        render(&self.0, document, document, &mut rendered);
        rendered
    }
}

fn render(parts: &[Part], root: &Value, here: &Value, rendered: &mut String) {
    for part in parts {
        match part {
            Part::Text(text) => rendered.push_str(text),
            Part::Values(path) => {
                let texts: Vec<String> = path.find(root, here).into_iter().map(text_of).collect();
                rendered.push_str(&texts.join(" "));
            }
            Part::Range(path, parts) => path.find(root, here).iter().for_each(|at| render(parts, root, at, rendered)),
        }
    }
}

/// A text in quotes of either kind, with escapes such as `\n`.
fn unquote(text: &str) -> Result<String, String> {
    let wrong = || format!("invalid text {text}: expected a string in quotes");
    let quote = if text.starts_with('"') { '"' } else { '\'' };
    let inner = text.strip_prefix(quote).and_then(|text| text.strip_suffix(quote)).ok_or_else(wrong)?;
    let inner = if quote == '"' { inner.to_owned() } else { inner.replace("\\'", "'").replace('"', "\\\"") };
    serde_json::from_str(&format!("\"{inner}\"")).map_err(|_| wrong())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pods() -> Value {
        let pod = |name: &str, ready: &str| {
            json!({"metadata": {"name": name, "labels": {"app.io/name": "web"}},
                "status": {"restarts": 2, "in-set": name, "conditions": [{"type": "Held", "status": "False"}, {"type": "Ready", "status": ready}]}})
        };
        json!({"kind": "List", "items": [pod("web-0", "True"), pod("web-1", "False")]})
    }

    #[test]
    fn templates_are_filled_in_as_kubectl_does() {
        let table = [
            ("{.items[*].metadata.name}", "web-0 web-1"),
            (".items[0].metadata.name", "web-0"),
            ("{.items[-1:].metadata.name}", "web-1"),
            ("{$.kind}: {@.items[0].status.restarts}\n", "List: 2\n"),
            (r#"{range .items[*]}{.metadata.name}{"\t"}{$.kind}{'\n'}{end}."#, "web-0\tList\nweb-1\tList\n."),
            (r"{.items[0].metadata.labels.app\.io/name}", "web"),
            (r"{.items[0].metadata.labels['app.io/name']}", "web"),
            (r#"{.items[*].status.conditions[?(@.type=="Ready")].status}"#, "True False"),
            (r#"{.items[?(@.metadata.name=="web-1")].status.restarts}"#, "2"),
            (r"{.items[0].metadata['labels']['app\.io/name']}", "web"),
            (r#"{.items[?(@.metadata.labels.app\.io/name=="web")].metadata.name}"#, "web-0 web-1"),
            (r"{.items[?(@.status.in-set == 'web-0')].metadata.name}", "web-0"),
            (r"{.items[?(@.status['in-set'] == 'web-1')].metadata.name}", "web-1"),
            (r#"{.items[?(@.status.conditions[0].type=="Held")].metadata.name}"#, "web-0 web-1"),
            (r#"{.items[?(@.metadata.name=="@.a-b")].metadata.name}"#, ""),
            ("{.items[*]['metadata.name', 'status.restarts']}", "web-0 web-1 2 2"),
            ("{.items[0:9].status.restarts}", "2 2"),
            ("{.items[?(@.status.restarts > 1)].metadata.labels[*]}", "web web"),
            ("{..name}", "web-0 web-1"),
            ("{.items[0].metadata}", r#"{"labels":{"app.io/name":"web"},"name":"web-0"}"#),
            ("{.items[0].metadata.*}", r#"{"app.io/name":"web"} web-0"#),
            ("<{.nothing.here}>", "<>"),
            (r#"{"a}b"}"#, "a}b"),
        ];
        for (template, expected) in table {
            assert_eq!(Template::parse(template).unwrap().render(&pods()), expected, "{template}");
        }
    }

    #[test]
    fn what_is_no_template_is_refused_with_a_reason() {
        let table = [
            ("{.items[*}", "invalid path"),
            ("{.items[0]", "closing brace"),
            ("{.a[?(@.b==]}", "invalid path"),
            ("{.a.}", "invalid path"),
            ("{range .items[*]}x", "without {end}"),
            ("x{end}", "without {range"),
            (r#"{"\q"}"#, "in quotes"),
            (
                "{.a['x','y']['x','y']['x','y']['x','y']['x','y']['x','y']['x','y']['x','y']['x','y']}",
                "256 combinations",
            ),
            ("{.a[?(@.b=='x' && @.c=='y')]}", "invalid path"),
            ("{.a[?(@.b[?(@.c)])]}", "invalid path"),
            ("{..a..a..a..a..a}", "4 times at most"),
        ];
        for (template, reason) in table {
            let error = Template::parse(template).unwrap_err();
            assert!(error.contains(reason), "{template}: {error}");
        }
    }
}
