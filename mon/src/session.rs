//! A session of a client or a daemon: its identity, and what its capabilities allow.

use crate::auth_service::AuthService;
use crate::commands::errno::EACCES;
use crate::commands::mon::STATE;
use crate::commands::table::Spec;
use crate::commands::{Args, Failure, fs, of_manager};
use crate::viewer::Viewer;
use messenger::auth::PeerCaps;
use messenger::caps::{MgrAccess, MgrCaps, MonAccess, MonCaps};
use messenger::messages::internal::kind as internal;
use messenger::messages::kind;
use messenger::table::PeerInfo;
use std::collections::{BTreeMap, BTreeSet};
use types::node::ConnId;
use types::{EntityKind, OsdId};

/// What the capabilities of a ticket or of the key database grant. Text that cannot be read grants
/// nothing.
pub fn parse_caps(caps: &PeerCaps) -> MonCaps {
    if caps.allow_all {
        return MonCaps::allow_all();
    }
    MonCaps::parse(&caps.text).unwrap_or_default()
}

pub struct Session {
    pub peer: PeerInfo,
    pub caps: MonCaps,
    /// Whether it connected to the manager's address.
    pub manager: bool,
}

impl Session {
    /// Checks that the peer may give this command: its module and permission, its words and arguments.
    pub fn check_command(&self, spec: &Spec, args: &Args) -> Result<(), Failure> {
        let arguments = args.for_caps();
        let denied = |text: &str| Failure::new(EACCES, text);
        if let Some((service, module)) =
            of_manager::service_and_module(spec).filter(|_| self.manager)
        {
            let target = of_manager::rbd_target(args);
            let access = MgrAccess {
                service,
                module,
                command: spec.prefix,
                args: &arguments,
                target: target.as_ref(),
                perm: spec.perm,
                addr: Some(self.peer.socket.ip()),
            };
            // At the manager's address the peer's ticket holds its `mgr` capabilities.
            let PeerCaps { allow_all, text, .. } = &self.peer.caps;
            let may = *allow_all || MgrCaps::parse(text).is_ok_and(|caps| caps.allows(&access));
            // ceph-csi looks for "access denied:", and then does the work itself.
            return may
                .then_some(())
                .ok_or_else(|| denied("access denied: does your client key have mgr caps?"));
        }
        if spec.writes() && (spec.prefix.starts_with("fs ") || spec.module == "mds") {
            let caps = self.caps.for_file_system(fs::target(args).as_deref());
            let may = caps.allows(&self.access(spec.module, spec.prefix, &arguments, spec.perm));
            return may.then_some(()).ok_or_else(|| denied("access denied"));
        }
        // The state holds every key and every config-key.
        let also: &[&str] = if spec.prefix == STATE { &["auth", "config-key"] } else { &[] };
        let mut services = also.iter().chain([&spec.module]);
        let may = services.all(|service| self.allows(service, spec.prefix, &arguments, spec.perm));
        may.then_some(()).ok_or_else(|| denied("access denied"))
    }

    /// Whether the peer may send a message that is no command. Like Ceph, monitors drop the others.
    pub fn may_send(&self, message_kind: u16) -> bool {
        let (service, rwx) = match message_kind {
            kind::MON_GET_VERSION => ("mon", "r"),
            kind::STATFS | kind::GET_POOL_STATS => ("pg", "r"),
            kind::MDS_BEACON | kind::MDS_OFFLOAD_TARGETS => ("mds", "x"),
            kind::REMOVE_SNAPS => {
                return self.allows("osd", "osd pool rmsnap", &BTreeMap::new(), "rw");
            }
            internal::OSD_STATS | internal::TENANT_STATS | internal::TOKEN_REQUEST => ("pg", "w"),
            internal::IMAGE_COUNTS => ("pg", "w"),
            internal::OSD_BOOT
            | internal::OSD_FAILURE
            | internal::FINDINGS
            | internal::MARK_DOWN
            | internal::ALIVE_REQUEST
            | internal::PG_TEMP => ("osd", "x"),
            _ => return true,
        };
        self.allows(service, "", &BTreeMap::new(), rwx)
    }

    /// Whether the peer may subscribe to a map or to the cluster log. Without the OSDMap it finds no OSD,
    /// which is how a `network` in its `mon` capabilities keeps it from all data.
    pub fn may_subscribe(&self, what: &str) -> bool {
        let may_read = |service| self.allows(service, "", &BTreeMap::new(), "r");
        match what {
            "monmap" | "config" => true,
            "osdmap" => may_read("mon") && may_read("osd"),
            _ => may_read("mon"),
        }
    }

