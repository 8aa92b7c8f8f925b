/* The driver of libmuster. ../README.md describes its protocol. It has one thread, which looks for
 * orders while it waits. */

#define _GNU_SOURCE
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <muster.h>

enum { TIMEOUT_MS = 30000, STEP_MS = 20, MOST_SHARDS = 16, TEXT = 65536 };

static muster_client *client;
static muster_error *error;
static bool is_stopped, is_hanging;

/* Returns a formatted string, which is valid until the next call. */
__attribute__((format(printf, 1, 2))) static const char *format(const char *pattern, ...) {
    static char text[512];
    va_list arguments;
    va_start(arguments, pattern);
    vsnprintf(text, sizeof text, pattern, arguments);
    va_end(arguments);
    return text;
}

/* Returns a string or number of a JSON text, or "". It is valid for the next three calls. */
static const char *field(const char *json, const char *name) {
    static char values[4][TEXT], key[64];
    static int turn;
    char *value = values[turn++ % 4];
    snprintf(key, sizeof key, "\"%s\":", name);
    const char *start = strstr(json, key);
    start = start == NULL ? "" : start + strlen(key);
    start += *start == '"';
    snprintf(value, TEXT, "%.*s", (int)strcspn(start, "\",}"), start);
    return value;
}

static bool is(const char *one, const char *other) { return strcmp(one, other) == 0; }

static uint64_t number(const char *text) { return strtoull(text, NULL, 10); }

static void print_error(void) {
    const char *problem = muster_error_problem(error);
    bool is_missing = muster_error_status(error) == MUSTER_STATUS_NO_AGENT;
    problem = problem != NULL ? strrchr(problem, ':') + 1 : muster_error_message(error);
    printf("error %s\n", is_missing ? "no-agent" : problem);
}

static void must(muster_status status) {
    if (status != MUSTER_STATUS_OK) {
        print_error();
        exit(1);
    }
}

/* Exits unless the error is one of those that a restart of the agent causes. */
static void must_be_restart(muster_status status) {
    if (status == MUSTER_STATUS_REFUSED && muster_error_http_status(error) != 503) {
        must(status);
    }
    muster_error_free(error);
    error = NULL;
}

/* Waits one step, or until the descriptor is readable. Returns the order that came, or "". */
static const char *next_order(int descriptor) {
    static char order[256];
    struct pollfd ready[] = {{.fd = 0, .events = POLLIN}, {.fd = descriptor, .events = POLLIN}};
    if (poll(ready, 2, STEP_MS) <= 0 || ready[0].revents == 0) {
        return "";
    }
    if (fgets(order, sizeof order, stdin) == NULL) {
        exit(0);
    }
    order[strcspn(order, "\n")] = '\0';
    is_stopped |= is(order, "stop");
    is_hanging = is(order, "hang") || (is_hanging && !is(order, "go"));
    if (is(order, "hang")) {
        puts("hanging");
    }
    return order;
}

/* Copies the next line to `text`. The end of the response counts as MUSTER_STATUS_BROKEN. */
static muster_status next_line(muster_lines *lines, char text[static 2 * TEXT]) {
    muster_response *line = NULL;
    muster_status status = muster_lines_next(lines, &line, &error);
    snprintf(text, 2 * TEXT, "%s", line == NULL ? "" : muster_response_body(line));
    muster_response_free(line);
    return status == MUSTER_STATUS_OK && line == NULL ? MUSTER_STATUS_BROKEN : status;
}

static muster_response *request(const char *method, const char *path) {
    muster_response *response = NULL;
    must(muster_client_request(client, method, path, NULL, NULL, TIMEOUT_MS, &response, &error));
    return response;
}

static void members(void) {
    muster_members *list = NULL;
    must(muster_client_members(client, NULL, TIMEOUT_MS, &list, &error));
    for (size_t index = 0; index < muster_members_count(list); index++) {
        const muster_member *member = muster_members_at(list, index);
        printf("member %s %" PRIu64 " %s\n", muster_member_name(member),
               muster_member_instance(member), muster_member_state_text(member));
    }
    muster_members_free(list);
}

