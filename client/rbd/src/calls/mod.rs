//! The methods of the object classes `rbd` and `lock`, with the types of their inputs and outputs.
//!
//! A method that changes an object is an [`Op`], which may be sent alone or with others. One that
//! reads is a [`Call`], whose output has a type. The OSDs' side is in osd/classes/.

pub mod clones;
pub mod directory;
pub(crate) mod features;
pub mod groups;
pub mod header;
pub mod lock;
pub mod migration;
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
