//! `hello`: small methods that show what a class can do, and two that do what they must not.

use crate::{Answer, Call, Caller, Class, changes, errno, reads, writes};
use types::Reader;

pub const CLASS: Class = Class {
    name: "hello",
    methods: &[
        reads("say_hello", say_hello),
        writes("record_hello", record_hello),
        writes("write_return_data", write_return_data),
        writes("writes_dont_return_data", write_return_data),
        writes("write_too_much_return_data", write_too_much_return_data),
        reads("replay", replay),
        changes("turn_it_to_11", turn_it_to_11),
        writes("bad_reader", replay),
        reads("bad_writer", bad_writer),
    ],
};

const HELLO_BYTES_MAX: usize = 100;
const REPLAY_BYTES_MAX: u64 = 1100;

fn hello(input: &mut Reader<'_>) -> Answer {
    let who = match input.rest() {
        [] => b"world",
        who if who.len() > HELLO_BYTES_MAX => return Err(errno::EINVAL.into()),
        who => who,
    };
    Ok([b"Hello, ", who, b"!"].concat())
}

fn say_hello(_: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    hello(input)
}

/// Only an object that is not there yet.
fn record_hello(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let text = hello(input)?;
    if object.exists() {
        return Err(errno::EEXIST.into());
    }
    object.write_full(text.into())?;
    sign(object, "said_by")
}

fn sign(object: &mut Call<'_>, name: &str) -> Answer {
    let Caller { name: client, addr } = object.caller();
    object.set_xattr(name, format!("{client} {addr}").into())?;
    Ok(Vec::new())
}

/// What a write says reaches clients that ask for it with RETURNVEC.
fn write_return_data(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.set_xattr("foo", "bar".into())?;
    if !input.is_empty() {
        object.failure_output = "too much input data!".into();
        return Err(errno::EINVAL.into());
    }
    object.result = 42;
    Ok("you might see this".into())
}

fn write_too_much_return_data(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    object.set_xattr("foo", "bar".into())?;
    object.result = 42;
    Ok("you should not see this because it is toooooo long. ".repeat(10).into())
}

fn replay(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    Ok(object.read(0, REPLAY_BYTES_MAX)?.into())
}

fn turn_it_to_11(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    if !input.is_empty() {
        return Err(errno::EINVAL.into());
    }
    let text = object.read(0, REPLAY_BYTES_MAX)?;
    object.write_full(text.to_ascii_uppercase().into())?;
    sign(object, "amplified_by")
}

fn bad_writer(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.write_full(input.rest().to_vec().into())?;
    Ok(Vec::new())
}
