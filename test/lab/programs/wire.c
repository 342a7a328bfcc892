/* Network emulator for the lab. It forwards Ethernet frames between the hosts' network namespaces
 * and injects faults independently in each direction of each pair.
 *
 *   host 1 eth0 (TAP) ──┐                    ┌── eth0 (TAP) host 2
 *                       ├── wire: 1>2 1>3 .. ┤
 *   host 3 eth0 (TAP) ──┘   2>1 2>3 3>1 3>2  └── eth0 (TAP) observer
 *
 * The kernel's netem is not available everywhere and uses its own randomness. Here, the random
 * decisions for the n-th frame in a direction depend only on the seed and n.
 *
 * Usage: wire SEED NETNS_FILE...
 *
 * Port n, counted from 1, is the device eth0 in the n-th namespace and has the MAC address
 * 02:00:0a:4d:00:n. The program reads commands from standard input and prints one line for each. It
 * exits at the end of input, which removes the devices.
 *
 *   cut FROM TO
 *       Drop all frames, including those in flight.
 *   join FROM TO
 *       Forward frames again.
 *   shape FROM TO LOSS DELAY JITTER DUPLICATE REORDER
 *       Probabilities are in parts per million and times in microseconds. Each frame is
 *       delayed by DELAY plus 0..JITTER. Only frames selected by REORDER can be overtaken.
 *   rate FROM TO KBIT QUEUE
 *       Limit the bandwidth to KBIT kbit/s, or remove the limit if KBIT is 0. Frames wait in
 *       a queue of QUEUE bytes and are dropped if it is full.
 *   count FROM TO
 *       Print the numbers of delivered, lost, blocked, duplicated and reordered frames, and
 *       the number of bytes delivered. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/prng.h"

enum {
	PORTS_MAX = 16,        /* hosts and the observer */
	FRAME_MAX = 2048,      /* MTU of 1500 plus headers; the devices do not use offloading */
	IN_FLIGHT_MAX = 32768, /* frames; far more than a saturated link carries in 20 ms */
	BURST_MAX = 64,        /* frames read from one port before polling the others */
	COMMAND_MAX = 256,     /* maximum command length in bytes */
	MILLION = 1000000,     /* probabilities are in parts per million (ppm) */
	REORDER_MIN_US = 2000, /* minimum extra delay of a reordered frame */
	NS_PER_US = 1000,
};

/* Fault settings and counters for the traffic from one port to another. */
struct direction {
	bool blocked;          /* drop all frames */
	uint32_t loss;         /* probability of dropping a frame, in ppm */
	uint32_t duplicate;    /* probability of duplicating a frame, in ppm */
	uint32_t reorder;      /* probability of reordering a frame, in ppm */
	int64_t delay_us;      /* fixed part of the delay */
	int64_t jitter_us;     /* maximum random extra delay */
	int64_t last_due_ns;   /* latest delivery time, used to keep frames in order */
	int64_t kbit;          /* bandwidth in kbit/s, or 0 for unlimited */
	int64_t queue_max;     /* transmit queue capacity in bytes */
	int64_t busy_until_ns; /* time at which the transmit queue will be empty */
	struct prng prng;      /* seeded from the global seed and both port numbers */
	uint64_t n_delivered;  /* frames written to the receiving device */
	uint64_t n_lost;       /* frames dropped by random loss, overflow or write errors */
	uint64_t n_blocked;    /* frames dropped while blocked */
	uint64_t n_duplicated; /* extra copies created */
	uint64_t n_reordered;  /* frames delayed for reordering */
	uint64_t n_bytes;      /* bytes delivered */
};

struct frame {
	int64_t due_ns;    /* delivery time */
	uint64_t sequence; /* orders frames with the same delivery time */
	int from;
	int to;
	size_t len;
	uint8_t bytes[];
};

