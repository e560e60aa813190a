//! Where files are: ceph.conf itself, keyrings, admin sockets.

use super::{Conf, ConfError, Entity};
use std::path::Path;

/// The paths at which ceph.conf is looked for, in order: those in `listed`, which is the value of
/// `$CEPH_CONF`, or else the default ones.
pub fn search_paths(listed: Option<&str>, home: Option<&str>, cluster: &str) -> Vec<String> {
    if let Some(paths) = listed {
        return paths.split(',').map(|p| p.trim().to_owned()).collect();
    }
    let mut paths = vec![format!("/etc/ceph/{cluster}.conf")];
    paths.extend(home.map(|home| format!("{home}/.ceph/config")));
    paths.extend(home.map(|home| format!("{home}/.ceph/{cluster}.conf")));
    paths.push(format!("./{cluster}.conf"));
    paths
}

/// The cluster name that a path given with `-c` implies: NAME for NAME.conf, and otherwise `ceph`.
pub fn cluster_of(path: &Path) -> String {
    let is_conf = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("conf"));
    let name = path.file_stem().filter(|_| is_conf).and_then(|name| name.to_str());
    name.unwrap_or("ceph").to_owned()
}

impl Conf {
    /// Paths at which the entity's keyring may be, in order.
    pub fn keyring_paths(&self, entity: &Entity) -> Result<Vec<String>, ConfError> {
        let text = self.value(entity, "keyring")?;
        let mut paths = Vec::new();
        for path in text.split([',', ';']).map(str::trim).filter(|path| !path.is_empty()) {
            paths.push(path);
            // Ceph separates paths by blanks too, but a path may have some.
            let parts = path.split_whitespace();
            paths.extend(parts.filter(|part| *part != path));
        }
        let at_home = |path: &str| match path.strip_prefix("~/") {
            Some(rest) => format!("{}/{rest}", entity.home),
            None => path.to_owned(),
        };
        Ok(paths.into_iter().map(at_home).collect())
    }

    /// The path of a daemon's admin socket: `admin_socket`, which defaults to
    /// `$run_dir/$cluster-$name.asok`. Returns `None` if it is set to nothing.
    pub fn admin_socket(&self, entity: &Entity) -> Option<String> {
        self.value(entity, "admin_socket").ok().filter(|path| !path.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::auth::AuthName;
    use types::EntityKind;

    fn osd() -> Entity {
        let name = AuthName::new(EntityKind::Osd, "3");
        Entity { name, host: "h".into(), pid: 7, home: "/root".into() }
    }

    #[test]
    fn admin_sockets_are_where_ceph_has_them() {
        let path = |text: &str| Conf::parse(text).unwrap().admin_socket(&osd());
        assert_eq!(path("").as_deref(), Some("/var/run/ceph/ceph-osd.3.asok"));
        assert_eq!(path("[osd]\nrun dir = /r\n").as_deref(), Some("/r/ceph-osd.3.asok"));
        let own = "[global]\nadmin socket = /d/$name.$pid.asok\n";
        assert_eq!(path(own).as_deref(), Some("/d/osd.3.7.asok"));
        assert_eq!(path("[osd]\nadmin socket =\n"), None);
    }

    #[test]
    fn keyrings_are_where_ceph_has_them() {
        let paths = |text: &str, entity: &Entity| {
            let mut conf = Conf::parse(text).unwrap();
            conf.cluster = "x".into();
            conf.keyring_paths(entity).unwrap().join(" | ")
        };
        let admin = Entity { home: "/root".into(), ..Entity::client("admin") };
        let usual = "/etc/ceph/x.client.admin.keyring | /etc/ceph/x.keyring | /etc/ceph/keyring | \
                     /etc/ceph/keyring.bin";
        assert_eq!(paths("", &admin), usual);
        assert_eq!(paths("", &osd()), "/var/lib/ceph/osd/x-3/keyring | /etc/ceph/x.osd.3.keyring");
        assert_eq!(paths("keyring = /a,~/b\n", &admin), "/a | /root/b");
        assert_eq!(paths("keyring = /my keys/a\n", &admin), "/my keys/a | /my | keys/a");
    }

    #[test]
    fn the_configuration_is_where_ceph_has_it() {
        assert_eq!(search_paths(Some("x, y"), Some("/root"), "ceph"), ["x", "y"]);
        assert_eq!(
            search_paths(None, Some("/root"), "ceph"),
            ["/etc/ceph/ceph.conf", "/root/.ceph/config", "/root/.ceph/ceph.conf", "./ceph.conf"]
        );
        assert_eq!(search_paths(None, None, "backup"), ["/etc/ceph/backup.conf", "./backup.conf"]);
    }

    #[test]
    fn a_file_is_named_by_its_cluster() {
        for (path, cluster) in
            [("/a/backup.conf", "backup"), ("b.x.conf", "b.x"), ("B.CONF", "B"), ("/a/cfg", "ceph")]
        {
            assert_eq!(cluster_of(Path::new(path)), cluster);
        }
    }
}
