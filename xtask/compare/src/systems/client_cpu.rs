//! The CPU time that all threads of fio use during a job.
//!
//! fio's own figure covers only the job's thread, and so misses the threads of a library such as librbd. The time of the
//! whole process includes starting and connecting, which vary by as much as a short job at queue depth 1 takes. So fio's
//! hooks print the time of each thread immediately before and after the job.

use anyhow::ensure;
use std::collections::BTreeMap;

const BEFORE: &str = "cpu-before";
const AFTER: &str = "cpu-after";

/// Returns the options that make fio print what [`used_us`] reads.
pub fn fio_options() -> [String; 3] {
    // fio appends a redirection into a file to the command, and the shell exits before it reaches that.
    let print = |label: &str| {
        format!(
            "for t in /proc/$PPID/task/*; do read ns rest <$t/schedstat && echo {label} $t $ns; done; exit 0;"
        )
    };
    [
        // Some engines require threads, so all get them.
        "--thread".to_owned(),
        format!("--exec_prerun={}", print(BEFORE)),
        format!("--exec_postrun={}", print(AFTER)),
    ]
}

/// Returns the CPU time between the hooks, from fio's output. A thread that ended during the job is not counted.
pub fn used_us(output: &str) -> anyhow::Result<f64> {
    let (before, after) = (thread_times(output, BEFORE), thread_times(output, AFTER));
    ensure!(
        !before.is_empty() && !after.is_empty(),
        "fio printed no CPU times, for which it needs /bin/sh and /proc/PID/schedstat; \
         an engine in LD_PRELOAD can keep the shell from starting, so name it only in --ioengine"
    );
    let used = after.iter().map(|(thread, times)| {
        // With several jobs, the first to start and the last to end count.
        let start = before.get(thread).and_then(|times| times.iter().min()).unwrap_or(&0);
        times.iter().max().map_or(0, |end| end.saturating_sub(*start))
    });
    Ok(used.sum::<u64>() as f64 / 1e3)
}

/// Returns the nanoseconds that the lines with this label state for each thread.
fn thread_times<'a>(output: &'a str, label: &str) -> BTreeMap<&'a str, Vec<u64>> {
    let mut threads = BTreeMap::<_, Vec<_>>::new();
    for line in output.lines() {
        if let [first, thread, time] = line.split(' ').collect::<Vec<_>>()[..]
            && first == label
            && let Ok(time) = time.parse()
        {
            threads.entry(thread).or_default().push(time);
        }
    }
    threads
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_between_the_hooks_counts() {
        let output = "cpu-before main 90000\ncpu-before ended 70000\nnote: other text\n\
                      cpu-after main 95000\ncpu-after new 2000\n{}";
        assert_eq!(used_us(output).unwrap(), 7.0);
    }

    #[test]
    fn several_jobs_count_a_thread_once() {
        let output = "cpu-before a 1000\ncpu-before a 2000\ncpu-after a 8000\ncpu-after a 9000\n";
        assert_eq!(used_us(output).unwrap(), 8.0);
    }

    #[test]
    fn output_without_times_is_an_error() {
        assert!(used_us("cpu-before a 1000\n{}").is_err());
    }
}
