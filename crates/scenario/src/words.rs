//! A field that takes one text, or a list of texts.

use std::fmt;

use serde::de::value::SeqAccessDeserializer;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

#[derive(Clone, Debug)]
pub enum Words {
    Text(String),
    List(Vec<String>),
}

impl Words {
    pub fn texts(&self) -> &[String] {
        match self {
            Self::Text(text) => std::slice::from_ref(text),
            Self::List(texts) => texts,
        }
    }

    /// Returns the command's arguments. A string is run with `sh -c`, so the caller must put the variables in the environment.
    /// In a list, each `$(NAME)` is substituted.
    pub fn argv(&self, variables: &[(&str, String)]) -> Vec<String> {
        match self {
            Self::Text(line) => vec!["sh".to_owned(), "-c".to_owned(), line.clone()],
            Self::List(words) => words.iter().map(|word| expand(word, variables)).collect(),
        }
    }
}

/// Replaces each `$(NAME)` of these variables.
pub fn expand(word: &str, variables: &[(&str, String)]) -> String {
    let mut pieces = word.split("$(");
    let mut expanded = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let value_of = |name| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str());
        match piece.split_once(')').and_then(|(name, rest)| Some([value_of(name)?, rest])) {
            Some(parts) => expanded.extend(parts),
            None => expanded.extend(["$(", piece]),
        }
    }
    expanded
}

/// Implemented manually, because an untagged enum would parse the item `0644` as a number and lose its spelling.
impl<'de> Deserialize<'de> for Words {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WordsVisitor)
    }
}

struct WordsVisitor;

impl<'de> Visitor<'de> for WordsVisitor {
    type Value = Words;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text, in quotes if necessary, or a list of texts")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Words, E> {
        Ok(Words::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Words, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(items)).map(Words::List)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_of_a_variable_stays_text() {
        let variables = [("A", "$(B) it's".to_owned()), ("B", String::new())];
        let list = Words::List(vec!["$(A):$(B):$(C):$(".to_owned()]);
        assert_eq!(list.argv(&variables), ["$(B) it's::$(C):$("]);
        assert_eq!(Words::Text("echo $A".to_owned()).argv(&variables), ["sh", "-c", "echo $A"]);
    }
}
