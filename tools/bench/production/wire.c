// This program forwards packets between the devices site1, site2 and so on after a delay. The last
// byte of an address names its site. Each line of input sets the round trip in milliseconds, and is
// echoed. The compiler's option -DSITES gives the number of sites.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { SLOTS = 4096, MTU = 9000, SITE_BYTE = 19 };
// A packet may leave this much early, because sleeping would take longer.
enum { EARLY_NANOS = 30000, MAX_WAIT_NANOS = 999999999 };

static struct packet { long due; int size; unsigned char bytes[MTU]; } ring[SLOTS];
static long head, tail, delay;
// The standard input comes first, and then the device of each site.
static struct pollfd inputs[SITES + 1] = {{STDIN_FILENO, POLLIN}};

static long now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1000000000L + time.tv_nsec;
}

static void receive(int device) {
  struct packet *packet = &ring[tail % SLOTS];
  packet->size = read(device, packet->bytes, MTU);
  packet->due = now() + delay;
  int is_ipv4 = packet->size > SITE_BYTE && packet->bytes[0] >> 4 == 4;
  int site = packet->bytes[SITE_BYTE];
  if (is_ipv4 && site >= 1 && site <= SITES && tail - head < SLOTS - 1) tail++;
}

// Returns the nanoseconds until the next packet is due.
static long deliver(void) {
  for (; head < tail; head++) {
    struct packet *packet = &ring[head % SLOTS];
    long wait = packet->due - now();
    if (wait > EARLY_NANOS) return wait < MAX_WAIT_NANOS ? wait : MAX_WAIT_NANOS;
    int device = inputs[packet->bytes[SITE_BYTE]].fd;
    if (write(device, packet->bytes, packet->size) < 0) perror("Cannot deliver a packet");
  }
  return MAX_WAIT_NANOS;
}

int main(void) {
  for (int site = 1; site <= SITES; site++) {
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    sprintf(request.ifr_name, "site%d", site);
    inputs[site] = (struct pollfd){open("/dev/net/tun", O_RDWR | O_NONBLOCK), POLLIN};
    if (ioctl(inputs[site].fd, TUNSETIFF, &request) < 0) {
      perror("Cannot create a tun device");
      return 1;
    }
  }
  // A real wire does not wait for a processor.
  prctl(PR_SET_TIMERSLACK, 1);
  if (sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){1}) < 0) {
    perror("Cannot give the wire priority, so a load will lengthen its delays");
  }
  for (;;) {
    ppoll(inputs, SITES + 1, &(struct timespec){0, deliver()}, NULL);
    if (inputs[0].revents) {
      char line[32] = {0};
      if (read(STDIN_FILENO, line, sizeof line - 1) <= 0) return 0;
      delay = atof(line) * 1000000 / 2;
      fputs(line, stdout);
      fflush(stdout);
    }
    for (int site = 1; site <= SITES; site++) {
      if (inputs[site].revents & POLLERR) return 1;
      if (inputs[site].revents) receive(inputs[site].fd);
    }
  }
}
