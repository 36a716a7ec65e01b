/* Gives a process the wall clock that a file describes, and with it the kernel's word on whether that is synchronized.
 * Unlike libfaketime it covers adjtimex, and all processes see a correction at the same moment. It sets no real clock. */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timex.h>
#include <time.h>
#include <unistd.h>

static const volatile struct { int64_t offset_s, is_synchronized; } *state;

__attribute__((constructor)) static void map_state(void) {
    int file = open("/etc/wrong-clock", O_RDONLY | O_CLOEXEC);
    state = mmap(NULL, sizeof *state, PROT_READ, MAP_SHARED, file, 0);
    if (state == MAP_FAILED) abort();
    close(file);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = syscall(SYS_clock_gettime, clock, now);
    if (!result && state && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += state->offset_s;
    return result;
}

int gettimeofday(struct timeval *now, void *zone) {
    struct timespec exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    *now = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
    return 0;
}

time_t time(time_t *now) {
    struct timespec exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    return now ? *now = exact.tv_sec : exact.tv_sec;
}

int adjtimex(struct timex *status) {
    *status = state->is_synchronized ? (struct timex){0} : (struct timex){.status = STA_UNSYNC, .maxerror = 16000000};
    return state->is_synchronized ? TIME_OK : TIME_ERROR;
}
