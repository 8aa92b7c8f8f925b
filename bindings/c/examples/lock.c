/* Acquires a lock, prints its fencing token, and holds it until it is lost: lock NAME [SOCKET] */

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <muster.h>

int main(int argc, char **argv) {
    if (argc < 2) {
        fprintf(stderr, "usage: lock NAME [SOCKET]\n");
        return 2;
    }
    muster_error *error = NULL;
    muster_client *client = NULL;
    muster_lock *lock = NULL;
    if (muster_client_open(argv[2], 0, &client, &error) == MUSTER_STATUS_OK &&
        muster_client_request_lock(client, argv[1], NULL, &lock, &error) == MUSTER_STATUS_OK) {
        while (muster_lock_wait(lock, -1, &error) == MUSTER_STATUS_INTERRUPTED) {
        }
    }
    if (error == NULL) {
        printf("held with token %" PRIu64 "\n", muster_lock_token(lock));
        fflush(stdout);
        while (muster_lock_is_held(lock)) {
            /* Do one step of the work here, and pass the token with each write. */
            muster_lock_wait_for_loss(lock, 1000, NULL);
        }
        puts("lost");
    }
    int exit_status = error == NULL ? EXIT_SUCCESS : EXIT_FAILURE;
    if (error != NULL) {
        fprintf(stderr, "lock: %s\n", muster_error_message(error));
    }
    muster_error_free(error);
    muster_lock_free(lock); /* releases the lock */
    muster_client_free(client);
    return exit_status;
}
