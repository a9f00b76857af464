/* Deterministic replacement for getrandom() and getentropy(), loaded with LD_PRELOAD.
 *
 * All random bytes are derived from the seed in $ENTROPY, so hash map seeds, tokio's choice between ready branches
 * and the program's own RNGs are the same in every run. Each thread starts from the same seed with its own state, so
 * thread scheduling does not affect the results. The output is not cryptographically secure.
 */
#define _GNU_SOURCE
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/types.h>

static __thread uint64_t state;
static __thread int is_seeded;

/* SplitMix64. */
static uint64_t next(void) {
    uint64_t z = state += 0x9e3779b97f4a7c15;
    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
    z = (z ^ z >> 27) * 0x94d049bb133111eb;
    return z ^ z >> 31;
}

ssize_t getrandom(void *to, size_t count, unsigned flags) {
    (void)flags;
    if (!is_seeded) {
        const char *seed = getenv("ENTROPY");
        state = seed ? strtoull(seed, NULL, 10) : 0;
        is_seeded = 1;
    }
    for (size_t at = 0; at < count; at += sizeof(uint64_t)) {
        uint64_t bits = next();
        size_t rest = count - at < sizeof bits ? count - at : sizeof bits;
        memcpy((char *)to + at, &bits, rest);
    }
    return (ssize_t)count;
}

int getentropy(void *to, size_t count) {
    getrandom(to, count, 0);
    return 0;
}
