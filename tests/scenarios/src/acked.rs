//! A client that writes all the time and says which writes were acknowledged, and one that reads them back.

use crate::cluster::{Cluster, Shell};
use anyhow::ensure;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// Writes objects whose bytes follow from their names, many at a time, and prints for each acknowledged
/// write the name and how long it took, in milliseconds.
const WRITER: &str = r#"
import rados, sys, hashlib, threading, time
prefix, conf, depth = sys.argv[1], sys.argv[2], int(sys.argv[3])
c = rados.Rados(conffile=conf); c.connect()
io = c.open_ioctx('p1')
def body(name):
    return (hashlib.sha256(name.encode()).digest() * 400)[:1 + int(hashlib.md5(name.encode()).hexdigest(), 16) % 12000]
gate, out = threading.Semaphore(depth), threading.Lock()
def done(name, begin):
    def f(completion):
        if completion.get_return_value() == 0:
            with out:
                print(name, int((time.monotonic() - begin) * 1e3), flush=True)
        gate.release()
    return f
n = 0
while True:
    gate.acquire()
    # Every name is written twice, so that overwrites are interrupted too.
    name = '%s.%d' % (prefix, n // 2)
    io.aio_write_full(name, body(name), oncomplete=done(name, time.monotonic()))
    n += 1
"#;

const READER: &str = r#"
import rados, sys, hashlib
from concurrent.futures import ThreadPoolExecutor
conf, files = sys.argv[1], sys.argv[2:]
c = rados.Rados(conffile=conf); c.connect()
io = c.open_ioctx('p1')
def body(name):
    return (hashlib.sha256(name.encode()).digest() * 400)[:1 + int(hashlib.md5(name.encode()).hexdigest(), 16) % 12000]
lines = [line for f in files for line in open(f).read().split('\n')[:-1]]
names = sorted(set(line.split(' ')[0] for line in lines))
def is_lost(name):
    try:
        ok = io.read(name, 20000) == body(name)
    except rados.Error as e:
        ok = False
        print(name, e)
    if not ok:
        print('LOST', name)
    return not ok
with ThreadPoolExecutor(8) as pool:
    bad = sum(pool.map(lambda part: sum(map(is_lost, names[part::8])), range(8)))
print('%d acknowledged objects, %d lost' % (len(names), bad), flush=True)
# The threads of librados must not outlive what they use.
io.close(); c.shutdown()
sys.exit(bad > 0)
"#;

/// Writes to pool `p1` until it is dropped.
pub struct Writer {
    child: Child,
    acked: PathBuf,
}

impl Writer {
    /// What is acknowledged is in the file `acked.NAME` of the cluster's folder.
    pub fn start(c: &Cluster, name: &str, depth: u32) -> anyhow::Result<Self> {
        std::fs::write(c.dir.join("writer.py"), WRITER)?;
        let acked = c.dir.join(format!("acked.{name}"));
        let child = Command::new("/usr/bin/python3")
            .arg(c.dir.join("writer.py"))
            .arg(name)
            .arg(c.dir.join("ceph.conf"))
            .arg(depth.to_string())
            .stdout(std::fs::File::create(&acked)?)
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self { child, acked })
    }

    fn bytes(&self) -> anyhow::Result<u64> {
        Ok(std::fs::metadata(&self.acked)?.len())
    }

    /// Waits until one more write is acknowledged, and says how long that took. Fails after `patience`.
    pub fn goes_on(&self, patience: Duration) -> anyhow::Result<Duration> {
        let (before, begin) = (self.bytes()?, Instant::now());
        while self.bytes()? == before {
            ensure!(
                begin.elapsed() < patience,
                "no write is acknowledged for {} s",
                patience.as_secs()
            );
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok(begin.elapsed())
    }

    /// The longest that an acknowledged write took.
    pub fn slowest(&self) -> anyhow::Result<Duration> {
        let text = std::fs::read_to_string(&self.acked)?;
        let (whole, _) = text.rsplit_once('\n').unwrap_or_default();
        let ms = whole.lines().filter_map(|line| line.split_once(' ')?.1.parse().ok());
        Ok(Duration::from_millis(ms.max().unwrap_or(0)))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reads what writers of these names had acknowledged. Returns how many objects that were, and a line that
/// says so.
pub fn read_back(c: &Cluster, names: &[String]) -> anyhow::Result<(u64, String)> {
    std::fs::write(c.dir.join("reader.py"), READER)?;
    let files: Vec<String> = names.iter().map(|name| format!("acked.{name}")).collect();
    let text = c.ok(&format!("/usr/bin/python3 reader.py ceph.conf {}", files.join(" ")))?;
    let count = text.split(' ').next().and_then(|n| n.parse().ok()).unwrap_or(0);
    ensure!(count > 0, "no write was acknowledged: {text}");
    Ok((count, text))
}
