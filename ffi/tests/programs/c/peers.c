/* peers SOCKET: follows a service without a port, and reads the apps of the member n1, which has
 * the tag role=db. */

#include "check.h"

static bool is(const char *text, const char *wanted) { return text && strcmp(text, wanted) == 0; }

static void request(muster_client *client, const char *method, const char *path, const char *body) {
    muster_response *response = NULL;
    OK(muster_client_request(client, method, path, NULL, body, 60000, &response, &error));
    muster_response_free(response);
}

static muster_event *await_peer(muster_events *events, muster_kind kind, const char *cause) {
    muster_event *event = await_kind(events, kind);
    const muster_endpoint *peer = muster_event_endpoint(event);
    CHECK(is(muster_endpoint_service(peer), "worker") && is(muster_endpoint_member(peer), "n1"));
    CHECK(muster_endpoint_port(peer) == 0 && muster_event_endpoints(event) == NULL);
    CHECK(muster_endpoint_is_listed(peer) == (kind == MUSTER_KIND_ENDPOINT_LISTED));
    CHECK(is(muster_event_detail(event, "cause"), cause));
    return event;
}

static void check_snapshot(muster_client *client, bool is_listed) {
    muster_events *events = NULL;
    OK(muster_client_watch_service(client, "worker", MUSTER_SNAPSHOT, NULL, NULL, &events, &error));
    muster_event *reset = await_kind(events, MUSTER_KIND_RESET);
    const muster_endpoints *all = muster_event_endpoints(reset);
    CHECK(muster_endpoints_count(all) == 1 && muster_event_endpoint(reset) == NULL);
    CHECK(muster_endpoint_is_listed(muster_endpoints_at(all, 0)) == is_listed);
    CHECK(strstr(muster_endpoints_json(all), "\"app\":\"worker\"") != NULL);
    muster_event_free(reset);
    muster_events_free(events);
}

static void check_apps(const muster_member *member) {
    CHECK(muster_member_app_count(member) == 1 && muster_member_app_name(member, 1) == NULL);
    CHECK(is(muster_member_app_name(member, 0), "worker"));
    CHECK(is(muster_member_app_detail(member, "worker", "state"), "down"));
    CHECK(is(muster_member_app_detail(member, "worker", "status"), "3"));
    CHECK(muster_member_app_detail(member, "worker", "signal") == NULL);
    CHECK(muster_member_app_detail(member, "web", "state") == NULL);
    CHECK(muster_member_app_detail(member, NULL, "state") == NULL);
}

static size_t count_members(muster_client *client, const char *tag, muster_status expected) {
    muster_options *options = NULL;
    muster_live_members *live = NULL;
    muster_members *members = NULL;
    OK(muster_options_new(&options, &error));
    OK(muster_options_set_text(options, MUSTER_OPTION_TAG, tag, &error));
    EXPECT(expected, muster_client_live_members(client, options, &live, &error));
    if (live != NULL) {
        OK(muster_live_members_wait(live, 60000, &error));
        OK(muster_live_members_current(live, &members, &error));
    }
    size_t count = muster_members_count(members);
    muster_members_free(members);
    muster_live_members_free(live);
    muster_options_free(options);
    return count;
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    muster_client *client = NULL;
    muster_events *events = NULL;
    muster_attached *app = NULL;
    OK(muster_client_open(argv[1], 0, &client, &error));
    EXPECT(MUSTER_STATUS_INVALID_ARGUMENT,
           muster_client_watch_service(client, "", NULL, NULL, NULL, &events, &error));
    muster_options *options = NULL;
    OK(muster_options_new(&options, &error));
    OK(muster_options_set_text(options, MUSTER_OPTION_SERVICE, "worker", &error));
    OK(muster_client_watch_service(client, "db", NULL, NULL, options, &events, &error));
    muster_options_free(options);
    await_connected(events);

    OK(muster_client_register(client, "worker", 0, NULL, 60000, &app, &error));
    muster_event_free(await_peer(events, MUSTER_KIND_ENDPOINT_LISTED, "passing"));
    check_snapshot(client, true);
    request(client, "PUT", "/v1/apps/worker/drain", NULL);
    muster_event_free(await_peer(events, MUSTER_KIND_ENDPOINT_UNLISTED, "draining"));
    check_snapshot(client, false);
    request(client, "DELETE", "/v1/apps/worker", "{\"status\": 3}");
    muster_event *ended = await_peer(events, MUSTER_KIND_ENDPOINT_ENDED, "exited");
    CHECK(is(muster_event_detail(ended, "status"), "3"));
    check_apps(muster_event_member(ended));
    muster_event_free(ended);

    CHECK(count_members(client, "role=db", MUSTER_STATUS_OK) == 1);
    CHECK(count_members(client, "role=web", MUSTER_STATUS_OK) == 0);
    count_members(client, "role", MUSTER_STATUS_INVALID_ARGUMENT);

    muster_attached_free(app);
    muster_events_free(events);
    muster_client_free(client);
    return 0;
}
