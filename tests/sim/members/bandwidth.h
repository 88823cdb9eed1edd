/*
 * A connection without faults. It keeps the order of its frames, and may have a rate, so that frames wait in its queue. On a connection
 * with a rate, a member must not send entries or a snapshot chunk again while their first copy is in flight.
 */
#ifndef RAFT_KV_TESTS_SIM_MEMBERS_BANDWIDTH_H
#define RAFT_KV_TESTS_SIM_MEMBERS_BANDWIDTH_H

#include "tests/sim/sim.h"

struct sim_connection {
	uint64_t idle_us;	   /* when the newest frame has left the queue */
	uint64_t arrives_us;	   /* when the newest frame arrives */
	uint64_t blocked_until_us; /* a lost packet blocks the connection until it has been closed and opened again */
	struct sim_payload {
		uint64_t stream;     /* the term of entries, or the index of a snapshot */
		uint64_t first, end; /* the indexes or offsets that the frame holds */
		uint64_t arrives_us;
		unsigned life; /* the receiver's restart count */
	} entries, chunk;      /* the newest frame of each kind */
};

/* Queues a frame, and returns the time from now until it arrives. bytes_per_s is 0 if the rate is unlimited. */
uint64_t sim_connection_carry(struct sim *sim, struct sim_connection *connection, uint64_t bytes_per_s, const uint8_t *frame, size_t len,
			      uint64_t delay_us);

#endif
