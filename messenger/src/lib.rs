//! msgr2 frames and sessions, the legacy protocol for clients, cephx, and every message.

mod api;
pub mod auth;
pub mod caps;
pub mod frame;
pub mod link;
pub mod message;
pub mod messages;
pub mod mon_client;
pub mod oversized;
pub mod table;
pub use link::legacy;
pub use message::{Data, Message};
