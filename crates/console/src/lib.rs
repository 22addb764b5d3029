//! The side of the program that faces the user's terminal: printing, errors with their exit codes, and signals. It has no verbs.

pub mod duration;
pub mod error;
pub mod print;
pub mod refusal;
mod shell;
pub mod terminal;

pub use shell::shell_word;
