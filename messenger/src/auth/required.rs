//! What is asked of connections. Who must prove what: `auth_cluster_required`, `auth_service_required`,
//! `auth_client_required`, and `auth_supported`, which speaks for all three (Ceph
//! doc/rados/configuration/auth-config-ref.rst). How they are protected: the options that end in `_mode`
//! (msgr2.rst). Pure: the caller looks the options up.

use super::{AuthMethod, Mode};
use types::EntityKind;

const SUPPORTED: &str = "auth_supported";
const CLUSTER: &str = "auth_cluster_required";
const SERVICE: &str = "auth_service_required";
const CLIENT: &str = "auth_client_required";
const SIGN: &str = "cephx_sign_messages";

/// Methods by who proves itself to whom, each list best first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Required {
    /// What monitors and OSDs take from daemons.
    pub cluster: Vec<AuthMethod>,
    /// What they take from clients.
    pub service: Vec<AuthMethod>,
    /// What a client demands of the cluster. It opens nothing at a daemon.
    pub client: Vec<AuthMethod>,
    pub modes: Modes,
    /// Whether OSDs refuse unsigned messages of the legacy protocol: `cephx_sign_messages`.
    pub signatures: bool,
}

/// How connections are protected, each list best first. Those of daemons to monitors are no choice: the
/// secrets that open tickets go there, and only in secure mode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Modes {
    /// Between OSDs: `ms_cluster_mode`.
    pub cluster: Vec<Mode>,
    /// What OSDs allow clients: `ms_service_mode`.
    pub service: Vec<Mode>,
    /// What monitors allow clients: `ms_mon_service_mode`.
    pub mon_service: Vec<Mode>,
    /// What clients ask of OSDs: `ms_client_mode`.
    pub client: Vec<Mode>,
    /// What clients ask of monitors: `ms_mon_client_mode`.
    pub mon_client: Vec<Mode>,
}

/// Why options cannot be followed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequiredError {
    /// A word that is none of the option's.
    #[error("{option}: '{word}' is neither {known}")]
    Unknown { option: &'static str, word: String, known: &'static str },
    /// Nothing that Kermes has.
    #[error("{option} = {text}: has neither {known}")]
    Nothing { option: &'static str, text: String, known: &'static str },
    /// Clients show tickets, and OSDs may not have the secrets that open them.
    #[error(
        "{SERVICE} has cephx and {CLUSTER} has not: an OSD that does not authenticate \
         gets no secrets to check clients' tickets with"
    )]
    NoSecrets,
}

impl Default for Required {
    /// As Ceph 16.2.
    fn default() -> Self {
        Self {
            cluster: vec![AuthMethod::Cephx],
            service: vec![AuthMethod::Cephx],
            client: vec![AuthMethod::Cephx, AuthMethod::None],
            modes: Modes::default(),
            signatures: true,
        }
    }
}

impl Default for Modes {
    /// As Ceph 16.2.
    fn default() -> Self {
        let (fast, safe) = (vec![Mode::Crc, Mode::Secure], vec![Mode::Secure, Mode::Crc]);
        Self {
            cluster: fast.clone(),
            service: fast.clone(),
            mon_service: safe.clone(),
            client: fast,
            mon_client: safe,
        }
    }
}

impl Required {
    /// No peer proves anything.
    pub fn nothing() -> Self {
        let none = vec![AuthMethod::None];
        Self { cluster: none.clone(), service: none.clone(), client: none, ..Self::default() }
    }

    /// Whether [`Required::client`] is set by an option, and is not the default.
    pub fn names_client_methods(option: impl Fn(&str) -> Option<String>) -> bool {
        [SUPPORTED, CLIENT].into_iter().filter_map(option).any(|text| !text.trim().is_empty())
    }

