/* Preloaded into a broker. Files in $FAULTY_DISK set the faults: sync_ms, read_ms and read_errors. A missing file is 0. */
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int setting(const char *name) {
    char path[4096];
    int value = 0;
    snprintf(path, sizeof path, "%s/%s", getenv("FAULTY_DISK"), name);
    FILE *file = fopen(path, "r");
    if (file) {
        if (fscanf(file, "%d", &value) != 1) value = 0;
        fclose(file);
    }
    return value;
}

/* A delay ends early when the test lowers it. */
static void delay(const char *name) {
    for (int waited = 0; waited < setting(name); waited += 50) usleep(50000);
}

int fdatasync(int fd) {
    delay("sync_ms");
    return syscall(SYS_fdatasync, fd);
}

ssize_t pread64(int fd, void *buffer, size_t count, off64_t offset) {
    delay("read_ms");
    if (setting("read_errors")) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pread64, fd, buffer, count, offset);
}
