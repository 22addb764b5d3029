//! Ready-made clients of databases.
