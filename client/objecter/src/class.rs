//! Calls of object classes, with the types of what they answer.

pub mod lock;

use crate::{Failure, OpReply};
use messenger::messages::Op;
use types::{Decode, Reader, enc};

/// A question to a class, answered with `T`.
#[derive(Debug, Clone)]
pub struct Call<T> {
    pub op: Op,
    decode: Decoder<T>,
}

type Decoder<T> = fn(&mut Reader<'_>) -> enc::Result<T>;

impl<T: Decode> Call<T> {
    pub fn new(class: &str, method: &str, input: &[u8]) -> Self {
        Self { op: Op::call(class, method, input), decode: T::decode }
    }

    /// The same call, for an answer that is not in the usual encoding of `T`.
    #[must_use]
    pub fn decoded_by(self, decode: Decoder<T>) -> Self {
        Self { decode, ..self }
    }

    /// From a reply in which this call was operation `index`.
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
