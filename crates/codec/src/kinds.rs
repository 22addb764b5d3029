//! Kinds are stored by their names.

use super::CodecError;
use super::wire::{Decoder, Encoder, Value};
use domain::{ObjectKind, StoredKind};
use prost::encoding::WireType;

impl Value for ObjectKind {
    fn write(&self, field: u32, out: &mut Encoder) {
        out.bytes(field, self.as_str().as_bytes());
    }

    fn write_unless_default(&self, field: u32, out: &mut Encoder) {
        self.write(field, out);
    }

    fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
        let name = String::read(wire, input)?;
        Self::from_name(&name).ok_or(CodecError::KindUnknown(name))
    }

    fn absent() -> Result<Self, CodecError> {
        Err(CodecError::Missing { kind: "ObjectKind" })
    }
}

impl Value for StoredKind {
    fn write(&self, field: u32, out: &mut Encoder) {
        ObjectKind::Stored(*self).write(field, out);
    }

    fn write_unless_default(&self, field: u32, out: &mut Encoder) {
        self.write(field, out);
    }

    fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
        match ObjectKind::read(wire, input)? {
            ObjectKind::Stored(kind) => Ok(kind),
            other => Err(CodecError::KindUnknown(other.to_string())),
        }
    }

    fn absent() -> Result<Self, CodecError> {
        Err(CodecError::Missing { kind: "StoredKind" })
    }
}
