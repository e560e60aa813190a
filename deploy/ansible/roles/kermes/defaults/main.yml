# Required: the .deb or .rpm of `cargo xtask package`, as a path on the controller.
kermes_package: ""
# Required for a new cluster: the addresses of the hosts that get a monitor. The play's first host must have one.
kermes_monitors: []
# The disks that get an OSD, or ["--all"] for every blank disk.
kermes_devices: []
kermes_encrypt: false
