/* descriptors SOCKET: registers each descriptor with epoll once, and then relies on it while the
 * test restarts the agent. A descriptor that was replaced would drop out of its epoll set. */

#include <sys/epoll.h>

#include "check.h"

static int watch(int descriptor) {
    int set = epoll_create1(0);
    CHECK(epoll_ctl(set, EPOLL_CTL_ADD, descriptor, &(struct epoll_event){.events = EPOLLIN}) == 0);
    return set;
}

static bool is_readable(int set, int timeout_ms) {
    return epoll_wait(set, &(struct epoll_event){0}, 1, timeout_ms) == 1;
}

/* Repeats a wait with a timeout of 0 whenever its descriptor is readable. */
#define AWAIT(set, call)                                                                           \
    for (muster_status got = MUSTER_STATUS_TIMEOUT; got != MUSTER_STATUS_OK; got = (call)) {       \
        CHECK(got == MUSTER_STATUS_TIMEOUT && is_readable(set, 60000));                            \
    }

static uint64_t instance_in(const muster_live_members *live) {
    muster_members *members = NULL;
    OK(muster_live_members_current(live, &members, &error));
    uint64_t instance = muster_member_instance(muster_members_find(members, "n1"));
    muster_members_free(members);
    return instance;
}

/* Calls until the inbox has reconnected. */
static void await_call(const muster_client *client, const muster_inbox *inbox, int set) {
    muster_incoming *incoming = NULL;
    for (time_t start = time(NULL); incoming == NULL;) {
        muster_outgoing *call = NULL;
        CHECK(time(NULL) < start + 60);
        OK(muster_client_start_call(client, "n1", "job", NULL, 0, NULL, &call, &error));
        while (incoming == NULL && is_readable(set, 200)) {
            muster_inbox_wait(inbox, 0, &incoming, NULL);
        }
        muster_outgoing_free(call);
    }
    muster_incoming_free(incoming);
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    muster_client *client = NULL;
    muster_lock *holder = NULL, *waiter = NULL;
    muster_worker *worker = NULL;
    muster_shard *shard = NULL;
    muster_inbox *inbox = NULL;
    muster_live_members *live = NULL;
    OK(muster_client_open(argv[1], 0, &client, &error));
    OK(muster_client_request_lock(client, "db", NULL, &holder, &error));
    OK(muster_lock_wait(holder, 60000, &error));
    OK(muster_client_request_lock(client, "db", NULL, &waiter, &error));
    OK(muster_client_worker(client, "orders", 1, NULL, &worker, &error));
    OK(muster_client_serve(client, "job", 60000, &inbox, &error));
    OK(muster_client_live_members(client, NULL, &live, &error));
    int of_waiter = watch(muster_lock_fd(waiter)), of_worker = watch(muster_worker_fd(worker));
    int of_inbox = watch(muster_inbox_fd(inbox)), of_live = watch(muster_live_members_fd(live));
    AWAIT(of_worker, muster_worker_wait(worker, 0, &shard, NULL));
    AWAIT(of_live, muster_live_members_wait(live, 0, NULL));
    uint64_t before = instance_in(live);

    puts("watching");
    fflush(stdout);
    while (instance_in(live) <= before) {
        AWAIT(of_live, muster_live_members_wait(live, 0, NULL));
    }
    await_call(client, inbox, of_inbox);
    muster_lock_free(holder);
    muster_shard_free(shard);
    AWAIT(of_waiter, muster_lock_wait(waiter, 0, NULL));
    AWAIT(of_worker, muster_worker_wait(worker, 0, &shard, NULL));

    muster_shard_free(shard);
    muster_live_members_free(live);
    muster_inbox_free(inbox);
    muster_worker_free(worker);
    muster_lock_free(waiter);
    muster_client_free(client);
    return 0;
}
