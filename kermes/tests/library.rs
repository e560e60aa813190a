//! What the library promises, on a real cluster of one monitor and two OSDs.

use bytes::Bytes;
use client::{Cluster, Error, ReadOps, SnapId, WriteOps};
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;
use tempfile::TempDir;

/// The daemons of `kermes dev up`, which stop when this is dropped.
struct Daemons(TempDir);

impl Daemons {
    fn dev(&self, words: &str) -> Output {
        let mut kermes = Command::new(env!("CARGO_BIN_EXE_kermes"));
        kermes.arg("dev").args(words.split(' ')).args(["--dir", "cluster"]);
        kermes.current_dir(&self.0).output().unwrap()
    }
}

impl Drop for Daemons {
    fn drop(&mut self) {
        self.dev("down");
    }
}

#[tokio::test]
async fn the_library_works_on_a_real_cluster() {
    let daemons = Daemons(TempDir::new().unwrap());
    let up = daemons.dev("up --osds 2 --pool p:2:16 --osd-size 4GiB --cpu-latency off");
    assert!(up.status.success(), "{}", String::from_utf8_lossy(&up.stderr));
    let conf = &daemons.0.path().join("cluster/ceph.conf");
    bytes_attributes_and_omap(conf).await.unwrap();
    several_operations_are_one(conf).await.unwrap();
    any_thread_and_runtime(conf).await.unwrap();
    dropped_futures_do_no_harm(conf).await.unwrap();
    watches_and_notifications(conf).await.unwrap();
    locks_and_classes(conf).await.unwrap();
    snapshots(conf).await.unwrap();
}

async fn bytes_attributes_and_omap(conf: &Path) -> Result<(), Error> {
    let cluster = Cluster::connect(conf).await?;
    let pool = cluster.pool("p").await?.namespace("bytes");
    let object = pool.object("o");
    let missing = object.read_full().await.unwrap_err();
    assert_eq!(missing.to_string(), "read p/bytes/o: not found");
    assert!(matches!(missing, Error::NotFound(_)));
    assert!(matches!(cluster.pool("nowhere").await, Err(Error::NoPool(_))));

    object.create().await?;
    assert!(matches!(object.create().await, Err(Error::Exists(_))));
    object.write_full("hello").await?;
    object.append(" world").await?;
    object.write(0, "J").await?;
    assert_eq!(object.read(0, 5).await?, "Jello");
    object.zero(1, 2).await?;
    object.truncate(4).await?;
    assert_eq!(object.read_full().await?, "J\0\0l");
    assert_eq!(object.stat().await?.size, 4);

    object.set_xattr("colour", "red").await?;
    assert_eq!(object.xattr("colour").await?, "red");
    assert_eq!(object.xattrs().await?.len(), 1);
    object.remove_xattr("colour").await?;
    assert!(matches!(object.xattr("colour").await, Err(Error::NotFound(_))));

    let pairs = (0..2500).map(|n| (format!("key{n:04}"), format!("value{n}")));
    object.omap_set(pairs).await?;
    object.omap_remove(["key0001"]).await?;
    assert_eq!(object.omap_get(["key0001", "key0002"]).await?.len(), 1);
    let (mut all, mut found) = (object.omap("", "key"), 0);
    while let Some((key, _)) = all.next().await? {
        assert_ne!(key, "key0001");
        found += 1;
    }
    assert_eq!(found, 2499);
    object.remove().await
}

async fn several_operations_are_one(conf: &Path) -> Result<(), Error> {
    let cluster = Cluster::connect(conf).await?;
    let object = cluster.pool("p").await?.object("compound");
    object.write_full("draft").await?;
    let mut ops = ReadOps::new().if_exists();
    let (stat, head) = (ops.stat(), ops.read(0, 3));
    let answers = object.query(ops).await?;
    assert_eq!((answers.get(&stat)?.size, answers.get(&head)?), (5, "dra".into()));

    let version = answers.version();
    object.apply(WriteOps::new().if_version(version).set_xattr("state", "a")).await?;
    let late = object.apply(WriteOps::new().if_version(version).write_full("lost")).await;
    assert!(matches!(late, Err(Error::Condition(_))), "{late:?}");
    let other = object.apply(WriteOps::new().if_xattr("state", "b").write_full("lost")).await;
    assert!(matches!(other, Err(Error::Condition(_))), "{other:?}");
    let differs = object.apply(WriteOps::new().if_data(0, "drift").write_full("lost")).await;
    assert!(matches!(differs, Err(Error::Differs { offset: 2, .. })), "{differs:?}");
    object.apply(WriteOps::new().if_data(0, "draft").if_xattr("state", "a").append("!")).await?;
    assert_eq!(object.read_full().await?, "draft!");
    object.remove().await
}

