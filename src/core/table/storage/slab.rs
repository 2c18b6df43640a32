//! One large zeroed array whose pages cost nothing until they are touched.

use std::alloc::{Layout, alloc_zeroed, dealloc, handle_alloc_error};
use std::ops::Deref;
use std::ptr::NonNull;

/// A type for which all-zero bytes are a valid value, and which needs no drop.
///
/// # Safety
/// Implementors must guarantee both properties.
#[expect(unsafe_code, reason = "the promise that the allocation below rests on")]
pub(crate) unsafe trait Zeroable: Sync + Send {}

/// A fixed-size, zero-initialized array of `T`. The operating system maps its pages on first access, so a table sized for a
/// million keys that sees ten thousand uses only the memory for ten thousand.
pub(crate) struct Slab<T: Zeroable> {
    allocation_start: NonNull<u8>,
    layout: Layout,
    first_element: NonNull<T>,
    len: usize,
}

#[expect(
    unsafe_code,
    reason = "an aligned, lazily zeroed allocation; std touches every page when over-aligned"
)]
impl<T: Zeroable> Slab<T> {
    /// Allocates an array of `len` zeroed values.
    pub(crate) fn new(len: usize) -> Self {
        const {
            assert!(align_of::<T>() >= align_of::<u64>() && size_of::<T>() > 0);
            assert!(!std::mem::needs_drop::<T>());
        };
        // Request only the alignment of `u64`, and align manually. The allocator then uses `calloc`, which does not touch
        // fresh pages. For larger alignments, std allocates and then writes zeros.
        let bytes = len
            .checked_mul(size_of::<T>())
            .and_then(|bytes| bytes.checked_add(align_of::<T>()));
        let bytes = bytes.expect("a table of at most 2^30 rows of 64 bytes fits the address space");
        let layout = Layout::from_size_align(bytes, align_of::<u64>()).expect("far below isize::MAX");
        // SAFETY: `layout` has a non-zero size, since an alignment is added.
        let base = unsafe { alloc_zeroed(layout) };
        let Some(base) = NonNull::new(base) else {
            handle_alloc_error(layout)
        };
        let skip = base.align_offset(align_of::<T>());
        assert!(skip < align_of::<T>(), "pointers to bytes can always be aligned");
        // SAFETY: `skip < align_of::<T>()` and the allocation has that many bytes beyond `len` values,
        // so all of `first[..len]` lies within it.
        let first = unsafe { base.add(skip) }.cast::<T>();
        Self {
            allocation_start: base,
            layout,
            first_element: first,
            len,
        }
    }
}

#[expect(unsafe_code, reason = "see `Slab::new`")]
impl<T: Zeroable> Deref for Slab<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        // SAFETY: `first` is aligned and points to `len` values within one live allocation (see `new`);
        // zero bytes are valid values of `T` (`Zeroable`); and only shared references are ever made.
        unsafe { std::slice::from_raw_parts(self.first_element.as_ptr(), self.len) }
    }
}

#[expect(unsafe_code, reason = "see `Slab::new`")]
impl<T: Zeroable> Drop for Slab<T> {
    fn drop(&mut self) {
        // SAFETY: allocated in `new` with this very layout, freed once, and `T` needs no drop.
        unsafe { dealloc(self.allocation_start.as_ptr(), self.layout) };
    }
}

impl<T: Zeroable> Slab<T> {
    /// Like [`Slab::new`], but in huge pages if the kernel supports them. This is for randomly accessed arrays, where a TLB
    /// miss costs as much as a cache miss.
    pub(crate) fn in_huge_pages(len: usize) -> Self {
        let slab = Self::new(len);
        advise_huge_pages(slab.allocation_start, slab.layout.size());
        slab
    }
}

impl<T: Zeroable> Slab<T> {
    /// Prefetches the value at `index`, so that several cache misses can overlap. Does nothing except on x86-64.
    #[inline]
    pub(crate) fn prefetch(&self, index: usize) {
        #[cfg(target_arch = "x86_64")]
        if let Some(value) = self.get(index) {
            use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
            #[expect(unsafe_code, reason = "std has no safe way to give the hint")]
            // SAFETY: a prefetch accesses nothing, and SSE is part of every x86-64 processor.
            unsafe {
                _mm_prefetch::<_MM_HINT_T0>(std::ptr::from_ref(value).cast());
            }
        }
        #[cfg(not(target_arch = "x86_64"))]
        let _ = index;
    }
}

/// Advises the kernel to use huge pages. A failure only costs speed.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "std has no way to advise the kernel")]
fn advise_huge_pages(base: NonNull<u8>, bytes: usize) {
    const HUGE_PAGE_BYTES: usize = 2 << 20;
    // Advise only whole huge pages within the allocation, so that other memory is unaffected.
    let skip = base.align_offset(HUGE_PAGE_BYTES);
    let whole = bytes.saturating_sub(skip) / HUGE_PAGE_BYTES * HUGE_PAGE_BYTES;
    if whole > 0 {
        // SAFETY: the range lies within a live allocation, and the advice does not change its contents.
        unsafe { libc::madvise(base.add(skip).as_ptr().cast(), whole, libc::MADV_HUGEPAGE) };
    }
}

#[cfg(not(target_os = "linux"))]
fn advise_huge_pages(_base: NonNull<u8>, _bytes: usize) {}

// SAFETY: the slab owns its values and gives out shared references only; `T` is `Send` and `Sync`.
#[expect(unsafe_code, reason = "raw pointers switch the automatic implementation off")]
unsafe impl<T: Zeroable> Send for Slab<T> {}
// SAFETY: as above.
#[expect(unsafe_code, reason = "raw pointers switch the automatic implementation off")]
unsafe impl<T: Zeroable> Sync for Slab<T> {}
