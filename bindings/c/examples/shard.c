/* Joins a shard group, and works on each owned shard in its own thread. Press Enter to leave:
 * shard GROUP COUNT [SOCKET] */

#define _POSIX_C_SOURCE 200809L
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include <muster.h>

static void *work(void *shard) {
    uint32_t number = muster_shard_number(shard);
    printf("shard %" PRIu32 " started with token %" PRIu64 "\n", number, muster_shard_token(shard));
    while (muster_shard_is_active(shard)) {
        /* Process the next batch here, and pass the token with each write. */
        muster_shard_wait_for_stop(shard, 1000, NULL);
    }
    printf("shard %" PRIu32 " stopped\n", number);
    muster_shard_free(shard); /* releases the shard */
    return NULL;
}

static void start_work(muster_shard *shard) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, work, shard) == 0) {
        pthread_detach(thread);
    } else {
        muster_shard_fail(shard, "cannot start a thread", NULL);
        muster_shard_free(shard);
    }
}

int main(int argc, char **argv) {
    int count = argc > 2 ? atoi(argv[2]) : 0;
    if (count < 1 || count > 4096) {
        fprintf(stderr, "usage: shard GROUP COUNT [SOCKET], with a COUNT of 1 to 4096\n");
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    muster_error *error = NULL;
    muster_client *client = NULL;
    muster_worker *worker = NULL;
    muster_status status = muster_client_open(argv[3], 0, &client, &error);
    if (status == MUSTER_STATUS_OK) {
        status = muster_client_worker(client, argv[1], (uint32_t)count, NULL, &worker, &error);
    }
    struct pollfd ready[] = {{.fd = 0, .events = POLLIN},
                             {.fd = muster_worker_fd(worker), .events = POLLIN}};
    while (status == MUSTER_STATUS_OK || status == MUSTER_STATUS_TIMEOUT) {
        if (poll(ready, 2, -1) > 0 && ready[0].revents != 0) {
            ready[0].fd = -1;
            if (getchar() != EOF) {
                muster_worker_leave(worker);
            }
        }
        muster_shard *shard = NULL;
        if ((status = muster_worker_wait(worker, 0, &shard, &error)) == MUSTER_STATUS_OK) {
            start_work(shard);
        }
    }
    int exit_status = error == NULL ? EXIT_SUCCESS : EXIT_FAILURE;
    if (error != NULL) {
        fprintf(stderr, "shard: %s\n", muster_error_message(error));
    }
    muster_error_free(error);
    muster_worker_free(worker);
    muster_client_free(client);
    return exit_status;
}
