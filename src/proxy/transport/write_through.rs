//! Implements `AsyncWrite` for a wrapper by delegating to its inner stream.

/// Implements `AsyncWrite` for a wrapper by delegating to its field `$io`. The optional method `$wrote` is called with the
/// result of each write.
macro_rules! write_through {
    (impl[$($generics:tt)*] for $wrapper:ty, to $io:ident $(, telling $wrote:ident)?) => {
        impl<$($generics)*> ::tokio::io::AsyncWrite for $wrapper {
            fn poll_write(
                self: ::std::pin::Pin<&mut Self>,
                cx: &mut ::std::task::Context<'_>,
                buf: &[u8],
            ) -> ::std::task::Poll<::std::io::Result<usize>> {
                let this = self.get_mut();
                let polled = ::std::pin::Pin::new(&mut this.$io).poll_write(cx, buf);
                $(this.$wrote(&polled);)?
                polled
            }

            fn poll_flush(
                self: ::std::pin::Pin<&mut Self>,
                cx: &mut ::std::task::Context<'_>,
            ) -> ::std::task::Poll<::std::io::Result<()>> {
                ::std::pin::Pin::new(&mut self.get_mut().$io).poll_flush(cx)
            }

            fn poll_shutdown(
                self: ::std::pin::Pin<&mut Self>,
                cx: &mut ::std::task::Context<'_>,
            ) -> ::std::task::Poll<::std::io::Result<()>> {
                ::std::pin::Pin::new(&mut self.get_mut().$io).poll_shutdown(cx)
            }

            fn is_write_vectored(&self) -> bool {
                self.$io.is_write_vectored()
            }

            fn poll_write_vectored(
                self: ::std::pin::Pin<&mut Self>,
                cx: &mut ::std::task::Context<'_>,
                bufs: &[::std::io::IoSlice<'_>],
            ) -> ::std::task::Poll<::std::io::Result<usize>> {
                let this = self.get_mut();
                let polled = ::std::pin::Pin::new(&mut this.$io).poll_write_vectored(cx, bufs);
                $(this.$wrote(&polled);)?
                polled
            }
        }
    };
}

pub(crate) use write_through;
