// What the tests' scripts need beyond coreutils:
//
//     tool flock DESCRIPTOR    locks an open file, or fails if it is locked
//     tool setsid COMMAND...   runs a command in a new session
//     tool notify MESSAGE      sends a message to $NOTIFY_SOCKET
//     tool sigint COMMAND...   runs a command with the default action for SIGINT, which background jobs ignore
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static int notify(const char *message) {
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    snprintf(to.sun_path, sizeof to.sun_path, "%s", getenv("NOTIFY_SOCKET"));
    int from = socket(AF_UNIX, SOCK_DGRAM, 0);
    return sendto(from, message, strlen(message), 0, (struct sockaddr *)&to, sizeof to) < 0;
}

int main(int count, char **words) {
    if (count < 3) return 2;
    if (strcmp(words[1], "flock") == 0) return flock(atoi(words[2]), LOCK_EX | LOCK_NB) < 0;
    if (strcmp(words[1], "setsid") == 0) return setsid() < 0 || execvp(words[2], words + 2) < 0;
    if (strcmp(words[1], "sigint") == 0) return signal(SIGINT, SIG_DFL) == SIG_ERR || execvp(words[2], words + 2) < 0;
    if (strcmp(words[1], "notify") == 0) return notify(words[2]);
    return 2;
}
