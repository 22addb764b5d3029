//! The limits on the size of the object of a write. Its values are counted before each step that multiplies them.

use super::{Class, Planning, Refusal};
use crate::json::{text, to_text};
use domain::{ObjectKind, StoredKind};
use schema::managed;
use schema::size::{self, Excess};
use serde_json::Value;

/// The largest JSON of an object, in bytes.
const OBJECT_BYTES_MAX: usize = 3 << 19;
/// The largest JSON of an Event, in bytes.
const EVENT_BYTES_MAX: usize = 16 << 10;
/// How many values the status of an object that is beyond the limit may grow to.
const FREE_STATUS_VALUES: usize = 10_000;

impl Planning<'_> {
    /// Refuses an object that has too many values, or will have them once its managers are recorded.
    pub(super) fn check_values(&self, object: &Value) -> Result<(), Refusal> {
        self.refuse_excess(object, self.measure(object))
    }

    /// Refuses a complete object that is too large. Returns the size of its JSON.
    pub(super) fn check_size(&self, object: &Value) -> Result<usize, Refusal> {
        let bytes_max =
            if self.kind == ObjectKind::Stored(StoredKind::Event) { EVENT_BYTES_MAX } else { OBJECT_BYTES_MAX };
        self.refuse_excess(object, size::check(object))?;
        match to_text(object).len() {
            // The data of a config map is stored without the escapes of JSON.
            bytes
                if bytes <= bytes_max
                    || self.kind == ObjectKind::ConfigMap && bytes - escapes(&object["data"]) <= bytes_max =>
            {
                Ok(bytes)
            }
            _ => Err(Refusal::new(Class::TooLarge, format!("such an object may have {bytes_max} bytes"))),
        }
    }

    fn measure(&self, object: &Value) -> Result<(), Excess> {
        size::check(object)?;
        managed::check_size(object, self.write.resource.object_type())
    }

    /// An object that is beyond the limit already can be changed as long as only its metadata or a small status grows. It may
    /// come from an older version, or from a message of gRPC.
    fn refuse_excess(&self, object: &Value, measured: Result<(), Excess>) -> Result<(), Refusal> {
        let Err(excess) = measured else { return Ok(()) };
        let content = |object: &Value| -> usize {
            let fields = object.as_object().into_iter().flatten();
            let counted = |(name, value): (&String, &Value)| match name.as_str() {
                "metadata" => 0,
                "status" => size::count(value).saturating_sub(FREE_STATUS_VALUES),
                _ => size::count(value),
            };
            fields.map(counted).sum()
        };
        let is_kept = |former: &Value| self.measure(former).is_err() && content(object) <= content(former);
        if self.former().is_some_and(is_kept) {
            return Ok(());
        }
        Err(Refusal::new(Class::TooLarge, format!("the object with its defaults and managed fields has {excess}")))
    }
}

/// How many bytes JSON adds to the texts of a map.
fn escapes(texts: &Value) -> usize {
    texts.as_object().into_iter().flatten().map(|(_, value)| to_text(value).len() - text(value).len()).sum()
}
