//! The integration tests of CRUSH. They are one program, because each program is compiled and linked separately.

mod builder;
mod common;
mod golden;
mod hostile;
mod oracle;
mod text;
