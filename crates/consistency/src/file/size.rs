//! The limit on the values of an entry. They are counted before they are built, because a map of 8 bytes takes 640 in memory.

use std::fmt;

/// Twice as many as a history can add to a set. So many take about 130 MB.
const VALUES_MAX: usize = 4_000_000;
/// How many values a list and a map count as, besides their content.
pub(super) const LIST_VALUES: usize = 5;
pub(super) const MAP_VALUES: usize = 20;

/// An entry has too many values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooManyValues;

impl fmt::Display for TooManyValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "an entry has at most {VALUES_MAX} values, where a list counts as {LIST_VALUES} and a map as {MAP_VALUES}"
        )
    }
}

impl std::error::Error for TooManyValues {}

/// The values of one entry so far.
#[derive(Debug, Default)]
pub(super) struct Count(usize);

impl Count {
    pub(super) const fn add(&mut self, values: usize) -> Result<(), TooManyValues> {
        self.0 += values;
        if self.0 > VALUES_MAX { Err(TooManyValues) } else { Ok(()) }
    }

    /// Counts a byte of JSON outside of strings. Each comma stands for one more value.
    pub(super) const fn add_json(&mut self, byte: u8) -> Result<(), TooManyValues> {
        match byte {
            b',' => self.add(1),
            b'[' => self.add(LIST_VALUES),
            b'{' => self.add(MAP_VALUES),
            _ => Ok(()),
        }
    }
}

/// Counts the values of an entry in JSON, without parsing it.
pub fn check_entry_size(json: &str) -> Result<(), TooManyValues> {
    let mut count = Count::default();
    let mut is_in_string = false;
    let mut bytes = json.bytes();
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => drop(bytes.next()),
            (_, true) => {}
            (_, false) => count.add_json(byte)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{History, Model};

    #[test]
    fn an_entry_with_too_many_values_is_refused_in_each_format() {
        let maps = "{},".repeat(VALUES_MAX / MAP_VALUES);
        let json = format!(r#"{{"process": 0, "type": "invoke", "f": "write", "value": [{maps} 1]}}"#);
        let edn = format!("{{:process 0 :type :invoke :f :write :value [{maps} 1]}}");
        for text in [&json, &edn] {
            let error = History::read(Model::Register, text.as_bytes()).unwrap_err();
            assert_eq!(error.reason, TooManyValues.to_string());
        }
        assert_eq!(check_entry_size(&json), Err(TooManyValues));
        assert_eq!(check_entry_size(&format!(r#"{{"value": "\"{maps}"}}"#)), Ok(()));
    }
}
