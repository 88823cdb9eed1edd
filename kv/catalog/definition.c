#include "kv/catalog/definition.h"

#include "common/base/minmax.h"
#include "common/base/utf8.h"
#include "common/files/text_file.h"
#include "common/json/parse_error.h"
#include "kv/catalog/check_kinds.h"
#include "kv/catalog/fields.h"
#include "kv/catalog/names.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#define CHECK_SIZE_MAX 4096u
#define DEREGISTER_MIN_MS 60000u
/* Services and checks both have these fields, which read_access_fields handles. */
#define ACCESS_FIELDS "namespace", "partition", "token"
/* These fields of Consul's checks have no effect, because they adjust TLS, redirects, scripts or long outputs, which no check here has. */
#define IGNORED_CHECK_FIELDS                                                                                                               \
	"tls_skip_verify", "tls_server_name", "grpc_use_tls", "h2ping_use_tls", "disable_redirects", "shell", "output_max_size"

const char *check_status_name(enum check_status status)
{
	static const char *const names[] = {[CHECK_PASSING] = "passing", [CHECK_WARNING] = "warning", [CHECK_CRITICAL] = "critical"};
	return names[status];
}

bool check_parse_status(const char *text, enum check_status *ret)
{
	for (enum check_status status = CHECK_PASSING; status <= CHECK_CRITICAL; status++) {
		if (strcmp(text, check_status_name(status)) == 0) {
			*ret = status;
			return true;
		}
	}
	return false;
}

static void require_default(struct field_reader *reader, const char *field, const char *default_value)
{
	fields_require(reader, !fields_has(reader, field) || strcmp(fields_text(reader, field), default_value) == 0,
		       "a '%s' other than \"%s\" is not supported", field, default_value);
}

/* A definition from Consul may have an ACL token. It has no effect here, and is dropped so that the agent never saves the secret. */
static void read_access_fields(struct field_reader *reader)
{
	require_default(reader, "namespace", "default");
	require_default(reader, "partition", "default");
	json_object_del(reader->json, "token");
}

/* Checks ----------------------------------------------------------------------------------------------- */

static struct field_reader open_check(json_t *json, struct error_message *problem)
{
	static const char *const known[] = {
#define CHECK_KIND(constant, read, runner, ...) __VA_ARGS__,
#include "kv/catalog/check_kinds.def"
#undef CHECK_KIND
		"id",
		"check_id",
		"name",
		"notes",
		"service_id",
		"status",
		"deregister_critical_service_after",
		CHECK_THRESHOLD_FIELDS,
		IGNORED_CHECK_FIELDS,
		ACCESS_FIELDS,
		NULL};
	struct field_reader reader = fields_open(json, "a check", known, problem);
	read_access_fields(&reader);
	fields_default(&reader, "id", fields_text(&reader, "check_id"));
	return reader;
}

static int finish_check(struct field_reader *reader, struct check_definition *ret)
{
	struct check_definition check = {.json = reader->json, .target = "", .method = "", .initial_status = CHECK_CRITICAL};
	check.name = fields_text(reader, "name");
	fields_require(reader, check.name[0] != '\0', "a check needs a 'name'");
	fields_default(reader, "id", check.name);
	check.id = fields_id(reader, "id");
	bool is_reserved = strcmp(check.id, NODE_CHECK_ID) == 0 || strcmp(check.id, NODE_MAINTENANCE_ID) == 0 ||
			   strncmp(check.id, SERVICE_MAINTENANCE_PREFIX, strlen(SERVICE_MAINTENANCE_PREFIX)) == 0;
	fields_require(reader, !is_reserved, "the check ID '%.64s' is reserved for the agent", check.id);
	check.service_id = fields_id(reader, "service_id");
	check.notes = fields_text(reader, "notes");
	fields_require(reader, !fields_has(reader, "status") || check_parse_status(fields_text(reader, "status"), &check.initial_status),
		       "'status' must be passing, warning or critical");
	check.deregister_after_ms = fields_duration_ms(reader, "deregister_critical_service_after");
	if (check.deregister_after_ms > 0)
		check.deregister_after_ms = max_u64(check.deregister_after_ms, DEREGISTER_MIN_MS);
	check_read_kind(reader, &check);
	fields_require(reader, json_dumpb(check.json, NULL, 0, JSON_COMPACT) <= CHECK_SIZE_MAX, "a check may have at most %u bytes",
		       CHECK_SIZE_MAX);
	if (reader->error == 0)
		*ret = check;
	else
		definition_release_check(&check);
	return reader->error;
}

