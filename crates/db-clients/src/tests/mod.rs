//! Tests of the whole program, through its input and output. The ignored ones start real servers on the loopback address.

mod contract;
mod harness;
mod long;
mod postgresql;
mod program;
mod proxy;
mod redis;
mod responses;
mod server;
