//! `osd pool set POOL replication`.

use crate::guards::{boot, send_boot_with};
use crate::world::World;
use maps::replication::{FEATURE, Scheme};
use types::PoolId;
use types::errno::{EINVAL, EPERM};

#[test]
fn a_scheme_is_refused_until_every_osd_knows_it() {
    let mut w = World::new(2);
    let admin = w.add_client();
    let peers = [0, 1].map(|id| boot(&mut w, id));
    assert_eq!(w.command(admin, r#"{"prefix":"osd pool create","pool":"p","pg_num":1,"size":2}"#).0, 0);
    let set = |w: &mut World, name: &str| {
        let command = format!(r#"{{"prefix":"osd pool set","pool":"p","var":"replication","val":"{name}"}}"#);
        w.command(admin, &command).0
    };
    assert_eq!([set(&mut w, "ring"), set(&mut w, "primary-copy")], [EINVAL, 0]);
    for (id, peer) in (0..).zip(peers) {
        assert_eq!(set(&mut w, "chain"), EPERM);
        assert_eq!(w.command(admin, &format!(r#"{{"prefix":"osd down","ids":["{id}"]}}"#)).0, 0);
        send_boot_with(&mut w, peer, id, FEATURE);
    }
    for scheme in Scheme::ALL {
        assert_eq!(set(&mut w, scheme.name()), 0);
        assert_eq!(Scheme::of(&w.monitor().services().osd.map().pools[&PoolId(1)]), scheme);
    }
}
