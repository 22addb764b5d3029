//! Moves the texts of `--set` and its relatives from Helm's command line into private files, because every user of the machine can
//! read a command line, and any text may be a password.
//!
//! Each text becomes a `--set-file`. An empty text keeps its place, so lists and maps have the same shape as before.

use std::path::Path;

use anyhow::Context as _;
use report::secrets::is_password_name;
use serde_json::Value;

/// In the order in which Helm applies them, whatever their order on the command line.
const FLAGS: [&str; 5] = ["--set-json", "--set", "--set-string", SET_FILE, "--set-literal"];
const SET_FILE: &str = "--set-file";

/// Helm's arguments with the same effect. The texts are written into `dir`, which must be private.
pub(super) fn without_texts(arguments: &[String], dir: &Path) -> anyhow::Result<Vec<String>> {
    let mut kept = Vec::new();
    let mut settings = Vec::new();
    let mut rest = arguments.iter();
    while let Some(word) = rest.next().filter(|word| *word != "--") {
        let (flag, joined) = word.split_once('=').map_or((word.as_str(), None), |(flag, given)| (flag, Some(given)));
        match FLAGS.iter().position(|known| *known == flag) {
            Some(rank) => {
                let given = joined.or_else(|| rest.next().map(String::as_str));
                settings.push((rank, given.with_context(|| format!("{flag} needs a value"))?));
            }
            None => kept.push(word.clone()),
        }
    }
    settings.sort_by_key(|(rank, _)| *rank);
    let mut texts = Texts::default();
    for (rank, given) in settings {
        let flag = FLAGS[rank];
        // The error must not quote the value.
        let left = texts.take(flag, given).with_context(|| match flag {
            "--set-json" => format!("{flag}: expected KEY=JSON, or an object"),
            _ => format!("{flag}: expected KEY=VALUE; a comma in a value needs a backslash before it"),
        })?;
        if !left.is_empty() {
            kept.extend([flag.to_owned(), left]);
        }
    }
    for (index, (key, text)) in texts.0.iter().enumerate() {
        let path = dir.join(index.to_string());
        std::fs::write(&path, text).with_context(|| format!("writing {}", path.display()))?;
        kept.extend([SET_FILE.to_owned(), format!("{key}={}", escape(&path.to_string_lossy(), ","))]);
    }
    if rest.len() > 0 {
        kept.push("--".to_owned());
        kept.extend(rest.cloned());
    }
    Ok(kept)
}

/// The texts that no later setting has replaced, each with its key as `--set-file` takes it.
#[derive(Debug, Default)]
struct Texts(Vec<(String, String)>);

impl Texts {
    /// Takes the texts out of the value of a flag, and returns the rest. `None` if Helm would reject it.
    fn take(&mut self, flag: &str, given: &str) -> Option<String> {
        match flag {
            "--set-json" => self.take_json(given),
            "--set-literal" => {
                let (key, text) = given.split_once('=')?;
                let key = escape(key, ",");
                self.forget(&key);
                self.0.push((key, text.to_owned()));
                Some(String::new())
            }
            _ => self.take_pairs(flag, given),
        }
    }

    /// Reads `a.b=1,c={2,3},d[0]=4`.
    fn take_pairs(&mut self, flag: &str, mut given: &str) -> Option<String> {
        let mut pairs = Vec::new();
        while !given.is_empty() {
            let (key, rest) = split_unescaped(given, '=').filter(|(key, _)| split_unescaped(key, ',').is_none())?;
            self.forget(key);
            if let Some(list) = rest.strip_prefix('{') {
                let (list, rest) = split_unescaped(list, '}')?;
                let mut items = Vec::new();
                let mut left = Some(list);
                while let Some(list) = left {
                    let (item, rest) = split_unescaped(list, ',').unzip();
                    items.push(self.take_word(flag, &format!("{key}[{}]", items.len()), item.unwrap_or(list)));
                    left = rest;
                }
                pairs.push(format!("{key}={{{}}}", items.join(",")));
                given = rest.strip_prefix(',').unwrap_or(rest);
            } else {
                let (word, rest) = split_unescaped(rest, ',').unwrap_or((rest, ""));
                pairs.push(format!("{key}={}", self.take_word(flag, key, word)));
                given = rest;
            }
        }
        Some(pairs.join(","))
    }

