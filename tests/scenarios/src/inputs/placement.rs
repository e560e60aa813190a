//! Where OSDs are stays as it was set, and guards know what they do not know.

use crate::cluster::{Cluster, Shell};

pub fn check(c: &Cluster) -> anyhow::Result<()> {
    c.ok("ceph osd crush add-bucket fast root; ceph osd crush add-bucket node-fast host
          ceph osd crush move node-fast root=fast
          ceph osd crush move osd.2 root=fast host=node-fast; cp ceph.conf before")?;
    let up = "$KERMES dev up --dir .";
    for option in ["osd crush update on start = false", "crush location = root=fast host=node-fast"]
    {
        c.ok(&format!(
            "printf '[osd.2]\\n{option}\\n' >> ceph.conf; $KERMES dev down --dir .; {up}"
        ))?;
        c.prints("ceph osd find 2", &["\"host\": \"node-fast\"", "\"root\": \"fast\""])?;
        c.ok("cp before ceph.conf")?;
    }
    // All that hold the data are gone.
    c.ok("kill $(cat pids/osd.*.pid); until ceph osd stat | grep -q ' 0 up'; do sleep 0.2; done")?;
    c.fails("ceph osd safe-to-destroy 0 1 2", 11, "we cannot draw any conclusions")?;
    c.fails("ceph osd ok-to-stop 0", 16, "unsafe to stop osd(s) at this time")
}
