//! Recognises the workloads of Jepsen and Maelstrom, to explain why a file does not fit the requested model.

use serde_json::Value;

use super::record::Record;
use crate::entry::Model;

/// The signs of a model in the records so far.
#[derive(Default)]
pub(super) struct Clues {
    /// The model of the first operation that only one model has.
    model: Option<&'static str>,
    has_add: bool,
    has_read_a_number: bool,
    has_read_a_list: bool,
}

impl Clues {
    pub(super) fn observe(&mut self, record: &Record) {
        self.model = self.model.or_else(|| model_of(record));
        self.has_add |= record.function == "add";
        if record.function == "read" {
            self.has_read_a_number |= record.value.is_number();
            self.has_read_a_list |= record.value.is_array();
        }
    }

    /// A sentence that names the model of the file, if it is not the requested one.
    pub(super) fn hint(&self, requested: Model) -> Option<String> {
        let name = match self.model {
            Some(name) => name,
            None if self.has_add && self.has_read_a_number && !self.has_read_a_list => "counter",
            None if self.has_add => "set",
            None => return None,
        };
        let guess = format!("This looks like a history of the model `{name}`");
        match name.parse::<Model>() {
            Ok(model) if model == requested => None,
            Ok(_) => Some(guess),
            Err(_) => Some(format!("{guess}, which Holdfast lacks: it has set, register and append")),
        }
    }
}

fn model_of(record: &Record) -> Option<&'static str> {
    match record.function.as_str().unwrap_or("txn") {
        "txn" => record.value.as_array()?.iter().find_map(model_of_micro_op),
        "write" | "cas" => Some("register"),
        "transfer" => Some("bank"),
        "enqueue" | "dequeue" | "drain" => Some("queue"),
        "inc" | "incr" | "increment" => Some("counter"),
        "acquire" | "release" => Some("mutex"),
        "send" | "poll" | "assign" | "subscribe" => Some("kafka"),
        "broadcast" => Some("broadcast"),
        "generate" => Some("unique-ids"),
        "echo" => Some("echo"),
        _ => None,
    }
}

fn model_of_micro_op(micro_op: &Value) -> Option<&'static str> {
    match micro_op[0].as_str()? {
        "append" => Some("append"),
        "w" => Some("rw-register"),
        "send" | "poll" => Some("kafka"),
        _ => None,
    }
}
