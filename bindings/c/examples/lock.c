/* Acquires a lock, prints its fencing token, and holds it until it is lost: lock NAME [SOCKET] */

#define _GNU_SOURCE /* for CLOCK_BOOTTIME */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <muster.h>

/* Returns the number that follows `name` in a line of JSON, or 0 if there is none. */
static double number(const char *line, const char *name) {
    const char *found = strstr(line, name);
    return found != NULL ? strtod(found + strlen(name), NULL) : 0;
}

/* Returns the milliseconds until a CLOCK_BOOTTIME time, or 0 if it has passed. */
static int left(double until) {
    struct timespec now;
    clock_gettime(CLOCK_BOOTTIME, &now);
    double seconds = until - (double)now.tv_sec - (double)now.tv_nsec / 1e9;
    return seconds > 0 ? (int)(seconds * 1000) + 1 : 0;
}

int main(int argc, char **argv) {
    if (argc < 2) {
        fprintf(stderr, "usage: lock NAME [SOCKET]\n");
        return 2;
    }
    char path[512]; /* encode names with special characters with muster_encode first */
    snprintf(path, sizeof path, "/v1/locks/%s", argv[1]);
    muster_error *error = NULL;
    muster_client *client = NULL;
    muster_lines *lines = NULL;
    muster_status status = muster_client_open(argc > 2 ? argv[2] : NULL, 0, &client, &error);
    if (status == MUSTER_STATUS_OK) {
        do { /* retry while the agent cannot accept another connection */
            status = muster_client_lines(client, "POST", path, NULL, 0, &lines, &error);
        } while (status == MUSTER_STATUS_AGAIN && poll(NULL, 0, 20) == 0);
    }
    double end = 0; /* when to stop: the termination grace before the lease expires */
    while (status == MUSTER_STATUS_OK && (end == 0 || left(end) > 0)) {
        muster_response *line = NULL;
        status = muster_lines_next(lines, &line, &error);
        if (status == MUSTER_STATUS_AGAIN) {
            struct pollfd more = {.fd = muster_lines_fd(lines), .events = POLLIN, .revents = 0};
            poll(&more, 1, end == 0 ? -1 : left(end));
            status = MUSTER_STATUS_OK;
        } else if (line != NULL && strstr(muster_response_body(line), "\"state\":\"held\"")) {
            const char *held = muster_response_body(line);
            if (end == 0) {
                printf("held with token %.0f\n", number(held, "\"token\":"));
                fflush(stdout);
            }
            end = number(held, "\"until\":") - number(held, "\"grace_ms\":") / 1000;
        } else if (line == NULL || strstr(muster_response_body(line), "\"state\":\"lost\"")) {
            end = -1; /* the lock was revoked, or the agent is gone */
        }
        muster_response_free(line);
    }
    if (end != 0) {
        puts("lost");
    }
    if (status != MUSTER_STATUS_OK) {
        fprintf(stderr, "lock: %s\n", muster_error_message(error));
    }
    muster_error_free(error);
    muster_lines_free(lines); /* releases the lock */
    muster_client_free(client);
    return status == MUSTER_STATUS_OK ? EXIT_SUCCESS : EXIT_FAILURE;
}
