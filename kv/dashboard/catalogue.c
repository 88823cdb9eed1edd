#include "kv/dashboard/catalogue.h"

#include "common/base/assert.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char catalogue[] =
#include "raft_catalog.inc"
	;

/* Looks up a placeholder such as "@RAFT_NODE@" at the start of `text`. Returns the text after it, or NULL if there is no placeholder. */
static const char *read_field(const char *text, const struct kv_logged_event *event, uint64_t *ret_value)
{
	const struct {
		const char *name;
		uint64_t value;
	} fields[] = {{"@RAFT_NODE@", event->member},
		      {"@RAFT_TERM@", event->term},
		      {"@RAFT_PEER@", event->peer},
		      {"@RAFT_LEADER@", event->leader}};
	for (size_t k = 0; k < sizeof fields / sizeof fields[0]; k++) {
		size_t size = strlen(fields[k].name);
		if (strncmp(text, fields[k].name, size) != 0)
			continue;
		*ret_value = fields[k].value;
		return text + size;
	}
	return NULL;
}

/* Copies the text between `from` and `end`, and replaces placeholders with the event's numbers. Truncates the result to `size`. */
static void fill(char *to, size_t size, const char *from, const char *end, const struct kv_logged_event *event)
{
	size_t len = 0;
	while (from < end && len + 1 < size) {
		uint64_t value;
		const char *next = *from == '@' ? read_field(from, event, &value) : NULL;
		if (next == NULL) {
			to[len++] = *from++;
			continue;
		}
		int n = snprintf(to + len, size - len, "%" PRIu64, value);
		raft_assert(n > 0);
		len = len + (size_t)n < size ? len + (size_t)n : size - 1;
		from = next;
	}
	to[len] = '\0';
}

/* Returns the end of a catalogue entry: the next entry, the next heading, or the end of the text. */
static const char *find_end(const char *text)
{
	const char *entry = strstr(text, "\n\n-- ");
	const char *heading = strstr(text, "\n\n# ");
	const char *end = entry != NULL && (heading == NULL || entry < heading) ? entry : heading;
	return end != NULL ? end : text + strlen(text) - 1; /* The - 1 drops the final newline. */
}

void catalogue_explain(const struct kv_logged_event *event, struct catalogue_entry *ret_entry)
{
	/* When a problem ends, common/service begins its log message with "over after ". The string `over` must match that prefix. */
	static const char subject[] = "Subject: ", over[] = "over after ";
	char line[sizeof "\nEvent: \n" + KV_EVENT_NAME_MAX];
	(void)snprintf(line, sizeof line, "\nEvent: %s\n", event->name);
	const char *at = strstr(catalogue, line);
	const char *text = at == NULL ? NULL : strstr(at, "\n\n");
	(void)snprintf(ret_entry->title, sizeof ret_entry->title, "%s", event->name);
	ret_entry->advice[0] = '\0';
	if (text == NULL)
		return;
	while (at > catalogue && strncmp(at, subject, sizeof subject - 1) != 0)
		at--;
	at += sizeof subject - 1;
	bool is_over = strncmp(event->text, over, sizeof over - 1) == 0;
	size_t len = is_over ? (size_t)snprintf(ret_entry->title, sizeof ret_entry->title, "Over: ") : 0;
	fill(ret_entry->title + len, sizeof ret_entry->title - len, at, strchr(at, '\n'), event);
	if (is_over)
		return;
	text += 2;
	fill(ret_entry->advice, sizeof ret_entry->advice, text, find_end(text), event);
}
