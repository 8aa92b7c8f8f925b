/* agent DIRECTORY: tests embedded agents. */

#define _XOPEN_SOURCE 700

#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"

static const char *folder;

/* An agent whose timers are later than `probe_timeout_min` discards its probes, and so declares
 * nobody dead. Under valgrind, they can always be later than the preset allows. */
static muster_agent *start(const char *name, const char *more) {
    char settings[1024];
    snprintf(settings, sizeof settings,
             "name = \"%s\"\ncluster = \"test\"\nbind = \"127.0.0.1:0\"\npreset = \"local\"\n"
             "probe_timeout_min = \"500ms\"\nprobe_timeout_max = \"500ms\"\n"
             "socket = \"%s/%s.sock\"\n%s",
             name, folder, name, more);
    muster_agent *agent = NULL;
    OK(muster_agent_start(settings, 20000, &agent, &error));
    return agent;
}

static muster_client *client_of(const muster_agent *agent) {
    muster_client *client = NULL;
    OK(muster_client_open(muster_agent_socket(agent), 0, &client, &error));
    return client;
}

/* Waits for an event of this kind about this member, skipping all others. */
static muster_event *await_member(muster_events *events, muster_kind kind, const char *name) {
    muster_event *event = await_kind(events, kind);
    while (strcmp(muster_member_name(muster_event_member(event)), name) != 0) {
        muster_event_free(event);
        event = await_kind(events, kind);
    }
    return event;
}

static void settings(void) {
    muster_agent *agent = NULL;
    muster_error *error = NULL;
    muster_status status =
        muster_agent_start("name = \"x\"\nprobes = 3\nperiod = \"0s\"\n", 1000, &agent, &error);
    CHECK(status == MUSTER_STATUS_SETTINGS && agent == NULL);
    CHECK(strstr(muster_error_message(error), "settings:2:1") != NULL);
    CHECK(strstr(muster_error_message(error), "settings:3:") != NULL);
    muster_error_free(error);
    EXPECT(MUSTER_STATUS_AGENT_FAILED,
           muster_agent_start("name = \"x\"\nbind = \"127.0.0.1:0\"\nsocket = \"/nowhere/x.sock\"\n",
                              60000, &agent, &error));
    /* The agent derives its address from the route to a seed. A broadcast address has no usable
     * route, so the start times out. */
    char text[256];
    snprintf(text, sizeof text,
             "name = \"x\"\nbind = \"0.0.0.0:0\"\nplaintext = \"send\"\nsocket = \"%s/x.sock\"\n"
             "join = [\"255.255.255.255:1\"]\n",
             folder);
    status = muster_agent_start(text, 300, &agent, &error);
    CHECK(status == MUSTER_STATUS_AGENT_FAILED && agent == NULL);
    CHECK(strstr(muster_error_message(error), "`advertise`") != NULL);
    muster_error_free(error);
}

/* After a fork, the child can use a client but not an agent. */
static void forked(muster_agent *agent, muster_client *client) {
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        muster_agent *own = NULL;
        muster_error *error = NULL;
        char text[256];
        snprintf(text, sizeof text,
                 "name = \"f\"\nbind = \"127.0.0.1:0\"\nsocket = \"%s/f.sock\"\n", folder);
        muster_status status = muster_agent_start(text, 20000, &own, &error);
        CHECK(status == MUSTER_STATUS_WRONG_PROCESS && own == NULL);
        CHECK(strstr(muster_error_message(error), "exec first") != NULL);
        muster_error_free(error);
        status = muster_agent_check(agent, &error);
        CHECK(status == MUSTER_STATUS_WRONG_PROCESS);
        CHECK(strstr(muster_error_message(error), "create a new one") == NULL);
        muster_error_free(error);
        EXPECT(MUSTER_STATUS_WRONG_PROCESS, muster_agent_stop(agent, 1000, &error));
        OK(muster_client_set_tag(client, "child", "yes", 60000, &error));
        muster_agent_free(agent);
        muster_client_free(client);
        /* Exec, or valgrind would report the memory of the parent's threads as leaked. */
        execl("/bin/true", "true", (char *)NULL);
        _exit(9);
    }
    int status = 0;
    CHECK(waitpid(child, &status, 0) == child);
    CHECK(WIFEXITED(status) && WEXITSTATUS(status) == 0);
    OK(muster_agent_check(agent, &error));
}

