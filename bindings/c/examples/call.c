/* Calls members and prints the outcomes as JSON: call TARGET TOPIC BODY [SOCKET] */

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <muster.h>

int main(int argc, char **argv) {
    if (argc < 4) {
        fprintf(stderr, "usage: call TARGET TOPIC BODY [SOCKET]\n");
        return 2;
    }
    char path[512]; /* encode names with special characters with muster_encode first */
    snprintf(path, sizeof path, "/v1/calls/%s/%s?deadline=5s", argv[1], argv[2]);
    muster_error *error = NULL;
    muster_client *client = NULL;
    muster_lines *lines = NULL;
    muster_status status = muster_client_open(argc > 4 ? argv[4] : NULL, 0, &client, &error);
    if (status == MUSTER_STATUS_OK) {
        do { /* retry while the agent cannot accept another connection */
            status =
                muster_client_lines(client, "POST", path, argv[3], strlen(argv[3]), &lines, &error);
        } while (status == MUSTER_STATUS_AGAIN && poll(NULL, 0, 20) == 0);
    }
    while (status == MUSTER_STATUS_OK) {
        muster_response *line = NULL;
        status = muster_lines_next(lines, &line, &error);
        if (status == MUSTER_STATUS_AGAIN) {
            struct pollfd more = {.fd = muster_lines_fd(lines), .events = POLLIN, .revents = 0};
            poll(&more, 1, -1);
            status = MUSTER_STATUS_OK;
        } else if (line != NULL) {
            puts(muster_response_body(line));
            muster_response_free(line);
        } else {
            break; /* the end of the response, or an error */
        }
    }
    if (status != MUSTER_STATUS_OK) {
        fprintf(stderr, "call: %s\n", muster_error_message(error));
    }
    muster_error_free(error);
    muster_lines_free(lines);
    muster_client_free(client);
    return status == MUSTER_STATUS_OK ? EXIT_SUCCESS : EXIT_FAILURE;
}
