/* Looks for keys of a revoked host that are still valid. */
#include "daemon/raftctl/local/revoked_host.h"

#include "common/base/minmax.h"
#include "common/transport/endpoint.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

/* These are the possible owners of a remaining key. If the keys of one recorded host have different owners, the highest value applies to
 * all of them. */
enum owner { OWNER_UNKNOWN, OWNER_OTHER_HOST, OWNER_SAME_ADDRESS, OWNER_REVOKED_HOST };

/* Returns the hash by which the members report an IP address, whatever its spelling. Returns 0 for a name. */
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
	host->n_keys++;
	host->has_bridge_key |= line->role == KEY_CLIENT;
	for (unsigned k = 0; k < list->members.n && host->n_sources < REVOKED_HOST_SOURCES_MAX; k++) {
		uint64_t source = key_view_find_use(&list->members.views[k], &line->key).source;
		if (source != 0 && !has_source(host, source))
			host->sources[host->n_sources++] = source;
	}
}

/* Returns true if the members have seen the revoked keys where the operator expects the host. For a name, any address counts. */
static bool is_confirmed(const struct revoked_host *host)
{
	return source_of(host->name) != 0 ? has_source(host, source_of(host->name)) : host->n_sources > 0;
}

/* Infers the owner of a key from its recorded host, and from the addresses at which the members have last seen it. */
static enum owner find_owner(const struct revoked_host *host, const struct key_list *list, const struct key_line *line)
{
	const struct config_member *member = config_find_member(&list->ctl->config, line->member);
	/* Members report only the uses of keys on their client port, so a member's key is attributed by that member's endpoint. */
	if (member != NULL) {
		char address[ENDPOINT_TEXT_SIZE];
		endpoint_get_host(member->client, address);
		return strcmp(address, host->name) == 0 ? OWNER_REVOKED_HOST : OWNER_OTHER_HOST;
	}
	bool is_seen = false, shares_address = has_source(host, source_of(key_host(line)));
	for (unsigned k = 0; k < list->members.n; k++) {
		uint64_t source = key_view_find_use(&list->members.views[k], &line->key).source;
		if (source != 0 && source == source_of(host->name))
			return OWNER_REVOKED_HOST;
		is_seen |= source != 0;
		shares_address |= has_source(host, source);
	}
	if (shares_address)
		return OWNER_SAME_ADDRESS;
	/* A use from another address counts only if the members have seen the revoked keys too, because NAT may give the revoked host that
	 * other address. */
	bool is_elsewhere = source_of(key_host(line)) != 0 || (is_seen && host->n_sources > 0);
	/* Only a client key identifies another host, because every host has one. An operator key alone may be left from an earlier address
	 * of the revoked host. */
	return line->role == KEY_CLIENT && is_elsewhere ? OWNER_OTHER_HOST : OWNER_UNKNOWN;
}

static int compare_hosts(const void *a, const void *b)
{
	return strcmp(key_host(a), key_host(b));
}

/* Prints the keys that the revoked host may have, and returns true if it has some for certain. `lines` is sorted by host, and the keys
 * that are recorded under one host count as one group. Operators run printed commands, and the inference may be wrong, so only a key that
 * the members have seen at the given address gets one. */
static bool print_keys(const struct revoked_host *host, const struct key_list *list, const struct key_line *lines, size_t n)
{
	bool has_heading = false, has_access = false;
	for (size_t first = 0, end = 0; first < n; first = end) {
		enum owner owner = find_owner(host, list, &lines[first]);
		for (end++; end < n && key_host(&lines[end])[0] != '\0' && compare_hosts(&lines[first], &lines[end]) == 0; end++)
			owner = (enum owner)max_u64(owner, find_owner(host, list, &lines[end]));
		if (owner == OWNER_OTHER_HOST)
			continue;
		if (!has_heading)
			ctl_note("warning: these keys are still valid, and may be on %s. Before you revoke one, check that no other host "
				 "has it:",
				 host->name);
		has_heading = true;
		has_access |= owner == OWNER_REVOKED_HOST;
		for (const struct key_line *line = &lines[first]; line < &lines[end]; line++) {
			char key[KEY_TEXT_SIZE];
			const bool is_seen = line->role != KEY_MEMBER && find_owner(host, list, line) == OWNER_REVOKED_HOST;
			ctl_print_text(stderr, "  %s%s  # %s key of %s%s\n", is_seen ? "   raftctl key remove " : "",
				       key_format(&line->key, key), key_role_name(line->role),
				       key_host(line)[0] != '\0' ? key_host(line) : "an unnamed host",
				       is_seen ? string_format(", last used from %s", host->name).text : "");
		}
	}
	return has_access;
}

int revoked_host_check(const struct revoked_host *host, const struct key_list *list)
{
	if (host->name == NULL || (source_of(host->name) == 0 && !host->has_bridge_key))
		return CTL_OK;
	struct key_line *lines = calloc(keyring_size(list->ring), sizeof *lines);
	size_t n = 0;
	if (lines == NULL)
		return ctl_out_of_memory();
	for (size_t k = 0; k < keyring_size(list->ring); k++)
		if (keyring_at(list->ring, k)->role != KEY_CLUSTER)
			lines[n++] = *keyring_at(list->ring, k);
	qsort(lines, n, sizeof *lines, compare_hosts);
	(void)fflush(stdout); /* The warnings follow the result, also if both go to one file. */
	if (host->n_keys > 0 && !is_confirmed(host))
		ctl_note("warning: the members cannot confirm that %s has used the revoked keys. Check 'raftctl key show' for keys under "
			 "another name or address of that host",
			 host->name);
	bool has_access = print_keys(host, list, lines, n);
	free(lines);
	return has_access ? ctl_fail(CTL_FAILED, "%s still has access to the cluster", host->name) : CTL_OK;
}
