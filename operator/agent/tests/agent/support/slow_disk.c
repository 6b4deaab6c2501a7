/* Slows the writes of PostgreSQL's startup process or checkpointer. It is loaded with LD_PRELOAD; slow_disk.rs is its other half.
 *
 * A link beside the volume names the delay of each write in milliseconds. These processes work in the data directory. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { SLICE_MS = 5 };

static long read_delay_ms(void) {
    /* PostgreSQL writes the title of a process over its first argument. */
    const char *link = strstr(program_invocation_name, ": checkpointer") ? "../../slow-checkpointer"
                       : strstr(program_invocation_name, ": startup")    ? "../../slow-startup"
                                                                         : NULL;
    char text[16] = {0};
    return link && readlink(link, text, sizeof text - 1) > 0 ? strtol(text, NULL, 10) : 0;
}

/* The delay is read again and again, so that a test can end it. */
static void delay(void) {
    const int errno_before = errno;
    for (long waited_ms = 0; waited_ms < read_delay_ms(); waited_ms += SLICE_MS) {
        usleep(SLICE_MS * 1000);
    }
    errno = errno_before;
}

ssize_t pwrite(int file, const void *bytes, size_t length, off_t offset) {
    delay();
    return syscall(SYS_pwrite64, file, bytes, length, offset);
}

ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t offset) {
    return pwrite(file, bytes, length, offset);
}

ssize_t pwritev(int file, const struct iovec *parts, int count, off_t offset) {
    delay();
    return syscall(SYS_pwritev, file, parts, count, offset, 0L);
}

ssize_t pwritev64(int file, const struct iovec *parts, int count, off64_t offset) {
    return pwritev(file, parts, count, offset);
}
