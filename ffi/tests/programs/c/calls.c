/* calls SOCKET: sends a call to the local member, and answers it. */

#define _XOPEN_SOURCE 700

#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"

static void await(int descriptor) {
    struct pollfd watched = {.fd = descriptor, .events = POLLIN, .revents = 0};
    CHECK(poll(&watched, 1, 20000) == 1);
}

/* Waits for the next line. Returns NULL after the last one. */
static muster_response *next_line(muster_lines *lines) {
    for (;;) {
        muster_response *line = NULL;
        muster_status status = muster_lines_next(lines, &line, NULL);
        if (status != MUSTER_STATUS_AGAIN) {
            CHECK(status == MUSTER_STATUS_OK);
            return line;
        }
        await(muster_lines_fd(lines));
    }
}

/* Sends a request with a binary body, and waits for its status. */
static muster_status ask(muster_client *client, const char *path, const void *body, size_t length) {
    muster_call *call = NULL;
    muster_response *response = NULL;
    OK(muster_client_call_bytes(client, "POST", path, NULL, body, length, &call, &error));
    muster_status status = MUSTER_STATUS_AGAIN;
    while (status == MUSTER_STATUS_AGAIN) {
        await(muster_call_fd(call));
        status = muster_call_take(call, &response, NULL);
    }
    muster_response_free(response);
    muster_call_free(call);
    return status;
}

static muster_lines *open_lines(muster_client *client, const char *path, const void *body,
                                size_t length) {
    muster_lines *lines = NULL;
    OK(muster_client_lines(client, "POST", path, body, length, &lines, &error));
    return lines;
}

static void rejections(muster_client *client) {
    muster_lines *lines = NULL;
    muster_response *line = NULL;
    EXPECT(MUSTER_STATUS_NULL_ARGUMENT,
           muster_client_lines(client, "POST", "/v1/inbox/kill", NULL, 3, &lines, &error));
    EXPECT(MUSTER_STATUS_NULL_ARGUMENT,
           muster_client_lines(client, "POST", NULL, NULL, 0, &lines, &error));
    EXPECT(MUSTER_STATUS_NULL_ARGUMENT, muster_lines_next(NULL, &line, &error));
    CHECK(lines == NULL && muster_lines_fd(NULL) == -1 && !muster_lines_is_agreed(NULL));
    muster_lines_free(NULL);
    lines = open_lines(client, "/v1/calls/nobody/kill", "", 0);
    await(muster_lines_fd(lines));
    EXPECT(MUSTER_STATUS_REFUSED, muster_lines_next(lines, &line, &error));
    CHECK(line == NULL && !muster_lines_is_agreed(lines));
    muster_lines_free(lines);
    OK(muster_client_lines(client, "GET", "/v1/members", NULL, 0, &lines, &error));
    await(muster_lines_fd(lines));
    EXPECT(MUSTER_STATUS_NOT_MUSTER, muster_lines_next(lines, &line, &error));
    muster_lines_free(lines);
}

static void forking(muster_client *client, muster_lines *lines) {
    pid_t child = fork();
    if (child == 0) {
        muster_response *line = NULL;
        CHECK(muster_lines_fd(lines) == -1);
        EXPECT(MUSTER_STATUS_WRONG_PROCESS, muster_lines_next(lines, &line, &error));
        muster_lines_free(lines);
        muster_client_free(client);
        _exit(0);
    }
    int status = 1;
    CHECK(waitpid(child, &status, 0) == child && status == 0);
}

