//! Removes the values of Secrets and the directories of this machine from the evidence of a run.

use std::collections::BTreeSet;
use std::path::PathBuf;

use consistency::Entry;
use report::output::Document;
use report::secrets::{HIDDEN, Secrets, private_keys_in};
use timeline::SecretValue;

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
        Self { secrets: Secrets::new(values.iter().map(|value| value.bytes.as_slice())), directories }
    }

    pub(super) fn text(&self, text: &str) -> String {
        // A program may have made a key, and printed it.
        let text =
            private_keys_in(text).into_iter().fold(self.secrets.hide(text), |text, line| text.replace(line, HIDDEN));
        self.directories.iter().fold(text, |text, dir| text.replace(dir, DIRECTORY))
    }

    /// The name and the content of a file of the archive.
    pub(super) fn file(&self, name: &str, document: Document<'_>) -> (String, String) {
        (self.text(name), self.content(document))
    }

    pub(super) fn content(&self, document: Document<'_>) -> String {
        document.render(&|text| self.text(text))
    }

    /// The line of a history. The names of its operations stay, so that it can be judged.
    pub(super) fn entry(&self, entry: &Entry) -> serde_json::Result<String> {
        let [value, client, error, server, role] =
            [&entry.value, &entry.client, &entry.error, &entry.server, &entry.role]
                .map(|field| serde_json::from_str(&self.content(Document::Json(&field.to_string()))));
        let entry =
            Entry { value: value?, client: client?, error: error?, server: server?, role: role?, ..entry.clone() };
        serde_json::to_string(&entry)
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
            "<style>.class > a {}</style><a class='class' title='a&lt;b&#x27;c'>class &amp; /home/ann/work/x /tmp</a>";
        let expected =
            "<style>.class > a {}</style><a class='class' title='‹hidden›'>‹hidden› &amp; ‹directory›/x /tmp</a>";
        assert_eq!(redaction.content(Document::Html(page)), expected);
    }
}