int definition_parse_check(json_t *json, struct check_definition *ret, struct error_message *problem)
{
	struct field_reader reader = open_check(json, problem);
	return finish_check(&reader, ret);
}

void definition_release_check(struct check_definition *check)
{
	json_decref(check->json);
}

/* Services --------------------------------------------------------------------------------------------- */

/* `number` is 0 for a service's only check, and otherwise counts from 1. */
static int add_check(struct service_definition *service, json_t *json, size_t number, struct error_message *problem)
{
	char text[DEFINITION_ID_SIZE_MAX + 32];
	struct field_reader reader = open_check(json, problem);
	if (reader.error == 0 && json_object_size(reader.json) == 0) {
		json_decref(reader.json);
		return 0;
	}
	if (number == 0)
		(void)snprintf(text, sizeof text, "service:%s", service->id);
	else
		(void)snprintf(text, sizeof text, "service:%s:%zu", service->id, number);
	fields_default(&reader, "id", text);
	(void)snprintf(text, sizeof text, "Service '%s' check", service->name);
	fields_default(&reader, "name", text);
	json_object_set_new(reader.json, "service_id", json_string(service->id));
	const char *id = fields_text(&reader, "id");
	for (unsigned k = 0; k < service->n_checks; k++)
		fields_require(&reader, strcmp(service->checks[k].id, id) != 0, "two checks have the ID '%s'", id);
	int r = finish_check(&reader, &service->checks[service->n_checks]);
	service->n_checks += r == 0;
	return r;
}

/* Removes the fields `one` and `many`, and returns a new array with the objects of both. */
static json_t *take_list(struct field_reader *reader, const char *one, const char *many)
{
	json_t *list = json_array();
	json_array_append(list, fields_get(reader, one, JSON_OBJECT));
	json_array_extend(list, fields_get(reader, many, JSON_ARRAY));
	json_object_del(reader->json, one);
	json_object_del(reader->json, many);
	return list;
}

static void read_checks(struct field_reader *reader, struct service_definition *service)
{
	json_t *checks = take_list(reader, "check", "checks");
	size_t count = json_array_size(checks);
	fields_require(reader, count <= DEFINITION_CHECKS_MAX, "a service may have at most %u checks", DEFINITION_CHECKS_MAX);
	for (size_t k = 0; k < count && reader->error == 0; k++)
		reader->error = add_check(service, json_array_get(checks, k), count > 1 ? k + 1 : 0, reader->problem);
	json_decref(checks);
}

static void read_labels(struct field_reader *reader, struct service_definition *service)
{
	const char *name;
	json_t *value;
	service->tags = fields_get(reader, "tags", JSON_ARRAY);
	fields_require(reader, json_array_size(service->tags) <= DEFINITION_TAGS_MAX, "a service may have at most %u tags",
		       DEFINITION_TAGS_MAX);
	for (size_t k = 0; k < json_array_size(service->tags); k++)
		fields_require(reader, json_is_string(json_array_get(service->tags, k)), "'tags' must contain only strings");
	service->meta = fields_get(reader, "meta", JSON_OBJECT);
	fields_require(reader, json_object_size(service->meta) <= DEFINITION_META_MAX, "'meta' may have at most %u entries",
		       DEFINITION_META_MAX);
	json_object_foreach (service->meta, name, value)
		fields_require(reader, json_is_string(value), "'%.64s' in 'meta' must be a string", name);
}

