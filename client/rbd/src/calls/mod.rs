//! Methods of the class `rbd` and of `lock`, each with the types of its input and output.
//!
//! What changes an object is an [`Op`], to be sent with others or alone. A question is a [`Call`], whose
//! answer has a type. The cluster's side is osd/classes/.

pub mod clones;
pub mod directory;
pub(crate) mod features;
pub mod header;
pub mod lock;
pub mod object_map;
pub mod snapshots;

use messenger::messages::Op;
pub use objecter::class::Call;
use objecter::class_input as input;
use types::Decode;

fn read<T: Decode>(method: &str, input: Vec<u8>) -> Call<T> {
    Call::new("rbd", method, &input)
}
fn change(method: &str, input: Vec<u8>) -> Op {
    Op::call("rbd", method, &input)
}
