/* Preloaded into a node: while the file SWITCH exists, every sync takes DELAY_MS longer. */
#define _GNU_SOURCE
#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int sync_late(long call, int file) {
    struct timespec rest = {DELAY_MS / 1000, DELAY_MS % 1000 * 1000000L};
    if (access(SWITCH, F_OK) == 0) {
        while (nanosleep(&rest, &rest) != 0 && errno == EINTR) {}
    }
    return syscall(call, file);
}

int fsync(int file) { return sync_late(SYS_fsync, file); }

int fdatasync(int file) { return sync_late(SYS_fdatasync, file); }
