/* Slows the writes of PostgreSQL's startup process or checkpointer, and the start of pg_controldata. It is loaded with LD_PRELOAD;
 * slow_disk.rs is its other half.
 *
 * A link beside the volume names each delay in milliseconds. The two processes of the server work in the data directory. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { SLICE_MS = 5 };

static long read_link_ms(int folder, const char *link) {
    char text[16] = {0};
    return readlinkat(folder, link, text, sizeof text - 1) > 0 ? strtol(text, NULL, 10) : 0;
}

/* The only argument of pg_controldata is the data directory. */
__attribute__((constructor)) static void delay_control_data(int count, char **arguments) {
    if (count == 2 && strcmp(program_invocation_short_name, "pg_controldata") == 0) {
        const int folder = open(arguments[1], O_DIRECTORY);
        usleep(read_link_ms(folder, "../../slow-control") * 1000);
        close(folder);
    }
}

static long read_delay_ms(void) {
    /* PostgreSQL writes the title of a process over its first argument. */
    const char *link = strstr(program_invocation_name, ": checkpointer") ? "../../slow-checkpointer"
                       : strstr(program_invocation_name, ": startup")    ? "../../slow-startup"
                                                                         : NULL;
    return link ? read_link_ms(AT_FDCWD, link) : 0;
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
