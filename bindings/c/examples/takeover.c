/* Prints a dead member's ledger, then deletes it: takeover MEMBER LEDGER [SOCKET] */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <muster.h>

int main(int argc, char **argv) {
    if (argc < 3) {
        fprintf(stderr, "usage: takeover MEMBER LEDGER [SOCKET]\n");
        return 2;
    }
    char path[512]; /* encode names with special characters with muster_encode first */
    snprintf(path, sizeof path, "/v1/members/%s/ledgers/%s", argv[1], argv[2]);
    muster_error *error = NULL;
    muster_client *client = NULL;
    muster_response *ledger = NULL, *done = NULL;
    muster_status status = muster_client_open(argc > 3 ? argv[3] : NULL, 0, &client, &error);
    if (status == MUSTER_STATUS_OK) {
        status = muster_client_request(client, "GET", path, NULL, NULL, 20000, &ledger, &error);
    }
    if (status == MUSTER_STATUS_OK) {
        fwrite(muster_response_body(ledger), 1, muster_response_length(ledger), stdout);
        /* Delete exactly the ledger that was read. */
        size_t end = strlen(path);
        snprintf(path + end, sizeof path - end, "?instance=%s&attachment=%s",
                 muster_response_header(ledger, "muster-instance"),
                 muster_response_header(ledger, "muster-attachment"));
        status = muster_client_request(client, "DELETE", path, NULL, NULL, 20000, &done, &error);
    }
    if (status != MUSTER_STATUS_OK) {
        fprintf(stderr, "takeover: %s\n", muster_error_message(error));
    }
    muster_error_free(error);
    muster_response_free(done);
    muster_response_free(ledger);
    muster_client_free(client);
    return status == MUSTER_STATUS_OK ? EXIT_SUCCESS : EXIT_FAILURE;
}
