#include "kv/catalog/check_kinds.h"

#include "common/base/minmax.h"

#include <event2/http.h>
#include <string.h>

#define TOKEN_CHARACTERS TEXT_ALPHANUMERIC "!#$%&'*+-.^_`|~"
#define UNIT_SIZE_MAX 247u
#define METHOD_SIZE_MAX 16u
#define INTERVAL_MIN_MS 1000u
#define TIMEOUT_DEFAULT_MS 10000u
#define HTTP_SCHEME "http://"
#define HTTP_DEFAULT_PORT 80

/* Endpoints -------------------------------------------------------------------------------------------- */

/* Parses HOST[:PORT] with libevent's parser of URLs. A default port of 0 makes the port mandatory. */
static bool parse_authority(const char *text, size_t size, int default_port, struct check_endpoint *ret)
{
	char url[2 * sizeof ret->host];
	/* A URL may have an empty port, but here it is more likely the result of an unset variable than a wish for port 80. */
	if (size > 0 && text[size - 1] == ':')
		return false;
	/* A URL has brackets only around an IPv6 address, but programs that format "[%s]:%d" put them around any host. */
	size_t host_end = strcspn(text, "]:");
	bool has_needless_brackets =
		text[0] == '[' && host_end < size && text[host_end] == ']' && (host_end + 1 == size || text[host_end + 1] == ':');
	int url_size = has_needless_brackets ? snprintf(url, sizeof url, "//%.*s%.*s", (int)host_end - 1, text + 1,
							(int)(size - host_end - 1), text + host_end + 1)
					     : snprintf(url, sizeof url, "//%.*s", (int)size, text);
	struct evhttp_uri *uri = (size_t)url_size < sizeof url ? evhttp_uri_parse(url) : NULL;
	if (uri == NULL)
		return false;
	const char *host = evhttp_uri_get_host(uri);
	host += host[0] == '[';
	size_t host_size = strcspn(host, "]");
	int port = evhttp_uri_get_port(uri) >= 0 ? evhttp_uri_get_port(uri) : default_port;
	bool is_valid = evhttp_uri_get_userinfo(uri) == NULL && host_size < sizeof ret->host && port > 0 && port <= UINT16_MAX;
	if (is_valid) {
		*ret = (struct check_endpoint){.port = (uint16_t)port, .path = text + size};
		memcpy(ret->host, host, host_size);
	}
	evhttp_uri_free(uri);
	return is_valid && text_is_optional_address(ret->host);
}

bool check_parse_host_and_port(const char *text, struct check_endpoint *ret)
{
	return strpbrk(text, "/?#") == NULL && parse_authority(text, strlen(text), 0, ret);
}

/* The path goes into the request line as it is written, so it needs no parsing, but must not end that line or its word. */
bool check_parse_url(const char *text, struct check_endpoint *ret)
{
	if (strncasecmp(text, HTTP_SCHEME, strlen(HTTP_SCHEME)) != 0 || text_has_control(text) || strchr(text, ' ') != NULL)
		return false;
	const char *authority = text + strlen(HTTP_SCHEME);
	return parse_authority(authority, strcspn(authority, "/?#"), HTTP_DEFAULT_PORT, ret);
}

/* The fields of each kind ------------------------------------------------------------------------------ */

/* Consul can require several equal results in a row before a check changes its status. Here each result sets the status, which equals a
 * threshold of 1, so only larger thresholds are rejected. */
static void reject_thresholds(struct field_reader *reader)
{
	static const char *const fields[] = {CHECK_THRESHOLD_FIELDS};
	for (size_t k = 0; k < sizeof fields / sizeof *fields; k++)
		fields_require(reader, fields_u16(reader, fields[k]) <= 1,
			       "'%s' above 1 is not supported, because each result sets the status", fields[k]);
}

/* As with systemctl, a name without a type means a service. */
static void read_unit(struct field_reader *reader, struct check_definition *check)
{
	static const char *const types[] = {".service", ".socket", ".target", ".mount", ".automount", ".timer",
					    ".path",	".scope",  ".slice",  ".swap",	".device"};
	const char *name = fields_text(reader, "unit"), *suffix = strrchr(name, '.');
	bool has_type = false;
	for (size_t k = 0; suffix != NULL && k < sizeof types / sizeof *types; k++)
		has_type |= strcmp(suffix, types[k]) == 0;
	if (!has_type)
		json_object_set_new(reader->json, "unit", json_sprintf("%s.service", name));
	check->target = fields_text(reader, "unit");
	fields_require(reader, text_consists_of(check->target, TEXT_ALPHANUMERIC ":-_.\\@", UNIT_SIZE_MAX),
		       "'%.64s' is not the name of a systemd unit", check->target);
	reject_thresholds(reader);
}

