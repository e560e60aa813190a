//! How images are named on the command line: `[POOL/[NAMESPACE/]]IMAGE[@SNAPSHOT]`.

use anyhow::Result;

/// The pool of images whose names do not say one, as in rbd.
const POOL: &str = "rbd";

/// Wrong usage; the exit code is EINVAL's, as that of rbd.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Usage(pub String);

pub fn usage<T>(text: impl Into<String>) -> Result<T> {
    Err(Usage(text.into()).into())
}

/// Options that say where names without a pool or namespace belong. Arguments of commands have the same names as
/// some of them, so these have ids of their own.
#[derive(Debug, Clone, clap::Args)]
pub struct Place {
    /// Pool of images whose names specify none; by default the setting rbd_default_pool, or 'rbd'
    #[arg(id = "pool_option", short = 'p', long = "pool", value_name = "POOL", global = true)]
    pub pool: Option<String>,
    /// Namespace within the pool
    #[arg(id = "namespace_option", long = "namespace", value_name = "NAMESPACE", global = true)]
    pub namespace: Option<String>,
    /// Image, instead of the positional argument
    #[arg(id = "image_option", long = "image", value_name = "IMAGE", global = true)]
    pub image: Option<String>,
    /// Snapshot, if the image's name specifies none
    #[arg(id = "snap_option", long = "snap", value_name = "SNAP", global = true)]
    pub snap: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    pub pool: String,
    pub namespace: String,
    pub image: String,
    pub snapshot: Option<String>,
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        use types::text::escape;

        write!(f, "{}/", escape(&self.pool))?;
        if !self.namespace.is_empty() {
            write!(f, "{}/", escape(&self.namespace))?;
        }
        f.write_str(&escape(&self.image))?;
        self.snapshot.iter().try_for_each(|snapshot| write!(f, "@{}", escape(snapshot)))
    }
}

impl Place {
    pub fn pool(&self) -> String {
        self.pool.clone().unwrap_or_else(|| POOL.into())
    }

    /// `[POOL[/NAMESPACE]]`.
    pub fn pool_and_namespace(&self, text: Option<&str>) -> Result<(String, String)> {
        let namespace = self.namespace.clone().unwrap_or_default();
        match text.map(|text| text.split('/').collect::<Vec<_>>()).as_deref() {
            None => Ok((self.pool(), namespace)),
            Some([pool]) => Ok(((*pool).into(), namespace)),
            Some([pool, namespace]) => Ok(((*pool).into(), (*namespace).into())),
            _ => usage(format!("'{}' is not POOL[/NAMESPACE]", text.unwrap_or_default())),
        }
    }

    pub fn parse(&self, text: &str) -> Result<Name> {
        let (path, snapshot) = match text.split_once('@') {
            Some((path, snapshot)) => (path, Some(snapshot.to_owned())),
            None => (text, self.snap.clone()),
        };
        let parts: Vec<&str> = path.split('/').collect();
        let (place, image) = match parts[..] {
            [image] => (None, image),
            [pool, image] => (Some(pool.to_owned()), image),
            [pool, namespace, image] => (Some(format!("{pool}/{namespace}")), image),
            _ => return usage(format!("'{text}' is not [POOL/[NAMESPACE/]]IMAGE[@SNAPSHOT]")),
        };
        if image.is_empty() || snapshot.as_deref() == Some("") {
            return usage(format!("'{text}' has an empty name"));
        }
        let (pool, namespace) = self.pool_and_namespace(place.as_deref())?;
        Ok(Name { pool, namespace, image: image.to_owned(), snapshot })
    }

    /// The image that a command works on, as an argument or as --image.
    pub fn image(&self, argument: Option<&str>) -> Result<Name> {
        match (argument, &self.image) {
            (Some(text), None) => self.parse(text),
            (None, Some(text)) => self.parse(text),
            (None, None) => usage("missing image name: expected [POOL/]IMAGE"),
            (Some(one), Some(other)) => usage(format!("which image, '{one}' or '{other}'?")),
        }
    }

    pub fn without_snapshot(&self, argument: Option<&str>) -> Result<Name> {
        match self.image(argument)? {
            Name { snapshot: Some(_), .. } => usage("this is done to an image, not to a snapshot"),
            name => Ok(name),
        }
    }

    pub fn with_snapshot(&self, argument: Option<&str>) -> Result<(Name, String)> {
        let name = self.image(argument)?;
        match name.snapshot.clone() {
            Some(snapshot) => Ok((name, snapshot)),
            None => usage(format!("which snapshot of {name}? give IMAGE@SNAPSHOT")),
        }
    }

    /// The image and the words after it. With --image all words are others.
    pub fn image_and<'a>(&self, words: &'a [String]) -> Result<(Name, &'a [String])> {
        match (words, &self.image) {
            (_, Some(_)) => Ok((self.without_snapshot(None)?, words)),
            ([image, others @ ..], None) => Ok((self.without_snapshot(Some(image))?, others)),
            ([], None) => Ok((self.image(None)?, words)),
        }
    }
}

/// Exactly these words.
pub fn words<'a, const N: usize>(given: &'a [String], wanted: &str) -> Result<&'a [String; N]> {
    match given.try_into() {
        Ok(words) => Ok(words),
        Err(_) => usage(format!("expected {wanted} after the image, not '{}'", given.join(" "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_rbd_reads_them() {
        let place = |pool: Option<&str>, namespace: Option<&str>| Place {
            pool: pool.map(Into::into),
            namespace: namespace.map(Into::into),
            image: None,
            snap: None,
        };
        let read = |place: Place, text: &str| {
            place.parse(text).map_or_else(|e| e.to_string(), |name| name.to_string())
        };
        assert_eq!(read(place(None, None), "i"), "rbd/i");
        assert_eq!(read(place(Some("p"), Some("n")), "i@s"), "p/n/i@s");
        assert_eq!(read(place(Some("p"), None), "q/i"), "q/i");
        assert_eq!(read(place(None, None), "q/n/i@s"), "q/n/i@s");
        for wrong in ["a/b/c/d", "p/", "@s", "i@", ""] {
            assert!(read(place(None, None), wrong).starts_with('\''), "{wrong}");
        }
    }
}
