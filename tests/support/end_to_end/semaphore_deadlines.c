/* Completes libfaketime, which lacks sem_timedwait. Portable builds of Python use that for every wait with a timeout.
 * Its deadline is by the process's wrong clock, so the kernel would end the wait at once, or far too late. */
#define _GNU_SOURCE
#include <semaphore.h>
#include <time.h>

#define SECOND 1000000000LL

static long long nanoseconds(const struct timespec *time) {
    return time->tv_sec * SECOND + time->tv_nsec;
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
    struct timespec wall, monotonic;
    clock_gettime(CLOCK_REALTIME, &wall);
    clock_gettime(CLOCK_MONOTONIC, &monotonic);
    long long remaining = nanoseconds(deadline) - nanoseconds(&wall);
    long long end = nanoseconds(&monotonic) + (remaining > 0 ? remaining : 0);
    return sem_clockwait(semaphore, CLOCK_MONOTONIC, &(struct timespec){end / SECOND, end % SECOND});
}
