//! The binary's allocator.

use std::ffi::c_long;

use mimalloc::sys;

/// The global allocator. It costs less per request than glibc's (docs/internals/adr/0008), and far less than musl's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The delay in milliseconds before freed memory is returned to the OS. With mimalloc's default of one second, the memory freed
/// by each step of a large reload accumulates. With a much shorter delay, a busy worker repeatedly takes page faults on memory
/// that it has just freed.
const PURGE_DELAY_MS: c_long = 200;

/// The size in KiB above which a block gets its own memory mapping instead of arena space. In an arena, mimalloc clears a whole
/// zeroed allocation if any part of it was used before. That would make even an empty counter table resident in memory.
const ARENA_OBJECT_KIB_MAX: c_long = 4 << 10;

/// Sets mimalloc's options. Call it before the first allocation, and before starting any other thread.
#[expect(unsafe_code, reason = "the allocator has no other way to be set")]
pub(crate) fn configure_mimalloc() {
    for (option, value) in [
        (sys::mi_option_purge_delay, PURGE_DELAY_MS),
        (sys::mi_option_arena_max_object_size, ARENA_OBJECT_KIB_MAX),
        // Set this late, it only stops mimalloc from asking for huge pages. Set at load time, it disables them for the process.
        (sys::mi_option_allow_thp, 0),
    ] {
        // SAFETY: the call only stores a number, and no other thread exists yet. The option's `MIMALLOC_` environment variable
        // takes precedence over this default.
        unsafe { sys::mi_option_set_default(option, value) };
    }
}
