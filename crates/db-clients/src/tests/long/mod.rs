//! The long tests of the clients, which `.ci/long` runs.

mod mariadb;
