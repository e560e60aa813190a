//! SPDK's NVMe/TCP target with its RBD back end, which is the data path of Ceph's gateway.

use anyhow::{Context, ensure};
use harness::cluster::{Cluster, Shell, wait_until};
use serde_json::json;
use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// It polls, so it is stopped with SIGSTOP except in [`Spdk::running`]. Dropping it kills it.
pub struct Spdk(Child);

impl Spdk {
    /// Serves `image` of the pool `rbd` to any host, with one reactor and without huge pages.
    pub fn start(
        program: &Path,
        cluster: &Cluster,
        image: &str,
        nqn: &str,
        port: u16,
    ) -> anyhow::Result<Self> {
        let call = |method: &str, params| json!({ "method": method, "params": params });
        let address = json!({ "trtype": "TCP", "adrfam": "IPv4", "traddr": "127.0.0.1", "trsvcid": port.to_string() });
        let config = json!({ "subsystems": [
            { "subsystem": "bdev", "config": [
                call("bdev_rbd_create", json!({ "name": "disk", "pool_name": "rbd", "rbd_name": image, "block_size": 512 })),
            ] },
            { "subsystem": "nvmf", "config": [
                call("nvmf_create_transport", json!({ "trtype": "TCP", "in_capsule_data_size": 8192 })),
                call("nvmf_create_subsystem", json!({ "nqn": nqn, "allow_any_host": true })),
                call("nvmf_subsystem_add_ns", json!({ "nqn": nqn, "namespace": { "bdev_name": "disk" } })),
                call("nvmf_subsystem_add_listener", json!({ "nqn": nqn, "listen_address": address })),
            ] },
        ] });
        std::fs::write(cluster.dir.join("spdk.json"), config.to_string())?;
        // With librbd's cache a completed write would not be durable.
        cluster.ok("printf '[client]\\nrbd cache = false\\n' | cat ceph.conf - >spdk.conf")?;
        let log_path = cluster.dir.join("log/spdk.log");
        let log = File::create(&log_path)?;
        let child = Command::new(std::path::absolute(program)?)
            .args("--no-huge -s 1024 --no-pci --disable-cpumask-locks -c spdk.json -r".split(' '))
            .arg(cluster.dir.join("spdk.sock"))
            .current_dir(&cluster.dir)
            .env("CEPH_CONF", "spdk.conf")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn();
        let mut spdk = Self(child.with_context(|| program.display().to_string())?);
        let log = || std::fs::read_to_string(&log_path).unwrap_or_default();
        wait_until("SPDK listens", || {
            Ok(spdk.0.try_wait()?.is_some() || log().contains("Target Listening on"))
        })?;
        ensure!(spdk.0.try_wait()?.is_none(), "SPDK has ended:\n{}", log());
        cluster.kill(spdk.0.id(), "STOP")?;
        Ok(spdk)
    }

    /// Runs `load`. Also returns the microseconds of CPU time of all threads except the one that polls.
    pub fn running<T>(
        &self,
        cluster: &Cluster,
        load: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<(T, f64)> {
        let before = self.other_threads_us()?;
        cluster.kill(self.0.id(), "CONT")?;
        let result = load()?;
        cluster.kill(self.0.id(), "STOP")?;
        Ok((result, self.other_threads_us()? - before))
    }

    fn other_threads_us(&self) -> anyhow::Result<f64> {
        let pid = self.0.id();
        let reactor = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/schedstat"))?;
        let reactor_ns: f64 = reactor.split(' ').next().unwrap_or_default().parse()?;
        Ok(crate::cpu_us(&[pid])? - reactor_ns / 1e3)
    }
}

impl Drop for Spdk {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
