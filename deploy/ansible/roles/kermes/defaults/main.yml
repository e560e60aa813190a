# Required: the .deb or .rpm of `cargo xtask package`, as a path on the controller.
kermes_package: ""
# Required for a new cluster: the addresses of the hosts that get a monitor. The play's first host must have one.
kermes_monitors: []
# The ID of an existing cluster. Needed only if no host of the play has a daemon yet, or if `mon host` differs from kermes_monitors.
kermes_fsid: ""
# The disks that get an OSD, or ["--all"] for every blank disk.
kermes_devices: []
kermes_encrypt: false
# Further packages. Enterprise Linux has ceph-common only in Ceph's own repositories, so add it where those are set up.
kermes_tools: "{{ ['ceph-common', 'cryptsetup-bin'] if kermes_package.endswith('.deb') else ['cryptsetup'] }}"
