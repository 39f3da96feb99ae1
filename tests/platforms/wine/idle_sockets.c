/*
 * This library is preloaded into Wine's server. While a program waits only for the end of a
 * connection that has unread data, the server peeks at that socket in a busy loop, which slows every
 * system call of every program. Such a socket is taken out of the loop for a few milliseconds at a
 * time, so its events are delayed but never lost.
 */
#define _GNU_SOURCE
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { MAX_DESCRIPTORS = 65536, PEEKS_BEFORE_PAUSE = 4, PAUSE_MS = 5 };

static struct {
  struct epoll_event event;
  int is_polled, is_paused, peeks;
  long last_round;
} sockets[MAX_DESCRIPTORS];
static int paused[MAX_DESCRIPTORS], paused_count, poller;
static long round_number, resume_ms;

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void resume(int fd) {
  if (sockets[fd].is_paused) syscall(SYS_epoll_ctl, poller, EPOLL_CTL_ADD, fd, &sockets[fd].event);
  sockets[fd].is_paused = sockets[fd].peeks = 0;
}

int epoll_ctl(int epoll, int operation, int fd, struct epoll_event *event) {
  poller = epoll;
  if (fd >= 0 && fd < MAX_DESCRIPTORS) {
    resume(fd);
    sockets[fd].is_polled = operation != EPOLL_CTL_DEL;
    if (sockets[fd].is_polled) sockets[fd].event = *event;
  }
  return syscall(SYS_epoll_ctl, epoll, operation, fd, event);
}

static void count_peek(int fd) {
  sockets[fd].peeks = sockets[fd].last_round == round_number - 1 ? sockets[fd].peeks + 1 : 1;
  sockets[fd].last_round = round_number;
  if (sockets[fd].peeks < PEEKS_BEFORE_PAUSE || paused_count == MAX_DESCRIPTORS) return;
  if (syscall(SYS_epoll_ctl, poller, EPOLL_CTL_DEL, fd, NULL) != 0) return;
  if (paused_count == 0) resume_ms = now_ms() + PAUSE_MS;
  sockets[fd].is_paused = 1;
  paused[paused_count++] = fd;
}

ssize_t recv(int fd, void *buffer, size_t length, int flags) {
  if (flags == MSG_PEEK && fd >= 0 && fd < MAX_DESCRIPTORS && sockets[fd].is_polled) count_peek(fd);
  return syscall(SYS_recvfrom, fd, buffer, length, flags, NULL, NULL);
}

int epoll_wait(int epoll, struct epoll_event *events, int count, int timeout_ms) {
  round_number += 1;
  if (paused_count > 0 && now_ms() >= resume_ms) {
    while (paused_count > 0) resume(paused[--paused_count]);
  }
  if (paused_count > 0 && (timeout_ms < 0 || timeout_ms > PAUSE_MS)) timeout_ms = PAUSE_MS;
  return syscall(SYS_epoll_wait, epoll, events, count, timeout_ms);
}
