//! Server-side apply.
use crate::Message;
use serde_json::Value;

#[derive(Clone, Copy, Debug)]
pub struct Manager<'a> {
    pub name: &'a str,
    pub api_version: &'a str,
    pub subresource: &'a str,
    pub time: &'a str,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    #[error("Apply failed with conflicts")]
    Conflicts(Vec<Conflict>),
    #[error("{0}")]
    Invalid(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    pub field: String,
    pub message: String,
}

pub fn apply(_: Option<&Value>, applied: &Value, _: &Message, _: &Manager<'_>, _: bool) -> Result<Value, ApplyError> {
    Ok(applied.clone())
}

pub fn update(_: Option<&Value>, _: &mut Value, _: &Message, _: &Manager<'_>) -> Result<(), String> {
    Ok(())
}

pub fn keep_times(_live: &Value, _new: &mut Value) {}
