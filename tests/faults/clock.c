/* Makes clocks jump or run fast, as controlled by the file $CLOCK_OFFSET.
 *
 * When preloaded (LD_PRELOAD), adds the file's first eight bytes, an offset in nanoseconds, to every
 * wall-clock reading. The file is memory-mapped, so writing to it moves the clock of a running process
 * from its next reading. The offset does not affect monotonic clocks, just as setting a real clock
 * does not.
 *
 * The offset is followed by periods, each a start and an end in nanoseconds of the host's monotonic clock. During
 * a period, all clocks of the process run at 1.5 times normal speed. They keep the time gained, since a monotonic
 * clock never goes back. Timeouts measured by the kernel are unaffected.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL
#define PERIODS_MAX 31

static const volatile struct {
    int64_t offset;
    struct {
        int64_t from, to;
    } fast[PERIODS_MAX];
} *set;

__attribute__((constructor)) static void begin(void) {
    const char *path = getenv("CLOCK_OFFSET");
    int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) return;
    void *mapped = mmap(NULL, sizeof *set, PROT_READ, MAP_SHARED, fd, 0);
    if (mapped != MAP_FAILED) set = mapped;
    close(fd);
}

static int of_day(clockid_t clock) {
    return clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE || clock == CLOCK_TAI;
}

static int runs(clockid_t clock) {
    return clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_RAW || clock == CLOCK_MONOTONIC_COARSE ||
           clock == CLOCK_BOOTTIME || of_day(clock);
}

/* Returns the time gained up to `now` on the host's monotonic clock. */
static int64_t gained(int64_t now) {
    int64_t sum = 0;
    for (int i = 0; i < PERIODS_MAX && set->fast[i].from; i++) {
        int64_t from = set->fast[i].from, to = set->fast[i].to;
        if (to > now) to = now;
        if (to > from) sum += (to - from) / 2;
    }
    return sum;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    static __typeof__(&clock_gettime) real;
    if (!real) *(void **)&real = dlsym(RTLD_NEXT, "clock_gettime");
    if (!real) abort();
    int result = real(clock, now);
    if (!result && set && runs(clock)) {
        struct timespec machine = *now;
        if (clock != CLOCK_MONOTONIC) real(CLOCK_MONOTONIC, &machine);
        int64_t shifted = now->tv_sec * SECOND + now->tv_nsec;
        shifted += gained(machine.tv_sec * SECOND + machine.tv_nsec);
        if (of_day(clock)) shifted += set->offset;
        now->tv_sec = shifted / SECOND;
        now->tv_nsec = shifted % SECOND;
    }
    return result;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
    struct timespec exact;
    (void)zone;
    if (clock_gettime(CLOCK_REALTIME, &exact)) return -1;
    now->tv_sec = exact.tv_sec;
    now->tv_usec = exact.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *to) {
    struct timespec exact;
    if (clock_gettime(CLOCK_REALTIME, &exact)) return -1;
    if (to) *to = exact.tv_sec;
    return exact.tv_sec;
}
