// Preloaded into User-mode Linux, this slows the guest's clock. System calls are much slower there,
// so at the real rate an idle cluster would use the whole CPU and miss its time limits.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <time.h>

#define SLOWDOWN 4
#define SECOND_NS 1000000000LL

static int (*real_clock_gettime)(clockid_t, struct timespec *);
static int (*real_timer_settime)(timer_t, int, const struct itimerspec *, struct itimerspec *);

__attribute__((constructor)) static void find_real_functions(void) {
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    real_timer_settime = dlsym(RTLD_NEXT, "timer_settime");
}

static struct timespec scaled(struct timespec time, int multiplier, int divisor) {
    long long ns = (time.tv_sec * SECOND_NS + time.tv_nsec) * multiplier / divisor;
    return (struct timespec){ns / SECOND_NS, ns % SECOND_NS};
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int status = real_clock_gettime(clock, time);
    if (status == 0 && clock != CLOCK_REALTIME) // the guest reads that one only when it boots
        *time = scaled(*time, 1, SLOWDOWN);
    return status;
}

int timer_settime(timer_t timer, int flags, const struct itimerspec *new, struct itimerspec *old) {
    struct itimerspec later = {
        .it_interval = scaled(new->it_interval, SLOWDOWN, 1),
        .it_value = scaled(new->it_value, SLOWDOWN, 1),
    };
    return real_timer_settime(timer, flags, &later, old);
}
