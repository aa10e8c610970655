/* Preloaded into a node's daemon: while the file `busy-disk` exists in the node's configuration
 * directory, each sync takes ten seconds. */
#define _GNU_SOURCE
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int late(long call, int fd)
{
    char marker[PATH_MAX];
    const char *directory = getenv("CRM_CONFIG_DIR");
    snprintf(marker, sizeof marker, "%s/busy-disk", directory ? directory : "");
    for (int tenths = 0; tenths < 100 && access(marker, F_OK) == 0; tenths++)
        usleep(100 * 1000);
    return syscall(call, fd);
}

int fsync(int fd) { return late(SYS_fsync, fd); }
int fdatasync(int fd) { return late(SYS_fdatasync, fd); }