static void print_event(const muster_event *event) {
    const muster_member *member = muster_event_member(event);
    const muster_members *list = muster_event_members(event);
    printf("%s%s", list != NULL ? "" : "event ", muster_event_type(event));
    if (member != NULL) {
        printf(" %s %" PRIu64, muster_member_name(member), muster_member_instance(member));
    }
    for (size_t index = 0; index < muster_members_count(list); index++) {
        printf(" %s", muster_member_name(muster_members_at(list, index)));
    }
    puts("");
}

static void watch(void) {
    muster_events *events = NULL;
    must(muster_client_watch(client, NULL, NULL, &events, &error));
    puts("ready");
    while (!is_stopped) {
        muster_event *event = NULL;
        muster_status status = muster_events_next(events, &event, &error);
        if (status == MUSTER_STATUS_AGAIN) {
            next_order(muster_events_fd(events));
            continue;
        }
        must(status);
        print_event(event);
        muster_event_free(event);
    }
    muster_events_free(events);
}

static void attach(const char *app, const char *port) {
    muster_attached *attached = NULL;
    const char *body = format("{\"port\": %s, \"check\": \"none\"}", port);
    must(muster_client_attach(client, app, body, TIMEOUT_MS, &attached, &error));
    puts("attached");
    while (!is_stopped) {
        const char *order = next_order(-1);
        if (strncmp(order, "write ", 6) != 0) {
            continue;
        }
        muster_response *response = NULL;
        const char *path = format("/v1/ledgers/%s", app), *type = "application/octet-stream";
        muster_client_request(client, "PUT", path, type, order + 6, TIMEOUT_MS, &response, &error);
        error == NULL ? (void)puts("written") : print_error();
        muster_response_free(response);
        muster_error_free(error);
    }
    muster_response_free(request("DELETE", format("/v1/apps/%s", app)));
    muster_attached_free(attached);
}

static void service(const char *name) {
    muster_response *list = request("GET", format("/v1/services/%s?wait=20s", name));
    for (const char *at = muster_response_body(list); (at = strstr(at, "{\"member\":")); at++) {
        printf("endpoint %s %s\n", field(at, "member"), field(at, "port"));
    }
    muster_response_free(list);
}

static void take_over(void) {
    muster_response *list = request("GET", "/v1/ledgers?state=dead");
    for (const char *at = muster_response_body(list); (at = strstr(at, "{\"member\":")); at++) {
        const char *member = field(at, "member"), *name = field(at, "name");
        const char *path = format("/v1/members/%s/ledgers/%s?instance=%s&attachment=%s", member,
                                  name, field(at, "instance"), field(at, "attachment"));
        muster_response *ledger = request("GET", path);
        printf("ledger %s %s %s\n", member, name, muster_response_body(ledger));
        muster_response_free(ledger);
        muster_response_free(request("DELETE", path));
    }
    muster_response_free(list);
}

/* Returns the token, or 0 if the request has ended without a valid grant. */
static uint64_t acquire(muster_lines *lines) {
    static char line[2 * TEXT];
    while (!is_stopped) {
        muster_status status = next_line(lines, line);
        if (status == MUSTER_STATUS_AGAIN) {
            next_order(muster_lines_fd(lines));
        } else if (status != MUSTER_STATUS_OK) {
            must_be_restart(status);
            break;
        } else if (is(field(line, "state"), "held")) {
            return muster_lines_lease_left_us(lines) > 0 ? number(field(line, "token")) : 0;
        }
    }
    return 0;
}

/* Reads the available lines, and returns why the lock is lost, or NULL. */
static const char *loss(muster_lines *lines) {
    static char line[2 * TEXT];
    bool has_expired = muster_lines_lease_left_us(lines) == 0;
    muster_status status;
    while ((status = next_line(lines, line)) == MUSTER_STATUS_OK) {
        const char *reason = field(line, "reason");
        if (*reason != '\0') {
            return is(reason, "moving") ? "moved" : reason;
        }
    }
    if (status != MUSTER_STATUS_AGAIN || (has_expired && muster_lines_is_resuming(lines))) {
        return "agent-gone";
    }
    return has_expired ? "not-renewed" : NULL;
}

static void hold(muster_lines *lines, uint64_t token, uint64_t progress_ms) {
    for (const char *reason = NULL; !is_stopped;) {
        if (progress_ms != 0 && !is_hanging) {
            muster_lines_expect_progress(lines, progress_ms);
        }
        if (reason == NULL && (reason = loss(lines)) != NULL) {
            if (!is(reason, "moved")) {
                muster_lines_stop_renewing(lines);
            }
            printf("lost %s\n", reason);
        }
        if (is(next_order(-1), "check")) {
            bool is_held = reason == NULL && muster_lines_lease_left_us(lines) > 0;
            puts(is_held ? format("valid %" PRIu64, token) : "valid");
        }
    }
}

