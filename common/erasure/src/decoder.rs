//! Computing one chunk of a stripe from any k others.

use crate::{Code, combine};
use kermes_gf256::{Row, SOURCES_MAX, inverse, multiply};
use std::fmt;

/// The factors with which k particular chunks add up to another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decoder {
    factors: Row,
    source_count: usize,
}

/// Fewer than k distinct chunks determine nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooFewChunks {
    pub found: usize,
    pub needed: usize,
}

impl Decoder {
    pub(crate) fn new(code: Code, sources: &[usize], target: usize) -> Result<Self, TooFewChunks> {
        let k = code.data_count();
        assert!(sources.len() <= k, "{code:?} decodes from {k} chunks, not from {sources:?}");
        let found = (0..sources.len()).filter(|&i| !sources[..i].contains(&sources[i])).count();
        if found < k {
            return Err(TooFewChunks { found, needed: k });
        }
        // There is one equation for each data chunk: its factors in the sources, weighted by the
        // unknowns, add up to its factor in the target, which is column k.
        let mut equations = [[0; SOURCES_MAX + 1]; SOURCES_MAX];
        for (column, &chunk) in sources.iter().chain([&target]).enumerate() {
            for (equation, factor) in equations.iter_mut().zip(code.row(chunk)) {
                equation[column] = factor;
            }
        }
        eliminate(&mut equations[..k]);
        Ok(Decoder { factors: equations.map(|equation| equation[k]), source_count: k })
    }

    /// Computes the target from the same range of each source, in the order of [`Code::decoder`].
    pub fn decode(&self, sources: &[&[u8]], out: &mut [u8]) {
        assert_eq!(sources.len(), self.source_count);
        combine(&[self.factors], sources, &mut [out]);
    }
}

/// Gauss-Jordan elimination of n equations in n unknowns. It leaves the solution in column n.
fn eliminate(equations: &mut [[u8; SOURCES_MAX + 1]]) {
    let count = equations.len();
    for column in 0..count {
        let pivot = (column..count).find(|&row| equations[row][column] != 0);
        equations.swap(column, pivot.expect("any k chunks of a Cauchy code are independent"));
        let scale = inverse(equations[column][column]);
        let pivot = equations[column].map(|factor| multiply(factor, scale));
        for equation in equations.iter_mut().filter(|equation| equation[column] != 0) {
            let multiple = equation[column];
            for (factor, &term) in equation[column..=count].iter_mut().zip(&pivot[column..]) {
                *factor ^= multiply(multiple, term);
            }
        }
        equations[column] = pivot;
    }
}

impl fmt::Display for TooFewChunks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "only {} chunks of a stripe are available, and {} are needed",
            self.found, self.needed
        )
    }
}

impl std::error::Error for TooFewChunks {}
