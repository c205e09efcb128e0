// For LD_PRELOAD: adds DELAY_MILLISECONDS to each fsync and fdatasync.

#include <errno.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int call_after_delay(long number, int file) {
    struct timespec left = {DELAY_MILLISECONDS / 1000, DELAY_MILLISECONDS % 1000 * 1000000L};
    while (nanosleep(&left, &left) != 0 && errno == EINTR) {
    }
    return (int)syscall(number, file);
}

int fsync(int file) { return call_after_delay(SYS_fsync, file); }

int fdatasync(int file) { return call_after_delay(SYS_fdatasync, file); }
