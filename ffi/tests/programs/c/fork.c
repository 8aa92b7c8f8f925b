/* fork SOCKET: a killed worker's app, inbox and lock end with it, although its child lives on. */

#define _POSIX_C_SOURCE 200809L

#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"

static muster_lines *post(muster_client *client, const char *path) {
    muster_lines *lines = NULL;
    OK(muster_client_lines(client, "POST", path, NULL, 0, &lines, &error));
    return lines;
}

/* Reads until a line contains `text`. With NULL, reads until the agent has accepted the request. */
static void await_line(muster_lines *lines, const char *text) {
    for (;;) {
        muster_response *line = NULL;
        muster_status status = muster_lines_next(lines, &line, NULL);
        CHECK(status == MUSTER_STATUS_AGAIN || line != NULL);
        bool found = text == NULL ? muster_lines_is_agreed(lines)
                                  : line != NULL && strstr(muster_response_body(line), text);
        muster_response_free(line);
        if (found) {
            return;
        }
        struct pollfd more = {.fd = muster_lines_fd(lines), .events = POLLIN};
        CHECK(status == MUSTER_STATUS_OK || poll(&more, 1, 30000) == 1);
    }
}

/* Replaces the process, so that no leak checker counts what it inherited. */
static void finish(void) {
    execl("/bin/true", "true", (char *)NULL);
    _exit(9);
}

/* Opens the handles and forks. The child reports to `ready`, and lives until `alive` is closed. */
static void work(muster_client *client, int ready, int alive) {
    muster_attached *app = NULL;
    OK(muster_client_attach(client, "worker", NULL, 30000, &app, &error));
    muster_lines *inbox = post(client, "/v1/inbox/stop"), *lock = post(client, "/v1/locks/job");
    await_line(inbox, NULL);
    await_line(lock, "\"held\"");
    char byte = 0;
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        EXPECT(MUSTER_STATUS_WRONG_PROCESS, muster_attached_check(app, &error));
        CHECK(write(ready, "!", 1) == 1);
    }
    close(ready);
    CHECK(read(alive, &byte, 1) == 0);
    finish();
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    muster_client *client = NULL;
    OK(muster_client_open(argv[1], 0, &client, &error));
    int ready[2], alive[2];
    CHECK(pipe(ready) == 0 && pipe(alive) == 0);
    pid_t worker = fork();
    CHECK(worker >= 0);
    if (worker == 0) {
        close(alive[1]);
        work(client, ready[1], alive[0]);
    }
    char byte = 0;
    close(ready[1]);
    CHECK(read(ready[0], &byte, 1) == 1);
    CHECK(kill(worker, SIGKILL) == 0 && waitpid(worker, NULL, 0) == worker);

    /* The agent may need a moment to notice the closed connections. */
    muster_attached *successor = NULL;
    for (time_t start = time(NULL); successor == NULL;) {
        CHECK(time(NULL) < start + 20);
        muster_client_attach(client, "worker", NULL, 30000, &successor, NULL);
    }
    muster_lines *call = post(client, "/v1/calls/n1/stop?deadline=20s");
    await_line(call, "no-consumer");
    muster_lines *lock = post(client, "/v1/locks/job");
    await_line(lock, "\"held\"");
    /* It was released, and did not merely expire. */
    muster_response *history = NULL;
    OK(muster_client_request(client, "GET", "/v1/locks/job", NULL, NULL, 30000, &history, &error));
    CHECK(strstr(muster_response_body(history), "\"freed\"") != NULL);

    muster_response_free(history);
    muster_lines_free(lock);
    muster_lines_free(call);
    muster_attached_free(successor);
    muster_client_free(client);
    return 0;
}