static void read_schedule(struct field_reader *reader, struct check_definition *check)
{
	uint64_t interval_ms = fields_duration_ms(reader, "interval"), timeout_ms = fields_duration_ms(reader, "timeout");
	fields_require(reader, interval_ms > 0, "a check with '%s' needs an 'interval', such as \"10s\"", check_kind_name(check->kind));
	check->interval_ms = max_u64(interval_ms, INTERVAL_MIN_MS);
	check->timeout_ms = timeout_ms > 0 ? timeout_ms : TIMEOUT_DEFAULT_MS;
	reject_thresholds(reader);
}

static void read_tcp(struct field_reader *reader, struct check_definition *check)
{
	struct check_endpoint endpoint;
	check->target = fields_text(reader, "tcp");
	fields_require(reader, check_parse_host_and_port(check->target, &endpoint), "'tcp' must look like localhost:8080");
	fields_require(reader, !fields_has(reader, "tcp_use_tls"), "'tcp_use_tls' is not supported; without it, the check only connects");
	read_schedule(reader, check);
}

static bool is_header(const char *name, const json_t *values)
{
	bool is_valid = text_consists_of(name, TOKEN_CHARACTERS, SIZE_MAX) && json_is_array(values);
	for (size_t k = 0; k < json_array_size(values); k++) {
		const char *value = json_string_value(json_array_get(values, k));
		is_valid &= value != NULL && !text_has_control(value);
	}
	return is_valid;
}

static bool has_user(const char *url)
{
	if (strncasecmp(url, HTTP_SCHEME, strlen(HTTP_SCHEME)) != 0)
		return false;
	const char *authority = url + strlen(HTTP_SCHEME);
	return authority[strcspn(authority, "@/?#")] == '@';
}

static void read_http(struct field_reader *reader, struct check_definition *check)
{
	struct check_endpoint endpoint;
	const char *name;
	json_t *values;
	check->target = fields_text(reader, "http");
	fields_require(reader, strncasecmp(check->target, "https:", strlen("https:")) != 0,
		       "'http' does not support https; use a plain port or a 'tcp' check");
	fields_require(reader, !has_user(check->target), "'http' does not support a user or a password; put Authorization into 'header'");
	fields_require(reader, check_parse_url(check->target, &endpoint), "'http' must look like http://localhost:8080/health");
	fields_require(reader, !fields_has(reader, "body"), "'body' is not supported; an 'http' check sends only a method and headers");
	read_schedule(reader, check);
	check->method = fields_has(reader, "method") ? fields_text(reader, "method") : "GET";
	fields_require(reader, text_consists_of(check->method, TEXT_ALPHANUMERIC, METHOD_SIZE_MAX),
		       "'method' must be a method of HTTP, such as GET");
	check->header = fields_get(reader, "header", JSON_OBJECT);
	json_object_foreach (check->header, name, values)
		fields_require(reader, is_header(name, values),
			       "'header' must look like {\"Name\": [\"value\"]}, without control characters");
}

static void read_ttl(struct field_reader *reader, struct check_definition *check)
{
	check->ttl_ms = fields_duration_ms(reader, "ttl");
}

/* The table -------------------------------------------------------------------------------------------- */

static const struct check_kind_row {
	void (*read)(struct field_reader *reader, struct check_definition *check);
	const char *const *fields; /* The list ends with NULL. */
} kinds[] = {
#define CHECK_KIND(constant, read, runner, ...) [CHECK_##constant] = {read, (const char *const[]){__VA_ARGS__, NULL}},
#include "kv/catalog/check_kinds.def"
#undef CHECK_KIND
};

#define N_KINDS (sizeof kinds / sizeof *kinds)

const char *check_kind_name(enum check_kind kind)
{
	return kinds[kind].fields[0];
}

/* Clients send "0s" for the durations that they do not use, so a duration of zero counts as absent. */
static bool is_selected(struct field_reader *reader, enum check_kind kind)
{
	return kind == CHECK_TTL ? fields_duration_ms(reader, "ttl") > 0 : fields_has(reader, check_kind_name(kind));
}

static void reject_number_of_kinds(struct field_reader *reader)
{
	char list[N_KINDS * 32] = "";
	for (enum check_kind kind = 0; kind < N_KINDS; kind++) {
		const char *separator = kind == N_KINDS - 1 ? " and " : ", ";
		size_t size = strlen(list);
		(void)snprintf(list + size, sizeof list - size, "%s'%s'", kind > 0 ? separator : "", check_kind_name(kind));
	}
	fields_require(reader, false, "a check needs exactly one of %s", list);
}

void check_read_kind(struct field_reader *reader, struct check_definition *check)
{
	unsigned n_selected = 0;
	for (enum check_kind kind = 0; kind < N_KINDS; kind++) {
		if (is_selected(reader, kind)) {
			check->kind = kind;
			n_selected++;
		}
	}
	if (n_selected != 1) {
		reject_number_of_kinds(reader);
		return;
	}
	kinds[check->kind].read(reader, check);
}