static void read_weights(struct field_reader *reader, struct service_definition *service)
{
	static const char *const known[] = {"passing", "warning", NULL};
	json_t *json = fields_get(reader, "weights", JSON_OBJECT);
	if (json == NULL)
		return;
	struct field_reader weights = fields_open(json, "'weights'", known, reader->problem);
	if (json_object_size(weights.json) > 0) {
		service->passing_weight = (uint16_t)max_u64(fields_u16(&weights, "passing"), 1);
		service->warning_weight = fields_u16(&weights, "warning");
	}
	reader->error = weights.error;
	json_decref(weights.json);
}

static void read_tagged_addresses(struct field_reader *reader, struct service_definition *service)
{
	static const char *const known[] = {"address", "port", NULL};
	json_t *given = fields_get(reader, "tagged_addresses", JSON_OBJECT), *value;
	const char *name;
	fields_require(reader, json_object_size(given) <= DEFINITION_TAGGED_ADDRESSES_MAX, "'tagged_addresses' may have at most %u entries",
		       DEFINITION_TAGGED_ADDRESSES_MAX);
	if (given == NULL)
		return;
	service->tagged_addresses = json_object();
	json_object_foreach (given, name, value) {
		if (reader->error < 0)
			break;
		struct field_reader entry = fields_open(value, "a tagged address", known, reader->problem);
		(void)fields_text(&entry, "address"); /* DNS never uses this address, so it may be any text, such as a URL. */
		(void)fields_u16(&entry, "port");
		reader->error = entry.error;
		json_object_set_new(service->tagged_addresses, name, entry.json);
	}
	json_object_set_new(reader->json, "tagged_addresses", service->tagged_addresses);
}

/* Consul's Go client encodes an unused Proxy as an object of empty objects, so only a `proxy` with a value in it is rejected. */
static void reject_proxy(struct field_reader *reader)
{
	static const char *const known[] = {NULL};
	json_t *json = fields_get(reader, "proxy", JSON_OBJECT);
	if (json == NULL)
		return;
	struct field_reader proxy = fields_open(json, "'proxy'", known, reader->problem);
	reader->error = proxy.error;
	json_decref(proxy.json);
}

/* Clients send {"Native": false} for a service outside the mesh. Even an empty SidecarService asks for a proxy. */
static void reject_service_mesh(struct field_reader *reader)
{
	const char *name;
	json_t *connect = fields_get(reader, "connect", JSON_OBJECT), *value;
	require_default(reader, "kind", "typical");
	json_object_foreach (connect, name, value)
		fields_require(reader, json_is_null(value) || json_is_false(value),
			       "'%.64s' in 'connect' is not supported, because there is no service mesh", name);
	reject_proxy(reader);
}

int definition_parse_service(json_t *json, struct service_definition *ret, struct error_message *problem)
{
	static const char *const known[] = {"id",
					    "name",
					    "address",
					    "port",
					    "tags",
					    "meta",
					    "weights",
					    "enable_tag_override",
					    "tagged_addresses",
					    "check",
					    "checks",
					    "kind",
					    "connect",
					    "proxy",
					    "locality",
					    ACCESS_FIELDS,
					    NULL};
	struct field_reader reader = fields_open(json, "a service", known, problem);
	struct service_definition service = {.json = reader.json, .passing_weight = 1, .warning_weight = 1};
	read_access_fields(&reader);
	reject_service_mesh(&reader);
	service.name = fields_text(&reader, "name");
	fields_require(&reader, definition_is_name(service.name),
		       "a service needs a 'name' of 1 to %u letters, digits and dashes, not '%.80s'", DEFINITION_NAME_SIZE_MAX,
		       service.name);
	fields_default(&reader, "id", service.name);
	fields_require(&reader, json_dumpb(reader.json, NULL, 0, JSON_COMPACT) <= DEFINITION_SIZE_MAX,
		       "a service may have at most %u bytes", DEFINITION_SIZE_MAX);
	service.id = fields_id(&reader, "id");
	service.address = fields_text(&reader, "address");
	bool is_wildcard = strcmp(service.address, "0.0.0.0") == 0 || strcmp(service.address, "::") == 0;
	fields_require(&reader, text_is_optional_address(service.address) && !is_wildcard,
		       "'address' must be the IP address or host name to which clients connect, without a port");
	service.port = fields_u16(&reader, "port");
	service.enable_tag_override = fields_get(&reader, "enable_tag_override", JSON_TRUE) != NULL;
	read_labels(&reader, &service);
	read_weights(&reader, &service);
	read_tagged_addresses(&reader, &service);
	read_checks(&reader, &service);
	if (reader.error == 0)
		*ret = service;
	else
		definition_release_service(&service);
	return reader.error;
}