    /// `option` returns the text of an option by its name, if it is set. One that is set to nothing
    /// counts as not set.
    pub fn read(option: impl Fn(&str) -> Option<String>) -> Result<Self, RequiredError> {
        let set = |name| option(name).filter(|text| !text.trim().is_empty());
        let supported = set(SUPPORTED);
        let list = |name, default: Vec<AuthMethod>| match (&supported, set(name)) {
            (Some(text), _) => methods(SUPPORTED, text),
            (None, Some(text)) => methods(name, &text),
            (None, None) => Ok(default),
        };
        let mode = |name, default| set(name).map_or(Ok(default), |text| modes(name, &text));
        let default = Self::default();
        Ok(Self {
            cluster: list(CLUSTER, default.cluster)?,
            service: list(SERVICE, default.service)?,
            client: list(CLIENT, default.client)?,
            modes: Modes {
                cluster: mode("ms_cluster_mode", default.modes.cluster)?,
                service: mode("ms_service_mode", default.modes.service)?,
                mon_service: mode("ms_mon_service_mode", default.modes.mon_service)?,
                client: mode("ms_client_mode", default.modes.client)?,
                mon_client: mode("ms_mon_client_mode", default.modes.mon_client)?,
            },
            signatures: set(SIGN).map_or(Ok(default.signatures), |text| flag(SIGN, &text))?,
        })
    }

    /// What a daemon takes from a principal of this kind.
    pub fn of(&self, principal: EntityKind) -> &[AuthMethod] {
        if is_daemon(principal) { &self.cluster } else { &self.service }
    }

    /// How an OSD proves itself: with its key wherever that is taken, because only then does the
    /// monitor give it the secrets that open tickets.
    pub fn of_osd(&self) -> Result<AuthMethod, RequiredError> {
        match (self.cluster.contains(&AuthMethod::Cephx), &self.service) {
            (true, _) => Ok(AuthMethod::Cephx),
            (false, service) if service.contains(&AuthMethod::Cephx) => {
                Err(RequiredError::NoSecrets)
            }
            _ => Ok(AuthMethod::None),
        }
    }
}

pub fn is_daemon(principal: EntityKind) -> bool {
    matches!(principal, EntityKind::Mon | EntityKind::Osd | EntityKind::Mgr | EntityKind::Mds)
}

fn methods(option: &'static str, text: &str) -> Result<Vec<AuthMethod>, RequiredError> {
    list(option, text, "cephx nor none", |word| match word {
        "cephx" => Some(Some(AuthMethod::Cephx)),
        "none" => Some(Some(AuthMethod::None)),
        // Kerberos, which Ceph has too.
        "gss" => Some(None),
        _ => None,
    })
}

fn flag(option: &'static str, text: &str) -> Result<bool, RequiredError> {
    let word = text.trim().to_owned();
    types::options::boolean(&word).ok_or(RequiredError::Unknown {
        option,
        word,
        known: "true nor false",
    })
}

fn modes(option: &'static str, text: &str) -> Result<Vec<Mode>, RequiredError> {
    list(option, text, "crc nor secure", |word| match word {
        "crc" => Some(Some(Mode::Crc)),
        "secure" => Some(Some(Mode::Secure)),
        _ => None,
    })
}

