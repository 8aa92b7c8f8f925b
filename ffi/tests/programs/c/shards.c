/* shards SOCKET: owns shards, reads the table, answers a call, releases and leaves. */

#define _XOPEN_SOURCE 700

#include <inttypes.h>
#include <poll.h>

#include "check.h"

static muster_client *client;
static muster_lines *worker;

/* Returns the next line of `lines` that contains `wanted`, and keeps the worker's lease. */
static muster_response *await_line(muster_lines *lines, const char *wanted) {
    for (time_t start = time(NULL); time(NULL) < start + 60;) {
        muster_response *line = NULL;
        if (lines != worker) {
            muster_lines_next(worker, &line, NULL);
            muster_response_free(line);
        }
        if (muster_lines_next(lines, &line, NULL) == MUSTER_STATUS_AGAIN) {
            struct pollfd more = {.fd = muster_lines_fd(lines), .events = POLLIN};
            poll(&more, 1, lines == worker ? 60000 : 20);
            continue;
        }
        CHECK(line != NULL);
        if (strstr(muster_response_body(line), wanted) != NULL) {
            return line;
        }
        muster_response_free(line);
    }
    fprintf(stderr, "no line contained %s\n", wanted);
    exit(1);
}

static void skip_to(muster_lines *lines, const char *wanted) {
    muster_response_free(await_line(lines, wanted));
}

static void check_table(const char *group, const char *key, const char *wanted) {
    muster_response *table = NULL;
    OK(muster_client_shards(client, group, key, 60000, &table, &error));
    CHECK(strstr(muster_response_body(table), wanted) != NULL);
    muster_response_free(table);
}

static void check_call(const char *session) {
    char path[200];
    muster_lines *inbox = NULL, *call = NULL;
    muster_response *line = NULL;
    snprintf(path, sizeof path, "/v1/inbox/refresh?session=%s", session);
    OK(muster_client_lines(client, "POST", path, NULL, 0, &inbox, &error));
    while (!muster_lines_is_agreed(inbox)) {
        poll(NULL, 0, 5);
        EXPECT(MUSTER_STATUS_AGAIN, muster_lines_next(inbox, &line, &error));
    }
    const char *to = "/v1/calls/@shard.orders/refresh?shard_key=123456789&deadline=30s";
    OK(muster_client_lines(client, "POST", to, NULL, 0, &call, &error));
    skip_to(inbox, "\"shard\":2");

    EXPECT(MUSTER_STATUS_INVALID_ARGUMENT, muster_lines_release_shard(inbox, 0, 1, &error));
    EXPECT(MUSTER_STATUS_INVALID_ARGUMENT, muster_lines_leave_shards(inbox, &error));
    muster_lines_free(call);
    muster_lines_free(inbox);
}

static void check_invalid_arguments(void) {
    muster_response *table = NULL;
    CHECK(muster_shard_of("a", 1, 0) == UINT32_MAX && muster_shard_of(NULL, 1, 3) == UINT32_MAX);
    CHECK(muster_lines_shard_token(NULL, 0) == 0 && !muster_lines_shard_is_active(NULL, 0, 1));
    EXPECT(MUSTER_STATUS_NULL_ARGUMENT, muster_lines_release_shard(NULL, 0, 1, &error));
    EXPECT(MUSTER_STATUS_NULL_ARGUMENT, muster_client_shards(client, NULL, "k", 0, &table, &error));
    EXPECT(MUSTER_STATUS_INVALID_ARGUMENT,
           muster_client_shards(client, "", NULL, 0, &table, &error));
    EXPECT(MUSTER_STATUS_REFUSED,
           muster_client_shards(client, "other", NULL, 60000, &table, &error));
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    CHECK(muster_shard_of("123456789", 9, 1000) == 0xCBF43926 % 1000);
    CHECK(muster_shard_of(NULL, 0, 7) == 0);
    OK(muster_client_open(argv[1], 0, &client, &error));
    const char *path = "/v1/shards/orders?count=3&worker=w1";
    OK(muster_client_lines(client, "POST", path, NULL, 0, &worker, &error));
    muster_response *joined = await_line(worker, "\"session\":\"");
    char session[100];
    const char *field = strstr(muster_response_body(joined), "\"session\":\"");
    CHECK(sscanf(field, "\"session\":\"%99[^\"]", session) == 1);
    muster_response_free(joined);

    skip_to(worker, "\"acquired\"");
    uint64_t token = muster_lines_shard_token(worker, 1);
    CHECK(token != 0 && muster_lines_shard_token(worker, 3) == 0);
    CHECK(muster_lines_shard_is_active(worker, 1, token));
    CHECK(!muster_lines_shard_is_active(worker, 1, token + 1));
    check_table(NULL, NULL, "\"name\":\"orders\"");
    check_table("orders", NULL, "\"worker\":\"w1\"");
    check_table("orders", "123456789", "\"shards\":[{\"shard\":2,");
    check_invalid_arguments();
    check_call(session);

    OK(muster_lines_release_shard(worker, 1, token + 1, &error));
    CHECK(muster_lines_shard_token(worker, 1) == token);
    OK(muster_lines_release_shard(worker, 1, token, &error));
    CHECK(muster_lines_shard_token(worker, 1) == 0);
    skip_to(worker, "\"acquired\"");
    CHECK(muster_lines_shard_token(worker, 1) > token);

    OK(muster_lines_leave_shards(worker, &error));
    skip_to(worker, "\"revoke\"");
    for (uint32_t shard = 0; shard < 3; shard++) {
        token = muster_lines_shard_token(worker, shard);
        CHECK(token != 0 && !muster_lines_shard_is_active(worker, shard, token));
        OK(muster_lines_release_shard(worker, shard, token, &error));
    }
    skip_to(worker, "\"left\"");
    muster_lines_free(worker);
    muster_client_free(client);
    return 0;
}
