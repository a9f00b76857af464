//! Makes glibc's allocator return freed memory to the system.
//!
//! By default, freeing one large block raises the amount that each thread's arena keeps to twice that block's size. After
//! a few uploads of a pack, a node would hold 60 MiB that it does not use. Setting the threshold turns that off.

/// Fixes the allocator's thresholds. Call it before any thread is started. Does nothing with another C library.
pub fn limit_kept_memory() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        use std::ffi::c_int;

        const M_MMAP_THRESHOLD: c_int = -3;
        unsafe extern "C" {
            safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        }
        mallopt(M_MMAP_THRESHOLD, 1024 * 1024);
    }
}
