/* many_locks SOCKET: holds 400 locks, with their descriptors, under the usual limit. */

#include <sys/resource.h>

#include "check.h"

enum { LOCKS = 400 };

int main(int argc, char **argv) {
    struct rlimit limit;
    CHECK(argc == 2 && getrlimit(RLIMIT_NOFILE, &limit) == 0);
    limit.rlim_cur = limit.rlim_max < 1024 ? limit.rlim_max : 1024;
    CHECK(setrlimit(RLIMIT_NOFILE, &limit) == 0);
    muster_client *client = NULL;
    muster_lock *locks[LOCKS];
    OK(muster_client_open(argv[1], 0, &client, &error));
    for (int index = 0; index < LOCKS; index++) {
        char name[32];
        snprintf(name, sizeof name, "job-%d", index);
        OK(muster_client_request_lock(client, name, NULL, &locks[index], &error));
        OK(muster_lock_wait(locks[index], 60000, &error));
        CHECK(muster_lock_fd(locks[index]) >= 0);
    }
    for (int index = 0; index < LOCKS; index++) {
        muster_lock_free(locks[index]);
    }
    muster_client_free(client);
    return 0;
}
