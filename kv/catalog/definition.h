/*
 * Parses definitions of services and checks, for files, HTTP registrations and raftctl. The format is Consul's JSON, with one more kind
 * of check, `unit`. Names of fields ignore case and underscores. An empty field counts as absent. Consul's fields that have
 * no effect here are accepted, and all other unknown ones are rejected.
 *
 * Functions that return an int return 0, or a negative errno with a sentence in *problem.
 */
#ifndef RAFT_KV_KV_CATALOG_DEFINITION_H
#define RAFT_KV_KV_CATALOG_DEFINITION_H

#include "common/base/error_message.h"
#include "kv/catalog/syntax.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#define DEFINITION_TEXT_SIZE_MAX (1024u * 1024u) /* a file or a request */
#define DEFINITION_SIZE_MAX 16384u		 /* one service with its checks, as compact JSON */
#define DEFINITION_ID_SIZE_MAX 255u
#define DEFINITION_TAGS_MAX 64u
#define DEFINITION_META_MAX 64u
#define DEFINITION_TAGGED_ADDRESSES_MAX 8u
#define DEFINITION_CHECKS_MAX 8u

enum check_status { CHECK_PASSING, CHECK_WARNING, CHECK_CRITICAL }; /* A worse status is larger. */

enum check_kind {
#define CHECK_KIND(constant, ...) CHECK_##constant,
#include "kv/catalog/check_kinds.def"
#undef CHECK_KIND
};

/* In both structures, `json` is the normalised definition, which parses to the same result and owns all pointers. Absent texts are "". */
struct check_definition {
	json_t *json;
	const char *id, *name, *notes, *service_id;
	enum check_kind kind;
	const char *target; /* the unit's full name, HOST:PORT or the URL */
	const char *method;
	json_t *header; /* This maps names to arrays of values, or is NULL. */
	enum check_status initial_status;
	uint64_t interval_ms, timeout_ms, ttl_ms, deregister_after_ms;
};

struct service_definition {
	json_t *json; /* It lacks the checks. */
	const char *id, *name, *address;
	uint16_t port, passing_weight, warning_weight;
	bool enable_tag_override; /* It is only reported back, because nothing but its host can change an instance. */
	json_t *tags, *meta;	  /* an array and an object of strings, or NULL if empty */
	json_t *tagged_addresses; /* This maps names to objects with `address` and `port`, or is NULL. */
	unsigned n_checks;
	struct check_definition checks[DEFINITION_CHECKS_MAX];
};

/* Where a TCP or HTTP check connects. An empty host means the instance's address. */
struct check_endpoint {
	char host[DEFINITION_HOST_SIZE_MAX + 1];
	uint16_t port;
	const char *path; /* the rest of the URL, which may be empty */
};

/* Parses JSON text, which may begin with a byte order mark. The caller releases *ret_json. */
int definition_load(const char *text, size_t size, json_t **ret_json, struct error_message *problem);
/* Reads a file with {"service": {…}}, {"services": […]} or a bare service. The caller releases the array of unparsed services. */
int definition_read_file(const char *path, json_t **ret_services, struct error_message *problem);

/* These leave `json` with the caller. Only a successful result needs to be released. */
int definition_parse_service(json_t *json, struct service_definition *ret, struct error_message *problem);
int definition_parse_check(json_t *json, struct check_definition *ret, struct error_message *problem);
void definition_release_service(struct service_definition *service);
void definition_release_check(struct check_definition *check);

bool check_parse_host_and_port(const char *text, struct check_endpoint *ret);
bool check_parse_url(const char *text, struct check_endpoint *ret);
bool check_parse_status(const char *text, enum check_status *ret);
const char *check_status_name(enum check_status status);
const char *check_kind_name(enum check_kind kind);

#endif
