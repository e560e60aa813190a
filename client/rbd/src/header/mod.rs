//! The header of an image: its size, layout, features, snapshots, parent and settings.
//!
//! [`image::Image`] is the header as it was read once. [`Header`] keeps it current for an open image.

mod filling;
pub mod image;
mod layers;
pub mod limits;
pub mod migration;
mod object_ids;
mod presence;
pub mod settings;
pub mod stripe;
pub mod support;
pub mod versions;

use crate::shared::{OnDrop, Shared, Waiters};
use crate::{Cluster, IoError, OpenError};
use futures_util::future::Either;
use image::Image;
pub use layers::Layers;
use limits::{Direction, Limits};
use migration::Role;
use objecter::Failure;
use settings::Settings;
use std::cell::{Cell, RefCell};
use std::future::ready;
use std::rc::Rc;
use std::time::Duration;
use types::errno::{EACCES, EPERM};

/// librbd's flatten removes a hidden snapshot before it takes that out of the clone's header. A read waits for this
/// many delays.
const DETACH_WAITS_MAX: u32 = 30;
const DETACH_DELAY: Duration = Duration::from_secs(1);

/// The cached headers of an open image and its ancestors. They are read again on the first use after [`Header::expire`].
pub struct Header<C> {
    state: Shared<State<C>>,
    limits: RefCell<Limits>,
    read_flags: Cell<u32>,
    alloc_hints: Cell<u32>,
    are_settings_stale: Cell<bool>,
    are_ancestors_stale: Cell<bool>,
    /// The source of a migration that the header has followed, until the watch has followed too.
    left: Shared<Option<Rc<Image<C>>>>,
}

struct State<C> {
    layers: Rc<Layers<C>>,
    settings: Rc<Settings>,
    /// The header may have changed since `layers` were read.
    is_stale: bool,
    is_refreshing: bool,
}

impl<C: Cluster> Header<C> {
    pub async fn load(image: Image<C>, waiters: &Waiters) -> Result<Self, IoError> {
        let left = (image.role() == Role::Left).then(|| Rc::new(image.clone()));
        let image = Box::pin(migration::follow(image)).await?;
        let settings = read_settings(&image).await?;
        let layers = Rc::new(Layers::read(image, None).await?);
        let limits = RefCell::new(Limits::read(&settings));
        let read_flags = Cell::new(settings.read_flags());
        let alloc_hints = Cell::new(settings.alloc_hints());
        let state = State { layers, settings, is_stale: false, is_refreshing: false };
        Ok(Self {
            state: Shared::new(state, waiters),
            limits,
            read_flags,
            alloc_hints,
            are_settings_stale: Cell::new(false),
            are_ancestors_stale: Cell::new(false),
            left: Shared::new(left, &Waiters::default()),
        })
    }

    /// The current headers. Concurrent callers share one refresh.
    #[inline]
    pub fn layers(&self) -> impl Future<Output = Result<Rc<Layers<C>>, IoError>> {
        match self.current() {
            Some(layers) => Either::Left(ready(Ok(layers))),
            None => Either::Right(Box::pin(self.refresh())),
        }
    }

    /// Runs `read`, and repeats it with the present ancestors if one of `layers` is out of reach. Ancestors are not watched,
    /// so only this shows that one was flattened, and that its parent's snapshot, pool or capability is gone.
    pub async fn read_through<T>(
        &self,
        layers: &Layers<C>,
        read: impl AsyncFn(&Layers<C>) -> Result<T, IoError>,
    ) -> Result<T, IoError> {
        let (mut newer, mut repeats) = (None::<Rc<Layers<C>>>, 0);
        loop {
            let layers = newer.as_deref().unwrap_or(layers);
            let result = read(layers).await;
            let may_repeat = match result {
                Err(IoError::Open(OpenError::NoSuchSnapshot)) => repeats <= DETACH_WAITS_MAX,
                Err(IoError::Cluster(failure) | IoError::Open(OpenError::Cluster(failure))) => {
                    repeats == 0
                        && matches!(failure, Failure::NoSuchPool | Failure::Errno(EPERM | EACCES))
                }
                _ => false,
            };
            if !may_repeat || layers.len() == 1 {
                return result;
            }
            if repeats > 0 {
                Box::pin(layers[0].pool.cluster.sleep(DETACH_DELAY)).await;
            }
            (newer, repeats) = (Some(self.reread_ancestors().await?), repeats + 1);
        }
    }

    pub async fn reread_ancestors(&self) -> Result<Rc<Layers<C>>, IoError> {
        self.are_ancestors_stale.set(true);
        self.expire_image();
        self.layers().await
    }

