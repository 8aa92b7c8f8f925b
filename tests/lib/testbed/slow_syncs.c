// Usage: slow_syncs DELAY LOG COMMAND...
//
// Executes the command. Each of its syncs first waits for the microseconds in the file DELAY, and appends a byte to the
// file LOG. It uses seccomp (Linux 5.19), because a preloaded library does not see the system calls of a Go program.
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <pthread.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static const char *delay_path;
static int listener, log_file;

static int intercept_syncs(void) {
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    // As on a real disk, a signal does not interrupt the wait.
    int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    return syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
}

static void *delay_sync(void *argument) {
    struct seccomp_notif *request = argument;
    unsigned microseconds;
    FILE *file = fopen(delay_path, "r");
    if (file == NULL || fscanf(file, "%u", &microseconds) != 1) err(1, "cannot read %s", delay_path);
    fclose(file);
    if (write(log_file, ".", 1) != 1) err(1, "cannot log a sync");
    usleep(microseconds);
    struct seccomp_notif_resp response = {.id = request->id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
    free(request);
    return NULL;
}

// Returns when the command has exited.
static void serve(int command) {
    struct pollfd sources[] = {{.fd = listener, .events = POLLIN}, {.fd = command, .events = POLLIN}};
    while (poll(sources, 2, -1) > 0 && !sources[1].revents) {
        struct seccomp_notif *request = calloc(1, sizeof *request);
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, request) != 0) {
            free(request);
            continue;
        }
        pthread_t thread;
        if ((errno = pthread_create(&thread, NULL, delay_sync, request))) err(1, "cannot start a thread");
        pthread_detach(thread);
    }
}

int main(int count, char **arguments) {
    if (count < 4) errx(2, "usage: slow_syncs DELAY LOG COMMAND...");
    delay_path = arguments[1];
    log_file = open(arguments[2], O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
    if (log_file < 0) err(1, "cannot open %s", arguments[2]);
    int command = syscall(SYS_pidfd_open, getpid(), 0);
    if (command < 0 || (listener = intercept_syncs()) < 0) err(1, "cannot intercept syncs");
    pid_t child = fork();
    if (child < 0) err(1, "cannot fork");
    if (child == 0) {
        serve(command);
        return 0;
    }
    execvp(arguments[3], arguments + 3);
    err(127, "cannot execute %s", arguments[3]);
}
