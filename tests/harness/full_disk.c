// Preloaded into an agent: writes fail with ENOSPC while the file named by FULL_DISK exists.
//
// A file system that is really full would not fail reliably, because the store reuses its free pages. The store's own
// tests cover that case.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/types.h>
#include <unistd.h>

typedef ssize_t (*writer)(int, const void *, size_t, off64_t);

ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t offset) {
    const char *mark = getenv("FULL_DISK");
    if (mark != NULL && access(mark, F_OK) == 0) {
        errno = ENOSPC;
        return -1;
    }
    writer next = (writer)dlsym(RTLD_NEXT, "pwrite64");
    return next(file, bytes, count, offset);
}
