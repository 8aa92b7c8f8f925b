/* moving SOCKET: a worker reads a call only after it has released the call's shard. */

#include <poll.h>

#include "check.h"

enum { LONG = 60000 };

static muster_client *client;

static muster_outgoing *call_shard(uint32_t number) {
    muster_outgoing *call = NULL;
    const char *target = number == 0 ? "@shard.jobs.0" : "@shard.jobs.1";
    OK(muster_client_start_call(client, target, "job", NULL, 0, NULL, &call, &error));
    return call;
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    muster_worker *workers[2];
    muster_inbox *inboxes[2];
    muster_shard *shards[2];
    muster_shard_change *change = NULL;
    muster_incoming *incoming = NULL;
    muster_outcome *outcome = NULL;
    OK(muster_client_open(argv[1], 0, &client, &error));
    OK(muster_client_worker(client, "jobs", 2, NULL, &workers[0], &error));
    OK(muster_worker_wait(workers[0], LONG, &shards[0], &error));
    OK(muster_worker_wait(workers[0], LONG, &shards[1], &error));

    /* After this call the inbox is open, so only the next call makes it readable. */
    OK(muster_worker_serve(workers[0], "job", &inboxes[0], &error));
    muster_outgoing *call = call_shard(0);
    OK(muster_inbox_wait(inboxes[0], LONG, &incoming, &error));
    OK(muster_incoming_answer(incoming, 0, NULL, 0, &error));
    muster_incoming_free(incoming);
    muster_outgoing_free(call);
    EXPECT(MUSTER_STATUS_TIMEOUT, muster_inbox_wait(inboxes[0], 0, &incoming, &error));

    OK(muster_client_worker(client, "jobs", 2, NULL, &workers[1], &error));
    OK(muster_worker_serve(workers[1], "job", &inboxes[1], &error));
    OK(muster_worker_wait_for_change(workers[0], LONG, &change, &error));
    call = call_shard(muster_shard_change_number(change));
    CHECK(poll(&(struct pollfd){.fd = muster_inbox_fd(inboxes[0]), .events = POLLIN}, 1, LONG) == 1);
    muster_shard **moving = &shards[muster_shard_is_active(shards[0]) ? 1 : 0];
    muster_shard_free(*moving);
    OK(muster_worker_wait(workers[1], LONG, moving, &error));
    while (muster_inbox_wait(inboxes[1], 10, &incoming, NULL) != MUSTER_STATUS_OK) {
        EXPECT(MUSTER_STATUS_TIMEOUT, muster_inbox_wait(inboxes[0], 10, &incoming, &error));
        EXPECT(MUSTER_STATUS_TIMEOUT, muster_outgoing_wait(call, 0, &outcome, &error));
    }
    CHECK(muster_incoming_token(incoming) == muster_shard_token(*moving));

    muster_incoming_free(incoming);
    muster_outgoing_free(call);
    muster_shard_change_free(change);
    for (int index = 0; index < 2; index++) {
        muster_shard_free(shards[index]);
        muster_inbox_free(inboxes[index]);
        muster_worker_free(workers[index]);
    }
    muster_client_free(client);
    return 0;
}
