//! Checks every object that a request reads, writes or names against its sender's capabilities.

use crate::ops::op::{Op, OpCode, OpRequest};
use crate::ops::perm::Permissions;
use crate::ops::pgls::ALL_NSPACES;
use maps::OsdMap;
use messenger::caps::{ObjectAccess, OsdCaps};
use messenger::messages::OsdOp;
use std::net::IpAddr;
use types::{ObjectLocator, PoolId};

const READ: &Permissions = &Permissions { read: true, write: false, classes: Vec::new() };

/// What the client at `ip` may do.
pub(super) struct Access<'a> {
    pub caps: &'a OsdCaps,
    pub ip: IpAddr,
    pub map: &'a OsdMap,
}

impl Access<'_> {
    /// Whether it may send `request`, which has these `needs` of its own object.
    pub fn allows(&self, request: &OsdOp, needs: &Permissions) -> bool {
        let object = name_of(&request.locator, &request.name);
        self.allows_object(request.head.pgid.pg.pool, &request.locator.nspace, object, needs)
            && request.ops.iter().all(|op| self.allows_other_objects(request, op))
    }

    fn allows_other_objects(&self, request: &OsdOp, op: &Op) -> bool {
        let pool = request.head.pgid.pg.pool;
        match op.code {
            // The OSD fetches the source with its own key.
            OpCode::COPY_FROM | OpCode::COPY_FROM2 => match op.request() {
                Ok(OpRequest::CopyFrom { source, locator, .. }) => self.allows_object(
                    locator.pool,
                    &locator.nspace,
                    name_of(&locator, &source),
                    READ,
                ),
                // It fails when it runs.
                _ => true,
            },
            // A scrub's findings name the objects of all namespaces.
            OpCode::SCRUBLS => self.allows_object(pool, ALL_NSPACES, "", READ),
            // A listing is not confined to the prefix of the name that its request has.
            code if code.is_pg_op() => self.allows_object(pool, &request.locator.nspace, "", READ),
            _ => true,
        }
    }

    fn allows_object(
        &self,
        pool: PoolId,
        namespace: &str,
        object: &str,
        needs: &Permissions,
    ) -> bool {
        let no_applications = Default::default();
        self.caps.allows(&ObjectAccess {
            pool: self.map.pool_name(pool).unwrap_or(""),
            namespace,
            applications: self.map.pool(pool).map_or(&no_applications, |pool| &pool.applications),
            object,
            read: needs.read,
            write: needs.write,
            classes: &needs.classes,
            addr: Some(self.ip),
        })
    }
}

/// The name that an `object_prefix` is compared with.
fn name_of<'a>(locator: &'a ObjectLocator, name: &'a str) -> &'a str {
    if locator.key.is_empty() { name } else { &locator.key }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client_op::tests::request_of;
    use crate::ops::perm::needed;

    /// The request is for `object` in the namespace `mine`.
    fn allows(caps: &str, op: Op) -> bool {
        let map = OsdMap::new(Default::default(), Default::default());
        let mut request = request_of(vec![op]);
        request.locator.nspace = "mine".into();
        let caps = OsdCaps::parse(caps).unwrap();
        let access = Access { caps: &caps, ip: [127, 0, 0, 1].into(), map: &map };
        access.allows(&request, &needed(&request.ops).unwrap())
    }

    #[test]
    fn a_copy_needs_the_right_to_read_its_source() {
        for (caps, namespace, source, is_allowed) in [
            ("allow rw namespace=mine", "mine", "x", true),
            ("allow rw namespace=mine", "theirs", "x", false),
            ("allow w namespace=mine", "mine", "x", false),
            ("allow w namespace=mine, allow r namespace=theirs", "theirs", "x", true),
            ("allow rw object_prefix obj", "mine", "obj2", true),
            ("allow rw object_prefix obj", "mine", "x", false),
        ] {
            for code in [OpCode::COPY_FROM, OpCode::COPY_FROM2] {
                let copy = Op::copy_from(source, &ObjectLocator::new(PoolId(1), namespace), 0);
                assert_eq!(allows(caps, Op { code, ..copy }), is_allowed, "{caps}: {source}");
            }
        }
    }

    #[test]
    fn a_listing_needs_the_right_to_read_all_that_it_may_name() {
        let lists = |caps| [OpCode::PGNLS, OpCode::SCRUBLS].map(|code| allows(caps, Op::new(code)));
        assert_eq!(lists("allow r"), [true, true]);
        assert_eq!(lists("allow r namespace=mine"), [true, false]);
        assert_eq!(lists("allow r object_prefix obj"), [false, false]);
    }
}
