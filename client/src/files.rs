//! Configuration files and keyrings on disk, found and read as Ceph's programs do it.

mod environment;
mod error;
mod resolve;

pub use environment::Environment;
pub use error::Error;
pub use resolve::{hostname, monitors, resolved};

use error::Context;
use messenger::auth::AuthName;
use messenger::auth::crypto::CryptoKey;
use messenger::auth::keyring::Keyring;
use objecter::conf::{Conf, Entity, cluster_of, search_paths};
use std::fs::Permissions;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use types::text;

/// The entity `name`, with this process's host name, process ID and home directory.
pub fn entity(name: AuthName) -> Entity {
    let host = hostname();
    Entity {
        name,
        host: host.split('.').next().unwrap_or_default().to_owned(),
        pid: std::process::id(),
        home: std::env::var("HOME").unwrap_or_default(),
    }
}

/// Where the configuration is looked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Places {
    /// The candidates, in order. The first that exists is read.
    pub paths: Vec<PathBuf>,
    /// They were named in an option or the environment, so that one must be there.
    chosen: bool,
    skips_unreadable: bool,
    pub(crate) cluster: String,
}

impl Places {
    /// `path` and `cluster` are those of the command line, which overrides the environment.
    pub fn new(path: Option<&Path>, cluster: Option<&str>, environment: &Environment) -> Self {
        let path = path.or(environment.conf.as_deref());
        let named = cluster.or(environment.cluster.as_deref()).map(str::to_owned);
        let cluster = named.or_else(|| path.map(cluster_of)).unwrap_or_else(|| "ceph".into());
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let listed = variable("CEPH_CONF");
        let paths = match path {
            Some(path) => vec![path.to_owned()],
            None => {
                let home = variable("HOME");
                let paths = search_paths(listed.as_deref(), home.as_deref(), &cluster);
                paths.into_iter().map(PathBuf::from).collect()
            }
        };
        Self { paths, chosen: path.is_some() || listed.is_some(), skips_unreadable: false, cluster }
    }

    /// Skips a file that cannot be read, as librados does. A client often runs as a user who may not read the default
    /// places, and gets all that it needs in options. A daemon must not start without its configuration.
    pub(crate) fn skipping_unreadable(self) -> Self {
        Self { skips_unreadable: true, ..self }
    }

    /// Reads the first file that exists, and adds the environment's options. If there is none, it
    /// fails if a path was named, and otherwise returns `None`.
    pub fn read(&self, environment: &Environment) -> Result<Option<Conf>, Error> {
        match self.read_first()? {
            Some(mut conf) => {
                conf.given.clone_from(&environment.options);
                Ok(Some(conf))
            }
            None if self.chosen => Err(Error::new(format!("no configuration at {}", self.list()))),
            None => Ok(None),
        }
    }

    pub(crate) fn read_first(&self) -> Result<Option<Conf>, Error> {
        for path in &self.paths {
            let conf = match std::fs::read(path) {
                Err(e) if e.kind() == ErrorKind::NotFound || self.skips_unreadable => continue,
                bytes => Conf::read(&bytes.with_context(|| cannot_read(path))?),
            };
            let mut conf = conf.with_context(|| path.display().to_string())?;
            conf.cluster.clone_from(&self.cluster);
            return Ok(Some(conf));
        }
        Ok(None)
    }

    /// The paths as text for a message, with the reason for each file that cannot be read.
    pub fn list(&self) -> String {
        let describe = |path: &PathBuf| match std::fs::read(path) {
            Err(e) if e.kind() != ErrorKind::NotFound => format!("{}: {e}", path.display()),
            _ => path.display().to_string(),
        };
        self.paths.iter().map(describe).collect::<Vec<_>>().join(", ")
    }
}

fn cannot_read(path: &Path) -> String {
    format!("cannot read {}", path.display())
}

/// Reads a daemon's configuration from `path` or the default places, as [`Places::read`] does.
pub fn read_conf(path: Option<&Path>) -> Result<Option<Conf>, Error> {
    let environment = Environment::read()?;
    Places::new(path, None, &environment).read(&environment)
}

/// Reads only this file, and ignores the environment.
pub fn conf_at(path: &Path) -> Result<Conf, Error> {
    let environment = Environment::default();
    let conf = Places::new(Some(path), None, &environment).read(&environment)?;
    Ok(conf.expect("a file that was named is read, or an error"))
}

/// The key of `entity`, from `keyring` if that is given. Otherwise the options `key`, `keyfile` and
/// `keyring` are tried in this order, as in Ceph.
pub fn find_key(conf: &Conf, entity: &Entity, keyring: Option<&Path>) -> Result<CryptoKey, Error> {
    if let Some(path) = keyring {
        return find_in(&[path.to_owned()], &entity.name);
    }
    let given = |name: &str| -> Result<Option<String>, Error> {
        Ok(conf.lookup(entity, name)?.filter(|text| !text.is_empty()))
    };
    if let Some(text) = given("key")? {
        return CryptoKey::from_base64(&text).context("'key' in the configuration");
    }
    if let Some(path) = given("keyfile")? {
        let bytes = std::fs::read(&path).with_context(|| format!("cannot read keyfile {path}"))?;
        return CryptoKey::from_base64(&text::decode(&bytes)).context(path);
    }
    let paths: Vec<PathBuf> = conf.keyring_paths(entity)?.into_iter().map(PathBuf::from).collect();
    find_in(&paths, &entity.name)
}

