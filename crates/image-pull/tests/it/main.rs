//! Pulls from a registry on loopback that misbehaves on demand. `tests/e2e/pulling` has a real one.

mod downloads;
mod logins;
mod mock;
mod names;
mod routes;
mod site;
