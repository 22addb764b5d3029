//! The rules for Events, in both of their forms.

use super::field::Field;
use super::syntax::QUALIFIED;

const NOTE_BYTES_MAX: usize = 1_024;

pub(crate) fn check(event: &Field<'_>) {
    let is_core = event.value["apiVersion"] == "v1";
    let (own, of_object) = (event.at("metadata").at("namespace").text(), event.at("involvedObject").at("namespace"));
    if is_core && !event.has("eventTime") {
        // An event about an object without a namespace is in `default`.
        if own != Some(of_object.text()).filter(|name| !name.is_empty()).unwrap_or("default") {
            of_object.invalid("does not match the namespace of the event");
        }
        return;
    }
    let (controller, note) = if is_core { ("reportingComponent", "message") } else { ("reportingController", "note") };
    event.at(controller).require_as(QUALIFIED);
    for name in ["eventTime", "reportingInstance", "action", "reason"] {
        event.at(name).require();
    }
    if NOTE_BYTES_MAX < event.at(note).text().len() {
        event.renamed(note, "message").invalid(&format!("must have at most {NOTE_BYTES_MAX} bytes"));
    }
    if !is_core && !["Normal", "Warning"].contains(&event.at("type").text()) {
        event.at("type").invalid("must be Normal or Warning");
    }
}
