/* handles SOCKET: opens one typed handle of each kind, and tests them with invalid arguments,
 * signals, a fork and threads. Then it uses and ends each. */

#define _XOPEN_SOURCE 700

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"

#define SAME(text, wanted) CHECK((text) != NULL && strcmp(text, wanted) == 0)
#define INVALID(call) EXPECT(MUSTER_STATUS_INVALID_ARGUMENT, call)
#define MISSING(call) EXPECT(MUSTER_STATUS_NULL_ARGUMENT, call)
#define ENDED(call) EXPECT(MUSTER_STATUS_ENDED, call)

enum { LONG = 60000 };

static muster_client *client;
static muster_options *options;
static muster_lock *holder, *waiter;
static muster_worker *worker;
static muster_shard *shard;
static muster_inbox *inbox;
static muster_incoming *incoming;
static muster_outgoing *outgoing;
static muster_attached *web;
static muster_live_service *service;

/* Replaces the options by this one. */
static muster_options *only(muster_option option, const char *value) {
    muster_options_free(options);
    OK(muster_options_new(&options, &error));
    OK(muster_options_set_text(options, option, value, &error));
    return options;
}

static bool is_readable(int descriptor) {
    return poll(&(struct pollfd){.fd = descriptor, .events = POLLIN}, 1, 0) == 1;
}

static void check_document(const char *path, const char *wanted) {
    muster_response *response = NULL;
    OK(muster_client_request(client, "GET", path, NULL, NULL, LONG, &response, &error));
    CHECK(strstr(muster_response_body(response), wanted) != NULL);
    muster_response_free(response);
}

static muster_endpoints *await_endpoints(size_t count) {
    muster_endpoints *list = NULL;
    do {
        muster_endpoints_free(list);
        OK(muster_live_service_wait(service, LONG, &error));
        OK(muster_live_service_current(service, &list, &error));
    } while (muster_endpoints_count(list) != count);
    return list;
}

/* Each of these waits has nothing to return. */
static void check_waits(int64_t timeout_ms, muster_status wanted) {
    muster_shard *no_shard = NULL;
    muster_incoming *no_call = NULL;
    muster_outcome *no_outcome = NULL;
    EXPECT(wanted, muster_lock_wait(waiter, timeout_ms, &error));
    EXPECT(wanted, muster_lock_wait_for_loss(holder, timeout_ms, &error));
    EXPECT(wanted, muster_worker_wait(worker, timeout_ms, &no_shard, &error));
    EXPECT(wanted, muster_shard_wait_for_stop(shard, timeout_ms, &error));
    EXPECT(wanted, muster_inbox_wait(inbox, timeout_ms, &no_call, &error));
    EXPECT(wanted, muster_outgoing_wait(outgoing, timeout_ms, &no_outcome, &error));
    EXPECT(wanted, muster_attached_wait_for_end(web, timeout_ms, &error));
    EXPECT(wanted, muster_live_service_wait(service, timeout_ms, &error));
}

static void check_unusable(muster_status wanted) {
    check_waits(-1, wanted);
    EXPECT(wanted, muster_incoming_answer(incoming, 0, NULL, 0, &error));
    EXPECT(wanted, muster_attached_detach(web, &error));
    CHECK(!muster_lock_is_held(holder) && !muster_shard_is_active(shard));
    CHECK(muster_lock_fd(holder) == -1 && muster_worker_fd(worker) == -1);
    CHECK(muster_inbox_fd(inbox) == -1 && muster_outgoing_fd(outgoing) == -1);
    CHECK(muster_live_service_fd(service) == -1 && !muster_live_service_is_fresh(service));
    muster_lock_release(holder);
    muster_worker_leave(worker);
    muster_live_service_cancel(service);
}

static void free_all(void) {
    muster_lock_free(holder);
    muster_lock_free(waiter);
    muster_worker_free(worker);
    muster_shard_free(shard);
    muster_inbox_free(inbox);
    muster_incoming_free(incoming);
    muster_outgoing_free(outgoing);
    muster_attached_free(web);
    muster_live_service_free(service);
    muster_options_free(options);
    muster_client_free(client);
}