    /// A file cannot hold a boolean, a number or null, so these stay. The digits of a password become a text.
    fn take_word<'a>(&mut self, flag: &str, key: &str, word: &'a str) -> &'a str {
        let text = unescape(word);
        let is_keyword = ["true", "false", "null", "0"].iter().any(|known| text.eq_ignore_ascii_case(known));
        let is_number = !text.starts_with('0') && text.parse::<i64>().is_ok() && !names_password(key);
        if text.is_empty() || flag == SET_FILE || flag == "--set" && (is_keyword || is_number) {
            return word;
        }
        self.0.push((key.to_owned(), text));
        ""
    }

    /// Reads an object, or `a.b=JSON,c=JSON`.
    fn take_json(&mut self, mut given: &str) -> Option<String> {
        if given.trim_start().starts_with('{') {
            let mut object = serde_json::from_str(given).ok()?;
            self.take_strings("", &mut object);
            return Some(object.to_string());
        }
        let mut pairs = Vec::new();
        while !given.is_empty() {
            let (key, rest) = split_unescaped(given, '=')?;
            self.forget(key);
            let mut rest = rest.trim_start();
            let mut json = String::new();
            // Helm takes a missing value for null.
            if !rest.is_empty() && !rest.starts_with(',') {
                let mut values = serde_json::Deserializer::from_str(rest).into_iter();
                let mut value = values.next()?.ok()?;
                rest = rest[values.byte_offset()..].trim_start();
                self.take_strings(key, &mut value);
                json = value.to_string();
            }
            pairs.push(format!("{key}={json}"));
            given = rest.strip_prefix(',').unwrap_or(rest);
        }
        Some(pairs.join(","))
    }

    fn take_strings(&mut self, key: &str, value: &mut Value) {
        // Objects are merged, and any other value replaces the former one.
        if !value.is_object() {
            self.forget(key);
        }
        match value {
            Value::Object(fields) => {
                let dot = if key.is_empty() { "" } else { "." };
                for (name, field) in fields.iter_mut().filter(|(name, _)| !name.is_empty()) {
                    self.take_strings(&format!("{key}{dot}{}", escape(name, ",.=[")), field);
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    self.take_strings(&format!("{key}[{index}]"), item);
                }
            }
            Value::String(text) if !text.is_empty() => self.0.push((key.to_owned(), std::mem::take(text))),
            _ => {}
        }
    }

    /// Drops the texts at a key and below it.
    fn forget(&mut self, key: &str) {
        let is_below = |rest: &str| rest.is_empty() || rest.starts_with(['.', '[']);
        self.0.retain(|(other, _)| !other.strip_prefix(key).is_some_and(is_below));
    }
}

/// The number of a key such as `maxToken` is no password.
fn names_password(key: &str) -> bool {
    is_password_name(key) && !key.to_ascii_lowercase().ends_with("token")
}

/// Splits at the first separator that has no backslash before it.
fn split_unescaped(text: &str, separator: char) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    for (at, character) in text.char_indices() {
        if character == separator && !is_escaped {
            return Some((&text[..at], &text[at + 1..]));
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    None
}

fn escape(text: &str, special: &str) -> String {
    let is_special = |character| character == '\\' || special.contains(character);
    text.chars().flat_map(|one| is_special(one).then_some('\\').into_iter().chain([one])).collect()
}

fn unescape(text: &str) -> String {
    let mut characters = text.chars();
    std::iter::from_fn(|| characters.next().and_then(|one| if one == '\\' { characters.next() } else { Some(one) }))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Each text has `QZX`.
    const LINES: [&str; 9] = [
        r"--set auth.password=QZX\,1=\\,replicas=3,tls=TRUE,gone=null,empty=",
        "--set=users={QZX1,7,QZX2},env[1].value=QZX3,zero=0,a\\.b=07QZX",
        "--set-string pin=QZX --set-string flag=true --set pin=5",
        r#"--set-json 'auth={"a.b,c": "QZX", "list": [["QZX2"], {"n": 1.5}, ""]},none=' --set auth.x=QZX3"#,
        r#"--set-json '{"auth": {"a": "QZX", "b": "QZX2"}}' --set-json '{"auth": {"a": 1}}'"#,
        r"--set-literal 'word=QZX,{a}\' --set word=QZX2 --set-literal 'a,b=QZX3'",
        "--set auth.password=QZX --set auth=null",
        "--set list={QZX1,QZX2} --set list={QZX3} --set lists=QZX4",
        "--set-file word=Chart.yaml --set word=QZX",
    ];

    #[test]
    fn no_text_stays_on_the_command_line() {
        let dir = tempfile::tempdir().unwrap();
        let moved = |line: &str| without_texts(&shlex::split(line).unwrap(), dir.path()).map(|words| words.join(" "));
        let shown = |line: &str| moved(line).unwrap().replace(dir.path().to_str().unwrap(), "DIR");
        for line in LINES {
            assert!(!shown(line).contains("QZX"), "{}", shown(line));
        }
        assert_eq!(
            shown("install --set password=1234,port=80 db -- chart"),
            "install db --set password=,port=80 --set-file password=DIR/0 -- chart"
        );
        assert_eq!(std::fs::read_to_string(dir.path().join("0")).unwrap(), "1234");
        for line in ["--set a=QZX,QZX", "--set a={QZX", "--set-json a=QZX", "--set-literal QZX", "--set"] {
            assert!(!format!("{:#}", moved(line).unwrap_err()).contains("QZX"), "{line}");
        }
    }

    #[test]
    #[ignore = "needs helm-3 and helm-4"]
    fn helm_renders_the_same_values() {
        let [chart, dir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        std::fs::create_dir(chart.path().join("templates")).unwrap();
        std::fs::write(chart.path().join("Chart.yaml"), "{apiVersion: v2, name: db, version: 1.0.0}").unwrap();
        std::fs::write(chart.path().join("templates/all.yaml"), "values: {{ toJson .Values }}").unwrap();
        for (helm, line) in ["helm-3", "helm-4"].into_iter().flat_map(|helm| LINES.map(|line| (helm, line))) {
            // Only Helm 4 takes an object.
            if helm == "helm-3" && line.starts_with("--set-json '{") {
                continue;
            }
            let render = |words: &[String]| {
                let output = Command::new(helm).args(words).current_dir(chart.path()).output().unwrap();
                assert!(output.status.success(), "{helm} {words:?}: {}", String::from_utf8_lossy(&output.stderr));
                String::from_utf8(output.stdout).unwrap()
            };
            let words = shlex::split(&format!("template db . {line}")).unwrap();
            assert_eq!(render(&without_texts(&words, dir.path()).unwrap()), render(&words), "{helm} {line}");
        }
    }
}
