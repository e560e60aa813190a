//! A block trace of one disk, converted to the I/O log that fio replays.
//!
//! A traced disk is large and mostly untouched. The regions that the trace touches are packed together in their order, so
//! that the image can be filled, and requests still share objects as they did.

use anyhow::{Context, bail, ensure};
use clap::Args;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;

const REGION_BYTES: u64 = 4 << 20;
const BLOCK_BYTES: u64 = 4096;
const LENGTH_MAX: u64 = 64 << 20;
/// The name that fio gives the file of the job `compare`.
const FILE: &str = "compare.0.0";

#[derive(Debug, Args)]
pub struct TraceArgs {
    /// The block trace that the loads `trace`, `trace-thin` and `trace-clone` replay: CSV whose first line
    /// names the columns `op` (R or W), `offset` and `length`, in bytes
    #[arg(long, value_name = "FILE.csv")]
    pub trace: Option<PathBuf>,
    /// Replay only the first N requests
    #[arg(long, value_name = "N", requires = "trace")]
    trace_requests: Option<usize>,
    /// For a system that takes only whole 4 KiB blocks: shift the trace so that most requests begin with a
    /// block, and widen the others
    #[arg(long, requires = "trace")]
    trace_aligned: bool,
}

/// A trace as a temporary file for fio.
pub struct Trace {
    log: PathBuf,
    /// The size of the image that it needs.
    pub mib: u64,
    length_max: u64,
}

#[derive(Debug)]
struct Request {
    /// fio's word for it.
    action: &'static str,
    offset: u64,
    length: u64,
}

impl TraceArgs {
    pub fn convert(&self) -> anyhow::Result<Option<Trace>> {
        let Some(path) = &self.trace else { return Ok(None) };
        let count = self.trace_requests.unwrap_or(usize::MAX);
        let read = || parse(BufReader::new(File::open(path)?), count);
        let mut requests = read().with_context(|| format!("--trace {}", path.display()))?;
        if self.trace_aligned {
            align(&mut requests);
        }
        let trace = Trace {
            log: harness::directory("compare-trace"),
            mib: pack(&mut requests) >> 20,
            length_max: requests.iter().map(|request| request.length).max().unwrap_or(0),
        };
        std::fs::write(&trace.log, io_log(&requests))?;
        eprintln!("the trace has {} requests, and needs {} MiB", requests.len(), trace.mib);
        Ok(Some(trace))
    }
}

impl Trace {
    /// Returns the options that make a job replay the trace, and count its reads and writes together.
    pub fn fio_options(&self) -> [String; 4] {
        [
            format!("--read_iolog={}", self.log.display()),
            format!("--bs={}", self.length_max),
            // fio replays all of a log in any case. If this size is not reached by then, it frees the buffers of reads in flight.
            format!("--io_size={}", self.length_max),
            "--unified_rw_reporting=1".into(),
        ]
    }
}

impl Drop for Trace {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.log);
    }
}

fn parse(csv: impl BufRead, count: usize) -> anyhow::Result<Vec<Request>> {
    let mut lines = csv.lines();
    let header = lines.next().context("it is empty")?.context("it must be uncompressed text")?;
    let column = |name: &str| {
        let position = header.split(',').position(|field| field.trim() == name);
        position.with_context(|| format!("the first line names no column `{name}`"))
    };
    let columns = [column("op")?, column("offset")?, column("length")?];
    let mut requests = Vec::new();
    for (number, line) in (2u64..).zip(lines).take(count) {
        let line = line?;
        let fields = columns.map(|column| line.split(',').nth(column).unwrap_or("").trim());
        requests.push(parse_request(fields).with_context(|| format!("line {number}"))?);
    }
    ensure!(!requests.is_empty(), "it has no requests");
    Ok(requests)
}

fn parse_request([op, offset, length]: [&str; 3]) -> anyhow::Result<Request> {
    let action = match op.to_lowercase().as_str() {
        "r" | "read" => "read",
        "w" | "write" => "write",
        _ => bail!("op must be R or W, and not `{op}`"),
    };
    let number = |name: &str, text: &str, least: u64, most: u64| {
        let number = text.parse().ok().filter(|number| (least..=most).contains(number));
        number.with_context(|| format!("{name} must be {least} to {most}, and not `{text}`"))
    };
    Ok(Request {
        action,
        offset: number("offset", offset, 0, u64::MAX / 2)?,
        length: number("length", length, 1, LENGTH_MAX)?,
    })
}

/// Undoes the shift of a misaligned partition, and widens the requests to whole blocks.
fn align(requests: &mut [Request]) {
    let mut votes = BTreeMap::<u64, usize>::new();
    for Request { offset, .. } in &*requests {
        *votes.entry(offset.next_multiple_of(BLOCK_BYTES) - offset).or_default() += 1;
    }
    let shift = votes.into_iter().max_by_key(|(_, count)| *count).map_or(0, |(shift, _)| shift);
    for request in requests {
        let start = request.offset + shift;
        request.offset = start - start % BLOCK_BYTES;
        request.length = (start + request.length).next_multiple_of(BLOCK_BYTES) - request.offset;
    }
}

/// Closes the gaps between the regions that are touched, and returns their size in bytes.
fn pack(requests: &mut [Request]) -> u64 {
    let regions =
        |r: &Request| r.offset / REGION_BYTES..(r.offset + r.length).div_ceil(REGION_BYTES);
    let touched: BTreeSet<u64> = requests.iter().flat_map(regions).collect();
    let places: BTreeMap<u64, u64> = touched.into_iter().zip(0..).collect();
    for Request { offset, .. } in requests {
        *offset = places[&(*offset / REGION_BYTES)] * REGION_BYTES + *offset % REGION_BYTES;
    }
    places.len() as u64 * REGION_BYTES
}

fn io_log(requests: &[Request]) -> String {
    let mut log = format!("fio version 2 iolog\n{FILE} add\n{FILE} open\n");
    for Request { action, offset, length } in requests {
        log += &format!("{FILE} {action} {offset} {length}\n");
    }
    log
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_is_aligned_and_packed() {
        let csv = "time,op,offset,length\n0,W,41938432,8192\n1,Read,3584,4096\n2,R,0,512\nignored";
        let mut requests = parse(csv.as_bytes(), 3).unwrap();
        align(&mut requests);
        assert_eq!(pack(&mut requests), 3 * REGION_BYTES);
        let log = io_log(&requests).replace(FILE, "");
        assert!(log.ends_with(" write 8384512 8192\n read 4096 4096\n read 0 4096\n"), "{log}");
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        let error = |csv: &str| format!("{:#}", parse(csv.as_bytes(), 9).unwrap_err());
        assert_eq!(error("op,offset"), "the first line names no column `length`");
        assert_eq!(error("op,offset,length\nT,0,1"), "line 2: op must be R or W, and not `T`");
        assert!(error("op,offset,length\nR,0,67108865").starts_with("line 2: length must be 1 to"));
    }
}