static void check_arguments(void) {
    holder = (muster_lock *)client;
    MISSING(muster_client_request_lock(NULL, "db", NULL, &holder, &error));
    CHECK(holder == NULL);
    MISSING(muster_client_request_lock(client, NULL, NULL, &holder, &error));
    MISSING(muster_client_request_lock(client, "db", NULL, NULL, &error));
    MISSING(muster_client_start_call(client, "n1", "job", NULL, 1, NULL, &outgoing, &error));
    EXPECT(MUSTER_STATUS_NOT_UTF8, muster_client_serve(client, "\xff", LONG, &inbox, &error));
    INVALID(muster_client_worker(client, "", 1, NULL, &worker, &error));
    INVALID(muster_client_worker(client, "a", 1, only(MUSTER_OPTION_VALUE, "v"), &worker, &error));
    INVALID(muster_options_set_number(options, MUSTER_OPTION_VALUE, 1, &error));
    INVALID(muster_options_set_text(options, MUSTER_OPTION_COPIES, "1", &error));
    INVALID(muster_options_set_number(options, 9999, 1, &error));
    muster_option parsed[] = {MUSTER_OPTION_CHECK, MUSTER_OPTION_ADDRESS, MUSTER_OPTION_META};
    for (int i = 0; i < 3; i++) {
        INVALID(muster_client_register(client, "a", 80, only(parsed[i], "?"), LONG, &web, &error));
    }
    OK(muster_client_worker(client, "empty", 0, NULL, &worker, &error));
    EXPECT(MUSTER_STATUS_REFUSED, muster_worker_wait(worker, LONG, &shard, &error));
    muster_worker_free(worker);
}

static void open_service(void) {
    OK(muster_options_set_text(only(MUSTER_OPTION_CHECK, "none"), MUSTER_OPTION_TAG, "v2", &error));
    OK(muster_options_set_text(options, MUSTER_OPTION_META, "k=a=b", &error));
    OK(muster_options_set_text(options, MUSTER_OPTION_SERVICE, "www", &error));
    OK(muster_client_register(client, "web", 8080, options, LONG, &web, &error));
    OK(muster_client_live_service(client, "www", only(MUSTER_OPTION_TAG, "v2"), &service, &error));
    muster_endpoints *list = await_endpoints(1);
    const muster_endpoint *endpoint = muster_endpoints_at(list, 0);
    SAME(muster_endpoint_app(endpoint), "web");
    SAME(muster_endpoint_address(endpoint), "127.0.0.1");
    SAME(muster_endpoint_tag(endpoint, 0), "v2");
    SAME(muster_endpoint_meta(endpoint, "k"), "a=b");
    CHECK(muster_endpoint_port(endpoint) == 8080 && muster_endpoints_at(list, 1) == NULL);
    CHECK(strstr(muster_endpoints_json(list), "\"port\":8080") != NULL);
    muster_endpoints_free(list);
    OK(muster_live_service_check(service, &error));
}

static void open_all(void) {
    OK(muster_client_request_lock(client, "db", only(MUSTER_OPTION_VALUE, "old"), &holder, &error));
    CHECK(!muster_lock_is_held(holder) && muster_lock_token(holder) == 0);
    OK(muster_lock_wait(holder, LONG, &error));
    OK(muster_client_request_lock(client, "db", NULL, &waiter, &error));
    OK(muster_client_worker(client, "jobs", 1, only(MUSTER_OPTION_WORKER, "w1"), &worker, &error));
    OK(muster_worker_wait(worker, LONG, &shard, &error));
    open_service();
    OK(muster_worker_serve(worker, "job", &inbox, &error));
    only(MUSTER_OPTION_SHARD_KEY, "4711");
    OK(muster_options_set_number(options, MUSTER_OPTION_TIMEOUT_MS, LONG, &error));
    EXPECT(MUSTER_STATUS_TIMEOUT, muster_inbox_wait(inbox, 0, &incoming, &error));
    OK(muster_client_start_call(client, "@shard.jobs", "job", "a\0\xff", 3, options, &outgoing,
                                &error));
    OK(muster_inbox_wait(inbox, LONG, &incoming, &error));
}

static void ignore(int number) { (void)number; }

static void check_signals(void) {
    struct sigaction action = {.sa_handler = ignore, .sa_flags = SA_RESTART};
    CHECK(sigaction(SIGALRM, &action, NULL) == 0);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 20000}, {0, 20000}}, NULL);
    check_waits(LONG, MUSTER_STATUS_INTERRUPTED);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 0}, {0, 0}}, NULL);
}

static void check_fork(void) {
    int status = 0;
    if (fork() == 0) {
        check_unusable(MUSTER_STATUS_WRONG_PROCESS);
        free_all();
        /* A leak checker would report the memory of the parent's threads at an exit. */
        execlp("true", "true", (char *)NULL);
        _exit(1);
    }
    CHECK(wait(&status) > 0 && status == 0);
}

static void end_call(void) {
    muster_outcome *outcome = NULL;
    SAME(muster_incoming_sender(incoming), "n1");
    SAME(muster_incoming_topic(incoming), "job");
    CHECK(muster_incoming_shard(incoming) == 0 && muster_incoming_length(incoming) == 3);
    CHECK(muster_incoming_token(incoming) == muster_shard_token(shard));
    OK(muster_incoming_answer(incoming, 7, muster_incoming_body(incoming), 3, &error));
    INVALID(muster_incoming_answer(incoming, 0, NULL, 0, &error));
    OK(muster_outgoing_wait(outgoing, LONG, &outcome, &error));
    CHECK(muster_outcome_status(outcome) == 7 && muster_outcome_length(outcome) == 3);
    CHECK(memcmp(muster_outcome_body(outcome), "a\0\xff", 4) == 0);
    muster_outcome_free(outcome);
    ENDED(muster_outgoing_wait(outgoing, LONG, &outcome, &error));
}

