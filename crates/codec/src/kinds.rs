//! Kinds are stored by their names. A custom one is `KIND/DEFINITION/SCOPE`, such as `Widget/widgets.example.com/Namespaced`.

use super::CodecError;
use super::wire::{Decoder, Encoder, Value};
use domain::{CustomKind, ObjectKind, StoredKind};
use prost::encoding::WireType;

impl Value for ObjectKind {
    fn write(&self, field: u32, out: &mut Encoder) {
        if matches!(
            self,
            Self::Stored(StoredKind::ControllerRevision | StoredKind::CSINode | StoredKind::VolumeAttachment)
        ) {
            out.needs(4);
        }
        let Self::Stored(StoredKind::Custom(kind)) = self else { return out.bytes(field, self.as_str().as_bytes()) };
        let scope = if kind.is_namespaced() { "Namespaced" } else { "Cluster" };
        out.bytes(field, format!("{}/{}/{scope}", kind.parts().0, kind.definition().name).as_bytes());
    }

    fn write_unless_default(&self, field: u32, out: &mut Encoder) {
        self.write(field, out);
    }

    fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
        let name = String::read(wire, input)?;
        let custom = || match name.split('/').collect::<Vec<_>>()[..] {
            [kind, definition, scope @ ("Namespaced" | "Cluster")] => {
                Some(CustomKind::new(kind, definition, scope == "Namespaced").into())
            }
            _ => None,
        };
        Self::from_name(&name).or_else(custom).ok_or(CodecError::KindUnknown(name))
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

impl Value for CustomKind {
    fn write(&self, field: u32, out: &mut Encoder) {
        ObjectKind::from(*self).write(field, out);
    }

    fn write_unless_default(&self, field: u32, out: &mut Encoder) {
        self.write(field, out);
    }

    fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
        match ObjectKind::read(wire, input)? {
            ObjectKind::Stored(StoredKind::Custom(kind)) => Ok(kind),
            other => Err(CodecError::KindUnknown(other.to_string())),
        }
    }

    fn absent() -> Result<Self, CodecError> {
        Err(CodecError::Missing { kind: "CustomKind" })
    }
}
