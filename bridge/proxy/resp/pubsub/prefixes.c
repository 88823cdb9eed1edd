/*
 * Translates topics into the prefixes of watch requests, so that a host receives only the events that its subscribers have asked for. A
 * topic needs whatever could match its literal start, behind the key prefix of its socket.
 */
#include "bridge/proxy/resp/internal.h"

#include "common/base/minmax.h"

#define TOPIC_COST_NS 1000u /* the cost of adding the prefixes of one topic to a cover */

#define CHANNELS(database)                                                                                                                 \
	{                                                                                                                                  \
		"__keyspace@" #database "__:", "__keyevent@" #database "__:"                                                               \
	}
const struct resp_notification_channels resp_notification_channels[KV_DATABASES] = {
	CHANNELS(0), CHANNELS(1), CHANNELS(2),	CHANNELS(3),  CHANNELS(4),  CHANNELS(5),  CHANNELS(6),	CHANNELS(7),
	CHANNELS(8), CHANNELS(9), CHANNELS(10), CHANNELS(11), CHANNELS(12), CHANNELS(13), CHANNELS(14), CHANNELS(15),
};

enum resp_source resp_source_of(const uint8_t *start, size_t size, bool is_pattern)
{
	static const char keys[] = "__key", changes[] = RESP_CHANGES_CHANNEL;
	size_t common = size < sizeof keys - 1 ? size : sizeof keys - 1;
	if (size >= sizeof changes - 1 && memcmp(start, changes, sizeof changes - 1) == 0)
		return RESP_FROM_CHANGES;
	if ((is_pattern || size > common) && memcmp(start, keys, common) == 0)
		return RESP_FROM_KEYSPACE;
	return RESP_FROM_PUBLISH;
}

/* Returns a channel's name, or the bytes before a pattern's first wildcard, which it copies to `buf`. */
static struct bytes literal_start(const struct bytes *name, bool is_pattern, uint8_t buf[RESP_START_SIZE_MAX])
{
	return is_pattern ? (struct bytes){buf, resp_glob_prefix(name->data, name->size, buf, RESP_START_SIZE_MAX)} : *name;
}

bool resp_topic_has_values(const struct bytes *name, bool is_pattern)
{
	uint8_t literal[RESP_START_SIZE_MAX];
	const struct bytes start = literal_start(name, is_pattern, literal);
	return resp_source_of(start.data, start.size, is_pattern) == RESP_FROM_CHANGES;
}

struct topic_prefixes {
	unsigned n;
	struct kv_watch_prefix prefixes[3];
	uint8_t bytes[3][KV_KEY_SIZE_MAX];
};

/* Adds the prefix that consists of `folder` and `rest`. It is truncated if it is too long, and then selects more. */
static void add_prefix(struct topic_prefixes *found, enum kv_prefix_kind kind, struct bytes folder, struct bytes rest)
{
	const struct bytes parts[] = {folder, kind == KV_PREFIX_CHANNELS ? resp_message_key : (struct bytes){.size = 0}, rest};
	uint8_t *bytes = found->bytes[found->n];
	size_t size = 0;
	for (unsigned k = 0; k < sizeof parts / sizeof parts[0]; k++) {
		size_t part = min_u64(parts[k].size, KV_KEY_SIZE_MAX - size);
		put_bytes(bytes + size, parts[k].data, part);
		size += part;
	}
	found->prefixes[found->n++] = (struct kv_watch_prefix){.bytes = bytes, .size = (uint16_t)size, .kind = (uint8_t)kind};
}

/* Returns true if the topic can match a channel that begins with `text`. */
static bool can_begin_with(struct bytes start, bool is_pattern, const char *text)
{
	size_t common = min_u64(start.size, strlen(text));
	return (is_pattern || common == strlen(text)) && (common == 0 || memcmp(start.data, text, common) == 0);
}

static struct bytes after_text(struct bytes start, const char *text)
{
	size_t skipped = min_u64(start.size, strlen(text));
	return (struct bytes){start.data + skipped, start.size - skipped};
}

