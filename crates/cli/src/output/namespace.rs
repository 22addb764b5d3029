//! Namespaces in printed names and commands. The default one is left out.

/// Whether commands use this namespace without a flag.
fn is_default(namespace: &str) -> bool {
    matches!(namespace, "" | "default")
}

/// The flag for a suggested command, with a space before it.
pub(crate) fn flag(namespace: &str) -> String {
    if is_default(namespace) { String::new() } else { format!(" -n {namespace}") }
}

/// The name of an object, with its namespace before it.
pub(crate) fn qualified(namespace: &str, name: &str) -> String {
    if is_default(namespace) { name.to_owned() } else { format!("{namespace}/{name}") }
}