async fn any_thread_and_runtime(conf: &Path) -> Result<(), Error> {
    let cluster = Cluster::connect(conf).await?;
    let pool = cluster.pool("p").await?.namespace("threads");
    // More bytes than may be under way.
    let work = async move |thread: u64| {
        let mut tasks = tokio::task::JoinSet::new();
        for n in 0..100 {
            let object = pool.object(format!("o{thread}-{n}"));
            tasks.spawn(async move {
                object.write_full(vec![n; 300_000]).await?;
                let same = object.read_full().await?.iter().all(|byte| *byte == n);
                object.remove().await.map(|()| same)
            });
        }
        tasks.join_all().await.into_iter().all(|same| same.is_ok_and(|same| same))
    };
    let threads = [1, 2, 3, 4].map(|thread| {
        let work = work.clone();
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(work(thread))
        })
    });
    // This runtime, in which the client was connected, does nothing meanwhile.
    assert!(threads.into_iter().all(|thread| thread.join().unwrap()));
    Ok(())
}

/// Futures are dropped at every stage; what is written then is there, and the room that they had is free.
async fn dropped_futures_do_no_harm(conf: &Path) -> Result<(), Error> {
    let cluster = Cluster::connect(conf).await?;
    let object = cluster.pool("p").await?.object("dropped");
    let whole = [Bytes::from(vec![1; 100_000]), Bytes::from(vec![2; 100_000])];
    object.write_full(whole[0].clone()).await?;
    for micros in 0..2000 {
        let write = object.write_full(whole[micros as usize % 2].clone());
        let _ = tokio::time::timeout(Duration::from_micros(micros), write).await;
    }
    let read = object.read_full().await?;
    assert!(whole.contains(&read), "a write happens whole or not at all");
    object.write_full("last").await?;
    assert_eq!(object.read_full().await?, "last");
    for _ in 0..20 {
        let _ = tokio::time::timeout(Duration::from_micros(300), object.watch()).await;
    }
    // Each is given up again, or the next notification would wait for its answer.
    let mut answers = object.notify("x", Duration::from_secs(1)).await?;
    // A watch that was not given up stays as long as its client does.
    for _ in 0..120 {
        if answers.missed.is_empty() {
            break;
        }
        answers = object.notify("x", Duration::from_secs(1)).await?;
    }
    assert!(answers.missed.is_empty() && answers.replies.is_empty(), "{answers:?}");
    object.remove().await
}

async fn watches_and_notifications(conf: &Path) -> Result<(), Error> {
    let cluster = Cluster::connect(conf).await?;
    let object = cluster.pool("p").await?.object("watched");
    assert!(matches!(object.watch().await, Err(Error::NotFound(_))));
    object.create().await?;
    let mut watch = object.watch().await?;
    let notifier = object.clone();
    let notify = async { notifier.notify("ping", Duration::from_secs(240)).await };
    let answer = async { watch.next().await?.answer("pong").await };
    let (answers, answered) = tokio::join!(notify, answer);
    answered?;
    assert_eq!(answers?.replies.into_values().collect::<Vec<_>>(), ["pong"]);
    drop(watch);
    object.remove().await
}

async fn locks_and_classes(conf: &Path) -> Result<(), Error> {
    let cluster = Cluster::connect(conf).await?;
    let object = cluster.pool("p").await?.object("locked");
    object.lock("l", "mine").await?;
    let other = self::Cluster::connect(conf).await?.pool("p").await?.object("locked");
    assert!(matches!(other.lock("l", "theirs").await, Err(Error::Busy(_))));
    let held = other.lock_holders("l").await?;
    let (holder, _) = held.holders.first_key_value().expect("one has it");
    other.break_lock("l", holder).await?;
    assert!(matches!(object.unlock("l", "mine").await, Err(Error::NotFound(_))));
    object.remove().await
}

async fn snapshots(conf: &Path) -> Result<(), Error> {
    let cluster = Cluster::connect(conf).await?;
    let pool = cluster.pool("p").await?;
    let object = pool.object("kept");
    object.write_full("old").await?;
    let snap: SnapId = pool.create_snap_id().await?;
    let later = pool.under_snapshots([snap]).object("kept");
    later.write_full("new").await?;
    assert_eq!(pool.at(snap).object("kept").read_full().await?, "old");
    later.roll_back(snap).await?;
    assert_eq!(object.read_full().await?, "old");
    pool.remove_snap_id(snap).await?;
    object.remove().await?;
    assert!(cluster.usage().await?.total_bytes > 0);
    assert!(cluster.pools().await?.contains(&"p".to_owned()));
    assert!(matches!(
        cluster.command(r#"{"prefix":"nonsense"}"#).await,
        Err(Error::Command { .. })
    ));
    Ok(())
}