/* Polls muster_agent_stop with a timeout of zero. Repeated calls must not cut the leave short. */
static void poll_stop(muster_agent *agent) {
    muster_status status = MUSTER_STATUS_TIMEOUT;
    int asked = 0;
    for (time_t start = time(NULL); status == MUSTER_STATUS_TIMEOUT && time(NULL) < start + 30;) {
        status = muster_agent_stop(agent, 0, NULL);
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        asked++;
    }
    CHECK(status == MUSTER_STATUS_OK);
    CHECK(asked > 1);
}

static void seed_of(const muster_client *client, char *seed, size_t size) {
    muster_members *members = NULL;
    OK(muster_client_members(client, NULL, 60000, &members, &error));
    snprintf(seed, size, "join = [\"%s\"]\n", muster_member_addr(muster_members_at(members, 0)));
    muster_members_free(members);
}

static volatile sig_atomic_t signals;

static void on_signal(int number) {
    (void)number;
    signals++;
}

/* Requests events and disconnects. By default, writing to such a connection raises SIGPIPE. */
static void hang_up(const char *path) {
    struct sockaddr_un address;
    memset(&address, 0, sizeof address);
    address.sun_family = AF_UNIX;
    snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    CHECK(fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof address) == 0);
    const char request[] = "GET /v1/events HTTP/1.1\r\nhost: x\r\n\r\n";
    char answer[16];
    CHECK(write(fd, request, sizeof request - 1) == (ssize_t)sizeof request - 1);
    CHECK(read(fd, answer, sizeof answer) > 0);
    close(fd);
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    folder = argv[1];
    settings();

    muster_agent *first = start("a", "");
    muster_client *client = client_of(first);
    char seed[128];
    seed_of(client, seed, sizeof seed);
    muster_events *events = NULL;
    OK(muster_client_watch(client, NULL, NULL, &events, &error));
    OK(muster_agent_check(first, &error));

    /* Signals go to this program, and do not affect the agent. */
    struct sigaction action;
    memset(&action, 0, sizeof action);
    action.sa_handler = on_signal;
    CHECK(sigaction(SIGTERM, &action, NULL) == 0);
    CHECK(kill(getpid(), SIGTERM) == 0 && signals == 1);
    OK(muster_agent_check(first, &error));
    for (int i = 0; i < 20; i++) {
        hang_up(muster_agent_socket(first));
        OK(muster_client_set_tag(client, "i", i % 2 ? "odd" : "even", 60000, &error));
    }

    forked(first, client);

    /* A stopped agent has left. */
    muster_agent *second = start("b", seed);
    muster_event_free(await_member(events, MUSTER_KIND_MEMBER_UP, "b"));
    poll_stop(second);
    EXPECT(MUSTER_STATUS_AGENT_ENDED, muster_agent_check(second, &error));
    OK(muster_agent_stop(second, 20000, &error));
    muster_agent_free(second);
    muster_event_free(await_member(events, MUSTER_KIND_MEMBER_LEFT, "b"));

    /* A freed agent is declared dead. */
    muster_agent *third = start("c", seed);
    muster_event_free(await_member(events, MUSTER_KIND_MEMBER_UP, "c"));
    muster_agent_free(third);
    muster_event *event = await_member(events, MUSTER_KIND_MEMBER_DEAD, "c");
    CHECK(strcmp(muster_event_detail(event, "cause"), "convicted") == 0);
    muster_event_free(event);

    /* A new agent cannot take the socket of a running one. */
    char settings[256];
    snprintf(settings, sizeof settings,
             "name = \"d\"\nbind = \"127.0.0.1:0\"\nsocket = \"%s/a.sock\"\n", folder);
    EXPECT(MUSTER_STATUS_AGENT_FAILED, muster_agent_start(settings, 60000, &third, &error));

    /* A leave request on the socket also stops the agent. */
    OK(muster_client_leave(client, 20000, &error));
    OK(muster_agent_stop(first, 20000, &error));
    muster_events_free(events);
    muster_client_free(client);
    muster_agent_free(first);
    return 0;
}
