//! Makes an image, writes to it, reads, and removes it:
//! `CEPH_CONF=d/ceph.conf cargo run -p kermes-rbd --example image`.

use rbd::io::{IoError, with_disk};
use rbd::{ImageRef, Pool, create, trash};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = client::Cluster::builder().connect().await?;
    let pool = Pool::new(cluster.clone(), cluster.pool("p").await?.id(), "");
    create::create(&pool, "disk", &create::Options::new(1 << 30)).await?;
    let read = with_disk(&pool, ImageRef::Name("disk"), async |disk| {
        disk.write(4096, "hello".into()).await?;
        disk.read(4096, 5).await
    });
    let read: Result<_, IoError> = read.await;
    println!("{:?}", read?);
    trash::remove_image(&pool, "disk", &|_, _| ()).await?;
    Ok(())
}
