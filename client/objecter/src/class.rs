//! Calls of object class methods, with the types of their outputs.

pub mod lock;

use crate::{Failure, OpReply};
use messenger::messages::Op;
use types::{Decode, Reader, enc};

/// A call of a class method whose output decodes as `T`.
#[derive(Debug, Clone)]
pub struct Call<T> {
    /// The operation to send, alone or with others on the same object.
    pub op: Op,
    decode: Decoder<T>,
}

type Decoder<T> = fn(&mut Reader<'_>) -> enc::Result<T>;

impl<T: Decode> Call<T> {
    /// Calls `method` of `class` with its encoded `input`.
    pub fn new(class: &str, method: &str, input: &[u8]) -> Self {
        Self { op: Op::call(class, method, input), decode: T::decode }
    }

    /// The same call, for an output that is not in the usual encoding of `T`.
    #[must_use]
    pub fn decoded_by(self, decode: Decoder<T>) -> Self {
        Self { decode, ..self }
    }

    /// Decodes the output from a reply in which this call was operation `index`. Trailing bytes are
    /// ignored, and too few are a [`Failure::BadReply`].
    pub fn answer(&self, reply: &OpReply, index: usize) -> Result<T, Failure> {
        // Newer clusters may say more than is known here.
        let output = reply.output(index).to_bytes();
        (self.decode)(&mut Reader::new(&output)).map_err(|_| Failure::BadReply)
    }
}

/// The encodings of some values, one after the other: what most methods take. For crates that name `types`.
#[doc(hidden)]
#[macro_export]
macro_rules! class_input {
    ($($value:expr),* $(,)?) => {{
        #[allow(unused_mut, reason = "some methods have no input")]
        let mut out: Vec<u8> = Vec::new();
        $(types::Encode::encode(&$value, &mut out);)*
        out
    }};
}