static bool can_receive(unsigned database, struct bytes start, bool is_pattern)
{
	const struct resp_notification_channels *channels = &resp_notification_channels[database];
	return can_begin_with(start, is_pattern, channels->keyevent) || can_begin_with(start, is_pattern, channels->keyspace);
}

/* Adds the prefix of the keys in `folder` whose notifications the topic can receive. can_receive must be true for the database. */
static void add_notified_keys(struct topic_prefixes *found, struct bytes folder, unsigned database, struct bytes start)
{
	const struct resp_notification_channels *channels = &resp_notification_channels[database];
	const bool names_keys = can_begin_with(start, false, channels->keyspace);
	add_prefix(found, KV_PREFIX_NAMES, folder, names_keys ? after_text(start, channels->keyspace) : (struct bytes){.size = 0});
}

/* A pattern that can match the channels of several databases above 0 needs the keys of all fifteen. Its text after a wildcard narrows
 * nothing, because that text could also match a part of a key's name. */
static void add_other_databases(struct topic_prefixes *found, struct bytes home, struct bytes start, bool is_pattern)
{
	char folder[KV_DATABASE_FOLDER_SIZE];
	unsigned n = 0, last = 0;
	for (unsigned database = 1; database < KV_DATABASES && n < 2; database++) {
		if (!can_receive(database, start, is_pattern))
			continue;
		last = database;
		n++;
	}
	if (n == 0 || !kv_prefix_has_databases(home.data, home.size))
		return;
	size_t size =
		n > 1 ? kv_all_databases_folder(home.data, home.size, folder) : kv_database_folder(home.data, home.size, last, folder);
	add_notified_keys(found, (struct bytes){(const uint8_t *)folder, size}, last, start);
}

static void find_prefixes(const struct key_space *space, const struct bytes *name, bool is_pattern, struct topic_prefixes *found)
{
	uint8_t literal[RESP_START_SIZE_MAX];
	const struct bytes home = {space->prefix, space->prefix_size}, start = literal_start(name, is_pattern, literal);
	const enum resp_source source = resp_source_of(start.data, start.size, is_pattern);
	found->n = 0;
	if (source == RESP_FROM_CHANGES) {
		add_prefix(found, KV_PREFIX_KEYS, home, after_text(start, RESP_CHANGES_CHANNEL));
		return;
	}
	add_prefix(found, KV_PREFIX_CHANNELS, home, start);
	if (source == RESP_FROM_PUBLISH)
		return;
	if (can_receive(0, start, is_pattern))
		add_notified_keys(found, home, 0, start);
	add_other_databases(found, home, start, is_pattern);
}

void resp_announce_topic(struct resp *resp, const struct key_space *space, const struct bytes *name, bool is_pattern, bool begins)
{
	struct topic_prefixes found;
	find_prefixes(space, name, is_pattern, &found);
	for (unsigned k = 0; k < found.n; k++)
		resp->options.subscribe(resp->options.arg, found.prefixes[k], begins);
	resp->topics.may_narrow |= !begins; /* The subscription may fail, or its client may leave before it begins. */
}

bool resp_collect_prefixes(struct resp *resp, struct cover *cover, uint32_t *work, uint32_t work_max)
{
	struct resp_topics *topics = &resp->topics;
	struct topic_prefixes found;
	if (!topics->collects) {
		cover->n = 0;
		topics->may_narrow = false;
		topics->unvisited = TAILQ_FIRST(&topics->all);
	}
	for (uint64_t cost_ns = 0; topics->unvisited != NULL; cost_ns += TOPIC_COST_NS) {
		const struct resp_topic *topic = topics->unvisited;
		if (cost_ns >= (uint64_t)work_max * RESP_NS_PER_WORK)
			break;
		find_prefixes(topic->audience->space, &(struct bytes){topic->name, topic->size}, topic->is_pattern, &found);
		for (unsigned k = 0; k < found.n; k++)
			(void)cover_add(cover, found.prefixes[k]);
		topics->unvisited = TAILQ_NEXT(topic, of_all);
		*work += TOPIC_COST_NS / RESP_NS_PER_WORK;
	}
	topics->collects = topics->unvisited != NULL;
	return !topics->collects;
}
