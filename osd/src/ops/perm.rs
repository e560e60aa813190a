//! Which permissions a request needs, by its ops (Ceph src/osd/osd_op_util.cc).

use super::find_method;
use super::op::{Op, OpCode};
use messenger::caps::ClassAccess;

/// Needed on the pool and namespace, or by capabilities on the classes.
#[derive(Debug, Clone, Default)]
pub struct Permissions {
    pub read: bool,
    pub write: bool,
    pub classes: Vec<ClassAccess<'static>>,
}

impl Permissions {
    /// The request may change its object, itself or by a method.
    pub fn changes(&self) -> bool {
        self.write || self.classes.iter().any(|class| class.write)
    }
}

/// Each op asks for what its mode says, and a call for its method. A watch also reads, because it
/// answers by what is there. A PG op (listing) reads.
///
/// # Errors
/// EOPNOTSUPP for a method that there is not.
pub fn needed(ops: &[Op]) -> Result<Permissions, i32> {
    let mut needed = Permissions::default();
    for op in ops {
        if op.code == OpCode::CALL {
            let (class, method) = find_method(op)?;
            let (read, write) = (method.reads, method.writes);
            let (class, method) = (class.name(), method.name());
            needed.classes.push(ClassAccess { class, method, read, write, listed: true });
        }
        needed.read |= op.code.is_read() || op.code == OpCode::WATCH;
        needed.write |= op.code.is_write();
    }
    Ok(needed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_follow_the_modes() {
        let of = |codes: &[OpCode]| {
            let ops: Vec<Op> = codes.iter().map(|c| Op::new(*c)).collect();
            let needed = needed(&ops).unwrap();
            (needed.read, needed.write)
        };
        assert_eq!(of(&[OpCode::READ, OpCode::STAT]), (true, false));
        assert_eq!(of(&[OpCode::PGNLS]), (true, false));
        assert_eq!(of(&[OpCode::WRITE]), (false, true));
        assert_eq!(of(&[OpCode::CMPXATTR, OpCode::DELETE]), (true, true));
        assert_eq!(of(&[OpCode::WATCH]), (true, true));
        assert_eq!(of(&[OpCode::TMAPUP]), (true, true));
    }

    #[test]
    fn a_call_needs_what_its_method_does() {
        for (method, read, write) in
            [("get_info", true, false), ("lock", true, true), ("unlock", true, true)]
        {
            let needed = needed(&[Op::call("lock", method, b"")]).unwrap();
            assert!(!needed.read && !needed.write && needed.changes() == write);
            let class = needed.classes[0];
            assert_eq!((class.class, class.method), ("lock", method));
            assert_eq!((class.read, class.write), (read, write));
        }
        assert!(needed(&[Op::call("lock", "none", b"")]).is_err());
    }
}
