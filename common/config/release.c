/* See release.h. */
#include "common/config/release.h"

#include "common/base/assert.h"
#include "common/config/config.h"
#include "common/config/parse.h"
#include "common/config/scan.h"
#include "common/config/schema.h"

#include <stdio.h>
#include <string.h>

static const struct {
	const char *version;
	unsigned feature_level;
} releases[] = {
#define RELEASE(version, feature_level, commit) {version, feature_level},
#include "common/config/releases.def"
#undef RELEASE
};

uint32_t config_release_number(const char *version)
{
	char copy[sizeof "65535.65535.65535"];
	if (strlen(version) >= sizeof copy)
		return 0;
	(void)snprintf(copy, sizeof copy, "%s", version);

	uint64_t parts[3] = {0};
	size_t n_parts = 0;
	for (char *rest = copy; rest != NULL; n_parts++) {
		if (n_parts == 3 || !config_parse_u64(strsep(&rest, "."), 0, UINT16_MAX, &parts[n_parts]))
			return 0;
	}
	return n_parts >= 2 ? (uint32_t)(parts[0] << 16 | parts[1]) : 0;
}

unsigned config_release_level(const char *version)
{
	uint32_t number = config_release_number(version);
	unsigned level = 0;
	for (size_t k = 0; k < sizeof releases / sizeof releases[0]; k++) {
		if (config_release_number(releases[k].version) <= number)
			level = releases[k].feature_level;
	}
	return level;
}

static void check_item(struct config_mistakes *mistakes, const struct scan_item *item, const char *version)
{
	struct schema_heading heading = schema_read_heading(item->section != NULL ? item->section : "");
	const char *since = heading.mistake == NULL ? schema_first_release(heading.section, item->key) : NULL;
	if (since == NULL)
		return;
	if (config_release_number(since) > config_release_number(version)) {
		config_mistake(mistakes, item->line, item->section, item->key, "unknown before version %s", since);
		return;
	}
	unsigned level = config_release_level(version);
	bool limits_level = item->key != NULL && item->value != NULL && strcmp(item->key, "feature_level_max") == 0;
	uint64_t limit;
	if (limits_level && config_parse_u64(item->value, level + 1u, UINT32_MAX, &limit))
		config_mistake(mistakes, item->line, item->section, item->key, "version %s knows no feature level above %u", version,
			       level);
}

int config_check_release(const char *path, const char *version, void (*report)(void *arg, const char *line), void *arg)
{
	raft_assert(config_release_level(version) != 0);
	struct config_mistakes mistakes = {.path = path, .report = report, .arg = arg};
	struct scan scan;
	if (scan_file(&mistakes, &scan) != 0)
		return mistakes.count;
	for (size_t k = 0; k < scan.n_items; k++)
		check_item(&mistakes, &scan.items[k], version);
	scan_fini(&scan);
	return mistakes.count;
}
