/* See revoked_host.h. */
#include "daemon/raftctl/setup/revoked_host.h"

#include "common/transport/endpoint.h"

#include <arpa/inet.h>
#include <string.h>

enum evidence { NOT_SEEN, SEEN_ELSEWHERE, SEEN_BESIDE_REVOKED_KEY, SEEN_AT_HOST };

/* Returns the source for an IP address in any spelling, or 0 for a name. */
static uint64_t source_of(const char *host)
{
	struct in6_addr address;
	char text[INET6_ADDRSTRLEN];
	int family = strchr(host, ':') != NULL ? AF_INET6 : AF_INET;
	return inet_pton(family, host, &address) == 1 && inet_ntop(family, &address, text, sizeof text) != NULL ? key_source_of(text) : 0;
}

static bool has_source(const struct revoked_host *host, uint64_t source)
{
	for (unsigned k = 0; k < host->n_sources; k++)
		if (host->sources[k] == source)
			return true;
	return false;
}

void revoked_host_record(struct revoked_host *host, const struct key_list *list, const struct key_line *line)
{
	host->has_bridge_key |= line->role == KEY_CLIENT;
	for (unsigned k = 0; k < list->members.n && host->n_sources < REVOKED_HOST_SOURCES_MAX; k++) {
		uint64_t source = key_view_find_use(&list->members.views[k], &line->key).source;
		if (source != 0 && !has_source(host, source))
			host->sources[host->n_sources++] = source;
	}
}

static bool is_host_of(const struct config_member *member, const char *name)
{
	char host[ENDPOINT_TEXT_SIZE];
	endpoint_get_host(member->client, host);
	return strcmp(host, name) == 0;
}

static enum evidence find_evidence(const struct revoked_host *host, const struct key_list *list, const struct key_line *line)
{
	/* A member uses its key on the peers' port, where no use is recorded, but its endpoint shows its host. */
	const struct config_member *member = config_find_member(&list->ctl->config, line->member);
	if (member != NULL)
		return is_host_of(member, host->name) ? SEEN_AT_HOST : SEEN_ELSEWHERE;
	enum evidence best = has_source(host, source_of(key_host(line))) ? SEEN_BESIDE_REVOKED_KEY : NOT_SEEN;
	for (unsigned k = 0; k < list->members.n; k++) {
		uint64_t source = key_view_find_use(&list->members.views[k], &line->key).source;
		if (source == 0)
			continue;
		if (source == source_of(host->name))
			return SEEN_AT_HOST;
		if (best != SEEN_BESIDE_REVOKED_KEY)
			best = has_source(host, source) ? SEEN_BESIDE_REVOKED_KEY : SEEN_ELSEWHERE;
	}
	return best;
}

/* An address identifies a host, and so does the name in a member's endpoint. Any other name may be a name of the revoked host. */
static bool identifies_host(const struct config *config, const char *name)
{
	for (unsigned k = 0; k < config->n_members; k++)
		if (is_host_of(&config->members[k], name))
			return true;
	return source_of(name) != 0;
}

/* Prints the heading and the keys with this evidence. Returns false, and prints nothing, if there is no such key. */
static bool print_keys(const struct revoked_host *host, const struct key_list *list, enum evidence evidence, const char *heading)
{
	bool has_printed = false;
	for (size_t k = 0; k < keyring_size(list->ring); k++) {
		const struct key_line *line = keyring_at(list->ring, k);
		bool is_on_other_host = evidence == NOT_SEEN && identifies_host(&list->ctl->config, key_host(line));
		if (line->role == KEY_CLUSTER || is_on_other_host || find_evidence(host, list, line) != evidence)
			continue;
		if (!has_printed)
			ctl_note("%s %s. If they are on that host, run the command beside them:", heading, host->name);
		has_printed = true;
		char key[KEY_TEXT_SIZE];
		(void)key_format(&line->key, key);
		ctl_print_text(stderr, "  %-8s  %s  raftctl key remove %s\n", key_role_name(line->role), key,
			       shell_quote(key_host(line)[0] != '\0' ? key_host(line) : key).text);
	}
	return has_printed;
}

int revoked_host_check(const struct revoked_host *host, const struct key_list *list)
{
	bool is_address = host->name != NULL && source_of(host->name) != 0;
	bool is_host_name = host->name != NULL && !is_address && host->has_bridge_key;
	if (!is_address && !is_host_name)
		return CTL_OK;
	(void)fflush(stdout); /* The warnings follow the result, also if both go to one file. */
	if (is_host_name && host->n_sources == 0)
		ctl_note("warning: cannot tell whether %s has further keys under its IP address. Repeat the command with that address",
			 host->name);
	(void)print_keys(host, list, NOT_SEEN, "warning: cannot tell whether these valid keys belong to");
	(void)print_keys(host, list, SEEN_BESIDE_REVOKED_KEY, "warning: these valid keys share an address with the revoked keys of");
	return print_keys(host, list, SEEN_AT_HOST, "these keys are still valid, and have connected from") ? CTL_FAILED : CTL_OK;
}