static void lock(const char *name, bool waits, uint64_t progress_ms) {
    for (uint64_t token = 0; token == 0 && !is_stopped; next_order(-1)) {
        muster_lines *lines = NULL;
        const char *path = format("/v1/locks/%s%s", name, waits ? "" : "?timeout=0s");
        muster_status status = muster_client_lease(client, path, &lines, &error);
        if (status != MUSTER_STATUS_OK) {
            must_be_restart(status);
        } else if ((token = acquire(lines)) != 0) {
            printf("held %" PRIu64 "\n", token);
            if (waits) {
                hold(lines, token, progress_ms);
            }
        }
        muster_lines_free(lines);
    }
}

/* Begins a call, and returns false if its caller no longer waits. */
static bool begin(const char *id) {
    muster_response *response = NULL;
    const char *path = format("/v1/inbox/%s/begin", id);
    muster_client_request(client, "POST", path, NULL, NULL, TIMEOUT_MS, &response, NULL);
    muster_response_free(response);
    return response != NULL;
}

static void send_answer(const char *id, int status, const char *body) {
    muster_response *response = NULL;
    const char *path = format("/v1/inbox/%s/answer?status=%d", id, status);
    muster_client_request(client, "POST", path, "text/plain", body, TIMEOUT_MS, &response, NULL);
    muster_response_free(response);
}

/* One membership of a shard group. */
struct worker {
    muster_lines *lines, *inbox;
    uint64_t progress_ms;
    struct {
        uint64_t token; /* 0 once the work has returned */
        bool has_ended;
    } work[MOST_SHARDS];
};

/* Does one step of the work on every shard, and returns whether any work still runs. */
static bool work(struct worker *worker) {
    bool is_working = false;
    for (uint32_t shard = 0; shard < MOST_SHARDS; shard++) {
        uint64_t *token = &worker->work[shard].token;
        uint64_t owned = muster_lines_shard_token(worker->lines, shard);
        bool *has_ended = &worker->work[shard].has_ended;
        if (*token == 0 && muster_lines_shard_is_active(worker->lines, shard, owned)) {
            *token = owned, *has_ended = false;
            printf("start %" PRIu32 " %" PRIu64 "\n", shard, owned);
        }
        if (*token == 0) {
            continue;
        }
        if (worker->progress_ms != 0 && !is_hanging) {
            muster_lines_expect_shard_progress(worker->lines, shard, *token, worker->progress_ms,
                                               NULL);
        }
        if (!*has_ended && !muster_lines_shard_is_active(worker->lines, shard, *token)) {
            *has_ended = true;
            printf("end %" PRIu32 " %" PRIu64 "\n", shard, *token);
        }
        if (*has_ended && !is_hanging) {
            muster_lines_release_shard(worker->lines, shard, *token, NULL);
            *token = 0;
        }
        is_working |= *token != 0;
    }
    return is_working;
}

/* Reads the worker's lines and calls. Returns false once the membership has ended. */
static bool serve(struct worker *worker) {
    static char line[2 * TEXT];
    muster_status status;
    while (worker->inbox != NULL && next_line(worker->inbox, line) == MUSTER_STATUS_OK) {
        char token[32];
        uint64_t shard = number(field(line, "shard")) % MOST_SHARDS;
        snprintf(token, sizeof token, "%" PRIu64, worker->work[shard].token);
        if (begin(field(line, "id"))) {
            send_answer(field(line, "id"), 0, token);
        }
    }
    while ((status = next_line(worker->lines, line)) == MUSTER_STATUS_OK) {
        if (is(field(line, "state"), "joined")) {
            const char *path = format("/v1/inbox/token?session=%s", field(line, "session"));
            muster_lines_free(worker->inbox);
            muster_client_lines(client, "POST", path, NULL, 0, &worker->inbox, NULL);
        }
    }
    must_be_restart(status);
    return status == MUSTER_STATUS_AGAIN;
}

