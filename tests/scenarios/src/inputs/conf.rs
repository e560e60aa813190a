//! Configurations and keyrings in the forms that Ceph reads, and as editors save them.

use crate::cluster::{Cluster, Shell};
use anyhow::Context;

/// Folder, port of the monitor, key of client.admin.
const SETTING: &str = "cd conf; PORT=$(grep -o '127.0.0.1:[0-9]*' ../ceph.conf | head -1 | cut -d: -f2); \
                       KEY=$(ceph auth get-key client.admin); \
                       put() { $KERMES rados -c \"$1\" -p p1 put o ../ceph.conf; }";

/// `ceph.conf` and `keyring` after each of these connect.
const FORMS: &[&str] = &[
    "printf '[global]\\nmon_host = localhost:%s\\nkeyring = keyring' $PORT > ceph.conf",
    "printf '[global]\\nmon_host = [v2:127.0.0.1:%s/0,v1:127.0.0.1:6789/0]\\nkeyring = keyring' $PORT > ceph.conf",
    "printf '[global]\\nmon_host = 127.0.0.1:%s\\n[client.admin]\\nkey = %s\\n' $PORT $KEY > ceph.conf",
    "printf '[global]\\nrun dir = %s\\nmon_host = 127.0.0.1:%s\\nkeyring = $run_dir/keyring' $PWD $PORT > ceph.conf",
    "printf '%s\\n' $KEY > keyfile; sed -i 's/^keyring.*/keyfile = keyfile/' ceph.conf",
    "printf '[client.admin]\\n\\tkey = %s # the key\\n' $KEY > keyring",
    "printf '[client.admin] # everything\\nkey = \"%s\"\\n[mon.]\\nkey = cut\\n' $KEY > keyring",
    // Windows' editors, old ones, and none.
    "printf '\\xef\\xbb\\xbf' | cat - ceph.conf > new; mv new ceph.conf",
    "iconv -t UTF-16 ceph.conf > new; mv new ceph.conf",
    "iconv -t UTF-16 keyring > new; mv new keyring",
    "sed -i 's/$/\\r/' ceph.conf; sed -i 's/$/\\r/' keyring",
    "printf '# \\xd6\\xf7\\xbb\\xfa\\n; M\\xfcnchen\\n' | cat - ceph.conf > new; mv new ceph.conf",
    "sed -i 's/ = /\\t=\\t/' ceph.conf keyring; printf %s \"$(cat ceph.conf)\" > ceph.conf",
    "sed -i 's/mon_host/Mon-Host/' ceph.conf; ! put ceph.conf 2> said; grep -q mon_host said; rm ceph.conf; \
     ln ../conf/good ceph.conf",
];

pub fn check(c: &Cluster) -> anyhow::Result<()> {
    c.ok("mkdir conf")?;
    for form in FORMS {
        let plain = "printf '[global]\\nmon_host = 127.0.0.1:%s\\nkeyring = keyring\\n' $PORT > good; \
                     cp good ceph.conf; printf '[client.admin]\\nkey = %s\\n' $KEY > keyring";
        c.ok(&format!("{SETTING}; {plain}; {form}; put ceph.conf")).context(*form)?;
    }
    c.ok("rm -r conf").map(drop)
}
