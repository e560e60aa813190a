//! Capabilities at the manager: per service, per module, per command with its arguments, or by profile.

use super::mon::{ANY, Constraint, R, W, X, arguments, rwx};
use super::{CapsError, Cursor, Network, network_allows};
use std::collections::BTreeMap;
use std::net::IpAddr;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Scope {
    Everything,
    Service(String),
    Module(String),
    Command(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Grant {
    scope: Scope,
    /// Of a command, its arguments; of a module, the pool and namespace that it works on.
    constraints: BTreeMap<String, Constraint>,
    allow: u8,
    network: Option<Network>,
}

/// A command that a client sends to the manager.
#[derive(Debug, Clone, Copy)]
pub struct MgrAccess<'a> {
    /// `osd`, `pg`, `mgr` or `service` for the manager's own commands, `py` for those of its modules.
    pub service: &'a str,
    /// `balancer`, `rbd_support` and so on; empty for the manager's own commands.
    pub module: &'a str,
    pub command: &'a str,
    pub args: &'a BTreeMap<String, String>,
    /// The `pool` and `namespace` that the command works on, if its module restricts access by them.
    pub target: Option<&'a BTreeMap<String, String>>,
    /// The letters of `rwx` that the command requires.
    pub perm: &'a str,
    pub addr: Option<IpAddr>,
}

/// Parsed capabilities of one principal at the manager.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MgrCaps {
    grants: Vec<Grant>,
}

impl MgrCaps {
    /// Reads `allow r`, `allow module balancer rw`, `profile rbd pool=a` and so on. Unlike at monitors and
    /// OSDs, an unknown profile is an error.
    pub fn parse(text: &str) -> Result<Self, CapsError> {
        let mut c = Cursor::new(text);
        let mut grants = Vec::new();
        loop {
            c.skip_spaces();
            let at = c.at;
            let (scope, constraints, allow) = grant(&mut c).ok_or(CapsError { at })?;
            grants.push(Grant { scope, constraints, allow, network: c.network() });
            c.skip_spaces();
            if c.is_empty() {
                return Ok(Self { grants });
            }
            if !c.eat(";") && !c.eat(",") {
                return Err(CapsError { at: c.at });
            }
        }
    }

    /// The command must be allowed, and so must its target. A grant for a command does not cover the target.
    pub fn allows(&self, access: &MgrAccess<'_>) -> bool {
        let for_command = |grant: &Grant| match &grant.scope {
            Scope::Everything => true,
            Scope::Service(service) => service == access.service,
            Scope::Module(module) => module == access.module,
            Scope::Command(command) => command == access.command && grant.holds_for(access.args),
        };
        let for_target = |grant: &Grant, target| match &grant.scope {
            Scope::Everything => true,
            Scope::Module(module) => module == access.module && grant.holds_for(target),
            Scope::Service(_) | Scope::Command(_) => false,
        };
        self.add_up_to(access, for_command)
            && access.target.is_none_or(|t| self.add_up_to(access, |grant| for_target(grant, t)))
    }

    /// Whether the grants that apply give all the required permissions between them.
    fn add_up_to(&self, access: &MgrAccess<'_>, applies: impl Fn(&Grant) -> bool) -> bool {
        let from_here = self.grants.iter().filter(|g| network_allows(&g.network, access.addr));
        let allowed = from_here.filter(|g| applies(g)).fold(0, |all, grant| all | grant.allow);
        let bits = [('r', R), ('w', W), ('x', X)];
        bits.iter().all(|(letter, bit)| !access.perm.contains(*letter) || allowed & bit != 0)
    }
}

impl Grant {
    fn holds_for(&self, args: &BTreeMap<String, String>) -> bool {
        let holds =
            |(name, wanted): (_, &Constraint)| args.get(name).is_some_and(|v| wanted.holds(v));
        self.constraints.iter().all(holds)
    }
}

type Parsed = (Scope, BTreeMap<String, Constraint>, u8);

fn grant(c: &mut Cursor<'_>) -> Option<Parsed> {
    let has_allow = c.eat("allow");
    if has_allow && !c.spaces() {
        return None;
    }
    let Some(word) = ["profile", "service", "module", "command"].into_iter().find(|w| c.eat(w))
    else {
        return Some((Scope::Everything, BTreeMap::new(), has_allow.then(|| rwx(c))??));
    };
    let name = c.equals_or_spaces().then(|| c.string(false))??;
    let with = |c: &mut Cursor<'_>| match c.spaced("with") {
        true => Some(arguments(c)).filter(|all| !all.is_empty()),
        false => Some(BTreeMap::new()),
    };
    match word {
        "profile" => profile(&name, arguments(c)),
        _ if !has_allow => None,
        "service" => Some((Scope::Service(name), BTreeMap::new(), c.spaces().then(|| rwx(c))??)),
        "module" => Some((Scope::Module(name), with(c)?, c.spaces().then(|| rwx(c))??)),
        _ => Some((Scope::Command(name), with(c)?, ANY)),
    }
}

fn profile(name: &str, constraints: BTreeMap<String, Constraint>) -> Option<Parsed> {
    let plain = |scope, allow| Some((scope, BTreeMap::new(), allow));
    match name {
        "read-only" => plain(Scope::Everything, R),
        "read-write" => plain(Scope::Everything, R | W),
        "crash" => plain(Scope::Command("crash post".into()), ANY),
        // Daemons have these; they allow no command.
        "osd" | "mds" => plain(Scope::Everything, 0),
        "rbd" | "rbd-read-only" => {
            let is_known = constraints.keys().all(|key| key == "pool" || key == "namespace");
            let allow = if name == "rbd" { R | W } else { R };
            is_known.then(|| (Scope::Module("rbd_support".into()), constraints, allow))
        }
        _ => None,
    }
}
