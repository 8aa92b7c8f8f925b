/* Joins a shard group, and works on each owned shard in its own thread. Press Enter to leave:
 * shard GROUP COUNT [SOCKET] */

#define _POSIX_C_SOURCE 200809L
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <muster.h>

static muster_lines *lines;
static struct shard {
    uint32_t number;
    uint64_t token; /* of the latest thread, or 0 if there was none */
    pthread_t thread;
} shards[4096];

static void *work(void *argument) {
    const struct shard *shard = argument;
    printf("shard %" PRIu32 " started with token %" PRIu64 "\n", shard->number, shard->token);
    while (muster_lines_shard_is_active(lines, shard->number, shard->token)) {
        poll(NULL, 0, 50); /* process the next batch here, and pass the token with each write */
    }
    printf("shard %" PRIu32 " stopped\n", shard->number);
    muster_lines_release_shard(lines, shard->number, shard->token, NULL);
    return NULL;
}

/* Starts a thread for each shard with a new token. Its previous thread has released it by then. */
static void start_work(uint32_t count) {
    for (uint32_t number = 0; number < count; number++) {
        struct shard *shard = &shards[number];
        uint64_t token = muster_lines_shard_token(lines, number);
        if (token != 0 && token != shard->token) {
            if (shard->token != 0) {
                pthread_join(shard->thread, NULL);
            }
            shard->number = number;
            shard->token = token;
            if (pthread_create(&shard->thread, NULL, work, shard) != 0) {
                fprintf(stderr, "shard: cannot start a thread\n");
                exit(EXIT_FAILURE);
            }
        }
    }
}

int main(int argc, char **argv) {
    int count = argc > 2 ? atoi(argv[2]) : 0;
    if (count < 1 || count > 4096) {
        fprintf(stderr, "usage: shard GROUP COUNT [SOCKET], with a COUNT of 1 to 4096\n");
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    char path[512]; /* encode names with special characters with muster_encode first */
    snprintf(path, sizeof path, "/v1/shards/%s?count=%d", argv[1], count);
    muster_error *error = NULL;
    muster_client *client = NULL;
    muster_status status = muster_client_open(argc > 3 ? argv[3] : NULL, 0, &client, &error);
    if (status == MUSTER_STATUS_OK) {
        do { /* retry while the agent cannot accept another connection */
            status = muster_client_lines(client, "POST", path, NULL, 0, &lines, &error);
        } while (status == MUSTER_STATUS_AGAIN && poll(NULL, 0, 20) == 0);
    }
    bool has_left = false;
    int input = 0; /* the standard input, until it was read */
    while (status == MUSTER_STATUS_OK) { /* reading renews the lease, and sends the releases */
        muster_response *line = NULL;
        status = muster_lines_next(lines, &line, &error);
        const char *text = muster_response_body(line);
        if (status == MUSTER_STATUS_AGAIN) {
            struct pollfd ready[] = {{.fd = muster_lines_fd(lines), .events = POLLIN},
                                     {.fd = input, .events = POLLIN}};
            if (poll(ready, 2, -1) > 0 && ready[1].revents != 0) {
                input = -1;
                if (getchar() != EOF) {
                    muster_lines_leave_shards(lines, NULL);
                }
            }
            status = MUSTER_STATUS_OK;
        } else if (line == NULL) {
            break;
        } else if (strstr(text, "\"state\":\"acquired\"")) {
            start_work((uint32_t)count);
        } else if (strstr(text, "\"reason\":")) {
            fprintf(stderr, "shard: %s\n", text); /* waiting, lost or refused */
        } else {
            has_left = strstr(text, "\"state\":\"left\"") != NULL;
        }
        muster_response_free(line);
    }
    for (int number = 0; number < count; number++) { /* no shard is active any more */
        if (shards[number].token != 0) {
            pthread_join(shards[number].thread, NULL);
        }
    }
    if (status != MUSTER_STATUS_OK) {
        fprintf(stderr, "shard: %s\n", muster_error_message(error));
    }
    muster_error_free(error);
    muster_lines_free(lines); /* only after all work has stopped: this gives up every shard */
    muster_client_free(client);
    return has_left ? EXIT_SUCCESS : EXIT_FAILURE;
}
