#include "bridge/front/diagnosis.h"

#include "bridge/front/internal.h"
#include "bridge/front/tcp_listen.h"
#include "common/base/minmax.h"
#include "common/config/address.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>

#define RECORDS_MAX 64u
/* A user whose every request runs in a new process must not displace the records of other users. */
#define RECORDS_PER_USER_MAX 8u
#define REMEMBER_MS (UINT64_C(25) * 3600 * 1000) /* A job that runs once a day is always among the records. */
#define LINE_SIZE 256u

/* A client that has used keys after a rejected SELECT. The record outlives the connection, because PHP connects for each page. */
struct ignored_select {
	const char *socket;	      /* the client's application or socket section (not owned); NULL if the record is unused */
	char host[RESP_ADDRESS_SIZE]; /* the client's address without its port, or "" on a Unix socket */
	struct ucred peer;	      /* This is zero on TCP. */
	int64_t database;
	uint64_t used_ms;
};

static struct ignored_select records[RECORDS_MAX];

/* Recording -------------------------------------------------------------------------------------------- */

static bool is_same_user(const struct ignored_select *a, const struct ignored_select *b)
{
	return a->socket != NULL && strcmp(a->socket, b->socket) == 0 && strcmp(a->host, b->host) == 0 && a->peer.uid == b->peer.uid;
}

/* Returns the client's earlier record, or else the one that it may replace. */
static struct ignored_select *choose_record(const struct ignored_select *fresh)
{
	struct ignored_select *oldest = records, *oldest_of_user = NULL;
	unsigned n_of_user = 0;
	for (struct ignored_select *record = records; record < records + RECORDS_MAX; record++) {
		if (record->used_ms < oldest->used_ms)
			oldest = record;
		if (!is_same_user(record, fresh))
			continue;
		if (record->peer.pid == fresh->peer.pid && record->database == fresh->database)
			return record;
		if (n_of_user++ == 0 || record->used_ms < oldest_of_user->used_ms)
			oldest_of_user = record;
	}
	return n_of_user >= RECORDS_PER_USER_MAX ? oldest_of_user : oldest;
}

static void record_ignored_select(struct codec_state *codec_state, int64_t database)
{
	const struct bridge_client *client = client_of_codec(codec_state);
	struct ignored_select fresh = {.socket = client->listener->space.name, .database = database, .used_ms = clock_now_ms()};
	socklen_t size = sizeof fresh.peer;
	if (client->is_tcp) {
		client_socket_address(client->fd, true, fresh.host);
		char *port = strrchr(fresh.host, ':');
		if (port == NULL)
			return; /* The client has reset its connection. */
		*port = '\0';
	} else if (getsockopt(client->fd, SOL_SOCKET, SO_PEERCRED, &fresh.peer, &size) < 0) {
		return;
	}
	*choose_record(&fresh) = fresh;
}

/* Replying. No word needs an escape, so double quotes suffice. ------------------------------------------- */

static struct config_address_text format_or_off(const struct config_listen *address)
{
	return address->port != 0 ? config_address_format(address) : (struct config_address_text){"off"};
}

/* Writes the PORT line of the reply to `diagnose`, and returns its length. */
static size_t write_port(char *line, const char *setting, const struct config_listen *wanted, const struct socket_listener *listener,
			 const char *error)
{
	struct config_listen bound = {.port = 0};
	if (listener != NULL)
		(void)tcp_listen_get_address(listener->fd, &bound);
	(void)snprintf(line, LINE_SIZE, "PORT %s %s %s \"%.80s\"\n", setting, format_or_off(wanted).text, format_or_off(&bound).text,
		       error);
	return strlen(line);
}

static size_t write_record(char *line, const struct ignored_select *record, uint64_t now_ms)
{
	(void)snprintf(line, LINE_SIZE, "IGNORED_SELECT \"%.64s\" \"%.55s\" %u %d %" PRId64 " %" PRIu64 "\n", record->socket, record->host,
		       record->peer.uid, record->peer.pid, record->database, (now_ms - record->used_ms) / 1000);
	return strlen(line);
}

static size_t write_rejection(char *line, const struct resp_rejection *rejection)
{
	const uint64_t now_us = clock_wall_us(), age_ms = (now_us - min_u64(now_us, rejection->last_us)) / 1000;
	/* A rejected SELECT does harm only if the client ignores the error, which IGNORED_SELECT reports. */
	if (rejection->last_us == 0 || age_ms >= REMEMBER_MS || strcmp(rejection->name, "select") == 0)
		return 0;
	(void)snprintf(line, LINE_SIZE, "REJECTED \"%s\" %" PRIu64 "\n", rejection->name, age_ms / 1000);
	return strlen(line);
}

static const char *write_reply(void *arg)
{
	static char text[(RECORDS_MAX + RESP_REJECTIONS_MAX + 3) * LINE_SIZE];
	const struct bridge_clients *clients = arg;
	const struct sockets *sockets = clients->options.sockets;
	const struct config *config = sockets->config;
	const uint64_t now_ms = clock_now_ms();
	const bool has_databases = clients->options.applications.has_databases(arg, NULL, false) == RESP_LOOKUP_YES;
	char *end = text;
	end += write_port(end, "redis_listen", &config->redis_listen, sockets->redis_port, sockets->redis_port_error);
	end += write_port(end, "app_listen", &config->app_listen, sockets->app_port,
			  sockets->app_port_error != 0 ? strerror(sockets->app_port_error) : "");
	for (const struct ignored_select *record = records; !has_databases && record < records + RECORDS_MAX; record++)
		if (record->socket != NULL && now_ms - record->used_ms < REMEMBER_MS)
			end += write_record(end, record, now_ms);
	uint32_t n_rejections = 0;
	const struct resp_rejection *rejections = clients_get_rejections(clients, &n_rejections);
	for (uint32_t k = 0; k < n_rejections; k++)
		end += write_rejection(end, &rejections[k]);
	memcpy(end, "OK\n", sizeof "OK\n");
	return text;
}

const struct clients_diagnosis diagnosis_functions = {.record_ignored_select = record_ignored_select, .write_reply = write_reply};
