//! Revocation of tickets. When an entity is removed or changed it gets a new *edition*, a random
//! number that its later tickets carry. Monitors and OSDs refuse all others.
//!
//! No clock is compared. An edition is kept until the secrets of the earlier tickets are gone.

use crate::kv;
use messenger::auth::AuthName;
use messenger::auth::cephx::RotatingSecrets;
use messenger::messages::revocations::Revocations;
use std::collections::BTreeMap;
use types::enc::{Decode, Encode, Result as DecodeResult};
use types::node::KvChange;

const SECTION: &str = "auth/edition";

#[derive(Debug, Clone, Copy)]
struct Edition {
    number: u32,
    /// The newest secret of the OSDs at the time of the change.
    last_secret: u64,
}

#[derive(Debug, Default)]
pub struct Editions {
    committed: BTreeMap<AuthName, Edition>,
    /// `None` ends an edition.
    staged: BTreeMap<AuthName, Option<Edition>>,
}

impl Editions {
    /// The committed edition of an entity, which is 0 if it has not changed recently.
    pub fn of(&self, name: &AuthName) -> u32 {
        self.committed.get(name).map_or(0, |edition| edition.number)
    }

    pub fn revocations(&self) -> Revocations {
        let editions = self.committed.iter().map(|(name, it)| (name.clone(), it.number));
        Revocations { editions: editions.collect() }
    }

    pub fn begin(&mut self, name: AuthName, random: u32, secrets: &RotatingSecrets) {
        let last_secret = secrets.secrets.keys().next_back().copied().unwrap_or_default();
        self.staged.insert(name, Some(Edition { number: random.max(1), last_secret }));
    }

    /// Ends the editions from before all of these secrets.
    pub fn expire(&mut self, secrets: &RotatingSecrets) {
        let Some(oldest) = secrets.secrets.keys().next() else { return };
        for (name, _) in self.committed.iter().filter(|(_, it)| it.last_secret < *oldest) {
            self.staged.entry(name.clone()).or_insert(None);
        }
    }

    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        out.extend(std::mem::take(&mut self.staged).into_iter().map(
            |(name, edition)| match edition {
                Some(it) => {
                    kv::put(SECTION, &name.to_string(), (it.number, it.last_secret).to_vec())
                }
                None => kv::delete(SECTION, &name.to_string()),
            },
        ));
    }

    /// Takes one committed change.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> DecodeResult<()> {
        let Some(name) = kv::name_in(key, SECTION).and_then(AuthName::parse) else { return Ok(()) };

        // An expiry that was staged meanwhile was meant for the edition before.
        if matches!(self.staged.get(&name), Some(None)) {
            self.staged.remove(&name);
        }
        match value.map(Decode::from_slice).transpose()? {
            Some((number, last_secret)) => {
                self.committed.insert(name, Edition { number, last_secret })
            }
            None => self.committed.remove(&name),
        };
        Ok(())
    }
}
