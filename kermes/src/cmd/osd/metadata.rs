//! What an OSD reports about its device and its network interfaces, under the keys of `ceph osd metadata`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;

/// Describes the store at `path`, and the interfaces that have the OSD's addresses. What is unknown is left out.
pub fn describe(path: &Path, front: IpAddr, back: IpAddr) -> BTreeMap<String, String> {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    // An OSD needs no directory. It has one if its device is named as in Ceph's.
    let data = path.parent().filter(|_| path.ends_with("block")).unwrap_or(&path);
    let node = super::device_node(&path);
    let disk = node.rsplit('/').next().filter(|name| !name.is_empty());
    let id =
        |name| Some(format!("{name}={}", device_id(&Path::new("/sys/class/block").join(name))?));
    let cards = if_addrs::get_if_addrs().unwrap_or_default();
    let interface = |ip| Some(cards.iter().find(|card| card.ip() == ip)?.name.clone());
    let is_rotational = runtime::device_class::device_class(&path) == "hdd";
    let all = [
        ("osd_data", Some(data.display().to_string())),
        ("bluestore_bdev_path", Some(path.display().to_string())),
        ("device_ids", disk.and_then(id)),
        ("rotational", Some(u8::from(is_rotational).to_string())),
        ("front_iface", interface(front)),
        ("back_iface", interface(back)),
    ];
    all.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

/// `VENDOR_MODEL_SERIAL` of the disk that has this directory in sysfs, or of the disk of such a partition.
fn device_id(directory: &Path) -> Option<String> {
    let disk = directory.join(if directory.join("partition").exists() { ".." } else { "." });
    let read = |name: &str, header: usize| {
        let bytes = std::fs::read(disk.join(name)).ok()?;
        let text = String::from_utf8_lossy(bytes.get(header..)?);
        let words = text.split(|c: char| !c.is_ascii_graphic() || ",=".contains(c));
        Some(words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("_"))
            .filter(|id| !id.is_empty())
    };
    // NVMe, virtio and SCSI each have the serial number elsewhere.
    let serial = [("device/serial", 0), ("serial", 0), ("device/vpd_pg80", 4)];
    let serial = serial.into_iter().find_map(|(name, header)| read(name, header))?;
    let vendor = read("device/vendor", 0).filter(|name| name != "ATA" && !name.starts_with("0x"));
    let parts = [vendor, read("device/model", 0), Some(serial)];
    Some(parts.into_iter().flatten().collect::<Vec<_>>().join("_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_and_its_partitions_are_named_by_model_and_serial_number() {
        let sys = std::env::temp_dir().join(format!("kermes-sysfs-{}", std::process::id()));
        for (name, content) in [
            ("nvme0n1/device/model", "Samsung SSD 980   \n"),
            ("nvme0n1/device/serial", "S64A  \n"),
            ("sda/device/vendor", "SEAGATE \n"),
            ("sda/device/model", "ST4000\n"),
            ("sda/device/vpd_pg80", "\0x\0y  Z1Z0"),
            ("sda/sda1/partition", "1\n"),
            ("loop0/size", "8\n"),
        ] {
            let path = sys.join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        let id = |name| device_id(&sys.join(name));
        assert_eq!(id("nvme0n1").unwrap(), "Samsung_SSD_980_S64A");
        assert_eq!(id("sda/sda1").unwrap(), "SEAGATE_ST4000_Z1Z0");
        assert_eq!(id("loop0"), None);
        std::fs::remove_dir_all(&sys).unwrap();
    }
}
