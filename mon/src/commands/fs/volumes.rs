//! The commands that `kermes-volumes` carries out. The monitor checks their capabilities and relays them.

use crate::commands::table::{Spec, cmd};
use crate::commands::{Failure, errno};

const fn relayed(
    prefix: &'static str,
    perm: &'static str,
    help: &'static str,
    args: &'static str,
) -> Spec {
    cmd(prefix, args, "mgr", perm, help, |_, _| Err(no_server()))
}

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    relayed("fs clone cancel", "r", "stop copying a clone",
        "vol_name:String clone_name:String group_name:String,req=false"),
    relayed("fs clone status", "r", "the state of a clone",
        "vol_name:String clone_name:String group_name:String,req=false"),
    relayed("fs quiesce", "rw", "pause the writes to a set of subvolumes, for snapshots that are consistent",
        "vol_name:String members:String,n=N,req=false set_id:String,req=false timeout:Float,range=0,req=false \
         expiration:Float,range=0,req=false await_for:Float,range=0,req=false await:Bool,req=false \
         if_version:Int,range=0,req=false include:Bool,req=false exclude:Bool,req=false reset:Bool,req=false \
         release:Bool,req=false query:Bool,req=false all:Bool,req=false cancel:Bool,req=false \
         group_name:String,req=false leader:Bool,req=false with_leader:Int,range=0,req=false"),
    relayed("fs subvolume authorize", "rw", "let a key use a subvolume",
        "vol_name:String sub_name:String auth_id:String group_name:String,req=false access_level:String,req=false \
         tenant_id:String,req=false allow_existing_id:Bool,req=false"),
    relayed("fs subvolume authorized_list", "r", "list the keys of a subvolume",
        "vol_name:String sub_name:String group_name:String,req=false"),
    relayed("fs subvolume create", "rw", "create a subvolume",
        "vol_name:String sub_name:String,goodchars=[A-Za-z0-9-_.] size:Int,req=false group_name:String,req=false \
         pool_layout:String,req=false uid:Int,req=false gid:Int,req=false mode:String,req=false \
         namespace_isolated:Bool,req=false"),
    relayed("fs subvolume deauthorize", "rw", "take a subvolume from a key",
        "vol_name:String sub_name:String auth_id:String group_name:String,req=false"),
    relayed("fs subvolume evict", "rw", "end the sessions of a key in a subvolume",
        "vol_name:String sub_name:String auth_id:String group_name:String,req=false"),
    relayed("fs subvolume exist", "r", "whether there is a subvolume",
        "vol_name:String group_name:String,req=false"),
    relayed("fs subvolume getpath", "rw", "the path to mount",
        "vol_name:String sub_name:String group_name:String,req=false"),
    relayed("fs subvolume info", "r", "size, owner, pool and state of a subvolume",
        "vol_name:String sub_name:String group_name:String,req=false"),
    relayed("fs subvolume ls", "r", "list subvolumes",
        "vol_name:String group_name:String,req=false"),
    relayed("fs subvolume metadata get", "r", "read a key of a subvolume",
        "vol_name:String sub_name:String key_name:String group_name:String,req=false"),
    relayed("fs subvolume metadata ls", "r", "list the keys of a subvolume",
        "vol_name:String sub_name:String group_name:String,req=false"),
    relayed("fs subvolume metadata rm", "rw", "remove a key of a subvolume",
        "vol_name:String sub_name:String key_name:String group_name:String,req=false force:Bool,req=false"),
    relayed("fs subvolume metadata set", "rw", "set a key of a subvolume",
        "vol_name:String sub_name:String key_name:String value:String,max=65536 group_name:String,req=false"),
    relayed("fs subvolume pin", "rw", "pin a subvolume to ranks",
        "vol_name:String sub_name:String pin_type:Choices,strings=export|distributed|random pin_setting:String \
         group_name:String,req=false"),
    relayed("fs subvolume resize", "rw", "change the quota of a subvolume",
        "vol_name:String sub_name:String new_size:String group_name:String,req=false no_shrink:Bool,req=false"),
    relayed("fs subvolume rm", "rw", "delete a subvolume",
        "vol_name:String sub_name:String group_name:String,req=false force:Bool,req=false \
         retain_snapshots:Bool,req=false"),
    relayed("fs subvolume snapshot clone", "rw", "copy a snapshot into a new subvolume",
        "vol_name:String sub_name:String snap_name:String target_sub_name:String pool_layout:String,req=false \
         group_name:String,req=false target_group_name:String,req=false"),
    relayed("fs subvolume snapshot create", "rw", "take a snapshot of a subvolume",
        "vol_name:String sub_name:String snap_name:String group_name:String,req=false"),
    relayed("fs subvolume snapshot getpath", "r", "the path of a snapshot's files",
        "vol_name:String sub_name:String snap_name:String group_name:String,req=false"),
    relayed("fs subvolume snapshot info", "r", "time and pending clones of a snapshot",
        "vol_name:String sub_name:String snap_name:String group_name:String,req=false"),
    relayed("fs subvolume snapshot ls", "r", "list the snapshots of a subvolume",
        "vol_name:String sub_name:String group_name:String,req=false"),
    relayed("fs subvolume snapshot metadata get", "r", "read a key of a snapshot",
        "vol_name:String sub_name:String snap_name:String key_name:String group_name:String,req=false"),
    relayed("fs subvolume snapshot metadata ls", "r", "list the keys of a snapshot",
        "vol_name:String sub_name:String snap_name:String group_name:String,req=false"),
    relayed("fs subvolume snapshot metadata rm", "rw", "remove a key of a snapshot",
        "vol_name:String sub_name:String snap_name:String key_name:String group_name:String,req=false \
         force:Bool,req=false"),
    relayed("fs subvolume snapshot metadata set", "rw", "set a key of a snapshot",
        "vol_name:String sub_name:String snap_name:String key_name:String value:String,max=65536 group_name:String,req=false"),
    relayed("fs subvolume snapshot protect", "rw", "does nothing: clones protect their snapshot",
        "vol_name:String sub_name:String snap_name:String group_name:String,req=false"),
    relayed("fs subvolume snapshot rm", "rw", "remove a snapshot",
        "vol_name:String sub_name:String snap_name:String group_name:String,req=false force:Bool,req=false"),
    relayed("fs subvolume snapshot unprotect", "rw", "does nothing: clones protect their snapshot",
        "vol_name:String sub_name:String snap_name:String group_name:String,req=false"),
    relayed("fs subvolumegroup create", "rw", "create a group of subvolumes",
        "vol_name:String group_name:String,goodchars=[A-Za-z0-9-_.] size:Int,req=false \
         pool_layout:String,req=false uid:Int,req=false gid:Int,req=false mode:String,req=false"),
    relayed("fs subvolumegroup exist", "r", "whether there is a group",
        "vol_name:String"),
    relayed("fs subvolumegroup getpath", "r", "the path of a group",
        "vol_name:String group_name:String"),
    relayed("fs subvolumegroup info", "r", "size, owner and pool of a group",
        "vol_name:String group_name:String"),
    relayed("fs subvolumegroup ls", "r", "list groups",
        "vol_name:String"),
    relayed("fs subvolumegroup pin", "rw", "pin a group to ranks",
        "vol_name:String group_name:String pin_type:Choices,strings=export|distributed|random pin_setting:String"),
    relayed("fs subvolumegroup resize", "rw", "change the quota of a group",
        "vol_name:String group_name:String new_size:String no_shrink:Bool,req=false"),
    relayed("fs subvolumegroup rm", "rw", "remove an empty group",
        "vol_name:String group_name:String force:Bool,req=false"),
    relayed("fs volume info", "r", "pools and usage of a file system",
        "vol_name:String human_readable:Bool,req=false"),
];

pub fn is_relayed(prefix: &str) -> bool {
    COMMANDS.iter().any(|spec| spec.prefix == prefix)
}

pub fn no_server() -> Failure {
    Failure::new(
        errno::EAGAIN,
        "no kermes-volumes is running: start kermes-volumes.service on a host of the cluster",
    )
}
