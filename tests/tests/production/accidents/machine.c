/* Preloaded into a member: a disk, a clock and a network that the drill controls through the file in MACHINE_STATE. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { MEMBERS = 5, FIRST_MEMBER_HOST = 11, MEMBER_PORT = 9849, SERVER_PORT = 8080 };

/* The fields are described in machine.rs. */
static const volatile struct state {
    int64_t sync_delay_ms, clock_offset_s, rejects_servers, routes[MEMBERS];
} *state;

static int (*real_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void map_state(void) {
    int file = open(getenv("MACHINE_STATE"), O_RDONLY);
    void *mapped = mmap(NULL, sizeof(struct state), PROT_READ, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    state = mapped;
}

/* Reads the delay again and again, so that a repair ends the wait. */
static void wait_for_disk(void) {
    for (int64_t waited_ms = 0; waited_ms < state->sync_delay_ms; waited_ms += 50) usleep(50000);
}

int fsync(int file) {
    wait_for_disk();
    return syscall(SYS_fsync, file);
}

int fdatasync(int file) {
    wait_for_disk();
    return syscall(SYS_fdatasync, file);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    /* The constructors of other libraries may run first. */
    if (!state) return syscall(SYS_clock_gettime, clock, time);
    int result = real_clock_gettime(clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) time->tv_sec += state->clock_offset_s;
    return result;
}

int connect(int socket, const struct sockaddr *address, socklen_t length) {
    if (address->sa_family != AF_INET) return syscall(SYS_connect, socket, address, length);
    struct sockaddr_in to = *(const struct sockaddr_in *)address;
    unsigned member = (ntohl(to.sin_addr.s_addr) & 0xff) - FIRST_MEMBER_HOST;
    if (ntohs(to.sin_port) == SERVER_PORT && state->rejects_servers) {
        errno = ECONNREFUSED;
        return -1;
    }
    if (ntohs(to.sin_port) == MEMBER_PORT && member < MEMBERS && state->routes[member]) {
        to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        to.sin_port = htons(state->routes[member]);
    }
    return syscall(SYS_connect, socket, &to, sizeof to);
}
