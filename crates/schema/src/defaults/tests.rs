//! Tests of the defaults.
