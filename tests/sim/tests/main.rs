//! The integration tests of the simulator. They are one program, because each program is compiled and linked separately.

mod cores;
mod drain;
mod erasure;
mod fills;
mod full;
mod gateways;
mod large;
mod programs;
mod scale;
mod shares;
mod sick;
mod sites;
mod small;
mod strangers;
mod unfound;
