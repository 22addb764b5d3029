//! Parses EDN, as Clojure prints it, into JSON values.
//!
//! Lists, vectors and sets become arrays. Keywords, symbols, characters and the numbers that JSON lacks become strings. Tags are
//! dropped. The descent ends at [`DEPTH_MAX`].

use serde_json::{Map, Value};

use super::size::{LIST_VALUES, MAP_VALUES};
use super::source::{DEPTH_MAX, Source, SyntaxError};
use crate::reading::shorten;

/// A key that is no string becomes its JSON, cut to this length: keys within keys would double their escapes at each level.
const KEY_CHARS_MAX: usize = 200;

const fn is_blank(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == b','
}

/// Passes white space, commas and comments, and returns the next byte.
pub(super) fn skip_blanks(source: &mut Source<'_>) -> Result<Option<u8>, SyntaxError> {
    loop {
        if source.eat(b';')? {
            while source.take_if(|byte| byte != b'\n')?.is_some() {}
        } else if source.take_if(is_blank)?.is_none() {
            return source.peek();
        }
    }
}

/// Passes blanks, tags and discarded elements, and returns the next byte. For a set it returns `#`, and stops before the `{`.
pub(super) fn skip_to_element(source: &mut Source<'_>, depth: usize) -> Result<Option<u8>, SyntaxError> {
    loop {
        let next = skip_blanks(source)?;
        if !source.eat(b'#')? {
            return Ok(next);
        }
        match source.peek()? {
            Some(b'{') => return Ok(next),
            Some(b'_') => {
                source.take()?;
                element(source, depth + 1)?;
            }
            // `##Inf` and `#'name` are read as symbols, and a regular expression as a string.
            Some(b'#' | b'\'' | b'"') => {
                source.eat(b'#')?;
            }
            _ => {
                token(source, Vec::new())?;
                if matches!(skip_blanks(source)?, None | Some(b')' | b']' | b'}')) {
                    return Err(SyntaxError::Expected("an element after the tag"));
                }
            }
        }
    }
}

fn element(source: &mut Source<'_>, depth: usize) -> Result<Value, SyntaxError> {
    element_before(source, None, depth)?.ok_or(SyntaxError::Expected("an element"))
}

/// Parses the next element, or consumes the `closer` of its collection.
fn element_before(source: &mut Source<'_>, closer: Option<u8>, depth: usize) -> Result<Option<Value>, SyntaxError> {
    if depth > DEPTH_MAX {
        return Err(SyntaxError::TooDeep);
    }
    let Some(first) = skip_to_element(source, depth)? else {
        return closer.map_or(Ok(None), |closer| Err(SyntaxError::Unclosed(closer)));
    };
    source.take()?;
    if Some(first) == closer {
        return Ok(None);
    }
    source.values.add(match first {
        b'(' | b'[' | b'#' => LIST_VALUES,
        b'{' => MAP_VALUES,
        _ => 1,
    })?;
    let value = match first {
        b')' | b']' | b'}' => return Err(SyntaxError::Unexpected(first)),
        b'(' => sequence(source, b')', depth + 1)?,
        b'[' => sequence(source, b']', depth + 1)?,
        b'#' => sequence(source, b'}', depth + 1)?,
        b'{' => Value::Object(map(source, depth + 1)?),
        b'"' => Value::String(string(source)?),
        b':' => Value::String(token(source, Vec::new())?),
        b'\\' => {
            let character = source.take()?.ok_or(SyntaxError::Expected("a character"))?;
            Value::String(token(source, vec![character])?)
        }
        _ => atom(token(source, vec![first])?),
    };
    Ok(Some(value))
}

fn sequence(source: &mut Source<'_>, closer: u8, depth: usize) -> Result<Value, SyntaxError> {
    let mut elements = Vec::new();
    while let Some(element) = element_before(source, Some(closer), depth)? {
        elements.push(element);
    }
    Ok(Value::Array(elements))
}

/// Parses a map whose `{` is consumed.
pub(super) fn map(source: &mut Source<'_>, depth: usize) -> Result<Map<String, Value>, SyntaxError> {
    let mut map = Map::new();
    while let Some(key) = element_before(source, Some(b'}'), depth)? {
        let key = match key {
            Value::String(text) => text,
            other => shorten(&other.to_string(), KEY_CHARS_MAX),
        };
        let value = element_before(source, Some(b'}'), depth)?.ok_or(SyntaxError::Expected("a value for each key"))?;
        map.insert(key, value);
    }
    Ok(map)
}

/// Completes a token that begins with `bytes`.
fn token(source: &mut Source<'_>, mut bytes: Vec<u8>) -> Result<String, SyntaxError> {
    while let Some(byte) = source.take_if(|byte| !is_blank(byte) && !b"()[]{}\";".contains(&byte))? {
        bytes.push(byte);
    }
    utf8(bytes)
}

fn atom(token: String) -> Value {
    match token.as_str() {
        "nil" => Value::Null,
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        text => {
            let number = text.strip_prefix('+').unwrap_or(text);
            let number = number.strip_suffix(['N', 'M']).unwrap_or(number);
            number.parse().map_or(Value::String(token), Value::Number)
        }
    }
}

/// Parses a string whose first quote is consumed.
fn string(source: &mut Source<'_>) -> Result<String, SyntaxError> {
    let mut next = || source.take()?.ok_or(SyntaxError::Unclosed(b'"'));
    let mut bytes = Vec::new();
    loop {
        match next()? {
            b'"' => return utf8(bytes),
            b'\\' => match next()? {
                b'n' => bytes.push(b'\n'),
                b'r' => bytes.push(b'\r'),
                b't' => bytes.push(b'\t'),
                b'b' => bytes.push(0x08),
                b'f' => bytes.push(0x0c),
                b'u' => bytes.extend(unicode_escape(&mut next)?.bytes()),
                byte @ (b'"' | b'\\') => bytes.push(byte),
                // Regular expressions have escapes of their own.
                byte => bytes.extend([b'\\', byte]),
            },
            byte => bytes.push(byte),
        }
    }
}

/// Parses the digits after `\u`, and a second escape if they are half of a surrogate pair.
fn unicode_escape(next: &mut impl FnMut() -> Result<u8, SyntaxError>) -> Result<String, SyntaxError> {
    const INVALID: SyntaxError = SyntaxError::Expected("the hexadecimal code of a character after \\u");
    let mut units = Vec::new();
    loop {
        let digits = utf8(vec![next()?, next()?, next()?, next()?])?;
        units.push(u16::from_str_radix(&digits, 16).map_err(|_| INVALID)?);
        match String::from_utf16(&units) {
            Ok(character) => return Ok(character),
            Err(_) if units.len() == 1 && [next()?, next()?] == *b"\\u" => {}
            Err(_) => return Err(INVALID),
        }
    }
}

fn utf8(bytes: Vec<u8>) -> Result<String, SyntaxError> {
    String::from_utf8(bytes).map_err(|_| SyntaxError::Expected("text in UTF-8"))
}
