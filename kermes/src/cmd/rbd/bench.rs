//! `rbd bench`: opens the image for [`rbd_bench`].

use super::names::usage;
use super::{Session, print};
use anyhow::{Context, Result};
use bench::rbd_bench;
pub use bench::rbd_bench::BenchArgs;
use rbd::ImageRef;
use rbd::io::with_disk;

pub async fn bench(s: &Session, args: BenchArgs) -> Result<()> {
    let name = s.place.without_snapshot(args.image.as_deref())?;
    if args.io_size == 0 || args.io_threads == 0 {
        return usage("--io-size and --io-threads are at least 1");
    }
    let image = s.open(&name).await?;
    if args.io_size > image.size {
        let (io, size) = (print::size(args.io_size), print::size(image.size));
        return usage(format!("--io-size {io} is more than the image has: {size}"));
    }
    let measured = with_disk(&image.pool, ImageRef::Id(&image.id), async |disk| {
        rbd_bench::run(disk, &args, s.is_json()).await
    });
    measured.await.with_context(|| format!("bench {name}"))
}
