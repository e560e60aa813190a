//! The bytes that derived codecs write and accept.

use crate as types;
use crate::enc::{Decode, DecodeError, Encode, Newer};

#[derive(Debug, PartialEq, Encode, Decode)]
struct Bare<T>(u8, Vec<T>);

#[derive(Debug, PartialEq, Encode, Decode)]
#[versioned(1, 1, "old_t")]
struct Old {
    size: u16,
}

#[derive(Debug, PartialEq, Default, Encode, Decode)]
#[versioned(2, 1)]
struct Known {
    size: u16,
    #[since(2)]
    count: u8,
    newer: Newer,
}

/// A [`Known`] of version 4 with one more byte, for readers of version 2.
const FUTURE: [u8; 10] = [4, 2, 4, 0, 0, 0, 5, 0, 7, 9];

#[test]
fn a_struct_without_a_version_is_its_fields_in_order() {
    let (value, bytes) = (Bare(7, vec![9u16]), [7, 1, 0, 0, 0, 9, 0]);
    assert_eq!(value.to_vec(), bytes);
    assert_eq!(Bare::from_slice(&bytes), Ok(value));
}

#[test]
fn newer_fields_are_skipped_unless_the_writer_demands_a_newer_reader() {
    let too_new = DecodeError::TooNew { what: "old_t", compat: 2, known: 1 };
    assert_eq!(Old::from_slice(&FUTURE), Err(too_new));
    let mut compatible = FUTURE;
    compatible[1] = 1;
    assert_eq!(Old::from_slice(&compatible).unwrap().to_vec(), [1, 1, 2, 0, 0, 0, 5, 0]);
}

#[test]
fn a_changed_record_keeps_the_version_and_fields_of_a_newer_writer() {
    let known = Known { size: 6, ..Known::from_slice(&FUTURE).unwrap() };
    assert_eq!((1u8, known).to_vec(), [1, 4, 2, 4, 0, 0, 0, 6, 0, 7, 9]);
}

#[test]
fn an_older_record_is_written_in_the_known_version() {
    let known = Known::from_slice(&Old { size: 5 }.to_vec()).unwrap();
    assert_eq!(known.to_vec(), [2, 1, 3, 0, 0, 0, 5, 0, 0]);
    assert_eq!(Known::from_slice(&[2, 1, 3, 0, 0, 0, 5, 0, 7]).unwrap().count, 7);
}
