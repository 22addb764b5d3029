//! The macros that generate encoders and decoders from lists of numbered fields. They use the names that `records`
//! imports.

/// Values behind an `Arc`, encoded like the values themselves.
macro_rules! shared {
    ($($type:ty),* $(,)?) => {$(
        impl Value for std::sync::Arc<$type> {
            fn write(&self, field: u32, out: &mut Encoder) {
                Value::write(&**self, field, out);
            }

            fn write_unless_default(&self, field: u32, out: &mut Encoder) {
                (**self).write_unless_default(field, out);
            }

            fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
                <$type>::read(wire, input).map(Self::new)
            }

            fn absent() -> Result<Self, CodecError> {
                <$type>::absent().map(Self::new)
            }
        }
    )*};
}

/// Structs: `Type { 1: field, 2: field since 1, …; skip 3 }`. A missing field does not compile. `since` is the event level
/// that a program has to know before the field may be written; `skip` lists the numbers of former fields.
macro_rules! record {
    ($($type:ident {
        $($number:literal: $field:ident $(since $since:literal)?),* $(,)? $(; skip $($former:literal),+)?
    })*) => {$(
        impl Record for $type {
            fn encode_fields(&self, out: &mut Encoder) {
                let Self { $($field),* } = self;
                $(out.since(0 $(+ $since)?, |out| Field::write_field($field, $number, out));)*
            }

            #[deny(unreachable_patterns)]
            fn decode_fields(input: &mut Decoder<'_>) -> Result<Self, CodecError> {
                input.reserve(size_of::<Self>())?;
                $(let mut $field = None;)*
                while let Some((number, wire)) = input.key()? {
                    match number {
                        $($number => Field::read_field(&mut $field, wire, input)?,)*
                        $($($former)|+ => input.skip(number, wire)?,)?
                        _ => input.unknown(stringify!($type), number, wire)?,
                    }
                }
                Ok(Self { $($field: Field::finish($field)?),* })
            }
        }
    )*};
}

/// Enums with fields: `Enum { 1: Variant { 1: field, … }, 2: Variant { … } since 1, … }`, encoded as a message whose only
/// field is the variant. A missing variant or field does not compile. `since` may follow a variant or a field.
macro_rules! variants {
    ($($type:ident { $(
        $number:literal: $variant:ident
            $({ $($n:literal: $field:ident $(since $field_since:literal)?),* })?
            $(( $($tn:literal: $tuple:ident),* ))?
            $(since $since:literal)?
    ),* $(,)? })*) => {$(
        impl Record for $type {
            fn encode_fields(&self, out: &mut Encoder) {
                match self {
                    $(Self::$variant $({ $($field),* })? $(( $($tuple),* ))? => {
                        out.message($number, |_out| {
                            $($(_out.since(0 $(+ $field_since)?, |out| Field::write_field($field, $n, out));)*)?
                            $($(Field::write_field($tuple, $tn, _out);)*)?
                        });
                        $(out.needs($since);)?
                    })*
                }
            }

            #[deny(unreachable_patterns)]
            fn decode_fields(input: &mut Decoder<'_>) -> Result<Self, CodecError> {
                let kind = stringify!($type);
                let Some((number, wire)) = input.key()? else { return Err(CodecError::Missing { kind }) };
                let mut input = input.message(wire)?;
                match number {
                    $($number => {
                        $($(let mut $field = None;)*)?
                        $($(let mut $tuple = None;)*)?
                        while let Some((number, wire)) = input.key()? {
                            match number {
                                $($($n => Field::read_field(&mut $field, wire, &mut input)?,)*)?
                                $($($tn => Field::read_field(&mut $tuple, wire, &mut input)?,)*)?
                                _ => input.unknown(stringify!($variant), number, wire)?,
                            }
                        }
                        Ok(Self::$variant
                            $({ $($field: Field::finish($field)?),* })?
                            $(( $(Field::finish($tuple)?),* ))?)
                    })*
                    number => Err(CodecError::VariantUnknown { kind, number: number.into() }),
                }
            }
        }

        impl Variants for $type {
            const NAMES: &'static [&'static str] = &[$(stringify!($variant)),*];

            fn variant_name(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => stringify!($variant),)*
                }
            }
        }
    )*};
}

