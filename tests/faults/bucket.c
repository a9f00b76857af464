/* Makes all file systems lack the features in $LACKS, as removable disks and mounted buckets do:
 * any of "link", "rename" and "sync". Preload it into a command (LD_PRELOAD).
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int lacks(const char *feature, int error) {
    const char *all = getenv("LACKS");
    if (!all || !strstr(all, feature)) return 0;
    errno = error;
    return 1;
}

int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags) {
    return lacks("link", EPERM) ? -1 : syscall(SYS_linkat, from_dir, from, to_dir, to, flags);
}

int rename(const char *from, const char *to) {
    return lacks("rename", ENOSYS) ? -1 : syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0);
}

int fsync(int fd) {
    return lacks("sync", ENOTSUP) ? -1 : syscall(SYS_fsync, fd);
}
