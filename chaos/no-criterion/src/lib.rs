//! Empty. porcupine-rs depends on criterion, but uses it only in its own benchmarks.
