/* An error reply. */
#ifndef RAFT_KV_BRIDGE_SHARED_PROBLEM_H
#define RAFT_KV_BRIDGE_SHARED_PROBLEM_H

struct http_problem {
	int status; /* It is 0 if there is no problem. */
	const char *text;
};

#define NO_PROBLEM ((struct http_problem){0})

static inline struct http_problem bad_request(const char *text)
{
	return (struct http_problem){400, text};
}

#endif
