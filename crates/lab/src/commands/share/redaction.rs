//! Removes the values of Secrets and the directories of this machine from the evidence of a run.

use std::collections::BTreeSet;
use std::path::PathBuf;

use consistency::Entry;
use serde_json::Value;
use trace::kept::SecretValue;

use crate::report::html::escape;
use crate::report::secrets::Secrets;

const DIRECTORY: &str = "‹directory›";

pub(super) struct Redaction {
    secrets: Secrets,
    /// The longest first.
    directories: Vec<String>,
}

impl Redaction {
    pub(super) fn new(values: &BTreeSet<SecretValue>, directories: &[PathBuf]) -> Self {
        // A directory such as /tmp says nothing about its machine, and programs in pods have it, too.
        let directories =
            directories.iter().cloned().chain(std::env::home_dir()).filter(|dir| dir.components().count() > 2);
        let mut directories: Vec<String> = directories.map(|dir| dir.display().to_string()).collect();
        directories.sort_by_key(|dir| std::cmp::Reverse(dir.len()));
        Self { secrets: Secrets::of(values.iter().map(|value| value.bytes.as_slice())), directories }
    }

    pub(super) fn text(&self, text: &str) -> String {
        self.directories.iter().fold(self.secrets.hide(text), |text, dir| text.replace(dir, DIRECTORY))
    }

    /// Changes only strings, so that the times and the counts stay true.
    pub(super) fn json(&self, value: Value) -> Value {
        match value {
            Value::String(text) => self.text(&text).into(),
            Value::Array(items) => items.into_iter().map(|item| self.json(item)).collect(),
            Value::Object(fields) => fields.into_iter().map(|(name, field)| (name, self.json(field))).collect(),
            other => other,
        }
    }

    /// The line of a history.
    pub(super) fn entry(&self, entry: &Entry) -> serde_json::Result<String> {
        let [value, client, error, server, role] =
            [&entry.value, &entry.client, &entry.error, &entry.server, &entry.role]
                .map(|field| self.json(field.clone()));
        serde_json::to_string(&Entry { value, client, error, server, role, ..entry.clone() })
    }

    /// Changes the texts, titles and links of a report, and leaves its markup alone. Each text of a user is escaped there, so every
    /// angle bracket and single quote belongs to the markup.
    pub(super) fn html(&self, page: &str) -> String {
        let escaped = |html: &str| {
            let entities =
                [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&#39;", "'"), ("&nbsp;", "\u{a0}"), ("&amp;", "&")];
            escape(
                &self.text(&entities.iter().fold(html.to_owned(), |text, (entity, plain)| text.replace(entity, plain))),
            )
        };
        let mut redacted = String::new();
        for (tag, text) in page.split('<').filter_map(|piece| piece.split_once('>')) {
            let mut parts: Vec<String> = tag.split('\'').map(str::to_owned).collect();
            for index in (1..parts.len()).step_by(2) {
                if parts[index - 1].ends_with("title=") || parts[index - 1].ends_with("href=") {
                    parts[index] = escaped(&parts[index]);
                }
            }
            let text = if tag == "style" { text.to_owned() } else { escaped(text) };
            redacted += &format!("<{}>{text}", parts.join("'"));
        }
        redacted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_loses_secrets_and_directories_and_keeps_its_markup() {
        let value = |text: &str| SecretValue { secret: "db".into(), key: "word".into(), bytes: text.into() };
        let redaction =
            Redaction::new(&["class", "a<b'c"].map(value).into(), &["/home/ann/work".into(), "/tmp".into()]);
        let page =
            "<style>.class > a {}</style><a class='class' title='a&lt;b&#39;c'>class &amp; /home/ann/work/x /tmp</a>";
        let expected =
            "<style>.class > a {}</style><a class='class' title='‹hidden›'>‹hidden› &amp; ‹directory›/x /tmp</a>";
        assert_eq!(redaction.html(page), expected);
    }
}