void definition_release_service(struct service_definition *service)
{
	for (unsigned k = 0; k < service->n_checks; k++)
		definition_release_check(&service->checks[k]);
	json_decref(service->json);
}

/* Texts and files -------------------------------------------------------------------------------------- */

/* jansson's text ends with the token that it has rejected, and its position is the end of that token. */
static bool has_failed_at(const json_error_t *error, const char *tokens)
{
	const char *near = strstr(error->text, " near '");
	return near != NULL && strlen(near) == strlen(" near 'x'") && strchr(tokens, near[strlen(" near '")]) != NULL;
}

/* People write definitions by hand, and often use what HCL and JavaScript allow. */
static const char *find_cause(const char *text, const json_error_t *error)
{
	if (has_failed_at(error, "/#"))
		return "JSON has no comments; remove this one";
	int before = error->position - 2;
	while (before >= 0 && isspace((unsigned char)text[before]))
		before--;
	if (has_failed_at(error, "]}") && before >= 0 && text[before] == ',')
		return "a comma follows the last item before this bracket; remove that comma";
	return json_error_cause(error);
}

static int reject_as_too_large(struct error_message *problem)
{
	return error_set(problem, -EFBIG, "the definition is larger than %u bytes", DEFINITION_TEXT_SIZE_MAX);
}

int definition_load(const char *text, size_t size, json_t **ret_json, struct error_message *problem)
{
	json_error_t error;
	if (size == 0)
		return error_set(problem, -EINVAL, "the definition is empty");
	if (size > DEFINITION_TEXT_SIZE_MAX)
		return reject_as_too_large(problem);
	if (memchr(text, '\0', size) != NULL)
		return error_set(problem, -EINVAL, "cannot read the definition: " TEXT_FILE_NOT_TEXT);
	const size_t mark = utf8_mark_size(text, size);
	json_t *json = json_loadb(text + mark, size - mark, JSON_REJECT_DUPLICATES, &error);
	if (json == NULL && json_error_code(&error) == json_error_invalid_utf8)
		return error_set(problem, -EINVAL, "line %d has another encoding; save the definition as UTF-8", error.line);
	if (json == NULL)
		return error_set(problem, -EINVAL, "line %d is not valid JSON near column %d: %s", error.line, error.column,
				 find_cause(text + mark, &error));
	*ret_json = json;
	return 0;
}

static int list_services(json_t *json, json_t **ret_services, struct error_message *problem)
{
	static const char *const known[] = {"service", "services", NULL};
	if (json_object_get(json, "name") != NULL || json_object_get(json, "Name") != NULL) {
		*ret_services = json_pack("[O]", json);
		return 0;
	}
	struct field_reader reader = fields_open(json, "a file of services", known, problem);
	json_t *services = take_list(&reader, "service", "services");
	if (reader.error == 0)
		*ret_services = services;
	else
		json_decref(services);
	json_decref(reader.json);
	return reader.error;
}

int definition_read_file(const char *path, json_t **ret_services, struct error_message *problem)
{
	json_t *json = NULL;
	char *text = malloc(DEFINITION_TEXT_SIZE_MAX + 1);
	const ssize_t size = text != NULL ? text_file_read(path, text, DEFINITION_TEXT_SIZE_MAX + 1) : -ENOMEM;
	int r;
	if (size == -EFBIG)
		r = reject_as_too_large(problem);
	else if (size < 0)
		r = error_set(problem, (int)size, "cannot read the file: %s", text_file_explain(size));
	else
		r = definition_load(text, (size_t)size, &json, problem);
	free(text);
	if (r == 0)
		r = list_services(json, ret_services, problem);
	json_decref(json);
	return r;
}
