/*
 * short benchmarks the default behavior of libdistcache's blocking client, which opens a connection to a Unix socket
 * for each request and closes it after the response.
 *
 *     short PATH CLIENTS SECONDS [BYTES]
 *
 * It adds one session of BYTES bytes (default 1024), and starts CLIENTS processes that read the session repeatedly.
 * It prints the number of responses, the responses per second, and the median and 99th percentile latency in
 * milliseconds. It exits with status 1 if a response does not contain the session's data.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { header = 14, max_frame = 2048, id_size = 32, max_data = 16384, add = 0, get = 1, max_micros = 1000000 };

struct client {
	uint64_t responses;
	uint32_t took[max_micros]; /* latency histogram, indexed by microseconds */
};

static struct sockaddr_un where = {.sun_family = AF_UNIX};

static void fail(const char *what)
{
	perror(what);
	exit(1);
}

static double seconds(void)
{
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec + t.tv_nsec / 1e9;
}

/* request encodes a request as frames in the buffer to, and returns their total size. */
static size_t request(unsigned char *to, int op, const unsigned char *payload, size_t size)
{
	unsigned char *at = to;
	do {
		size_t n = size < max_frame ? size : max_frame;
		memset(at, 0, header);
		at[1] = 0x11; /* the version */
		at[8] = 1;    /* request_uid */
		at[10] = op;
		at[11] = n == size; /* complete */
		at[12] = n >> 8;
		at[13] = n;
		memcpy(at + header, payload, n);
		at += header + n;
		payload += n;
		size -= n;
	} while (size > 0);
	return at - to;
}

/* read_response reads the payload of a response from the socket s into the buffer to, and returns its size. */
static size_t read_response(int s, unsigned char *to)
{
	unsigned char in[2 * max_data];
	size_t have = 0, size = 0, frame = 0;
	for (;;) {
		ssize_t n = read(s, in + have, sizeof in - have);
		if (n <= 0)
			fail("read");
		have += n;
		while (have - frame >= header) {
			size_t data = in[frame + 12] << 8 | in[frame + 13];
			if (have - frame < header + data)
				break;
			memcpy(to + size, in + frame + header, data);
			size += data;
			if (in[frame + 11])
				return size;
			frame += header + data;
		}
	}
}

static size_t ask(const unsigned char *frames, size_t size, unsigned char *to)
{
	int s = socket(AF_UNIX, SOCK_STREAM, 0);
	if (s < 0 || connect(s, (struct sockaddr *)&where, sizeof where))
		fail("connect");
	if (write(s, frames, size) != (ssize_t)size)
		fail("write");
	size = read_response(s, to);
	close(s);
	return size;
}

static void call(struct client *c, double until, const unsigned char *session, size_t size)
{
	unsigned char frames[header + id_size], got[2 * max_data];
	size_t n = request(frames, get, session, id_size);
	for (double begun = seconds(), now; begun < until; begun = now) {
		if (ask(frames, n, got) != size || memcmp(got, session + id_size, size)) {
			fprintf(stderr, "short: the response does not contain the session's data\n");
			exit(1);
		}
		now = seconds();
		double micros = (now - begun) * 1e6;
		c->took[micros < max_micros ? (int)micros : max_micros - 1]++;
		c->responses++;
	}
}

static int percentile(const uint64_t *took, uint64_t responses, double part)
{
	uint64_t sum = 0;
	int i = 0;
	while (i < max_micros - 1 && (sum += took[i]) < responses * part)
		i++;
	return i;
}

int main(int argc, char **argv)
{
	if (argc < 4) {
		fprintf(stderr, "usage: short PATH CLIENTS SECONDS [BYTES]\n");
		return 2;
	}
	int clients = atoi(argv[2]);
	double time = atof(argv[3]);
	int size = argc > 4 ? atoi(argv[4]) : 1024;
	if (strlen(argv[1]) >= sizeof where.sun_path || clients < 1 || time <= 0 || size < 5 || size > max_data) {
		fprintf(stderr, "short: the path is too long, or a number is out of range\n");
		return 2;
	}
	strcpy(where.sun_path, argv[1]);

	static unsigned char payload[8 + id_size + max_data], frames[2 * sizeof payload], got[2 * max_data];
	uint32_t timeout = htonl(3600 * 1000), length = htonl(id_size);
	memcpy(payload, &timeout, 4);
	memcpy(payload + 4, &length, 4);
	srandom(getpid());
	for (int i = 8; i < 8 + id_size + size; i++)
		payload[i] = random();
	if (ask(frames, request(frames, add, payload, 8 + id_size + size), got) != 1 || got[0] != 0) {
		fprintf(stderr, "short: the session was not added\n");
		return 1;
	}

	struct client *all = mmap(NULL, clients * sizeof *all, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (all == MAP_FAILED)
		fail("mmap");
	double begun = seconds();
	for (int i = 0; i < clients; i++) {
		pid_t child = fork();
		if (child < 0)
			fail("fork");
		if (child == 0) {
			call(&all[i], begun + time, payload + 8, size);
			exit(0);
		}
	}
	int status, bad = 0;
	while (wait(&status) > 0)
		bad |= status;
	double took = seconds() - begun;
	if (bad)
		return 1;
	static uint64_t total[max_micros];
	uint64_t responses = 0;
	for (int i = 0; i < clients; i++) {
		responses += all[i].responses;
		for (int k = 0; k < max_micros; k++)
			total[k] += all[i].took[k];
	}
	printf("%llu %.0f %.3f %.3f\n", (unsigned long long)responses, responses / took,
		percentile(total, responses, .5) / 1e3, percentile(total, responses, .99) / 1e3);
	return 0;
}
