/* Checks whether an earlier release can start with a configuration file. */
#include "common/config/config.h"
#include "common/config/parse.h"
#include "common/config/scan.h"
#include "common/config/schema.h"

#include <string.h>

static void check_item(struct config_mistakes *mistakes, const struct scan_item *item, unsigned release)
{
	struct schema_heading heading = schema_read_heading(item->section != NULL ? item->section : "");
	unsigned since = heading.mistake == NULL ? schema_first_release(heading.section, item->key) : 0;
	uint64_t number;
	if (since > release)
		config_mistake(mistakes, item->line, item->section, item->key, "unknown before version 0.%u", since);
	else if (since != 0 && item->key != NULL && item->value != NULL && strcmp(item->key, "feature_level_max") == 0 &&
		 config_parse_u64(item->value, release + 1u, UINT32_MAX, &number))
		config_mistake(mistakes, item->line, item->section, item->key, "version 0.%u knows no feature level above %u", release,
			       release);
}

int config_check_release(const char *path, unsigned release, void (*report)(void *arg, const char *line), void *arg)
{
	struct config_mistakes mistakes = {.path = path, .report = report, .arg = arg};
	struct scan scan;
	if (scan_file(&mistakes, &scan) != 0)
		return mistakes.count;
	for (size_t k = 0; k < scan.n_items; k++)
		check_item(&mistakes, &scan.items[k], release);
	scan_fini(&scan);
	return mistakes.count;
}
