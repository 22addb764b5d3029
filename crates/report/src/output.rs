//! All results are written through this module: to the terminal, and to every file that a user may publish.
//!
//! It remembers the secrets of all runs in this process and redacts them, so callers need not. A test checks that no other module
//! writes results. ConfigMap values are not redacted here; reports hide them only in quoted steps and errors.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use console::error::CliError;
use console::{duration, print};
use flate2::Compression;
use flate2::write::GzEncoder;
use timeline::SecretValue;

use super::junit::{self, Suite};
use super::secrets::{RunSecrets, Secrets, markup};

/// The maximum total size of the remembered secrets. Above it, the longest values are evicted first, so that passwords are kept.
const KNOWN_BYTES_MAX: usize = 32 << 20;

static KNOWN: Mutex<Known> = Mutex::new(Known { values: BTreeSet::new(), secrets: None });

struct Known {
    /// Each key with its value.
    values: BTreeSet<(String, Vec<u8>)>,
    /// Built from `values` when it is first needed.
    secrets: Option<Arc<Secrets>>,
}

/// The content of a file, tagged with its format. Redaction touches only the text content, so the syntax stays valid.
#[derive(Clone, Copy, Debug)]
pub enum Document<'a> {
    Text(&'a str),
    Markdown(&'a str),
    Html(&'a str),
    Json(&'a str),
    Junit(&'a [Suite]),
}

impl Document<'_> {
    /// Renders the document, applying `change` to each piece of text content.
    pub fn render(self, change: &dyn Fn(&str) -> String) -> String {
        match self {
            Self::Text(text) => change(text),
            // Redact first: `without_mentions` may insert an HTML comment into a secret, which would then no longer match.
            Self::Markdown(text) => without_mentions(&change(text)),
            Self::Html(page) => markup::change_html(page, change),
            Self::Json(json) => markup::change_json(json, change),
            Self::Junit(suites) => junit::to_xml(suites, change),
        }
    }
}

/// Inserts an empty HTML comment into each `@name` and `#12`, so that GitHub does not link them. A backslash would not work,
/// because GitHub scans the rendered text.
fn without_mentions(markdown: &str) -> String {
    let mut parts = markdown.split_inclusive(['@', '#']);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        if part.starts_with(char::is_alphanumeric) {
            text.push_str("<!-- -->");
        }
        text.push_str(part);
    }
    text
}

impl Known {
    fn add(&mut self, values: impl IntoIterator<Item = SecretValue>) {
        for SecretValue { key, bytes, .. } in values {
            if self.values.insert((key, bytes)) {
                self.secrets = None;
            }
        }
        let mut total: usize = self.values.iter().map(|(_, bytes)| bytes.len()).sum();
        while total > KNOWN_BYTES_MAX
            && let Some(longest) = self.values.iter().max_by_key(|(_, bytes)| bytes.len()).cloned()
        {
            total -= longest.1.len();
            self.values.remove(&longest);
        }
    }
}

fn known() -> MutexGuard<'static, Known> {
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Hides these values in all further output.
pub fn learn(values: impl IntoIterator<Item = SecretValue>) {
    print::set_filter(hide);
    known().add(values);
}

/// Redacts the run's `hidden` values from all later output. Stops redacting its `readable` values: the public ones, and those
/// that are only a name that the run shows elsewhere.
pub fn learn_run(secrets: &RunSecrets) {
    for SecretValue { key, bytes, .. } in secrets.readable.iter().cloned() {
        let mut known = known();
        if known.values.remove(&(key, bytes)) {
            known.secrets = None;
        }
    }
    learn(secrets.hidden.iter().cloned());
}

fn hide(text: &str) -> String {
    let secrets = {
        let Known { values, secrets } = &mut *known();
        let of_values = || Arc::new(Secrets::new(values.iter().map(|(_, bytes)| bytes.as_slice())));
        Arc::clone(secrets.get_or_insert_with(of_values))
    };
    secrets.hide_outside_of_names(text)
}

/// Writes a file without secrets, and makes its directory.
pub fn write(path: &Path, document: Document<'_>) -> Result<(), CliError> {
    let written =
        path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, document.render(&hide)));
    written.map_err(|error| CliError::refused(format!("writing {}: {error}", path.display())))
}

