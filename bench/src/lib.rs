//! Benchmarks.

pub mod machine;
