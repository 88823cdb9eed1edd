#include "bridge/agent/store/short_record.h"

#include "bridge/agent/copy/instance.h"
#include "common/base/assert.h"

#include <string.h>

static bool fits(const json_t *json, size_t size)
{
	return json_dumpb(json, NULL, 0, JSON_COMPACT) <= size;
}

/* Tags with '=' are settings, as for Traefik. They are all dropped together, because a part of them could give a proxy a route without
 * its access control. */
static void drop_tags(json_t *tags, size_t from_size)
{
	for (size_t k = json_array_size(tags); k-- > 0;) {
		const char *tag = json_string_value(json_array_get(tags, k));
		if (strlen(tag) >= from_size || strchr(tag, '=') != NULL)
			json_array_remove(tags, k);
	}
}

char *record_shorten(const char *record, size_t size)
{
	struct instance *instance = must_have(instance_decode(record, strlen(record)));
	json_t *json = must_have(json_loads(record, 0, NULL));
	json_t *summary = json_pack("[{ss ss}]", "id", "store_full", "status", check_status_name(instance->status));
	json_object_set_new(json, "checks", must_have(summary));
	json_object_del(json, "drain");
	json_object_del(json, "node_drain");
	if (!fits(json, size))
		json_object_del(json, "meta");
	if (!fits(json, size))
		json_object_del(json, "tagged_addresses");
	for (size_t tag_size = DEFINITION_NAME_SIZE_MAX + 1; tag_size > 0 && !fits(json, size); tag_size--)
		drop_tags(json_object_get(json, "tags"), tag_size);
	char *text = fits(json, size) ? must_have(json_dumps(json, JSON_COMPACT)) : NULL;
	json_decref(json);
	free(instance);
	return text;
}
