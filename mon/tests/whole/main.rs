//! The whole monitor through its one entrance, with real sessions of real clients.

mod answers;
mod autoscaler;
mod catch_up;
mod changes;
mod clock_jumps;
mod disks;
mod erasure;
mod exporter;
mod files;
mod fullness;
mod guards;
mod health;
mod keys;
mod large_maps;
mod manager;
mod names;
mod nvmeof;
mod pg_num;
mod qos;
mod rebuild;
mod repeats;
mod scale;
mod snaps;
mod stalls;
mod tickets;
mod world;