/// The key of `name` in the first of `paths` that has one.
fn find_in(paths: &[PathBuf], name: &AuthName) -> Result<CryptoKey, Error> {
    if paths.is_empty() {
        let text = format!("no key for {name}: 'keyring' in the configuration is empty");
        return Err(Error::new(text));
    }
    let mut looked = Vec::new();
    for path in paths {
        let why = match std::fs::read(path) {
            Err(e) if e.kind() == ErrorKind::NotFound => "not there".to_owned(),
            Err(e) => e.to_string(),
            Ok(bytes) => match Keyring::find(&text::decode(&bytes), name) {
                Ok(Some(entry)) => return Ok(entry.key),
                Ok(None) => format!("has no {name}"),
                Err(e) => e.to_string(),
            },
        };
        looked.push(format!("{}: {why}", path.display()));
    }
    let looked = looked.join("; ");
    Err(Error::new(format!("no key for {name} ({looked}); name a keyring that has one")))
}

/// A keyring with one key, as `ceph-authtool` writes it.
pub fn keyring(name: &AuthName, key: &CryptoKey) -> String {
    format!("[{name}]\n\tkey = {}\n", key.to_base64())
}

/// Writes a file that only its owner may read.
pub fn write_private(path: &Path, text: &str) -> Result<(), Error> {
    std::fs::OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)
        .and_then(|mut file| {
            // One that was there has the mode that it had.
            file.set_permissions(Permissions::from_mode(0o600))?;
            file.write_all(text.as_bytes())
        })
        .with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::EntityKind;

    const KEY: &str = "AQBSv+FjAAAAABAAEiM0RVZneImaq7zN3u8BAQ==";

    /// A directory that is gone with the test.
    struct Directory(tempfile::TempDir);
    impl Directory {
        fn new(name: &str) -> Self {
            Self(tempfile::TempDir::with_prefix(name).unwrap())
        }
        fn file(&self, name: &str, content: &[u8]) -> PathBuf {
            let path = self.0.path().join(name);
            std::fs::write(&path, content).unwrap();
            path
        }
    }

    #[test]
    fn a_key_is_found_wherever_ceph_has_it() {
        let directory = Directory::new("keys");
        let dir = directory.0.path().display().to_string();
        directory.file("bad", b"[client.admin]\nkey = x\n");
        directory.file(
            "good",
            format!("[osd.1]\nkey = x\n[client.admin]\nkey = {KEY} # x\n").as_bytes(),
        );
        directory.file("bare", format!("{KEY}\r\n").as_bytes());
        let admin = entity(AuthName::new(EntityKind::Client, "admin"));
        let find = |text: &str| {
            let conf = Conf::parse(&text.replace("DIR", &dir)).unwrap();
            find_key(&conf, &admin, None).map(|key| key.to_base64()).map_err(|e| e.to_string())
        };
        for text in [
            "keyring = DIR/none,DIR/bad,DIR/good\n",
            "run dir = DIR\nkeyring = $run_dir/good\n",
            "keyfile = DIR/bare\nkeyring = DIR/bad\n",
            &format!("[client.admin]\nkey = {KEY}\nkeyfile = DIR/none\n"),
        ] {
            assert_eq!(find(text).as_deref(), Ok(KEY), "{text}");
        }
        let wrong = find("keyring = DIR/none,DIR/bad\n").unwrap_err();
        let said = format!("({dir}/none: not there; {dir}/bad: line 2: not a key, which is base64");
        assert!(wrong.contains(&said), "{wrong}");
        assert!(
            find("key = x\n").unwrap_err().starts_with("'key' in the configuration: not a key")
        );
        assert!(find("keyring = $keyring\n").unwrap_err().contains("leads back to itself"));
    }

    #[test]
    fn the_configuration_has_the_clusters_name() {
        let directory = Directory::new("conf");
        let path = directory.file("backup.conf", b"\xef\xbb\xbf[global]\r\nlog file = $cluster");
        let admin = Entity::client("admin");
        let log = |path: &Path, cluster: Option<&str>, environment: &Environment| {
            let conf = Places::new(Some(path), cluster, environment).read(environment)?;
            Ok::<_, Error>(conf.unwrap().get(&admin, "log_file").unwrap())
        };
        let mut environment = Environment::default();
        assert_eq!(log(&path, None, &environment).unwrap(), "backup");
        environment.cluster = Some("x".into());
        assert_eq!(log(&path, None, &environment).unwrap(), "x");
        assert_eq!(log(&path, Some("y"), &environment).unwrap(), "y");
        environment.options.insert("log_file".into(), "other".into());
        assert_eq!(log(&path, None, &environment).unwrap(), "other");
        assert!(log(&directory.0.path().join("none"), None, &environment).is_err());
    }
}
