//! The result of a step that rarely waits.
//!
//! An `async fn` keeps its variables in the future of the request, whether or not it waits. A plain function that returns a
//! [`Deferred`] keeps them on the stack, and allocates only when it has to wait (docs/internals/adr/0061).

use std::future::{Ready, ready};
use std::pin::Pin;

use futures_util::future::Either;

/// A boxed future, whose state and code are not inlined into its caller.
pub(crate) type BoxedFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// A future that is usually ready.
pub(crate) type Deferred<'a, T> = Either<Ready<T>, BoxedFuture<'a, T>>;

/// Returns a [`Deferred`] that is ready with `result`.
#[inline]
pub(crate) fn ready_now<'a, T>(result: T) -> Deferred<'a, T> {
    Either::Left(ready(result))
}

/// Returns a [`Deferred`] that completes with the boxed future `rest`.
#[inline]
pub(crate) fn ready_later<'a, T>(rest: impl Future<Output = T> + 'a) -> Deferred<'a, T> {
    Either::Right(boxed(rest))
}

/// Moves `future` to the heap.
#[cold]
#[inline(never)]
pub(crate) fn boxed<'a, T>(future: impl Future<Output = T> + 'a) -> BoxedFuture<'a, T> {
    Box::pin(future)
}
