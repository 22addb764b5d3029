//! The way of a container's variables to a command that joins it. On that way this program runs itself, outside of the
//! container and with the agent's privileges, and there the dynamic loader must not see variables like `LD_PRELOAD`. So
//! every variable travels with a prefix, which is removed when the process becomes the command.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

use crate::marks::{COMMAND_VARIABLE, CONTAINER_DIR_VARIABLE, NODE_MARK_VARIABLE};

/// No program knows a variable whose name begins with this.
const PREFIX: &[u8] = b"+";
/// Processes are found by these, so they keep their names.
const MARKS: [&str; 3] = [CONTAINER_DIR_VARIABLE, NODE_MARK_VARIABLE, COMMAND_VARIABLE];

/// The environment for a process of this program that is to become a command with the variables `env`.
pub(crate) fn packed(env: &BTreeMap<String, String>) -> impl Iterator<Item = (OsString, &str)> {
    env.iter().map(|(name, value)| {
        let prefix: &[u8] = if MARKS.contains(&name.as_str()) { &[] } else { PREFIX };
        (OsString::from_vec([prefix, name.as_bytes()].concat()), value.as_str())
    })
}

/// The environment of the command, from that of the process that becomes the command.
pub(crate) fn unpacked(own: impl Iterator<Item = (OsString, OsString)>) -> BTreeMap<OsString, OsString> {
    let unpack = |(name, value): (OsString, OsString)| match name.as_bytes().strip_prefix(PREFIX) {
        Some(bare) => Some((OsStr::from_bytes(bare).to_owned(), value)),
        None => MARKS.iter().any(|mark| name == *mark).then_some((name, value)),
    };
    own.filter_map(unpack).collect()
}

/// Removes the variables of the dynamic loader: for a command that is this program.
pub(crate) fn without_loader(env: &mut BTreeMap<OsString, OsString>) {
    env.retain(|name, _| !name.as_bytes().starts_with(b"LD_") && name != "GLIBC_TUNABLES");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owned(env: &[(&str, &str)]) -> BTreeMap<String, String> {
        env.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn as_os(env: &BTreeMap<String, String>) -> BTreeMap<OsString, OsString> {
        env.iter().map(|(name, value)| (name.into(), value.into())).collect()
    }

    #[test]
    fn variables_arrive_as_they_were_and_only_marks_keep_their_names_on_the_way() {
        let env = owned(&[("LD_PRELOAD", "/x.so"), ("PATH", "/bin"), ("+ODD", "+"), (NODE_MARK_VARIABLE, "c/n1")]);
        let travelling: BTreeMap<_, _> = packed(&env).map(|(name, value)| (name, OsString::from(value))).collect();
        let names: Vec<_> = travelling.keys().map(|name| name.to_str().unwrap()).collect();
        assert_eq!(names, ["++ODD", "+LD_PRELOAD", "+PATH", NODE_MARK_VARIABLE]);
        // A variable that another program has added on the way is not the container's.
        let added = travelling.into_iter().chain([("LC_CTYPE".into(), "C.UTF-8".into())]);
        assert_eq!(unpacked(added), as_os(&env));
    }

    #[test]
    fn the_variables_of_the_loader_are_removed() {
        let mut own = as_os(&owned(&[("LD_PRELOAD", "/x.so"), ("PATH", "/bin")]));
        without_loader(&mut own);
        assert_eq!(own, as_os(&owned(&[("PATH", "/bin")])));
    }
}
