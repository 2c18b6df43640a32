//! The binary's allocator.

/// Costs a request less than glibc's allocator (docs/internals/adr/0008), and far less than musl's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `mi_option_purge_delay` of mimalloc.h, which its crate has no name for.
const PURGE_DELAY: libmimalloc_sys::mi_option_t = 15;
/// Milliseconds that free memory stays with the process. In mimalloc's whole second, all steps of a large reload add up.
/// With much less, a busy worker keeps faulting in the pages that its last batch of requests has freed.
const PURGE_MILLIS: std::ffi::c_long = 200;

/// To be called before there is another thread.
#[expect(unsafe_code, reason = "the allocator has no other way to be set")]
pub(crate) fn tune() {
    // SAFETY: it stores a number, and there is no other thread yet. `MIMALLOC_PURGE_DELAY` goes before it.
    unsafe { libmimalloc_sys::mi_option_set_default(PURGE_DELAY, PURGE_MILLIS) };
}

#[cfg(test)]
mod tests {
    #[test]
    #[expect(unsafe_code, reason = "the allocator has no other way to be asked")]
    fn the_option_that_is_set_is_the_one_that_begins_as_a_second() {
        // SAFETY: it loads a number that nobody stores meanwhile.
        assert_eq!(
            unsafe { libmimalloc_sys::mi_option_get(super::PURGE_DELAY) },
            1_000
        );
    }
}
