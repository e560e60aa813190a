//! The classes of the S3 gateway against the real OSD's transcript, which
//! `tests/scripts/objects/gateway.py` records.

use super::op::Op;
use super::replay::{RecordedCall, message};
use super::tests::{Object, output};
use super::{RETURN_VEC, info};
use serde_json::Value;
use std::collections::BTreeMap;
use types::{HObject, PoolId};

const BLOCK_BYTES: usize = 256;

fn transcript() -> impl Iterator<Item = Value> {
    let lines = include_str!("../../testdata/gateway.expected").lines();
    lines.map(|line| serde_json::from_str(line).unwrap())
}

fn hex(bytes: &[u8]) -> String {
    let digit = |value: u8| char::from_digit(value.into(), 16).unwrap();
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 0xf)]).collect()
}

fn call_of(line: &Value) -> Option<RecordedCall> {
    let (class, method) = line["call"].as_str()?.split_once('.')?;
    let digits = line["input"].as_str()?;
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
    Some(RecordedCall {
        object: format!("gateway.{}", line["object"].as_str()?),
        class: class.to_owned(),
        method: method.to_owned(),
        input: (0..digits.len()).step_by(2).map(byte).collect(),
    })
}

/// The calls of the transcript, for the test that spoils them.
pub(super) fn calls() -> impl Iterator<Item = RecordedCall> {
    transcript().filter_map(|line| call_of(&line))
}

/// The omap, attributes and data of an object, named as in the transcript.
fn parts_of(object: &Object) -> BTreeMap<String, String> {
    let Some(stored) = &object.memory.object else { return BTreeMap::new() };
    let omap = stored.omap.iter().map(|(key, value)| (format!("omap {}", hex(key)), hex(value)));
    let xattrs = stored.xattrs.iter().filter_map(|(name, value)| {
        let name = name.strip_prefix(&[info::USER_PREFIX]).filter(|name| !name.is_empty())?;
        Some((format!("xattr {}", hex(name)), hex(value)))
    });
    let blocks = stored.data.chunks(BLOCK_BYTES).enumerate();
    let data = blocks
        .filter(|(_, block)| block.iter().any(|byte| *byte != 0))
        .map(|(index, block)| (format!("data {}", index * BLOCK_BYTES), hex(block)));
    omap.chain(xattrs).chain(data).chain([("size".into(), stored.data.len().to_string())]).collect()
}

/// A question mark in `expected` matches any digit.
fn matches(expected: &str, found: &str) -> bool {
    expected == found
        || expected.len() == found.len()
            && expected.bytes().zip(found.bytes()).all(|(a, b)| a == b'?' || a == b)
}

/// One object of the transcript, and what the real OSD has stored in it.
struct Replay {
    object: Object,
    expected: BTreeMap<String, String>,
}

impl Replay {
    fn step(&mut self, index: usize, line: &Value) -> Result<(), String> {
        let ops = match call_of(line) {
            Some(call) => vec![Op::call(&call.class, &call.method, &call.input)],
            None => {
                let names = line["write"].as_array().unwrap().iter();
                let xattrs = names.map(|n| Op::set_xattr(n.as_str().unwrap().as_bytes(), b"value"));
                xattrs.chain([Op::write_full("data".into())]).collect()
            }
        };
        let mut request = message(&HObject::head(PoolId(1), "", "", "o"), ops);
        (request.flags, request.now.nsec) = (RETURN_VEC, index as u32);
        self.object.memory.pg_version = line["pg_version"].as_u64().unwrap_or(0);
        let done = self.object.execute(&request);

        for (part, value) in line["changes"].as_object().unwrap() {
            match value.as_str() {
                Some(value) => self.expected.insert(part.clone(), value.to_owned()),
                None => self.expected.remove(part),
            };
        }
        if line["result"] != done.result {
            return Err(format!("the result is {}, not {}", done.result, line["result"]));
        }
        let (expected, found) = (line["output"].as_str().unwrap(), hex(&output(&done, 0)));
        if !matches(expected, &found) {
            return Err(format!("the output is\n  {found}, not\n  {expected}"));
        }
        let parts = parts_of(&self.object);
        for part in parts.keys().chain(self.expected.keys()) {
            let [found, expected] =
                [&parts, &self.expected].map(|parts| parts.get(part).map_or("absent", |hex| hex));
            if !matches(expected, found) {
                return Err(format!("{part} is\n  {found}, not\n  {expected}"));
            }
        }
        Ok(())
    }
}

#[test]
fn gateway_classes_answer_and_store_as_the_real_ones() {
    let mut replays = BTreeMap::new();
    // Only the first difference of each object is shown, since the later ones follow from it.
    let mut differences = BTreeMap::new();
    for (index, line) in transcript().enumerate() {
        let name = line["object"].to_string();
        let new = || Replay { object: Object::new(), expected: BTreeMap::new() };
        if let Err(why) = replays.entry(name.clone()).or_insert_with(new).step(index, &line) {
            let difference = format!("line {}, {} on {name}: {why}\n", index + 1, line["call"]);
            differences.entry(name).or_insert(difference);
        }
    }
    assert!(replays.len() > 30, "only {} objects were replayed", replays.len());
    assert!(differences.is_empty(), "{}", differences.into_values().collect::<String>());
}