    /// Whether the peer may change what a service (`osd`, `log`) keeps, by messages that are no
    /// commands.
    pub fn may_write(&self, service: &str) -> bool {
        self.allows(service, "", &BTreeMap::new(), "w")
    }

    /// Whether the peer's capabilities at monitors let it make and remove snapshots in the pool. A pool that
    /// does not exist has no name.
    pub fn may_manage_snaps(&self, pool: Option<&str>) -> bool {
        let args = pool.map(|name| ("poolname".to_owned(), name.to_owned())).into_iter().collect();
        self.allows("osd", "osd pool op unmanaged-snap", &args, "w")
    }

    /// Whether the peer may carry out `fs subvolume` commands for others, as a manager of Ceph does.
    pub fn may_serve_volumes(&self) -> bool {
        self.caps.for_file_system(None).allows(&self.access("mgr", "", &BTreeMap::new(), "rwx"))
    }

    /// Whether the peer may be an NVMe-oF gateway, which is sent the secrets of all hosts.
    pub fn may_be_gateway(&self) -> bool {
        !self.manager
            && self.allows("nvmeof", nvmeof_config::beacon::COMMAND, &BTreeMap::new(), "rwx")
    }

    /// Whether the peer may ask this monitor itself (`ceph tell mon.a`).
    pub fn may_tell(&self, args: &Args) -> bool {
        self.allows("mon", args.prefix(), &args.for_caps(), "rwx")
    }

    /// Which names the peer may see. One that may change the settings of any image sees all.
    pub fn viewer(&self, auth: &AuthService) -> Viewer {
        if ["osd", "config", "mgr", "nvmeof"].iter().any(|service| self.may_write(service)) {
            return Viewer::of_all();
        }
        match auth.get(&self.peer.auth_name) {
            Some(entity) => Viewer::of_key(&entity.caps, self.peer.socket.ip()),
            None => Viewer::default(),
        }
    }

    /// `rwx` has the letters of what is wanted.
    fn allows(
        &self,
        service: &str,
        command: &str,
        args: &BTreeMap<String, String>,
        rwx: &str,
    ) -> bool {
        self.caps.allows(&self.access(service, command, args, rwx))
    }

    fn access<'a>(
        &'a self,
        service: &'a str,
        command: &'a str,
        args: &'a BTreeMap<String, String>,
        rwx: &str,
    ) -> MonAccess<'a> {
        MonAccess {
            name: &self.peer.auth_name,
            service,
            command,
            args,
            read: rwx.contains('r'),
            write: rwx.contains('w'),
            exec: rwx.contains('x'),
            // What the socket says: a client's own idea of its address proves nothing.
            addr: Some(self.peer.socket.ip()),
        }
    }

    /// Whether the leader acts on the end of this session, and so has to know of it from the start.
    pub fn is_watched(&self) -> bool {
        self.osd().is_some() || self.kind() == EntityKind::Mds && !self.manager
    }

    pub fn kind(&self) -> EntityKind {
        EntityKind::from_u32(self.peer.name.kind as u32).unwrap_or(EntityKind::Client)
    }

    /// The OSD at the other end, if it is one.
    pub fn osd(&self) -> Option<OsdId> {
        let id = u32::try_from(self.peer.name.num).ok()?;
        (self.kind() == EntityKind::Osd).then_some(OsdId(id))
    }
}

/// All sessions, and which of them are OSDs': there may be thousands, and each is looked for often.
#[derive(Default)]
pub struct Sessions {
    all: BTreeMap<ConnId, Session>,
    by_osd: BTreeMap<OsdId, BTreeSet<ConnId>>,
}

impl Sessions {
    pub fn insert(&mut self, conn: ConnId, session: Session) {
        self.remove(conn);
        if let Some(osd) = session.osd() {
            self.by_osd.entry(osd).or_default().insert(conn);
        }
        self.all.insert(conn, session);
    }

    pub fn remove(&mut self, conn: ConnId) -> Option<Session> {
        let session = self.all.remove(&conn)?;
        if let Some(osd) = session.osd()
            && let Some(conns) = self.by_osd.get_mut(&osd)
        {
            conns.remove(&conn);
            if conns.is_empty() {
                self.by_osd.remove(&osd);
            }
        }
        Some(session)
    }