static void answer_on_the_inbox(muster_client *client) {
    muster_lines *inbox = open_lines(client, "/v1/inbox/stop?answers=true", NULL, 0);
    while (!muster_lines_is_agreed(inbox)) {
        muster_response *line = NULL;
        await(muster_lines_fd(inbox));
        EXPECT(MUSTER_STATUS_AGAIN, muster_lines_next(inbox, &line, &error));
    }
    muster_lines *outcomes = open_lines(client, "/v1/calls/n1/stop?deadline=60s", NULL, 0);
    muster_response *offer = next_line(inbox);
    unsigned long id = strtoul(strstr(muster_response_body(offer), "\"id\":") + 5, NULL, 10);
    char begin[64], accepted[64];
    snprintf(begin, sizeof begin, "/v1/inbox/%lu/begin", id);
    snprintf(accepted, sizeof accepted, "{\"answered\":%lu}", id);
    CHECK(ask(client, begin, NULL, 0) == MUSTER_STATUS_OK);
    static const char large[64 * 1024 + 1];
    EXPECT(MUSTER_STATUS_NULL_ARGUMENT, muster_lines_answer(inbox, id, 0, NULL, 1, &error));
    EXPECT(MUSTER_STATUS_INVALID_ARGUMENT, muster_lines_answer(outcomes, id, 0, "", 0, &error));
    EXPECT(MUSTER_STATUS_INVALID_ARGUMENT,
           muster_lines_answer(inbox, id, 0, large, sizeof large, &error));
    OK(muster_lines_answer(inbox, id, 3, large, sizeof large - 1, &error));
    muster_response *receipt = next_line(inbox), *outcome = next_line(outcomes);
    CHECK(strcmp(muster_response_body(receipt), accepted) == 0);
    CHECK(strstr(muster_response_body(outcome), "\"status\":3") != NULL);
    muster_response_free(offer);
    muster_response_free(receipt);
    muster_response_free(outcome);
    muster_lines_free(outcomes);
    muster_lines_free(inbox);
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    muster_client *plain = NULL, *client = NULL;
    OK(muster_client_open(argv[1], 0, &plain, &error));
    rejections(plain);
    EXPECT(MUSTER_STATUS_NULL_ARGUMENT, muster_client_with_reuse(NULL, &client, &error));
    OK(muster_client_with_reuse(plain, &client, &error));
    muster_client_free(plain);
    rejections(client);
    answer_on_the_inbox(client);
    muster_lines *inbox = open_lines(client, "/v1/inbox/kill", NULL, 0);
    while (!muster_lines_is_agreed(inbox)) {
        muster_response *line = NULL;
        await(muster_lines_fd(inbox));
        EXPECT(MUSTER_STATUS_AGAIN, muster_lines_next(inbox, &line, &error));
    }
    forking(client, inbox);

    muster_lines *outcomes = open_lines(client, "/v1/calls/n1/kill?deadline=60s", "a\0\xff", 3);
    muster_response *offer = next_line(inbox);
    const char *text = muster_response_body(offer);
    CHECK(strstr(text, "\"body_base64\":\"YQD/\"") != NULL);
    unsigned long id = strtoul(strstr(text, "\"id\":") + 5, NULL, 10);
    char begin[64], answer[64];
    snprintf(begin, sizeof begin, "/v1/inbox/%lu/begin", id);
    snprintf(answer, sizeof answer, "/v1/inbox/%lu/answer?status=3", id);
    CHECK(ask(client, answer, "\0\xff", 2) == MUSTER_STATUS_REFUSED); /* not begun yet */
    CHECK(ask(client, begin, NULL, 0) == MUSTER_STATUS_OK);
    CHECK(ask(client, answer, "\0\xff", 2) == MUSTER_STATUS_OK);
    muster_response_free(offer);

    muster_response *outcome = next_line(outcomes), *sum = next_line(outcomes);
    CHECK(strstr(muster_response_body(outcome), "\"answer_base64\":\"AP8=\"") != NULL);
    CHECK(strstr(muster_response_body(outcome), "\"status\":3") != NULL);
    CHECK(strstr(muster_response_body(sum), "\"answered\":1") != NULL);
    CHECK(muster_response_length(sum) == strlen(muster_response_body(sum)));
    CHECK(next_line(outcomes) == NULL && next_line(outcomes) == NULL);
    muster_response_free(outcome);
    muster_response_free(sum);
    muster_lines_free(outcomes);
    muster_lines_free(inbox);
    muster_client_free(client);
    return 0;
}
