//! Whose files are, and who gets in: Ceph's options decide it as they do at Ceph's monitors.

use crate::cluster::{Cluster, Shell};
use anyhow::ensure;

/// What a monitor with these options takes from: a client that proves nothing, client.admin with its
/// key, osd.0 that proves nothing, osd.0 with its key. Seen at monitors of Ceph 16.2.15.
const REQUIRED: &[(&str, &str)] = &[
    ("auth client required = none", "no yes no yes"),
    ("auth service required = none", "yes no no yes"),
    ("auth cluster required = none", "no yes yes no"),
    ("auth service required = cephx, none", "yes yes no yes"),
    ("auth supported = none", "yes no yes no"),
    (r"auth supported = cephx\nauth service required = none", "no yes no yes"),
];

pub fn check(c: &Cluster) -> anyhow::Result<()> {
    files(c)?;
    c.fails("rados --auth-client-required none --keyring /none lspools", 0, "")?;
    c.ok("mkdir access && cd access && \
          python3 -c 'import socket as s; l = s.socket(); l.bind((\"127.0.0.1\", 0)); \
          print(l.getsockname()[1])' > port && \
          $KERMES mon mkfs --data m --listen 127.0.0.1:$(cat port) --keyring admin.keyring && \
          printf \"[global]\\nmon host = v2:127.0.0.1:$(cat port)\\n\" > client.conf")?;
    let result = monitor(c);
    c.ok("rm -r access")?;
    result
}

/// Nothing that holds keys or data is open to other users.
fn files(c: &Cluster) -> anyhow::Result<()> {
    let modes = c.ok("stat -c '%a %n' . mon.a mon.a/* osd.0 osd.0/* *.keyring *.asok")?;
    for line in modes.lines() {
        ensure!(line.contains("00 "), "open to other users: {line}");
    }
    Ok(())
}

/// A monitor by itself, started with one configuration after another.
fn monitor(c: &Cluster) -> anyhow::Result<()> {
    // As earlier releases made it.
    c.ok("chmod 755 access/m && chmod 644 access/m/store.redb")?;
    let key = "ceph -c client.conf --keyring admin.keyring auth get-or-create osd.0 \
               mon 'allow profile osd' -o osd.keyring";
    with_monitor(c, "", key)?;
    let modes = c.ok("stat -c %a access/m access/m/store.redb")?;
    ensure!(modes == "700\n600", "the monitor leaves its store open: {modes}");
    for (options, wanted) in REQUIRED {
        let script = "
            may() {
                rados -c client.conf -n $1 --auth-client-required $2 --keyring $3 \
                    lspools > /dev/null 2>&1 && echo yes || echo no
            }
            echo $(may client.admin none /none) $(may client.admin cephx admin.keyring) \
                 $(may osd.0 none /none) $(may osd.0 cephx osd.keyring)";
        let found = with_monitor(c, options, script)?;
        ensure!(found == *wanted, "`{options}`: {found}, and Ceph: {wanted}");
    }
    c.prints("grep -c 'closed to other users' access/log", &["1"])?;
    let word = "auth_service_required: 'Cephx' is neither cephx nor none";
    c.fails(
        "cd access && echo 'auth service required = Cephx' > mon.conf && \
         timeout 240 $KERMES mon --data m --conf mon.conf",
        1,
        word,
    )
}

/// Runs `script` while the monitor serves with these options.
fn with_monitor(c: &Cluster, options: &str, script: &str) -> anyhow::Result<String> {
    c.ok(&format!(
        "cd access
         printf '[global]\\nadmin socket =\\n{options}\\n' > mon.conf
         $KERMES mon --data m --conf mon.conf 2>> log &
         trap \"kill $!; wait\" EXIT
         until (exec 3<> /dev/tcp/127.0.0.1/$(cat port)) 2> /dev/null; do sleep 0.02; done
         {script}"
    ))
}
