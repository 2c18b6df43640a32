//! The binary's allocator.

use std::ffi::c_long;

use mimalloc::sys;

/// The global allocator. It costs less per request than glibc's (docs/internals/adr/0008), and far less than musl's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The delay in milliseconds before freed memory is returned to the OS. With one second or more, the memory freed by each
/// step of a large reload accumulates. With a much shorter delay, a busy worker repeatedly takes page faults on memory that
/// it has just freed.
const PURGE_DELAY_MS: c_long = 200;

/// The size in KiB above which a block gets its own memory mapping instead of arena space. In an arena, mimalloc clears a whole
/// zeroed allocation if any part of it was used before. That would make even an empty counter table resident in memory.
const ARENA_OBJECT_KIB_MAX: c_long = 4 << 10;

/// Sets mimalloc's options. Call it before starting any other thread.
#[expect(unsafe_code, reason = "the allocator has no other way to be set")]
pub(crate) fn configure_mimalloc() {
    for (option, value) in [
        (sys::mi_option_purge_delay, PURGE_DELAY_MS),
        // By default, arenas wait four times as long.
        (sys::mi_option_arena_purge_mult, 1),
        (sys::mi_option_arena_max_object_size, ARENA_OBJECT_KIB_MAX),
    ] {
        // SAFETY: the call only stores a number, and no other thread exists yet. The option's `MIMALLOC_` environment variable
        // takes precedence over this default.
        unsafe { sys::mi_option_set_default(option, value) };
    }
    #[cfg(target_os = "linux")]
    huge_pages::restore();
    weir_node::memory::purge::set_function(purge);
}

/// Returns the memory that has been free for the purge delay to the OS.
#[expect(unsafe_code, reason = "the allocator has no safe function for it")]
fn purge() {
    // mimalloc ignores the call on a thread that has never allocated.
    drop(std::hint::black_box(Box::new(0_u8)));
    // SAFETY: any thread may call it at any time.
    unsafe { sys::mi_collect(false) };
}

/// With the feature `no_thp`, mimalloc never asks for huge pages. But while the binary loads, it also disables them for the whole
/// process, including the counter table.
#[cfg(target_os = "linux")]
mod huge_pages {
    use std::sync::atomic::AtomicBool;
    use std::sync::atomic::Ordering::Relaxed;

    use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

    static WERE_ALLOWED: AtomicBool = AtomicBool::new(false);

    /// Runs before the constructor of mimalloc, which has the priority 101.
    #[used]
    #[expect(unsafe_code, reason = "`main` is too late to read the inherited setting")]
    // SAFETY: the section holds pointers to C functions. This one neither allocates nor needs Rust's runtime.
    #[unsafe(link_section = ".init_array.00100")]
    static REMEMBER: extern "C" fn() = {
        extern "C" fn remember() {
            WERE_ALLOWED.store(transparent_huge_pages_are_disabled() == Ok(false), Relaxed);
        }
        remember
    };

    /// Allows huge pages again, unless the parent process or mimalloc's environment variable has disabled them.
    pub(super) fn restore() {
        if WERE_ALLOWED.load(Relaxed) && std::env::var_os("MIMALLOC_ALLOW_THP").is_none() {
            // A failure only costs speed.
            let _ = disable_transparent_huge_pages(false);
        }
    }
}
