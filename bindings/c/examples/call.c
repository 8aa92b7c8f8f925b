/* Calls members and prints the outcomes: call TARGET TOPIC BODY [SOCKET] */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <muster.h>

static void print(const muster_outcome *outcome) {
    const char *member = muster_outcome_member(outcome);
    switch (muster_outcome_result(outcome)) {
    case MUSTER_RESULT_ANSWERED:
        printf("%s answered %s\n", member, muster_outcome_body(outcome));
        break;
    case MUSTER_RESULT_DELIVERED:
        printf("%s told\n", member);
        break;
    case MUSTER_RESULT_NOT_DONE: /* safe to repeat */
        printf("%s not-done %s\n", member, muster_outcome_reason(outcome));
        break;
    case MUSTER_RESULT_UNKNOWN: /* may have been executed */
        printf("%s unknown %s\n", member, muster_outcome_reason(outcome));
        break;
    }
}

int main(int argc, char **argv) {
    if (argc < 4) {
        fprintf(stderr, "usage: call TARGET TOPIC BODY [SOCKET]\n");
        return 2;
    }
    muster_error *error = NULL;
    muster_client *client = NULL;
    muster_options *options = NULL;
    muster_outgoing *call = NULL;
    muster_outcome *outcome = NULL;
    muster_options_new(&options, NULL);
    muster_options_set_number(options, MUSTER_OPTION_TIMEOUT_MS, 5000, NULL);
    if (muster_client_open(argv[4], 0, &client, &error) == MUSTER_STATUS_OK &&
        muster_client_start_call(client, argv[1], argv[2], argv[3], strlen(argv[3]), options, &call,
                                 &error) == MUSTER_STATUS_OK) {
        while (error == NULL &&
               muster_outgoing_wait(call, -1, &outcome, &error) != MUSTER_STATUS_ENDED) {
            if (outcome != NULL) { /* NULL after an error or a signal */
                print(outcome);
                muster_outcome_free(outcome);
            }
        }
    }
    int exit_status = error == NULL ? EXIT_SUCCESS : EXIT_FAILURE;
    if (error != NULL) {
        fprintf(stderr, "call: %s\n", muster_error_message(error));
    }
    muster_error_free(error);
    muster_outgoing_free(call);
    muster_options_free(options);
    muster_client_free(client);
    return exit_status;
}