/// Enums without fields, encoded as a number; 0 is the default. `since` may follow a variant.
macro_rules! plain_enums {
    ($($type:ident { $($number:literal: $variant:ident $(since $since:literal)?),* $(,)? })*) => {$(
        impl Value for $type {
            fn write(&self, field: u32, out: &mut Encoder) {
                let number = match self {
                    $(Self::$variant => {
                        $(out.needs($since);)?
                        $number
                    })*
                };
                out.number(field, number);
            }

            fn write_unless_default(&self, field: u32, out: &mut Encoder) {
                if *self != Self::default() {
                    self.write(field, out);
                }
            }

            #[deny(unreachable_patterns)]
            fn read(wire: WireType, input: &mut Decoder<'_>) -> Result<Self, CodecError> {
                match input.number(wire)? {
                    $($number => Ok(Self::$variant),)*
                    number => Err(CodecError::VariantUnknown { kind: stringify!($type), number }),
                }
            }

            fn absent() -> Result<Self, CodecError> {
                Ok(Self::default())
            }
        }
    )*};
}

pub(super) use {plain_enums, record, shared, variants};

#[cfg(test)]
mod tests {
    use crate::wire::{Decoder, Encoder, Field, Value};
    use crate::{CodecError, Record, Variants, decode_strictly, encode, encode_with_level, without_fields_above};
    use domain::EventLevel;
    use prost::encoding::WireType;

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    struct Door {
        width: u32,
        colour: u32,
        lock: Lock,
    }

    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    enum Lock {
        #[default]
        Key,
        Code,
    }

    #[derive(Clone, Debug, PartialEq, Eq)]
    enum Change {
        Painted { colour: u32, coats: u32 },
        Removed,
    }

    record! { Door { 1: width, 2: colour since 2, 4: lock; skip 3 } }
    variants! { Change { 1: Painted { 1: colour, 2: coats since 1 }, 2: Removed since 3 } }
    plain_enums! { Lock { 0: Key, 1: Code since 4 } }

    #[track_caller]
    fn assert_needs(value: &impl Record, level: u32) {
        assert_eq!(encode_with_level(value).1, EventLevel(level));
    }

    #[test]
    fn a_value_needs_the_level_of_the_newest_field_that_it_uses() {
        assert_needs(&Door { width: 7, ..Door::default() }, 0);
        assert_needs(&Door { colour: 7, ..Door::default() }, 2);
        assert_needs(&Door { colour: 7, lock: Lock::Code, ..Door::default() }, 4);
        assert_needs(&Change::Painted { colour: 7, coats: 0 }, 0);
        assert_needs(&Change::Painted { colour: 7, coats: 2 }, 1);
        assert_needs(&Change::Removed, 3);
        assert_eq!(Change::NAMES, ["Painted", "Removed"]);
    }

    #[test]
    fn fields_that_need_a_higher_level_can_be_left_out_and_variants_cannot() {
        let door = Door { width: 7, colour: 7, lock: Lock::Key };
        assert_eq!(without_fields_above(&door, EventLevel(2)), Ok(door.clone()));
        assert_eq!(without_fields_above(&door, EventLevel(1)), Ok(Door { colour: 0, ..door }));
        let locked = Door { lock: Lock::Code, ..Door::default() };
        assert_eq!(without_fields_above(&locked, EventLevel(3)), Err(EventLevel(4)));
    }

    #[test]
    fn a_former_field_is_skipped_and_an_unknown_one_is_refused() {
        let door = Door { width: 7, ..Door::default() };
        let with = |field: u8| [encode(&door), vec![field << 3, 1]].concat();
        assert_eq!(decode_strictly(&with(3)), Ok(door.clone()));
        assert_eq!(decode_strictly::<Door>(&with(5)), Err(CodecError::FieldUnknown { kind: "Door", number: 5 }));
    }
}
