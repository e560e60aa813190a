//! The store on a virtual disk: against a model, across crashes, with faults, full, old.

mod age;
mod behind;
mod bulk;
mod common;
mod copies;
mod crash;
mod device;
mod discard;
mod faults;
mod format;
mod full;
mod gather;
mod group;
mod in_place;
mod inner_pages;
mod large;
mod limits;
mod memory;
mod model;
mod mount;
mod reserves;
mod rot;
mod sharing;
mod torn;
mod world;
mod zoned;