    /// The cached headers, unless they may be out of date.
    pub fn current(&self) -> Option<Rc<Layers<C>>> {
        self.state.read(|state| state.current().cloned())
    }

    /// The headers as they were last read.
    pub fn cached(&self) -> Rc<Layers<C>> {
        self.state.read(|state| state.layers.clone())
    }

    /// The image that a migration has moved, if this client still watches it.
    pub fn left(&self) -> Option<Rc<Image<C>>> {
        self.left.read(Clone::clone)
    }

    /// Waits until there is such an image.
    pub async fn moved(&self) {
        self.left.until(|left| left.is_some().then_some(())).await;
    }

    pub fn on_watch_moved(&self) {
        self.left.change(|left| *left = None);
    }

    pub fn settings(&self) -> Rc<Settings> {
        self.state.read(|state| state.settings.clone())
    }

    /// [`Settings::read_flags`], without a lookup for each read.
    pub fn read_flags(&self) -> u32 {
        self.read_flags.get()
    }

    /// [`Settings::alloc_hints`], without a lookup for each write.
    pub fn alloc_hints(&self) -> u32 {
        self.alloc_hints.get()
    }

    pub fn expire(&self) {
        self.are_settings_stale.set(true);
        self.expire_image();
    }

    /// As [`Header::expire`], but the settings stay until a notification arrives.
    pub fn expire_image(&self) {
        self.state.change(|state| state.is_stale = true);
    }

    /// Waits until `known` may be out of date.
    pub async fn changed(&self, known: &Rc<Layers<C>>) {
        let is_same = |state: &State<C>| state.current().is_some_and(|now| Rc::ptr_eq(now, known));
        self.state.until(|state| (!is_same(state)).then_some(())).await;
    }

    pub fn has_limits(&self) -> bool {
        !self.limits.borrow().is_empty()
    }

    /// Waits until the image's rate limits allow a request.
    pub async fn throttle(&self, direction: Direction, bytes: u64) {
        if self.has_limits() {
            let cluster = self.cached()[0].pool.cluster.clone();
            let wait = self.limits.borrow_mut().take(cluster.now(), direction, bytes);
            if wait > Duration::ZERO {
                cluster.sleep(wait).await;
            }
        }
    }

    async fn refresh(&self) -> Result<Rc<Layers<C>>, IoError> {
        let is_ours = self.state.until(|state| {
            (!state.is_refreshing).then(|| {
                state.is_refreshing = std::mem::take(&mut state.is_stale);
                state.is_refreshing
            })
        });
        let (is_ours, old) = (is_ours.await, self.cached());
        if !is_ours {
            return Ok(old);
        }
        let (is_read, needs_settings) = (Cell::new(false), self.are_settings_stale.take());
        // If this fails or is cancelled, the next caller reads the header again.
        let _end = OnDrop(|| {
            self.state.change(|state| state.is_refreshing = false);
            if !is_read.get() {
                self.expire();
            }
        });
        let mut image = Image::clone(&old[0]);
        image.refresh().await?;
        let left = (image.role() == Role::Left).then(|| Rc::new(image.clone()));
        let image = Box::pin(migration::follow(image)).await?;
        let needs_settings = needs_settings || left.is_some();
        let settings = if needs_settings { read_settings(&image).await? } else { self.settings() };
        // Ancestors that cannot be read again stay, so that only the requests fail that need them.
        let all = match self.are_ancestors_stale.take() {
            true => Layers::read(image.clone(), None).await.ok(),
            false => None,
        };
        let layers = Rc::new(match all {
            Some(layers) => layers,
            None => Layers::read(image, Some(&old)).await?,
        });
        self.limits.borrow_mut().replace(Limits::read(&settings));
        self.read_flags.set(settings.read_flags());
        self.alloc_hints.set(settings.alloc_hints());
        if let Some(left) = left {
            self.left.change(|known| _ = known.get_or_insert(left));
        }
        self.state.change(|state| (state.layers, state.settings) = (layers.clone(), settings));
        is_read.set(true);
        Ok(layers)
    }
}

impl<C> State<C> {
    fn current(&self) -> Option<&Rc<Layers<C>>> {
        if self.is_stale || self.is_refreshing { None } else { Some(&self.layers) }
    }
}

async fn read_settings<C: Cluster>(image: &Image<C>) -> Result<Rc<Settings>, IoError> {
    Ok(Rc::new(Settings::of_client(&image.pool.cluster).await?.in_image(image).await?))
}