static void run_worker(struct worker *worker) {
    bool is_member = true;
    while ((is_member = is_member && serve(worker)) | work(worker)) {
        const char *order = next_order(-1);
        if (is(order, "stop")) {
            must(muster_lines_leave_shards(worker->lines, &error));
        } else if (is(order, "check")) {
            printf("valid");
            for (uint32_t shard = 0; shard < MOST_SHARDS; shard++) {
                if (muster_lines_shard_is_active(worker->lines, shard, worker->work[shard].token)) {
                    printf(" %" PRIu32, shard);
                }
            }
            puts("");
        }
    }
}

static void shards(const char *group, const char *count, uint64_t progress_ms) {
    for (; !is_stopped; next_order(-1)) {
        struct worker worker = {.progress_ms = progress_ms};
        const char *path = format("/v1/shards/%s?count=%s", group, count);
        muster_status status = muster_client_lease(client, path, &worker.lines, &error);
        status == MUSTER_STATUS_OK ? run_worker(&worker) : must_be_restart(status);
        muster_lines_free(worker.inbox);
        muster_lines_free(worker.lines);
    }
}

static void call(const char *target, const char *topic, const char *body, const char *deadline) {
    static char line[2 * TEXT];
    muster_lines *lines = NULL;
    const char *path = format("/v1/calls/%s/%s?deadline=%sms", target, topic, deadline);
    must(muster_client_lines(client, "POST", path, body, strlen(body), &lines, &error));
    muster_status status;
    while ((status = next_line(lines, line)) == MUSTER_STATUS_AGAIN && !is_stopped) {
        next_order(muster_lines_fd(lines));
    }
    if (status == MUSTER_STATUS_BROKEN) {
        puts("unknown agent-gone");
    } else if (is(field(line, "outcome"), "answered")) {
        printf("answered %s %s\n", field(line, "status"), field(line, "answer"));
    } else if (!is_stopped) {
        must(status);
        printf("%s %s\n", field(line, "outcome"), field(line, "reason"));
    }
    muster_lines_free(lines);
}

static muster_status consume(muster_lines *inbox) {
    static char line[2 * TEXT];
    for (bool is_ready = false; !is_stopped;) {
        muster_status status = next_line(inbox, line);
        if (!is_ready && (is_ready = muster_lines_is_agreed(inbox))) {
            puts("ready");
        }
        if (status == MUSTER_STATUS_AGAIN) {
            next_order(muster_lines_fd(inbox));
        } else if (status != MUSTER_STATUS_OK) {
            return status;
        } else if (begin(field(line, "id"))) {
            printf("call %s\n", field(line, "body"));
            while (is_hanging) {
                next_order(-1);
            }
            send_answer(field(line, "id"), 3, field(line, "body"));
        }
    }
    return MUSTER_STATUS_OK;
}

static void answer(const char *topic) {
    for (; !is_stopped; next_order(-1)) {
        muster_lines *inbox = NULL;
        const char *path = format("/v1/inbox/%s", topic);
        muster_status status = muster_client_lines(client, "POST", path, NULL, 0, &inbox, &error);
        must_be_restart(status == MUSTER_STATUS_OK ? consume(inbox) : status);
        muster_lines_free(inbox);
    }
}

int main(int argc, char **argv) {
    setvbuf(stdin, NULL, _IONBF, 0);
    setvbuf(stdout, NULL, _IOLBF, 2 * TEXT);
    must(muster_client_open(NULL, 0, &client, &error));
    const char *command = argv[1];
    if (is(command, "members")) {
        members();
    } else if (is(command, "watch")) {
        watch();
    } else if (is(command, "attach")) {
        attach(argv[2], argv[3]);
    } else if (is(command, "service")) {
        service(argv[2]);
    } else if (is(command, "takeover")) {
        take_over();
    } else if (is(command, "lock") || is(command, "try-lock")) {
        lock(argv[2], is(command, "lock"), argc > 3 ? number(argv[3]) : 0);
    } else if (is(command, "shards")) {
        shards(argv[2], argv[3], argc > 4 ? number(argv[4]) : 0);
    } else if (is(command, "call")) {
        call(argv[2], argv[3], argv[4], argv[5]);
    } else if (is(command, "answer")) {
        answer(argv[2]);
    }
    if (is_stopped) {
        puts("stopped");
        while (getchar() != EOF) {
        }
    }
    muster_client_free(client);
    return 0;
}