struct wire {
	int ports[PORTS_MAX]; /* TAP descriptors */
	int n_ports;
	int timer; /* timerfd that fires when the next frame is due */
	int epoll;
	uint64_t sequence; /* sequence number of the next frame */
	struct direction directions[PORTS_MAX][PORTS_MAX];
	struct frame *in_flight[IN_FLIGHT_MAX]; /* min-heap ordered by delivery time */
	size_t n_in_flight;
	char line[COMMAND_MAX]; /* partially read command */
	size_t line_len;
};

static int64_t now_ns(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

static bool is_before(const struct frame *a, const struct frame *b)
{
	return a->due_ns != b->due_ns ? a->due_ns < b->due_ns : a->sequence < b->sequence;
}

/* Add a frame to the heap, which takes ownership of it. */
static void heap_push(struct wire *w, struct frame *f)
{
	size_t at = w->n_in_flight++;

	assert(at < IN_FLIGHT_MAX);
	while (at > 0 && is_before(f, w->in_flight[(at - 1) / 2])) {
		w->in_flight[at] = w->in_flight[(at - 1) / 2];
		at = (at - 1) / 2;
	}
	w->in_flight[at] = f;
}

static struct frame *heap_pop(struct wire *w)
{
	struct frame *first = w->in_flight[0];
	struct frame *last = w->in_flight[--w->n_in_flight];
	size_t at = 0;

	for (;;) {
		size_t child = 2 * at + 1;

		if (child >= w->n_in_flight)
			break;
		if (child + 1 < w->n_in_flight &&
		    is_before(w->in_flight[child + 1], w->in_flight[child]))
			child++;
		if (!is_before(w->in_flight[child], last))
			break;
		w->in_flight[at] = w->in_flight[child];
		at = child;
	}
	w->in_flight[at] = last;
	return first;
}

static void deliver_frame(struct wire *w, const struct frame *f)
{
	struct direction *d = &w->directions[f->from][f->to];

	if (d->blocked) {
		d->n_blocked++;
	} else if (write(w->ports[f->to], f->bytes, f->len) == (ssize_t)f->len) {
		d->n_delivered++;
		d->n_bytes += f->len;
	} else {
		d->n_lost++;
	}
}

static void deliver_due(struct wire *w)
{
	int64_t now = now_ns();

	while (w->n_in_flight > 0 && w->in_flight[0]->due_ns <= now) {
		struct frame *f = heap_pop(w);

		deliver_frame(w, f);
		free(f);
	}
}

static void set_timer(const struct wire *w)
{
	struct itimerspec when = {0};

	if (w->n_in_flight > 0) {
		int64_t due = w->in_flight[0]->due_ns;

		when.it_value.tv_sec = due / 1000000000;
		when.it_value.tv_nsec = due % 1000000000;
	}
	(void)timerfd_settime(w->timer, TFD_TIMER_ABSTIME, &when, NULL);
}

static bool random_chance(struct direction *d, uint32_t millionths)
{
	return prng_range(&d->prng, 1, MILLION) <= millionths;
}

/* Return the time needed to transmit the bytes. At 1 kbit/s, one bit takes a million
 * nanoseconds. */
static int64_t transmit_time_ns(const struct direction *d, int64_t bytes)
{
	return bytes * 8 * MILLION / d->kbit;
}

/* Add len bytes to the transmit queue. Returns the time at which their transmission completes, or
 * -1 if the queue is full. */
static int64_t schedule_transmit(struct direction *d, size_t len)
{
	int64_t now = now_ns();

	if (d->kbit == 0)
		return now;
	if (d->busy_until_ns < now)
		d->busy_until_ns = now;
	if (d->busy_until_ns - now > transmit_time_ns(d, d->queue_max))
		return -1;
	d->busy_until_ns += transmit_time_ns(d, (int64_t)len);
	return d->busy_until_ns;
}

/* Choose the delivery time of a frame sent at sent_ns, applying delay, jitter and reordering. */
static int64_t schedule_delivery(struct direction *d, int64_t sent_ns)
{
	int64_t due = sent_ns + d->delay_us * NS_PER_US;

	due += prng_range(&d->prng, 0, d->jitter_us) * NS_PER_US;
	if (random_chance(d, d->reorder)) {
		d->n_reordered++;
		return due + (REORDER_MIN_US + d->jitter_us) * NS_PER_US;
	}
	if (due < d->last_due_ns)
		due = d->last_due_ns;
	d->last_due_ns = due;
	return due;
}

static void enqueue_frame(struct wire *w, int from, int to, const uint8_t *bytes, size_t len)
{
	struct direction *d = &w->directions[from][to];
	struct frame *f;
	int64_t sent_ns;

	if (d->blocked) {
		d->n_blocked++;
		return;
	}
	if (random_chance(d, d->loss) || w->n_in_flight == IN_FLIGHT_MAX) {
		d->n_lost++;
		return;
	}
	sent_ns = schedule_transmit(d, len);
	f = sent_ns < 0 ? NULL : malloc(sizeof *f + len);
	if (f == NULL) {
		d->n_lost++;
		return;
	}
	f->due_ns = schedule_delivery(d, sent_ns);
	f->sequence = w->sequence++;
	f->from = from;
	f->to = to;
	f->len = len;
	memcpy(f->bytes, bytes, len);
	heap_push(w, f);
}

static void enqueue_with_duplicate(struct wire *w, int from, int to, const uint8_t *bytes,
                                   size_t len)
{
	struct direction *d = &w->directions[from][to];

	enqueue_frame(w, from, to, bytes, len);
	if (!d->blocked && random_chance(d, d->duplicate)) {
		d->n_duplicated++;
		enqueue_frame(w, from, to, bytes, len);
	}
}

/* Return a frame's destination port, which is the last byte of its MAC address. Returns 0 for a
 * multicast or broadcast address and -1 for an unknown address. */
static int destination_port(const struct wire *w, const uint8_t *frame)
{
	static const uint8_t prefix[] = {0x02, 0x00, 0x0a, 0x4d, 0x00};

	if (frame[0] & 1)
		return 0;
	if (memcmp(frame, prefix, sizeof prefix) != 0 || frame[5] < 1 || frame[5] > w->n_ports)
		return -1;
	return frame[5];
}

static void switch_frame(struct wire *w, int from, const uint8_t *frame, size_t len)
{
	int port = destination_port(w, frame);

	for (int to = 0; to < w->n_ports; to++) {
		if (to != from && (port == 0 || port == to + 1))
			enqueue_with_duplicate(w, from, to, frame, len);
	}
}

static void read_port(struct wire *w, int from)
{
	uint8_t frame[FRAME_MAX];

	for (int i = 0; i < BURST_MAX; i++) {
		ssize_t n = read(w->ports[from], frame, sizeof frame);

		if (n < 14) /* no more frames, or shorter than an Ethernet header */
			return;
		switch_frame(w, from, frame, (size_t)n);
	}
}

static void set_shaping(struct direction *d, const long long v[5])
{
	d->loss = (uint32_t)v[0];
	d->delay_us = v[1];
	d->jitter_us = v[2];
	d->duplicate = (uint32_t)v[3];
	d->reorder = (uint32_t)v[4];
}

/* Execute one command and print the reply to standard output. */
static void execute_command(struct wire *w, const char *line)
{
	char name[16];
	long long v[5] = {0};
	int from, to;
	int n = sscanf(line, "%15s %d %d %lld %lld %lld %lld %lld", name, &from, &to, &v[0], &v[1],
	               &v[2], &v[3], &v[4]);
	struct direction *d;

	if (n < 3 || from < 1 || to < 1 || from > w->n_ports || to > w->n_ports) {
		printf("error: no such command or port: %s\n", line);
		return;
	}
	d = &w->directions[from - 1][to - 1];
	if (strcmp(name, "cut") == 0) {
		d->blocked = true;
	} else if (strcmp(name, "join") == 0) {
		d->blocked = false;
	} else if (strcmp(name, "shape") == 0 && n == 8) {
		set_shaping(d, v);
	} else if (strcmp(name, "rate") == 0 && n == 5 && v[0] >= 0 && v[1] >= 0) {
		d->kbit = v[0];
		d->queue_max = v[1];
	} else if (strcmp(name, "count") == 0) {
		printf("ok %llu %llu %llu %llu %llu %llu\n", (unsigned long long)d->n_delivered,
		       (unsigned long long)d->n_lost, (unsigned long long)d->n_blocked,
		       (unsigned long long)d->n_duplicated, (unsigned long long)d->n_reordered,
		       (unsigned long long)d->n_bytes);
		return;
	} else {
		printf("error: no such command: %s\n", line);
		return;
	}
	printf("ok\n");
}

/* Read and execute the available commands. Returns false at the end of input. */
static bool read_commands(struct wire *w)
{
	char bytes[4096];
	ssize_t n = read(STDIN_FILENO, bytes, sizeof bytes);

	if (n <= 0)
		return n < 0 && errno == EINTR;
	for (ssize_t i = 0; i < n; i++) {
		if (bytes[i] != '\n') {
			if (w->line_len + 1 < sizeof w->line)
				w->line[w->line_len++] = bytes[i];
			continue;
		}
		w->line[w->line_len] = '\0';
		w->line_len = 0;
		execute_command(w, w->line);
	}
	fflush(stdout);
	return true;
}

static void watch_fd(const struct wire *w, int fd, int tag)
{
	struct epoll_event ev = {.events = EPOLLIN, .data.u32 = (uint32_t)tag};

	if (epoll_ctl(w->epoll, EPOLL_CTL_ADD, fd, &ev) != 0) {
		perror("wire: epoll_ctl");
		exit(1);
	}
}

enum { TAG_COMMANDS = PORTS_MAX, TAG_TIMER };

static void run_event_loop(struct wire *w)
{
	struct epoll_event events[PORTS_MAX + 2];

	for (;;) {
		int n = epoll_wait(w->epoll, events, PORTS_MAX + 2, -1);

		for (int i = 0; i < n; i++) {
			uint32_t tag = events[i].data.u32;

			if (tag == TAG_COMMANDS && !read_commands(w))
				return;
			if (tag < PORTS_MAX)
				read_port(w, (int)tag);
		}
		deliver_due(w);
		set_timer(w);
	}
}

/* Create the TAP device eth0 in a network namespace and return its descriptor. On failure, print an
 * error and exit. */
static int open_port(const char *netns)
{
	struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI, .ifr_name = "eth0"};
	int ns = open(netns, O_RDONLY | O_CLOEXEC);
	int fd;

	if (ns < 0 || setns(ns, CLONE_NEWNET) != 0) {
		fprintf(stderr, "wire: %s: %s\n", netns, strerror(errno));
		exit(1);
	}
	close(ns);
	fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0) {
		fprintf(stderr, "wire: /dev/net/tun: %s\n", strerror(errno));
		exit(1);
	}
	return fd;
}

static void seed_directions(struct wire *w, uint64_t seed)
{
	for (uint64_t from = 0; from < PORTS_MAX; from++) {
		for (uint64_t to = 0; to < PORTS_MAX; to++)
			w->directions[from][to].prng.state = seed << 8 | from << 4 | to;
	}
}

int main(int argc, char **argv)
{
	static struct wire wire; /* keeps the frames that are queued at exit reachable */
	struct wire *w = &wire;

	if (argc < 3 || argc - 2 > PORTS_MAX) {
		fprintf(stderr, "usage: %s SEED NETNS_FILE... (at most %d)\n", argv[0], PORTS_MAX);
		return 64;
	}
	seed_directions(w, strtoull(argv[1], NULL, 10));
	w->epoll = epoll_create1(EPOLL_CLOEXEC);
	w->timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
	for (int i = 2; i < argc; i++) {
		w->ports[w->n_ports] = open_port(argv[i]);
		watch_fd(w, w->ports[w->n_ports], w->n_ports);
		w->n_ports++;
	}
	watch_fd(w, STDIN_FILENO, TAG_COMMANDS);
	watch_fd(w, w->timer, TAG_TIMER);
	printf("ready\n");
	fflush(stdout);
	run_event_loop(w);
	return 0;
}
