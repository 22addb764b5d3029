//! Ready-made clients of PostgreSQL, MySQL and RESP, for loads with a model.
//!
//! [`run`] is a long-running program in the sense of `docs/reference/histories.md`: it reads a request from each line
//! of its input, and prints the outcome. A wrong `ok` or `fail` would become a false verdict about the database. So no
//! operation is sent twice, and an error after a commit was sent means `info`, unless it is known to leave the data
//! unchanged.
//! `docs/reference/database-clients.md` lists these errors.
//!
//! In SQL, a set has a row for each value, and the other models a row for each key. In RESP, a set is one list, a register uses
//! `GET`, `SET` and `EVAL`, and `append` has a list for each key, with `MULTI` and `EXEC`.

mod client;
mod connection;
mod error;
mod names;
mod program;
mod request;
mod resp;
mod response;
mod settings;
mod sql;
mod target;
#[cfg(test)]
mod tests;

pub use program::{run, serve_streams};
pub use settings::{Certificate, Data, Isolation, Settings, Tunnels};
pub use target::{Protocol, Target};

/// The statements that a client sends, each with its purpose. `$TABLE`, `$KEY`, `$VALUE` and `$OLD` stand for the parts that vary.
#[must_use]
pub fn statements(protocol: Protocol, data: Data, isolation: Option<Isolation>) -> Vec<(&'static str, String)> {
    match protocol {
        Protocol::Postgresql => sql::describe(sql::Dialect::Postgresql, data, isolation),
        Protocol::Mysql => sql::describe(sql::Dialect::Mysql, data, isolation),
        Protocol::Resp => resp::describe(data),
    }
}
