//! Rewrites the text content of HTML or JSON without changing its syntax.

use crate::html::escape;

const ENTITIES: [(&str, &str); 6] =
    [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&#x27;", "'"), ("&nbsp;", "\u{a0}"), ("&amp;", "&")];

/// Applies `change` to the text, titles and links of an HTML report. All user text in the report is escaped, so every angle
/// bracket and single quote belongs to the markup.
pub(crate) fn change_html(page: &str, change: &dyn Fn(&str) -> String) -> String {
    let escaped = |html: &str| {
        let text = ENTITIES.iter().fold(html.to_owned(), |text, (entity, plain)| text.replace(entity, plain));
        let changed = change(&text);
        if changed == text { html.to_owned() } else { escape(&changed) }
    };
    let mut changed = String::new();
    for piece in page.split_inclusive('>') {
        let (text, tag) = piece.split_at(piece.find('<').unwrap_or(piece.len()));
        let is_style = changed.rfind('<').is_some_and(|start| changed[start..].starts_with("<style>"));
        changed += &if is_style { text.to_owned() } else { escaped(text) };
        let mut parts: Vec<String> = tag.split('\'').map(str::to_owned).collect();
        for index in (1..parts.len()).step_by(2) {
            if parts[index - 1].ends_with("title=") || parts[index - 1].ends_with("href=") {
                parts[index] = escaped(&parts[index]);
            }
        }
        changed += &parts.join("'");
    }
    changed
}

/// Applies `change` only to JSON string values, leaving field names, times and counts intact.
pub(crate) fn change_json(mut json: &str, change: &dyn Fn(&str) -> String) -> String {
    let mut changed = String::new();
    while let Some(start) = json.find('"') {
        let mut strings = serde_json::Deserializer::from_str(&json[start..]).into_iter::<String>();
        let text = strings.next().and_then(Result::ok).expect("invariant: serde_json has written it");
        let (through_string, rest) = json.split_at(start + strings.byte_offset());
        if rest.starts_with(':') {
            changed += through_string;
        } else {
            changed += &json[..start];
            changed += &serde_json::Value::from(change(&text)).to_string();
        }
        json = rest;
    }
    changed + json
}