static void *wait_until_released(void *lock) {
    muster_status status;
    while ((status = muster_lock_wait(lock, LONG, NULL)) == MUSTER_STATUS_BUSY) {
    }
    CHECK(status == MUSTER_STATUS_ENDED);
    return NULL;
}

static void end_locks(void) {
    pthread_t thread;
    INVALID(muster_lock_publish(waiter, "early", &error));
    CHECK(pthread_create(&thread, NULL, wait_until_released, waiter) == 0);
    while (muster_lock_wait(waiter, 0, NULL) != MUSTER_STATUS_BUSY) {
        poll(NULL, 0, 1);
    }
    muster_lock_release(waiter);
    CHECK(pthread_join(thread, NULL) == 0);

    check_document("/v1/locks/db", "\"old\"");
    OK(muster_lock_publish(holder, "new", &error));
    check_document("/v1/locks/db", "\"new\"");
    CHECK(muster_lock_until(holder) > 0 && muster_lock_reason(holder) == NULL);
    CHECK(!is_readable(muster_lock_fd(holder)));
    muster_lock_release(holder);
    CHECK(is_readable(muster_lock_fd(holder)) && !muster_lock_is_held(holder));
    SAME(muster_lock_reason(holder), "freed");
    ENDED(muster_lock_wait(holder, LONG, &error));
}

static void end_worker(void) {
    muster_response *text = NULL;
    muster_shard_change *change = NULL;
    muster_incoming *no_call = NULL;
    OK(muster_worker_name(worker, &text, &error));
    SAME(muster_response_body(text), "w1");
    muster_response_free(text);
    OK(muster_worker_session(worker, &text, &error));
    CHECK(muster_response_length(text) > 0);
    muster_response_free(text);
    OK(muster_worker_take_notice(worker, &text, &error));
    muster_response_free(text);
    muster_worker_leave(worker);
    OK(muster_shard_wait_for_stop(shard, -1, &error));
    SAME(muster_shard_reason(shard), "leaving");
    OK(muster_worker_wait_for_change(worker, LONG, &change, &error));
    CHECK(muster_shard_change_token(change) == muster_shard_token(shard));
    CHECK(muster_shard_change_take(change) == NULL);
    muster_shard_change_free(change);
    muster_shard_free(shard);
    ENDED(muster_worker_wait(worker, LONG, &shard, &error));
    ENDED(muster_inbox_wait(inbox, LONG, &no_call, &error));
}

static void end_service(void) {
    EXPECT(MUSTER_STATUS_REFUSED, muster_attached_set_health(web, "splendid", NULL, &error));
    OK(muster_attached_set_health(web, "failing", "disk full", &error));
    muster_endpoints_free(await_endpoints(0));
    OK(muster_attached_detach(web, &error));
    check_document("/v1/apps", "\"detached\"");
    ENDED(muster_attached_detach(web, &error));
    muster_live_service_cancel(service);
    ENDED(muster_live_service_wait(service, LONG, &error));
    CHECK(is_readable(muster_live_service_fd(service)) && !muster_live_service_is_fresh(service));
}

static void check_ledger(void) {
    muster_ledger_request *request = NULL;
    muster_ledgers *written = NULL, *none = NULL;
    OK(muster_client_write_ledger(client, "jobs", NULL, 0, NULL, &request, &error));
    OK(muster_ledger_request_wait(request, LONG, &written, &error));
    INVALID(muster_ledger_request_wait(request, LONG, &none, &error));
    muster_ledger_request_free(request);
    const muster_ledger *ledger = muster_ledgers_at(written, 0);
    CHECK(muster_ledger_version(ledger) > 0 && muster_ledger_body(ledger) == NULL);
    INVALID(muster_client_delete_ledger(client, ledger, NULL, &request, &error));
    MISSING(muster_client_read_ledger(client, NULL, NULL, &request, &error));
    muster_ledgers_free(written);
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    check_unusable(MUSTER_STATUS_NULL_ARGUMENT);
    free_all();
    OK(muster_client_open(argv[1], 0, &client, &error));
    check_arguments();
    open_all();
    check_waits(0, MUSTER_STATUS_TIMEOUT);
    check_signals();
    check_fork();
    check_waits(10, MUSTER_STATUS_TIMEOUT);
    end_call();
    end_locks();
    end_worker();
    end_service();
    check_ledger();
    free_all();
    return 0;
}
