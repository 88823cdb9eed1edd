/* See code_config.h. The struct is written as the text of a raft.conf, so that both have one reader and the same rules. */
#include "daemon/replicator/code_config.h"

#include "daemon/transport/endpoint.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct reporter {
	void (*report)(void *arg, const char *line);
	void *arg;
};

/* Leaves out the name of the file and the number of the line: the program has written neither. */
static void report_without_place(void *arg, const char *line)
{
	const struct reporter *reporter = arg;
	reporter->report(reporter->arg, line + strspn(line, ":0123456789 "));
}

static bool is_value(const char *text)
{
	return text != NULL && strpbrk(text, "\"\r\n") == NULL;
}

/* What must hold before the text can be written. Returns the mistake, or NULL. */
static const char *check_struct(const struct replicator_config *given)
{
	bool is_member = false;
	if (given->size != sizeof *given)
		return "size: set it to sizeof(struct replicator_config), and use a library that is not older than the "
		       "header";
	if (!is_value(given->cluster))
		return "cluster: wanted is a name of letters, digits, '-', '_' and '.'";
	if (given->directory == NULL || given->directory[0] == '\0' || strlen(given->directory) > CONFIG_PATH_MAX)
		return "directory: wanted is the path of this member's data directory";
	if (given->members == NULL || given->n_members == 0 || given->n_members > RAFT_MEMBERS_MAX)
		return "members: wanted are 1 to 15";
	for (unsigned k = 0; k < given->n_members; k++) {
		const struct replicator_address *member = &given->members[k];
		if (!is_value(member->peer) || (member->client != NULL && !is_value(member->client)))
			return "members: an endpoint is missing or has quotes or line ends; wanted is one like "
			       "tcp://host:7401";
		is_member |= member->id == given->id;
	}
	return is_member ? NULL : "id: none of the members has this id";
}

/* To be freed. NULL: no memory. */
static char *write_text(const struct replicator_config *given)
{
	char *text = NULL;
	size_t len = 0;
	FILE *file = open_memstream(&text, &len);
	if (file == NULL)
		return NULL;
	(void)fprintf(file, "[cluster]\nname = \"%s\"\nkeyed_ports = %s\n", given->cluster,
		      given->keys != NULL ? "all" : "none");
	for (unsigned k = 0; k < given->n_members; k++) {
		const struct replicator_address *member = &given->members[k];
		(void)fprintf(file, "[member %" PRIu64 "]\npeer = \"%s\"\n", member->id, member->peer);
		if (member->client != NULL && member->client[0] != '\0')
			(void)fprintf(file, "client = \"%s\"\n", member->client);
	}
	(void)fprintf(file, "[raft]\n%s\n", given->settings != NULL ? given->settings : "");
	bool failed = ferror(file) != 0;
	if (fclose(file) == 0 && !failed)
		return text;
	free(text);
	return NULL;
}

static bool is_on_this_host(const struct config *config)
{
	char host[ENDPOINT_TEXT_SIZE];
	for (unsigned k = 0; k < config->n_members; k++) {
		endpoint_get_host(config->members[k].peer, host);
		if (!endpoint_host_is_loopback(host))
			return false;
	}
	return true;
}

static int refuse(const struct reporter *reporter, const char *mistake)
{
	reporter->report(reporter->arg, mistake);
	return 1;
}

int code_config_read(const struct replicator_config *given, struct config *ret_config,
		     void (*report)(void *arg, const char *line), void *arg)
{
	struct reporter reporter = {report, arg};
	const char *mistake = check_struct(given);
	if (mistake != NULL)
		return refuse(&reporter, mistake);
	char *text = write_text(given);
	if (text == NULL)
		return refuse(&reporter, "not enough memory to read the configuration");
	int n_mistakes = config_read_text(text, ret_config, report_without_place, &reporter);
	free(text);
	if (n_mistakes != 0)
		return n_mistakes;
	if (given->keys == NULL && !given->open_to_network && !is_on_this_host(ret_config))
		return refuse(&reporter, "keys: members on other hosts need keys. To let everybody who reaches the "
					 "endpoints act as a member, set open_to_network");
	for (unsigned k = 0; k < ret_config->n_members; k++)
		if (ret_config->members[k].id == given->id)
			memcpy(ret_config->members[k].data, given->directory, strlen(given->directory) + 1);
	return 0;
}
