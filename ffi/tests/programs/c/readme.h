/* What the README's programs omit. It also makes them print immediately, and handle a signal every
 * millisecond. */

#define _GNU_SOURCE
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include <muster.h>

static void handle(int number) { (void)number; }

__attribute__((constructor)) static void prepare(void) {
    setbuf(stdout, NULL);
    signal(SIGALRM, handle);
    ualarm(1000, 1000);
}
