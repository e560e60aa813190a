# `cargo xtask package --rpm` defines the macros `release_version`, `staged` and `file_list`.
Name: kermes
Version: %{release_version}
Release: 1
Summary: RADOS cluster that unmodified Ceph clients use
License: Apache-2.0 OR MIT
Requires: libblkid
Requires(pre): shadow-utils
Recommends: cryptsetup
Suggests: ceph-common, libibverbs, librdmacm
AutoProv: no

# The files are built and stripped already.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w3.zstdio

%description
Monitors and OSDs with io_uring on raw block devices, and commands for them.
rados, rbd, ceph and everything else on librados and librbd work with it.

%install
cp -a "%{staged}/." "%{buildroot}"

%pre
getent group kermes >/dev/null || groupadd --system kermes
getent passwd kermes >/dev/null || useradd --system --gid kermes --home-dir /var/lib/kermes --shell /sbin/nologin kermes

%post
[ -d /var/lib/kermes ] || install -d -m 0750 -o kermes -g kermes /var/lib/kermes
# A host that allows io_uring for all users keeps doing so.
level=1
if grep -qsx 0 /proc/sys/kernel/io_uring_disabled; then level=0; fi
# The group's number differs between hosts.
mkdir -p /usr/lib/sysctl.d
cat >/usr/lib/sysctl.d/60-kermes.conf <<END
# Enterprise Linux forbids io_uring, without which an OSD is slower and has no RDMA. 1 allows it for root and the
# group kermes. To keep the system's setting, create an empty /etc/sysctl.d/60-kermes.conf.
-kernel.io_uring_group = $(getent group kermes | cut -d: -f3)
-kernel.io_uring_disabled = $level
END
systemctl enable --quiet --no-reload kermes.target 2>/dev/null || true
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    # Where io_uring is allowed already, other programs may be using it.
    if grep -qsx 2 /proc/sys/kernel/io_uring_disabled; then
        /usr/lib/systemd/systemd-sysctl --prefix=kernel.io_uring_group --prefix=kernel.io_uring_disabled || true
    fi
    udevadm control --reload 2>/dev/null && udevadm trigger --name-match=cpu_dma_latency || true
fi
if [ "$1" -gt 1 ]; then
    echo "kermes: daemons go on with the release that they were started with. Restart them one after"
    echo "another: run 'kermes cluster upgrade' on all hosts."
fi

%preun
# An upgrade stops nothing.
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
    systemctl stop 'kermes-nvmeof*.service' 'kermes-volumes*.service' 'kermes-osd@*.service' 'kermes-mon@*.service'
fi

%postun
if [ "$1" = 0 ]; then
    for wants in /etc/systemd/system/multi-user.target.wants /etc/systemd/system/kermes.target.wants; do
        rm -f "$wants"/kermes-osd@*.service "$wants"/kermes-mon@*.service "$wants/kermes.target"
        rm -f "$wants/kermes-volumes.service" "$wants/kermes-nvmeof.service"
    done
    [ ! -d /run/systemd/system ] || systemctl daemon-reload
    echo "kermes: data stay: monitors' stores and keys in /var/lib/kermes, objects on the OSDs' disks."
fi

%files -f %{file_list}
%ghost %attr(0644, root, root) /usr/lib/sysctl.d/60-kermes.conf
%dir /etc/ceph
%dir /usr/lib/kermes
%dir /usr/lib/kermes/volumes
%dir /usr/share/doc/kermes
%dir /usr/share/doc/kermes/examples
