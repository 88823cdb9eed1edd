/*
 * Fuzzes the definitions of services and checks, as files and requests have them. A rejection has a printable message. An accepted
 * definition parses to the same result from its normalised form, in which the agent saves it, and yields a record that DNS can serve.
 */
#include "bridge/agent/checks/runners.h"
#include "bridge/agent/local/announce.h"
#include "kv/catalog/fields.h"
#include "tests/fuzz/dns_property.h"

#include <sys/mman.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct agent_host host = {.node = "local", .address = "192.0.2.1", .datacenter = "dc1"};

static bool is_accepted(int r, const struct error_message *problem)
{
	if (r < 0) {
		json_t *text = json_string(problem->text); /* jansson accepts only valid UTF-8. */
		raft_assert(text != NULL && error_is_set(problem) && !text_has_control(problem->text));
		json_decref(text);
	}
	return r == 0;
}

static void require_usable_check(const struct check_definition *check, const char *address)
{
	const struct check_environment environment = {.runners = check_runners, .host = &host};
	struct check_definition again;
	struct error_message problem;
	raft_assert(definition_parse_check(check->json, &again, &problem) == 0);
	raft_assert(json_equal(again.json, check->json) && again.kind == check->kind && strcmp(again.target, check->target) == 0);
	definition_release_check(&again);
	(void)is_accepted(check_validate(&environment, check, address, &problem), &problem);
}

static void ignore_schedule(void *arg, uint64_t delay_ms)
{
	(void)arg;
	(void)delay_ms;
}

static void require_servable(const struct service_definition *definition)
{
	const struct local_service host_entry = {.definition = HOST_ENTRY_DEFINITION};
	struct local_service service = {.definition = *definition, .n_checks = definition->n_checks, .is_announced = true};
	struct drains *drains = drains_load("/nonexistent");
	const struct announcer announcer = {
		.host = &host,
		.host_entry = &host_entry,
		.drains = drains,
		.copy = copy_new(host.node, host.address),
		.publisher = publisher_new(&host, "token", (struct publisher_port){.schedule = ignore_schedule}),
	};
	for (unsigned k = 0; k < service.n_checks; k++) {
		service.checks[k] = check_new(&definition->checks[k], NULL, 0);
		service.checks[k]->status = CHECK_PASSING;
	}
	announce_service(&announcer, &service);
	raft_assert(copy_service(announcer.copy, definition->name).count == 1);
	require_valid_replies_for(announcer.copy, definition->name);
	announce_removal(&announcer, &service);
	for (unsigned k = 0; k < service.n_checks; k++)
		check_free(service.checks[k]);
	publisher_free(announcer.publisher);
	copy_free(announcer.copy);
	drains_free(drains);
}

static void try_service(json_t *json)
{
	struct service_definition service, again;
	struct error_message problem;
	if (!is_accepted(definition_parse_service(json, &service, &problem), &problem))
		return;
	raft_assert(definition_parse_service(service.json, &again, &problem) == 0);
	raft_assert(json_equal(again.json, service.json));
	definition_release_service(&again);
	for (unsigned k = 0; k < service.n_checks; k++)
		require_usable_check(&service.checks[k], service.address);
	require_servable(&service);
	definition_release_service(&service);
}

static void try_check(json_t *json)
{
	struct check_definition check;
	struct error_message problem;
	if (!is_accepted(definition_parse_check(json, &check, &problem), &problem))
		return;
	require_usable_check(&check, "");
	definition_release_check(&check);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char path[32];
	struct error_message problem;
	json_t *services = NULL;
	int fd = memfd_create("definition", MFD_CLOEXEC);
	raft_assert(fd >= 0 && write(fd, data, size) == (ssize_t)size);
	(void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
	(void)is_accepted(definition_read_file(path, &services, &problem), &problem);
	(void)close(fd);
	for (size_t k = 0; k < json_array_size(services); k++) {
		try_service(json_array_get(services, k));
		try_check(json_array_get(services, k));
	}
	json_decref(services);
	return 0;
}
