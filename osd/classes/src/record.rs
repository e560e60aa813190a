//! Declares Ceph's versioned structs by their fields.

/// Declares a struct whose encoding is Ceph's header with `(version, compat)`, followed by its fields in order.
///
/// A field that is marked `= since N` has its default value in an encoding older than version N.
macro_rules! record {
    ($(
        $(#[$attribute:meta])*
        $visibility:vis struct $name:ident($version:literal, $compat:literal) {$(
            $(#[$field_attribute:meta])*
            $field:ident: $type:ty $(= since $since:literal)?,
        )*}
    )*) => {$(
        $(#[$attribute])*
        #[derive(Debug, Clone, PartialEq, Eq, Default)]
        $visibility struct $name {$(
            $(#[$field_attribute])*
            pub $field: $type,
        )*}

        impl types::Encode for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                types::enc::versioned(out, $version, $compat, |out| {
                    $(types::Encode::encode(&self.$field, out);)*
                });
            }
        }

        impl types::Decode for $name {
            fn decode(r: &mut types::Reader<'_>) -> types::enc::Result<Self> {
                let (_version, mut r) = r.versioned(stringify!($name), $version)?;
                Ok(Self {$(
                    $field: if true $(&& _version >= $since)? { r.get()? } else { Default::default() },
                )*})
            }
        }
    )*};
}
pub(crate) use record;

use crate::{Answer, Fail};
use types::{Decode, Encode, Reader};

/// The only field of a request.
pub(crate) fn argument<T: Decode>(input: &mut Reader<'_>) -> Result<T, Fail> {
    Ok(input.versioned("request", 1)?.1.get()?)
}

/// A reply of version 1 with these fields.
pub(crate) fn reply(fields: &[&dyn Encode]) -> Answer {
    versioned_reply(1, 1, fields)
}

pub(crate) fn versioned_reply(version: u8, compat: u8, fields: &[&dyn Encode]) -> Answer {
    let mut out = Vec::new();
    types::enc::versioned(&mut out, version, compat, |out| {
        fields.iter().for_each(|field| field.encode(out));
    });
    Ok(out)
}
