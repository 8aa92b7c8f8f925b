/* Prints a dead member's ledger, then deletes it: takeover MEMBER LEDGER [SOCKET] */

#include <stdio.h>
#include <stdlib.h>

#include <muster.h>

/* Waits for the result, also after a signal. Returns NULL after an error. */
static muster_ledgers *finish(const muster_ledger_request *request, muster_error **error) {
    muster_ledgers *result = NULL;
    while (muster_ledger_request_wait(request, -1, &result, error) == MUSTER_STATUS_INTERRUPTED) {
    }
    return result;
}

int main(int argc, char **argv) {
    if (argc < 3) {
        fprintf(stderr, "usage: takeover MEMBER LEDGER [SOCKET]\n");
        return 2;
    }
    muster_error *error = NULL;
    muster_client *client = NULL;
    muster_ledger_request *reading = NULL, *deleting = NULL;
    muster_ledgers *found = NULL, *none = NULL;
    if (muster_client_open(argv[3], 0, &client, &error) == MUSTER_STATUS_OK &&
        muster_client_find_ledger(client, argv[1], argv[2], NULL, &reading, &error) ==
            MUSTER_STATUS_OK &&
        (found = finish(reading, &error)) != NULL) {
        const muster_ledger *ledger = muster_ledgers_at(found, 0);
        fwrite(muster_ledger_body(ledger), 1, muster_ledger_length(ledger), stdout);
        if (muster_client_delete_ledger(client, ledger, NULL, &deleting, &error) ==
            MUSTER_STATUS_OK) {
            none = finish(deleting, &error);
        }
    }
    int exit_status = error == NULL ? EXIT_SUCCESS : EXIT_FAILURE;
    if (error != NULL) {
        fprintf(stderr, "takeover: %s\n", muster_error_message(error));
    }
    muster_error_free(error);
    muster_ledgers_free(none);
    muster_ledgers_free(found);
    muster_ledger_request_free(deleting);
    muster_ledger_request_free(reading);
    muster_client_free(client);
    return exit_status;
}
