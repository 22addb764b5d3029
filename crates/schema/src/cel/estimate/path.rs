//! Traces a value of an expression to its schema.
//!
//! Kubernetes' tracing has quirks that move an estimate by orders of magnitude in either direction. Published definitions are
//! tuned to its results, so the quirks are kept.

use crate::cel::containers::unescape;
use crate::cel::types::property;
use serde_json::Value;
use std::cell::RefCell;
use std::rc::Rc;

/// A field with such a name is traced only in its escaped spelling, as in `self.__namespace__`.
const RESERVED: &str =
    "as break const continue else for function if import let loop namespace package return var void while";

#[derive(Clone, Copy)]
pub(super) enum Step<'a> {
    Name(&'a str),
    /// To an element of a list, or to a value of a map.
    Member,
    /// To an index of a list, or to a key of a map.
    Key,
}

/// The steps from a variable to a value. The path of a computed value is empty.
#[derive(Clone, Default)]
pub(super) struct Path<'a> {
    buffer: Rc<RefCell<Vec<Step<'a>>>>,
    length: usize,
}

impl<'a> Path<'a> {
    /// Appends as Go does to a slice: paths share a buffer until it is full, so `x.b` can overwrite the end of an earlier `x.a`.
    pub(super) fn join(&self, step: Step<'a>) -> Self {
        let length = self.length + 1;
        let mut steps = self.buffer.borrow_mut();
        if let Some(slot) = steps.get_mut(self.length) {
            *slot = step;
            return Self { buffer: Rc::clone(&self.buffer), length };
        }
        let mut grown = steps.clone();
        grown.resize(length.next_power_of_two(), step);
        Self { buffer: Rc::new(grown.into()), length }
    }

    /// The schema at this path. Any first step leads to `root`, so a part of a computed value has the size of `self`.
    pub(super) fn resolve<'s>(&self, root: &'s Value, mut is_resource: bool) -> Option<&'s Value> {
        let mut schema = root;
        for step in self.buffer.borrow().get(1..self.length)? {
            schema = match step {
                Step::Name(name) if RESERVED.split(' ').any(|word| word == *name) => return None,
                Step::Name(name) => {
                    Some(property(schema, is_resource, &unescape(name))).filter(|field| field.is_object())?
                }
                Step::Member => member(schema)?,
                // A key has no schema, which gives it the size zero.
                Step::Key => schema.get("additionalProperties").and(Some(&Value::Null))?,
            };
            is_resource = schema["x-kubernetes-embedded-resource"] == true;
        }
        Some(schema)
    }
}

/// The schema of the elements of a list, or of the values of a map.
pub(super) fn member(schema: &Value) -> Option<&Value> {
    schema.get("items").or_else(|| schema.get("additionalProperties"))
}
