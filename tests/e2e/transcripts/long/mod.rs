//! The long tests of transcripts, which `.ci/long` runs.

mod guides;