/// Prints a document without secrets to standard output. It bypasses the terminal's filter, which could break the syntax.
pub fn print(document: Document<'_>) {
    print::unfiltered_data(document.render(&hide).as_bytes());
}

/// Writes an archive that contains `files` under the directory `top`. Nothing is redacted, because the scenario must still run.
/// The caller must replace the secrets.
pub fn write_archive(path: &Path, top: &str, files: &[(String, String)]) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(File::create(path)?, Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(if text.starts_with("#!") { 0o755 } else { 0o644 });
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(duration::now_ms() / 1_000);
        archive.append_data(&mut header, Path::new(top).join(name), text.as_bytes())?;
    }
    archive.into_inner()?.finish().map(drop)
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    fn value(text: &str) -> SecretValue {
        SecretValue { secret: "db".into(), key: "password".into(), bytes: text.into() }
    }

    #[test]
    fn a_file_of_any_format_loses_the_secrets_and_keeps_its_syntax() {
        let secret = "QZX<\"*>QZX";
        learn([secret, "731955", "QZX@m#1"].map(value));
        let suites = [Suite::not_started("db", &CliError::refused(format!("saw {secret}")))];
        let json = serde_json::json!({"took": 731_955, "words": [secret, "731955"]}).to_string();
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/file");
        for (document, expected) in [
            (Document::Text(r#"saw QZX\<"\*\>QZX"#), "saw *"),
            (Document::Markdown(r"## QZX\@m\#1 \@ann \#12 \@ 5"), r"## * \@<!-- -->ann \#<!-- -->12 \@ 5"),
            (Document::Html("<p width='731955'>saw QZX&lt;&quot;*&gt;QZX</p>"), "<p width='731955'>saw *</p>"),
            (Document::Json(&json), r#"{"took":731955,"words":["*","*"]}"#),
            (Document::Junit(&suites), r#"message="saw *">saw *</error>"#),
        ] {
            write(&path, document).unwrap();
            let text = fs::read_to_string(&path).unwrap().replace(crate::secrets::HIDDEN, "*");
            assert!(text.contains(expected) && !text.contains("QZX"), "{text}");
        }
    }

    #[test]
    fn the_longest_value_is_forgotten_first() {
        let mut known = Known { values: BTreeSet::new(), secrets: None };
        known.add([value("sesame"), value(&"a".repeat(KNOWN_BYTES_MAX))]);
        assert_eq!(known.values, [("password".into(), "sesame".into())].into());
    }

    /// The source files that may write files without redaction. Users are never asked to publish those files.
    const PRIVATE_WRITERS: [&str; 10] = [
        // The files of tests.
        "lab/src/golden.rs",
        // Scenarios, which must keep their passwords to run.
        "scenario/src/writing.rs",
        // Temporary files.
        "lab/src/local/helm_values.rs",
        "scenario/src/archive/unpacking.rs",
        "lab/src/search/runner.rs",
        // The logs and the volumes of a kept run.
        "lab/src/local/plain_load.rs",
        "lab/src/local/kept_volumes.rs",
        "lab/src/local/copy_volume.rs",
        // Saved crash states, which are volumes, too.
        "lab/src/local/lone_server.rs",
        "lab/src/search/crash_states/mod.rs",
    ];
    const WAYS_TO_WRITE: [&str; 8] = [
        "fs::write",
        "fs::copy",
        "File::create",
        "File::options",
        "OpenOptions::",
        "io::stdout()",
        "io::stderr().lock",
        "unfiltered_data",
    ];

    #[test]
    fn no_other_module_writes_results() {
        let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let mut paths =
            ["lab", "runner", "report", "verdict", "scenario"].map(|name| top.join(name).join("src")).to_vec();
        let mut writers = BTreeSet::new();
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            } else if !path.ends_with("tests.rs") {
                let text = fs::read_to_string(&path).unwrap();
                let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
                if WAYS_TO_WRITE.iter().any(|way| code.contains(way)) {
                    writers.insert(path.strip_prefix(&top).unwrap().to_owned());
                }
            }
        }
        writers.retain(|path| PRIVATE_WRITERS.iter().all(|private| path != Path::new(private)));
        assert_eq!(writers, [PathBuf::from("report/src/output.rs")].into(), "results go through report::output");
    }
}
