// owners SOCKET: tests the C++ header.

#include <cstdlib>
#include <iostream>

#include <muster.hpp>

static void check(bool claim, const char *what) {
    if (!claim) {
        std::cerr << "check failed: " << what << "\n";
        std::exit(1);
    }
}

int main(int, char **argv) {
    try {
        muster::client nobody("/nowhere/muster.sock");
        check(false, "a missing socket throws");
    } catch (const muster::error &error) {
        check(error.status() == MUSTER_STATUS_NO_AGENT, "the status is kept");
        check(std::string(error.what()).find("/nowhere/") != std::string::npos, "the message is kept");
    }
    muster::client client(argv[1]);
    muster::members members = client.members();
    check(muster_members_count(members.get()) == 1, "one member");
    muster::events events = client.watch(muster_members_cursor(members.get()), "member-updated");
    client.set_tag("k", "v");
    std::optional<muster::event> event = events.wait(muster::milliseconds{10000});
    check(event.has_value(), "an event arrives");
    check(std::string(muster_event_type(event->get())) == "member-updated", "its type");
    check(!events.next().has_value(), "no second event");
    check(!events.wait(muster::milliseconds{10}).has_value(), "no second event later");
    check(client.coordinator(muster::milliseconds{20000}) != nullptr, "there is a coordinator");
    try {
        client.request("GET", "/v1/members/nobody");
        check(false, "an unknown member throws");
    } catch (const muster::error &error) {
        check(error.problem() == "urn:muster:problem:no-such-member", "the problem type");
    }
    try {
        muster::agent agent("period = 3");
        check(false, "invalid settings throw");
    } catch (const muster::error &error) {
        check(error.status() == MUSTER_STATUS_SETTINGS, "settings");
    }
    try {
        client.set_tag("k", std::string("a\0b", 3));
        check(false, "a NUL byte throws");
    } catch (const muster::error &error) {
        check(error.status() == MUSTER_STATUS_INVALID_ARGUMENT, "invalid");
        check(std::string(error.what()).find("NUL byte") != std::string::npos, "the cause");
    }
    muster::agent moved("name = \"o\"\nbind = \"127.0.0.1:0\"\nsocket = \"" + std::string(argv[1]) +
                        ".own\"\n");
    muster::agent agent(std::move(moved));
    check(agent.socket() == std::string(argv[1]) + ".own", "the agent was moved");
    try {
        moved.socket();
        check(false, "a moved-from agent throws");
    } catch (const muster::error &error) {
        check(error.status() == MUSTER_STATUS_NULL_ARGUMENT, "its handle is NULL");
    }
    agent.stop();
    return 0;
}
