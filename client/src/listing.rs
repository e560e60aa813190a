//! What comes from the cluster page by page, one by one.

use crate::Error;
use futures_util::stream::{self, Stream, StreamExt, TryStreamExt};
use std::pin::Pin;
use std::task::{Context, Poll};

/// A stream of entries, which are fetched a page at a time. It ends after an error.
pub struct Listing<T>(Pin<Box<dyn Stream<Item = Result<T, Error>> + Send>>);

/// Entries, and where the next page begins.
pub(crate) type Page<T, C> = Result<(Vec<T>, Option<C>), Error>;

impl<T: Send + 'static> Listing<T> {
    pub(crate) fn new<C, F>(first: C, page: impl Fn(C) -> F + Send + Sync + 'static) -> Self
    where
        C: Send + 'static,
        F: Future<Output = Page<T, C>> + Send + 'static,
    {
        let pages = stream::try_unfold((Some(first), page), |(at, page)| async move {
            let Some(at) = at else { return Ok::<_, Error>(None) };
            let (entries, next) = page(at).await?;
            Ok(Some((stream::iter(entries.into_iter().map(Ok)), (next, page))))
        });
        Self(Box::pin(pages.try_flatten()))
    }
}

impl<T> Listing<T> {
    /// The next entry, or `None` at the end.
    ///
    /// # Errors
    /// Why there are no more.
    pub async fn next(&mut self) -> Result<Option<T>, Error> {
        self.0.next().await.transpose()
    }
}

impl<T> Stream for Listing<T> {
    type Item = Result<T, Error>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.as_mut().poll_next(cx)
    }
}

impl<T> std::fmt::Debug for Listing<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Listing").finish_non_exhaustive()
    }
}