/// What the words of `text` mean, in its order. `read` returns `None` for a word that means nothing, and
/// `Some(None)` for one that means what Kermes does not have. Ceph passes over both: a word that is
/// mistyped would ask for less than was meant.
fn list<T>(
    option: &'static str,
    text: &str,
    known: &'static str,
    read: impl Fn(&str) -> Option<Option<T>>,
) -> Result<Vec<T>, RequiredError> {
    let mut found = Vec::new();
    for word in text.split([',', ';', '=', ' ', '\t']).filter(|word| !word.is_empty()) {
        let unknown = || RequiredError::Unknown { option, word: word.to_owned(), known };
        found.extend(read(word).ok_or_else(unknown)?);
    }
    match found.is_empty() {
        true => Err(RequiredError::Nothing { option, text: text.trim().to_owned(), known }),
        false => Ok(found),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `supported / cluster / service / client`, `-` for one that is not set.
    fn read(options: &str) -> Result<Required, RequiredError> {
        let texts: Vec<&str> = options.split('/').map(str::trim).collect();
        let [supported, cluster, service, client] = texts[..] else { panic!("{options}") };
        let of = [(SUPPORTED, supported), (CLUSTER, cluster), (SERVICE, service), (CLIENT, client)];
        Required::read(|name| {
            let text = of.iter().find(|(known, _)| *known == name)?.1;
            (text != "-").then(|| text.to_owned())
        })
    }

    /// Each line is what monitors and OSDs of Ceph 16.2.15 were seen to take from a client and from
    /// an OSD: both methods, one, or the other.
    #[test]
    fn daemons_take_what_those_of_ceph_take() {
        for (options, client, osd) in [
            ("-    / -           / -           / -    ", "cephx", "cephx"),
            ("-    / cephx       / cephx       / none ", "cephx", "cephx"),
            ("-    / cephx       / none        / cephx", "none", "cephx"),
            ("-    / none        / cephx       / cephx", "cephx", "none"),
            ("-    / none        / none        / cephx", "none", "none"),
            ("-    / cephx       / cephx, none / cephx", "cephx none", "cephx"),
            ("-    / cephx       / none,cephx  / cephx", "none cephx", "cephx"),
            ("-    / cephx       / cephx none  / cephx", "cephx none", "cephx"),
            ("none / cephx       / cephx       / cephx", "none", "none"),
            ("cephx/ none        / none        / none ", "cephx", "cephx"),
            ("cephx, none / none / none        / none ", "cephx none", "cephx none"),
            ("     / cephx       / none        / cephx", "none", "cephx"),
            ("-    / -           / cephx, gss  / -    ", "cephx", "cephx"),
        ] {
            let required = read(options).unwrap();
            let names = |kind| {
                let of = required.of(kind).iter();
                let name = |m: &AuthMethod| if *m == AuthMethod::Cephx { "cephx" } else { "none" };
                of.map(name).collect::<Vec<_>>().join(" ")
            };
            assert_eq!(names(EntityKind::Client), client, "{options}");
            assert_eq!(names(EntityKind::Osd), osd, "{options}");
        }
    }

    #[test]
    fn a_client_demands_what_its_own_option_says() {
        use AuthMethod::{Cephx, None};
        for (options, client) in [
            ("-/-/-/-", vec![Cephx, None]),
            ("-/none/none/cephx", vec![Cephx]),
            ("-/cephx/cephx/none", vec![None]),
            ("-/-/-/none, cephx", vec![None, Cephx]),
            ("cephx/-/-/none", vec![Cephx]),
        ] {
            assert_eq!(read(options).unwrap().client, client, "{options}");
        }
    }

    #[test]
    fn an_osd_authenticates_where_tickets_have_to_be_checked() {
        let of_osd = |options| read(options).unwrap().of_osd();
        assert_eq!(of_osd("-/-/-/none"), Ok(AuthMethod::Cephx));
        assert_eq!(of_osd("-/none, cephx/none/-"), Ok(AuthMethod::Cephx));
        assert_eq!(of_osd("-/none/none/cephx"), Ok(AuthMethod::None));
        assert_eq!(of_osd("-/none/cephx/cephx"), Err(RequiredError::NoSecrets));
        assert_eq!(of_osd("-/none/none, cephx/-"), Err(RequiredError::NoSecrets));
    }

    #[test]
    fn what_is_no_method_is_named() {
        for (options, text) in [
            ("-/-/CEPHX, none/-", "auth_service_required: 'CEPHX' is neither cephx nor none"),
            ("yes/-/-/-", "auth_supported: 'yes' is neither cephx nor none"),
            ("-/gss/-/-", "auth_cluster_required = gss: has neither cephx nor none"),
            ("-/-/-/,", "auth_client_required = ,: has neither cephx nor none"),
        ] {
            assert_eq!(read(options).unwrap_err().to_string(), text, "{options}");
        }
    }

    #[test]
    fn modes_are_those_of_their_options() {
        let read = |name: &str, text: &str| {
            Required::read(|asked| (asked == name).then(|| text.to_owned())).map(|r| r.modes)
        };
        let only = vec![Mode::Secure];
        let default = Modes::default();
        let cluster = Modes { cluster: only.clone(), ..default.clone() };
        assert_eq!(read("ms_cluster_mode", "secure"), Ok(cluster));
        let mon_client = Modes { mon_client: vec![Mode::Crc, Mode::Secure], ..default };
        assert_eq!(read("ms_mon_client_mode", "crc secure"), Ok(mon_client));
        let error = read("ms_service_mode", "secure, tls").unwrap_err().to_string();
        assert_eq!(error, "ms_service_mode: 'tls' is neither crc nor secure");
    }
}