    /// The oldest session of an OSD.
    pub fn of_osd(&self, osd: OsdId) -> Option<ConnId> {
        self.by_osd.get(&osd)?.first().copied()
    }
}

impl std::ops::Deref for Sessions {
    type Target = BTreeMap<ConnId, Session>;
    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::commands::table;
    use messenger::auth::AuthName;

    /// Whether a peer with this capability, at 10.1.2.3, may give the command.
    fn allows(text: &str, command: &str) -> bool {
        let args = Args::parse(&[command.to_owned()]).expect("one object");
        let spec = table::find(args.prefix(), |name| args.has(name)).expect("a known command");
        session(text).check_command(spec, &args).is_ok()
    }
    fn session(text: &str) -> Session {
        let caps = PeerCaps { text: text.to_owned(), ..PeerCaps::default() };
        Session { caps: parse_caps(&caps), peer: peer(caps), manager: false }
    }

    #[test]
    fn capabilities_open_what_they_name() {
        for (caps, prefix, ok) in [
            ("allow *", "auth get-or-create", true),
            ("allow r", "osd dump", true),
            ("allow r", "osd pool create", false),
            ("allow r", "auth ls", false),
            ("allow rw", "osd pool create", true),
            ("profile rbd", "osd dump", true),
            ("profile rbd", "osd pool delete", false),
            ("allow service osd rw", "osd pool create", true),
            ("allow service osd rw", "mon dump", false),
            ("allow command \"osd dump\"", "osd dump", true),
            ("allow command=\"osd dump\"", "osd tree", false),
            ("allow rw network 10.1.0.0/16", "osd pool create", true),
            ("allow rw network 10.2.0.0/16", "osd pool create", false),
            ("allow * network 10.2.0.0/16", "osd dump", false),
            ("", "osd dump", false),
            ("nonsense", "osd dump", false),
            ("allow r, nonsense", "osd dump", false),
        ] {
            let command = format!(r#"{{"prefix":"{prefix}"}}"#);
            assert_eq!(allows(caps, &command), ok, "{caps:?} {prefix}");
        }
    }

    #[test]
    fn capabilities_hold_for_the_arguments_that_they_name() {
        let create = "allow command \"osd pool create\" with pool prefix test-";
        let pool = |name| format!(r#"{{"prefix":"osd pool create","pool":"{name}","pg_num":8}}"#);
        assert!(allows(create, &pool("test-1")));
        assert!(!allows(create, &pool("other")));
        let number = "allow command 'osd pool create' with pg_num=8";
        assert!(allows(number, &pool("x")));
        let list = "allow command 'osd out' with ids '[1,2]'";
        assert!(!allows(list, r#"{"prefix":"osd out","ids":["1","2"]}"#), "no such clause");
        let list = "allow command 'osd out' with ids='[1,2]'";
        assert!(allows(list, r#"{"prefix":"osd out","ids":["1","2"]}"#));
        let rbd = |caps: &str| {
            format!(r#"{{"prefix":"auth get-or-create","entity":"client.a","caps":{caps}}}"#)
        };
        let caps = r#"["mon","profile rbd","osd","profile rbd pool=p"]"#;
        assert!(allows("profile bootstrap-rbd", &rbd(caps)));
        assert!(!allows("profile bootstrap-rbd", &rbd(r#"["mon","allow *"]"#)));
        let claims = r#"["mon","allow *"],"caps_mon":"profile rbd","caps_osd":"profile rbd""#;
        assert!(!allows("profile bootstrap-rbd", &rbd(claims)));
        let block = |op: &str| {
            format!(r#"{{"prefix":"osd blocklist","blocklistop":"{op}","addr":"10.0.0.1:0/7"}}"#)
        };
        assert!(allows("profile rbd", &block("add")));
        assert!(!allows("profile rbd", &block("rm")));
    }

    #[test]
    fn fsname_confines_changes_to_one_file_system() {
        for (command, ok) in [
            (r#""fs set","fs_name":"a""#, true),
            (r#""fs set","fs_name":"b""#, false),
            (r#""mds fail","role_or_gid":"a:0""#, true),
            (r#""mds fail","role_or_gid":"4100","fs_name":"a""#, false),
            (r#""fs volume rm","vol_name":"b","fs_name":"a""#, false),
            (r#""fs ls""#, true),
        ] {
            assert_eq!(
                allows("allow rw fsname=a", &format!(r#"{{"prefix":{command}}}"#)),
                ok,
                "{command}"
            );
        }
        assert!(
            !session("allow rw").may_send(kind::MDS_BEACON)
                && !session("allow rw").may_serve_volumes()
        );
        assert!(
            session("profile mds").may_send(kind::MDS_BEACON)
                && session("profile mgr").may_serve_volumes()
        );
    }

    #[test]
    fn at_the_manager_its_own_capabilities_decide() {
        let stats = |place: &str| format!(r#""rbd perf image stats","pool_spec":"{place}""#);
        let task =
            |image: &str| format!(r#""rbd task add trash remove","image_id_spec":"{image}""#);
        let plain = |prefix: &str| format!("\"{prefix}\"");
        for (caps, command, ok) in [
            ("", plain("osd df"), false),
            ("allow r", plain("osd df"), true),
            ("allow r", plain("balancer off"), false),
            ("allow rw network 10.2.0.0/16", plain("balancer off"), false),
            ("allow r, allow module balancer w", plain("balancer off"), true),
            ("allow module crash rw", plain("pg stat"), false),
            ("allow service pg r", plain("pg stat"), true),
            ("profile crash", plain("crash post"), true),
            ("profile crash", plain("crash rm"), false),
            ("allow profile osd", plain("osd df"), false),
            ("allow *", plain("auth ls"), false),
            ("profile rbd pool=p", task("p/1"), true),
            ("profile rbd pool=p", task("q/1"), false),
            ("profile rbd pool=p", task("q/1") + r#","image_spec":"p/1""#, false),
            ("profile rbd pool=p namespace=n", task("p/n/1"), true),
            ("profile rbd pool=p namespace=n", task("p/1"), false),
            ("profile rbd pool=p", plain("rbd task cancel"), false),
            ("profile rbd", plain("rbd task cancel"), true),
            ("profile rbd pool=p", plain("osd df"), false),
            ("profile rbd pool=p", plain("rbd perf image stats"), false),
            ("profile rbd pool=p namespace=n", stats("p/n"), true),
            ("profile rbd pool=p namespace=n", stats("p"), false),
            ("profile rbd-read-only", stats("q"), true),
        ] {
            let args = Args::parse(&[format!(r#"{{"prefix":{command}}}"#)]).expect("one object");
            let spec = table::find(args.prefix(), |name| args.has(name)).expect("a known command");
            let session = Session { manager: true, caps: MonCaps::default(), ..session(caps) };
            assert_eq!(session.check_command(spec, &args).is_ok(), ok, "{caps:?} {command}");
        }
    }

    #[test]
    fn maps_and_statistics_need_read_permission_from_the_peers_network() {
        for (caps, ok) in [
            ("profile rbd", true),
            ("allow r network 10.1.0.0/16", true),
            ("allow r network 10.2.0.0/16", false),
            ("allow service mon r", false),
            ("allow command status", false),
        ] {
            let session = session(caps);
            assert_eq!(
                [session.may_subscribe("osdmap"), session.may_send(kind::STATFS)],
                [ok; 2],
                "{caps}"
            );
            assert!(session.may_subscribe("monmap") && !session.may_send(internal::OSD_BOOT));
        }
        assert!(!allows("allow service mon rwx", r#"{"prefix":"mon state"}"#));
    }

    #[test]
    fn messages_need_write_permission() {
        assert!(session("allow profile osd").may_write("log"));
        assert!(session("allow service osd w").may_write("osd"));
        assert!(!session("allow r").may_write("osd"));
        assert!(!session("allow command \"osd pool create\"").may_write("osd"));
        let all = PeerCaps { allow_all: true, ..PeerCaps::default() };
        assert!(parse_caps(&all).is_allow_all());
    }

    pub fn peer(caps: PeerCaps) -> PeerInfo {
        PeerInfo {
            name: types::EntityName::new(EntityKind::Client, 4100),
            auth_name: AuthName::new(EntityKind::Client, "a"),
            global_id: 4100,
            caps,
            addrs: types::EntityAddrVec::default(),
            socket: "10.1.2.3:4567".parse().expect("an address"),
            features: 0,
            method: messenger::auth::AuthMethod::Cephx,
            mode: messenger::auth::Mode::Secure,
            challenge: 0,
            policy: messenger::table::Policy::Lossy,
            accepted: true,
        }
    }
}
