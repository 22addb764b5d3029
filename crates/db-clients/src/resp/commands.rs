//! The commands of operations. A set is kept as a list, so that a command that is applied twice leaves a duplicate.

use std::fmt::Display;

use crate::Data;

/// The write comes last, so an error of the script means that nothing was written.
const CAS_SCRIPT: &str =
    "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end redis.call('SET', KEYS[1], ARGV[2]) return 1";

/// The key of a set, after the prefix.
pub(super) const SET_KEY: &str = "set";

/// The name of a command and its arguments.
pub(super) type Command = Vec<String>;

/// The commands for the keys with one prefix.
pub(super) struct Commands {
    pub(super) prefix: String,
}

/// The commands for a kind of data, with placeholders.
pub(crate) fn describe(data: Data) -> Vec<(&'static str, String)> {
    let commands = Commands { prefix: "$TABLE".to_owned() };
    let mut all = vec![("prepare", commands.prepare())];
    match data {
        Data::Set => all.extend([("add", commands.append(SET_KEY, "$VALUE")), ("read", commands.read_list(SET_KEY))]),
        Data::Register => all.extend([
            ("read", commands.read("$KEY")),
            ("write", commands.write("$KEY", "$VALUE")),
            ("cas", commands.cas("$KEY", "$OLD", "$VALUE")),
        ]),
        Data::Lists => all.extend([
            ("begin", command(&["MULTI"])),
            ("append", commands.append("$KEY", "$VALUE")),
            ("read", commands.read_list("$KEY")),
            ("commit", command(&["EXEC"])),
        ]),
    }
    all.into_iter().map(|(purpose, command)| (purpose, render(command))).collect()
}

fn render(command: Command) -> String {
    let quote = |word: String| if word.contains(' ') { format!("\"{word}\"") } else { word };
    command.into_iter().map(quote).collect::<Vec<_>>().join(" ")
}

pub(super) fn command(words: &[&str]) -> Command {
    words.iter().map(ToString::to_string).collect()
}

/// The key of a command of [`Commands`].
pub(super) fn key_of(command: &Command) -> &str {
    &command[if command[0] == "EVAL" { 3 } else { 1 }]
}

impl Commands {
    /// Keys need no preparation. This write only shows that the server takes writes.
    pub(super) fn prepare(&self) -> Command {
        self.write("prepared", 1)
    }

    /// Its reply is 1 after [`Self::prepare`].
    pub(super) fn is_prepared(&self) -> Command {
        command(&["EXISTS", &self.key("prepared")])
    }

    pub(super) fn append(&self, key: impl Display, value: impl Display) -> Command {
        command(&["RPUSH", &self.key(key), &value.to_string()])
    }

    pub(super) fn read_list(&self, key: impl Display) -> Command {
        command(&["LRANGE", &self.key(key), "0", "-1"])
    }

    pub(super) fn read(&self, key: impl Display) -> Command {
        command(&["GET", &self.key(key)])
    }

    pub(super) fn write(&self, key: impl Display, value: impl Display) -> Command {
        command(&["SET", &self.key(key), &value.to_string()])
    }

    pub(super) fn cas(&self, key: impl Display, old: impl Display, new: impl Display) -> Command {
        command(&["EVAL", CAS_SCRIPT, "1", &self.key(key), &old.to_string(), &new.to_string()])
    }

    fn key(&self, key: impl Display) -> String {
        format!("{}:{key}", self.prefix)
    }
}
