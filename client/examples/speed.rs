//! Reads or writes random blocks of 4 KiB: `speed read|write [SECONDS] [DEPTH]`, beside
//! `kermes bench rados -p p --workload randread --depth 16 --objects 16`, whose objects it uses.

use client::{Cluster, Error};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const BLOCK: u64 = 4096;
const OBJECTS: u64 = 16;
const OBJECT_BYTES: u64 = 4 << 20;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let writes = words.first().is_some_and(|word| word == "write");
    let number = |at: usize, otherwise| {
        words.get(at).map_or(otherwise, |word| word.parse().expect("a number"))
    };
    let (seconds, depth) = (number(1, 5), number(2, 16));
    let pool = Cluster::builder().connect().await?.pool("p").await?;
    let objects: Arc<Vec<_>> =
        Arc::new((0..OBJECTS).map(|n| pool.object(format!("kermes_bench.{n}"))).collect());
    let (done, until) =
        (Arc::new(AtomicU64::new(0)), Instant::now() + Duration::from_secs(seconds));
    let mut tasks = tokio::task::JoinSet::new();
    for task in 0..depth {
        let (objects, done) = (objects.clone(), done.clone());
        tasks.spawn(async move {
            let mut random = types::Xorshift::new(task + 1);
            let data = bytes::Bytes::from(vec![task as u8; BLOCK as usize]);
            while Instant::now() < until {
                let object = &objects[random.below(OBJECTS) as usize];
                let offset = random.below(OBJECT_BYTES / BLOCK) * BLOCK;
                match writes {
                    true => object.write(offset, data.clone()).await?,
                    false => drop(object.read(offset, BLOCK).await?),
                }
                done.fetch_add(1, Ordering::Relaxed);
            }
            Ok::<_, Error>(())
        });
    }
    for result in tasks.join_all().await {
        result?;
    }
    println!("{} IOPS", done.load(Ordering::Relaxed) / seconds);
    Ok(())
}
