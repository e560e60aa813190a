//! DH-HMAC-CHAP, with which a host and a controller prove that they know their secrets.
//!
//! ```text
//! host                      controller
//!  Negotiate  ------------>  chooses a hash and a group
//!             <------------  Challenge
//!  Reply      ------------>  checks the response; the reply may have a challenge too
//!             <------------  Success 1, with the controller's response; or Failure 1
//!  Success 2  ------------>  only if the host has challenged; or Failure 2
//! ```

mod controller;
mod crypto;
mod host;
mod message;

pub use controller::{Authenticator, Verdict};
pub use host::Supplicant;
pub use message::{Failure, command, is_dhchap};
