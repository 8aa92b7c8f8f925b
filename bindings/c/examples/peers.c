/* Joins the service `worker`, and prints its peers and what happens to them: peers [APP]
 * Build it with: cc peers.c $(pkg-config --cflags --libs muster) */

#include <stdio.h>

#include <muster.h>

static void print(const muster_event *event) {
    const muster_endpoints *all = muster_event_endpoints(event); /* at first, and after a gap */
    for (size_t i = 0; i < muster_endpoints_count(all); i++) {
        const muster_endpoint *peer = muster_endpoints_at(all, i);
        printf("running: %s on %s\n", muster_endpoint_app(peer), muster_endpoint_member(peer));
    }
    const muster_endpoint *peer = muster_event_endpoint(event);
    if (peer != NULL) {
        printf("%s: %s on %s (%s)\n", muster_event_type(event), muster_endpoint_app(peer),
               muster_endpoint_member(peer), muster_event_detail(event, "cause"));
    }
    fflush(stdout);
}

int main(int argc, char **argv) {
    const char *name = argc > 1 ? argv[1] : "worker";
    muster_error *error;
    muster_client *client;
    muster_attached *app;
    muster_events *events;
    if (!muster_client_open(NULL, 60000, &client, &error) && /* the sidecar may start later */
        !muster_client_attach(client, name, "{\"service\": \"worker\"}", 10000, &app, &error) &&
        !muster_client_watch_service(client, "worker", MUSTER_SNAPSHOT, NULL, NULL, &events,
                                     &error)) {
        for (muster_event *event; !error; muster_event_free(event)) {
            if (!muster_events_wait(events, -1, &event, &error)) print(event);
        }
    }
    fprintf(stderr, "peers: %s\n", muster_error_message(error));
    return 1;
}
