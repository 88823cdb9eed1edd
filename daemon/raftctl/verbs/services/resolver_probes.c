/* Tests name resolution and the resolver's configuration for `raftctl service resolver`. */
#include "daemon/raftctl/verbs/services/resolver_probes.h"

#include "common/base/clock.h"
#include "common/host/child.h"
#include "common/host/pause.h"
#include "common/host/systemd/query.h"
#include "common/transport/endpoint.h"
#include "daemon/raftctl/cluster/ask.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <netdb.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define CONSUL_NAME "7f000001.addr.consul." /* An agent answers this name whatever its catalog has. */
#define DNS_HEADER_SIZE 12
#define CANNOT_EXECUTE 127
#define ORDERED_UNITS_MAX 512u

/* Lookups ---------------------------------------------------------------------------------------------- */

bool probe_server_resolves_consul(const char *address, uint16_t port, uint64_t deadline_us)
{
	/* This query asks recursively for the A record of CONSUL_NAME. */
	static const char query[] = "\0\1\1\0\0\1\0\0\0\0\0\0"
				    "\0107f000001\4addr\6consul\0"
				    "\0\1\0\1";
	uint8_t header[DNS_HEADER_SIZE];
	const struct sockaddr_in server = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = inet_addr(address)};
	struct pollfd reply = {.fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0), .events = POLLIN};
	if (reply.fd < 0)
		return false;
	const bool is_sent =
		connect(reply.fd, (const struct sockaddr *)&server, sizeof server) == 0 && send(reply.fd, query, sizeof query - 1, 0) > 0;
	while (is_sent && poll(&reply, 1, 0) == 0 && ctl_pause(deadline_us))
		;
	const bool has_reply = recv(reply.fd, header, sizeof header, MSG_DONTWAIT) == DNS_HEADER_SIZE;
	(void)close(reply.fd);
	const size_t answer_count_low_byte = 7;
	return has_reply && header[answer_count_low_byte] > 0;
}

enum lookup { LOOKUP_FOUND, LOOKUP_NO_SUCH_NAME, LOOKUP_FAILED };

/* The lookup runs in a child, because getaddrinfo has no time limit. */
static enum lookup look_up(const char *name, int family, uint64_t deadline_us)
{
	const pid_t pid = fork();
	if (pid == 0) {
		struct addrinfo *addresses;
		const int r = getaddrinfo(name, NULL, &(struct addrinfo){.ai_family = family}, &addresses);
		if (r == 0)
			_exit(LOOKUP_FOUND);
		_exit(r == EAI_NONAME || r == EAI_NODATA ? LOOKUP_NO_SUCH_NAME : LOOKUP_FAILED);
	}
	const int status = child_wait(pid, deadline_us, SIGKILL);
	return status < 0 ? LOOKUP_FAILED : (enum lookup)status;
}

bool probe_programs_resolve_consul(uint64_t deadline_us)
{
	return look_up(CONSUL_NAME, AF_INET, deadline_us) == LOOKUP_FOUND;
}

/* The name is new each time, so that the query passes all caches. Its domain is reserved for tests by RFC 6761. */
static bool name_server_replies(uint64_t deadline_us)
{
	return look_up(string_format("raftctl-%" PRIu64 ".test.", clock_us(CLOCK_REALTIME)).text, AF_INET, deadline_us) != LOOKUP_FAILED;
}

void probe_other_names(const struct ctl *ctl, struct other_names *ret)
{
	static struct config config;
	const unsigned n_members = config_read(ctl->options.config_path, &config, ctl_ignore_error, NULL) == 0 ? config.n_members : 0;
	*ret = (struct other_names){.has_name_server = name_server_replies(ctl_deadline_us(ctl))};
	const uint64_t deadline_us = ctl_deadline_us(ctl);
	for (unsigned k = 0; k < n_members; k++) {
		char host[ENDPOINT_TEXT_SIZE];
		endpoint_get_host(config.members[k].client, host);
		if (endpoint_has_name(config.members[k].client) && look_up(host, AF_UNSPEC, deadline_us) == LOOKUP_FOUND)
			ret->members[ret->n_members++] = string_format("%s", host);
	}
}

