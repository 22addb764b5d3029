//! The rules for the names of objects, for labels and for their values.

use crate::text::quoted;
use schema::validation::syntax::{DATA_KEY, LABEL, LABEL_VALUE, QUALIFIED, QUALIFIED_ANY_CASE, SUBDOMAIN, Syntax};
use thiserror::Error;

/// The longest host name.
const POD_NAME_LEN_MAX: usize = 63;
/// The longest name of a set: its pods' revision label must still fit.
const SET_NAME_LEN_MAX: usize = 52;

/// Why a name is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum NameError {
    /// More characters than Holdfast has room for.
    #[error("{} has {} characters: at most {len_max} are allowed", quoted(.name), .name.chars().count())]
    TooLong {
        /// The invalid text.
        name: String,
        /// How many characters it may have.
        len_max: usize,
    },
    /// It lacks the form that Kubernetes demands.
    #[error("{} {rule}", quoted(.name))]
    Malformed {
        /// The invalid text.
        name: String,
        /// That form, as a predicate.
        rule: &'static str,
    },
}

/// Checks the name of a set: a DNS label that leaves room for the names of its pods.
///
/// # Errors
/// If it is no such name.
pub fn check_set_name(name: &str) -> Result<(), NameError> {
    check_len(name, SET_NAME_LEN_MAX)?;
    check_label(name)
}

/// Checks the name of a bare pod: a DNS subdomain that is short enough for a host name.
///
/// # Errors
/// If it is no such name.
pub fn check_pod_name(name: &str) -> Result<(), NameError> {
    check_len(name, POD_NAME_LEN_MAX)?;
    check_subdomain(name)
}

/// Checks a DNS label: namespaces, services, containers, ports, claim templates.
///
/// # Errors
/// If it is no DNS label.
pub fn check_label(name: &str) -> Result<(), NameError> {
    check(name, LABEL)
}

/// Checks a DNS subdomain: pods, claims, volumes, classes, nodes.
///
/// # Errors
/// If it is no DNS subdomain.
pub fn check_subdomain(name: &str) -> Result<(), NameError> {
    check(name, SUBDOMAIN)
}

/// Checks a label's key: a name, with an optional subdomain and `/` before it.
///
/// # Errors
/// If it is no such key.
pub fn check_label_key(key: &str) -> Result<(), NameError> {
    check(key, QUALIFIED)
}

/// Checks an annotation's key, which is that of a label in any case.
pub(crate) fn check_annotation_key(key: &str) -> Result<(), NameError> {
    check(key, QUALIFIED_ANY_CASE)
}

/// Checks a key of a config map or a secret, which is a file name, too.
pub(crate) fn check_data_key(key: &str) -> Result<(), NameError> {
    check(key, DATA_KEY)
}

/// Checks a label's value; it may be empty.
///
/// # Errors
/// If it is no such value.
pub fn check_label_value(value: &str) -> Result<(), NameError> {
    check(value, LABEL_VALUE)
}

fn check(name: &str, Syntax { accepts, rule }: Syntax) -> Result<(), NameError> {
    if accepts(name) { Ok(()) } else { Err(NameError::Malformed { name: name.to_owned(), rule }) }
}

fn check_len(name: &str, len_max: usize) -> Result<(), NameError> {
    if name.chars().count() <= len_max { Ok(()) } else { Err(NameError::TooLong { name: name.to_owned(), len_max }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Check = fn(&str) -> Result<(), NameError>;

    #[test]
    fn good_names_pass() {
        let table: [(Check, &[&str]); 5] = [
            (check_set_name, &["web", "a", "0-9", &"a".repeat(52)]),
            (check_label, &["www", "web-0", &"a".repeat(63)]),
            (check_subdomain, &["web-0", "n1.example.com", &"a".repeat(253)]),
            (check_label_key, &["app", "app.kubernetes.io/name", "A_b.c"]),
            (check_label_value, &["", "Web_1.0"]),
        ];
        for (check, names) in table {
            for name in names {
                assert_eq!(check(name), Ok(()), "{name}");
            }
        }
    }

    #[test]
    fn bad_names_are_refused() {
        let table: [(Check, &[&str]); 5] = [
            (check_set_name, &["", "Web", "web_1", "-web", "web-", "a.b", "wéb", &"a".repeat(53)]),
            (check_label, &["", "a b", &"a".repeat(64)]),
            (check_subdomain, &["", ".", "a..b", "a.", "a.-b", "A", &"a".repeat(254)]),
            (check_label_key, &["", "/", "a/", "/a", "a/b/c", "_a", "A/b"]),
            (check_label_value, &["-", "a b", "ä", &"a".repeat(64)]),
        ];
        for (check, names) in table {
            for name in names {
                assert!(check(name).is_err(), "{name}");
            }
        }
    }
}