struct fixed_string probe_lost_names(const struct ctl *ctl, const struct other_names *before)
{
	uint64_t deadline_us = ctl_deadline_us(ctl);
	while (before->has_name_server && !name_server_replies(deadline_us))
		if (!ctl_pause(deadline_us))
			return string_format("names outside .consul");
	deadline_us = ctl_deadline_us(ctl);
	for (unsigned k = 0; k < before->n_members; k++)
		while (look_up(before->members[k].text, AF_UNSPEC, deadline_us) != LOOKUP_FOUND)
			if (!ctl_pause(deadline_us))
				return string_format("the member %s", before->members[k].text);
	return (struct fixed_string){""};
}

/* Configuration ---------------------------------------------------------------------------------------- */

struct fixed_string probe_dnsmasq_error(uint64_t deadline_us)
{
	struct fixed_string said = {""};
	const int output = memfd_create("dnsmasq", MFD_CLOEXEC);
	if (output < 0)
		return said;
	const pid_t pid = fork();
	if (pid == 0) {
		/* Debian names the folder only on the command line. The suffixes are those that Debian and Fedora exclude. */
		if (dup2(output, STDERR_FILENO) >= 0)
			(void)execl("/usr/sbin/dnsmasq", "dnsmasq", "--test",
				    "--conf-dir=" DNSMASQ_FOLDER ",.dpkg-dist,.dpkg-old,.dpkg-new,.rpmnew,.rpmsave,.rpmorig", NULL);
		_exit(CANNOT_EXECUTE);
	}
	const int status = child_wait(pid, deadline_us, SIGKILL);
	const bool has_error = status > 0 && status != CANNOT_EXECUTE && pread(output, said.text, sizeof said.text - 1, 0) > 0;
	(void)close(output);
	const char *line = has_error ? said.text + strspn(said.text, "\n") : "";
	return string_format("%.*s", (int)strcspn(line, "\n"), line);
}

struct ordered_units {
	struct {
		char name[SYSTEMD_NAME_SIZE];
		size_t origin; /* This is the index of the unit that is directly after nss-lookup.target, and leads to this one. */
	} all[ORDERED_UNITS_MAX];
	size_t n;
};

static void add_later_units(struct ordered_units *units, size_t earlier, char *names)
{
	for (const char *name; (name = strsep(&names, " ")) != NULL && units->n < ORDERED_UNITS_MAX;) {
		size_t k = 0;
		while (k < units->n && strcmp(units->all[k].name, name) != 0)
			k++;
		if (k < units->n || name[0] == '\0')
			continue;
		(void)snprintf(units->all[k].name, sizeof units->all[k].name, "%s", name);
		units->all[k].origin = earlier == 0 ? k : units->all[earlier].origin;
		units->n++;
	}
}

/* The search is breadth-first. It skips units that have not been started since the boot, because only jobs can form a cycle. */
struct fixed_string probe_early_user_of_names(uint64_t deadline_us)
{
	static struct ordered_units units;
	static struct systemd_unit unit;
	struct fixed_string error;
	strcpy(units.all[0].name, "nss-lookup.target");
	units.n = 1;
	for (size_t k = 0; k < units.n; k++) {
		if (strcmp(units.all[k].name, "basic.target") == 0)
			return string_format("%s", units.all[units.all[k].origin].name);
		const bool is_read = systemd_read_unit_quietly(units.all[k].name, deadline_us, &unit, &error) == CTL_OK;
		if (is_read && unit.inactive_exit_us != 0)
			add_later_units(&units, k, unit.before.text);
	}
	return (struct fixed_string){""};
}
