/* What an application can do to the operator's instances, what it loses with its removal, and how long each kind of drain lasts. */
#include "bridge/agent/local/app_list.h"
#include "bridge/agent/local/files.h"
#include "tests/unit/bridge/agent/agent_world.h"

#include <errno.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#define OPERATOR ""
#define PASSING_WEB "{'name':'web','check':{'ttl':'10s','status':'passing'}}"
#define NEW_WEB "{'name':'web','check':{'ttl':'10s','deregister_critical_service_after':'1m'}}"
#define SQUATTER "{'name':'shop','check':{'id':'service:web','ttl':'10s','status':'passing'}}"

static int add(struct world *world, const char *caller, const char *json)
{
	struct error_message problem;
	struct service_definition definition = parse_service("%s", json);
	int r = registry_register(world->registry, caller, &definition, false, START_MS, &problem);
	definition_release_service(&definition);
	return r;
}

static int add_from_file(struct world *world, const char *json)
{
	struct error_message problem;
	struct service_definition definition = parse_service("%s", json);
	int r = registry_define(world->registry, "web.json", &definition, START_MS, &problem);
	definition_release_service(&definition);
	return r;
}

static int drain(struct world *world, const char *caller, const char *reason)
{
	struct error_message problem;
	return registry_set_drain(world->registry, caller, "web", reason, &problem);
}

static int drain_with_raftctl(struct world *world, const char *reason)
{
	struct error_message problem;
	return registry_set_raftctl_drain(world->registry, "web", reason, &problem);
}

static void deregister(struct world *world, const char *caller)
{
	struct error_message problem;
	assert_int_equal(registry_deregister(world->registry, caller, "web", &problem), 0);
}

static bool is_in_dns(const struct world *world)
{
	const struct instance *instance = copy_instance(world->parts.copy, KEY);
	return instance != NULL && instance->status != CHECK_CRITICAL;
}

static const char *path_of(const struct world *world, const char *name, char ret_path[PATH_MAX])
{
	(void)snprintf(ret_path, PATH_MAX, "%s/%s", world->folder, name);
	return ret_path;
}

static void delete_registrations(const struct world *world)
{
	delete_files(world, "*.service.json");
	delete_files(world, "registered.json");
}

static void reboot_without_registrations(struct world *world)
{
	stop_agent(world);
	delete_registrations(world);
	start_agent(world, START_MS);
}

/* The operator and applications ------------------------------------------------------------------------ */

static void the_operator_wins_a_check_id(void **state)
{
	struct world *world = *state;
	for (int is_file = 0; is_file < 2; is_file++) {
		assert_int_equal(add(world, "shop", SQUATTER), 0);
		assert_int_equal(is_file ? add_from_file(world, NEW_WEB) : add(world, OPERATOR, NEW_WEB), 0);
		assert_null(copy_instance(world->parts.copy, "shop/host/shop"));
		assert_false(is_in_dns(world));
		assert_int_equal(add(world, "shop", SQUATTER), -EINVAL);
		reboot_without_registrations(world);
	}
}

static void only_the_operator_wins_and_only_against_applications(void **state)
{
	struct world *world = *state;
	assert_int_equal(add(world, "shop", SQUATTER), 0);
	assert_int_equal(add(world, "blog", NEW_WEB), -EINVAL);
	reboot_without_registrations(world);
	assert_int_equal(add(world, OPERATOR, SQUATTER), 0);
	assert_int_equal(add(world, OPERATOR, NEW_WEB), -EINVAL);
}

static void a_failed_registration_displaces_nobody(void **state)
{
	char path[PATH_MAX];
	struct world *world = *state;
	assert_int_equal(add(world, "shop", SQUATTER), 0);
	assert_int_equal(mkdir(path_of(world, "2.service.json", path), 0700), 0);
	assert_int_equal(add(world, OPERATOR, NEW_WEB), -EIO);
	assert_non_null(copy_instance(world->parts.copy, "shop/host/shop"));
}

static void a_displaced_instance_does_not_return_after_a_crash(void **state)
{
	char saved[PATH_MAX], kept[PATH_MAX];
	struct world *world = *state;
	assert_int_equal(add(world, "shop", SQUATTER), 0);
	assert_int_equal(link(path_of(world, "1.service.json", saved), path_of(world, "kept", kept)), 0);
	assert_int_equal(add(world, OPERATOR, NEW_WEB), 0);
	stop_agent(world);
	assert_int_equal(rename(kept, saved), 0);
	start_agent(world, START_MS);
	assert_null(registry_find(world->registry, "shop"));
}

static void the_operator_takes_over_an_identical_instance(void **state)
{
	struct world *world = *state;
	assert_int_equal(add(world, "shop", PASSING_WEB), 0);
	assert_int_equal(add(world, OPERATOR, PASSING_WEB), 0);
	assert_int_equal(drain(world, "shop", "mine"), -EPERM);
}

static void a_takeover_inherits_no_status(void **state)
{
	struct world *world = *state;
	assert_int_equal(add(world, "shop", PASSING_WEB), 0);
	assert_int_equal(add_from_file(world, NEW_WEB), 0);
	assert_false(is_in_dns(world));
}

static void the_drain_of_an_application_passes_to_no_other_owner(void **state)
{
	struct world *world = *state;
	for (int reboots = 0; reboots < 2; reboots++) {
		assert_int_equal(add(world, "shop", PASSING_WEB), 0);
		assert_int_equal(drain(world, "shop", "mine"), 0);
		if (reboots)
			reboot_without_registrations(world);
		assert_int_equal(add_from_file(world, PASSING_WEB), 0);
		assert_true(is_in_dns(world));
		reboot_without_registrations(world);
	}
}

/* The end of a drain ----------------------------------------------------------------------------------- */

static void a_drain_over_http_outlasts_a_reboot_but_not_its_instance(void **state)
{
	static const char *const callers[] = {OPERATOR, "shop"};
	struct world *world = *state;
	for (size_t k = 0; k < sizeof callers / sizeof *callers; k++) {
		assert_int_equal(add(world, callers[k], PASSING_WEB), 0);
		assert_int_equal(drain(world, callers[k], "repair"), 0);
		reboot(world);
		assert_int_equal(add(world, callers[k], PASSING_WEB), 0);
		assert_false(is_in_dns(world));
		deregister(world, callers[k]);
		assert_int_equal(add(world, callers[k], PASSING_WEB), 0);
		assert_true(is_in_dns(world));
		deregister(world, callers[k]);
	}
}

static void a_drain_of_raftctl_outlasts_its_instance(void **state)
{
	struct world *world = *state;
	assert_int_equal(add(world, "shop", NEW_WEB), 0);
	assert_int_equal(drain_with_raftctl(world, "upgrade"), 0);
	reboot(world);
	assert_int_equal(add(world, "shop", NEW_WEB), 0);
	registry_tick(world->registry, START_MS + 60000);
	assert_null(registry_find(world->registry, "web"));
	assert_int_equal(add(world, "shop", PASSING_WEB), 0);
	assert_int_equal(drain(world, "shop", NULL), -EPERM);
	assert_int_equal(drain(world, "shop", "stopping"), 0);
	deregister(world, "shop");
	assert_int_equal(add(world, OPERATOR, PASSING_WEB), 0);
	assert_int_equal(drain(world, OPERATOR, "stopping"), 0);
	deregister(world, OPERATOR);
	assert_int_equal(add(world, OPERATOR, PASSING_WEB), 0);
	assert_false(is_in_dns(world));
	assert_string_equal(drains_reason(world->parts.drains, "web"), "upgrade");
}

static void the_operator_ends_a_drain_of_raftctl(void **state)
{
	struct error_message problem;
	struct world *world = *state;
	assert_int_equal(drain_with_raftctl(world, "a typing error"), -ENOENT);
	assert_int_equal(add(world, OPERATOR, PASSING_WEB), 0);
	assert_int_equal(drain_with_raftctl(world, "upgrade"), 0);
	assert_int_equal(drain(world, OPERATOR, NULL), 0);
	assert_true(is_in_dns(world));

	assert_int_equal(drain_with_raftctl(world, "upgrade"), 0);
	deregister(world, OPERATOR);
	assert_int_equal(drain_with_raftctl(world, NULL), 0);
	assert_int_equal(add_from_file(world, PASSING_WEB), 0);
	assert_true(is_in_dns(world));

	char folder[PATH_MAX];
	struct service_files no_files = {.folder = path_of(world, "services", folder), .registry = world->registry};
	assert_int_equal(drain_with_raftctl(world, "upgrade"), 0);
	assert_int_equal(service_files_reload(&no_files, START_MS, &problem), 0);
	json_decref(no_files.problems);
	assert_null(drains_reason(world->parts.drains, "web"));
}

/* Registrations on the disk ---------------------------------------------------------------------------- */

static void a_registration_keeps_its_owner_through_a_reboot(void **state)
{
	struct world *world = *state;
	assert_int_equal(add(world, "shop", PASSING_WEB), 0);
	reboot(world);
	assert_int_equal(add(world, "blog", PASSING_WEB), -EPERM);
	deregister(world, "shop");
	reboot(world);
	assert_null(registry_find(world->registry, "web"));
}

static void a_registration_that_a_file_has_replaced_does_not_return(void **state)
{
	struct world *world = *state;
	assert_int_equal(add(world, OPERATOR, PASSING_WEB), 0);
	assert_int_equal(add_from_file(world, PASSING_WEB), 0);
	reboot(world);
	assert_null(registry_find(world->registry, "web"));
}

/* The agent has crashed before the file of registrations had the last change. */
static void the_runtime_folder_wins_against_an_outdated_registration(void **state)
{
	static const char *const outdated[] = {"{'name':'web','port':1}", SQUATTER};
	char saved[PATH_MAX], kept[PATH_MAX];
	struct error_message problem;
	struct world *world = *state;
	for (size_t k = 0; k < sizeof outdated / sizeof *outdated; k++) {
		assert_int_equal(add(world, OPERATOR, outdated[k]), 0);
		reboot(world);
		assert_int_equal(link(path_of(world, "registered.json", saved), path_of(world, "kept", kept)), 0);
		assert_int_equal(registry_deregister(world->registry, OPERATOR, k == 0 ? "web" : "shop", &problem), 0);
		assert_int_equal(add(world, OPERATOR, PASSING_WEB), 0);
		stop_agent(world);
		assert_int_equal(rename(kept, saved), 0);
		start_agent(world, START_MS);
		assert_true(is_in_dns(world));
		reboot(world);
		assert_int_equal(registry_find(world->registry, "web")->definition.port, 0);
		assert_null(registry_find(world->registry, "shop"));
		deregister(world, OPERATOR);
	}
}

static void a_corrupt_file_of_registrations_is_moved_aside(void **state)
{
	char path[PATH_MAX];
	struct world *world = *state;
	assert_int_equal(add(world, OPERATOR, PASSING_WEB), 0);
	stop_agent(world);
	assert_int_equal(truncate(path_of(world, "registered.json", path), 20), 0);
	start_agent(world, START_MS);
	assert_int_equal(access(path_of(world, "registered.json.damaged", path), F_OK), 0);
	reboot(world);
	assert_non_null(registry_find(world->registry, "web"));
}

/* The file of drains ----------------------------------------------------------------------------------- */

static void boot_with_drains(struct world *world, const char *text)
{
	char path[PATH_MAX];
	stop_agent(world);
	delete_registrations(world);
	FILE *file = must_have(fopen(path_of(world, "maintenance.json", path), "w"));
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
	start_agent(world, START_MS);
}

static bool reports(const struct world *world, const char *text)
{
	const struct error_message problem = drains_problem(world->parts.drains);
	return strstr(problem.text, text) != NULL;
}

/* In the second file, 0.8 has replaced a drain of raftctl after a rollback. */
static void a_drain_that_0_8_has_saved_keeps_its_meaning(void **state)
{
	static const char *const files[] = {"{\"web\":\"old\"}",
					    "{\"web\":\"old\",\"\\tdetails\":{\"web\":{\"reason\":\"new\",\"raftctl\":true}}}"};
	struct world *world = *state;
	for (size_t k = 0; k < sizeof files / sizeof *files; k++) {
		boot_with_drains(world, files[k]);
		assert_false(reports(world, "lost"));
		assert_int_equal(add(world, "shop", PASSING_WEB), 0);
		assert_false(is_in_dns(world));
		deregister(world, "shop");
		assert_null(drains_reason(world->parts.drains, "web"));
	}
}

static void the_file_has_the_reason_where_0_8_reads_it(void **state)
{
	char path[PATH_MAX];
	struct world *world = *state;
	assert_int_equal(add(world, OPERATOR, PASSING_WEB), 0);
	assert_int_equal(drain_with_raftctl(world, "upgrade"), 0);
	reboot(world);
	json_t *file = json_load_file(path_of(world, "maintenance.json", path), 0, NULL);
	assert_string_equal(json_string_value(json_object_get(file, "web")), "upgrade");
	json_decref(file);
}

static void each_corrupt_file_is_kept_and_reported_until_it_is_deleted(void **state)
{
	static const char *const files[] = {"{\"web\" \"secret\"}", "[]", "{\"web\":true}"};
	static const char *const kept[] = {"maintenance.json.damaged-1", "maintenance.json.damaged-2", "maintenance.json.damaged-3"};
	char path[PATH_MAX];
	struct stat status;
	struct world *world = *state;
	for (size_t k = 0; k < sizeof files / sizeof *files; k++) {
		boot_with_drains(world, files[k]);
		assert_true(reports(world, "maintenance.json is unreadable or corrupt"));
		assert_false(reports(world, "secret"));
		assert_int_equal(add(world, OPERATOR, PASSING_WEB), 0);
		assert_int_equal(drain_with_raftctl(world, "again"), 0);
	}
	reboot(world);
	for (size_t k = 0; k < sizeof files / sizeof *files; k++) {
		assert_true(reports(world, kept[k]));
		assert_int_equal(stat(path_of(world, kept[k], path), &status), 0);
		assert_int_equal(status.st_size, strlen(files[k]));
		assert_int_equal(unlink(path), 0);
	}
	assert_false(reports(world, "lost"));
	boot_with_drains(world, "{");
	assert_int_equal(unlink(path_of(world, "maintenance.json", path)), 0);
	assert_false(reports(world, "lost"));
}

/* The list of applications ----------------------------------------------------------------------------- */

#define NO_QUORUM "ERR no_quorum try again"

struct fake_bridge {
	struct link_queue queue; /* It comes first, so that a request finds the bridge. */
	struct evbuffer *requests;
	link_reply_handler handler; /* It is NULL unless a query waits for its reply. */
	struct app_list *app_list;
};

static struct evbuffer *receive_query(struct link_queue *queue, link_reply_handler handler, void *context)
{
	struct fake_bridge *bridge = (struct fake_bridge *)queue;
	assert_null(bridge->handler);
	assert_ptr_equal(context, bridge->app_list);
	bridge->handler = handler;
	return bridge->requests;
}

static void connect_bridge(struct fake_bridge *bridge, const struct world *world)
{
	*bridge = (struct fake_bridge){.requests = world->requests};
	bridge->app_list = app_list_new(world->registry, (struct app_list_port){receive_query, &bridge->queue});
}

static void reply(struct fake_bridge *bridge, const char *lines)
{
	char text[100], *rest = text;
	struct reply_line line;
	const link_reply_handler handler = bridge->handler;
	raft_assert(handler != NULL);
	bridge->handler = NULL;
	(void)snprintf(text, sizeof text, "%s", lines);
	for (char *next; (next = strsep(&rest, "\n")) != NULL;) {
		reply_line_parse((uint8_t *)next, strlen(next), &line);
		handler(bridge->app_list, &line);
	}
}

/* Lets the agent poll, replies, and lets the agent act on the reply. */
static void poll_once(struct fake_bridge *bridge, uint64_t *now_ms, const char *lines)
{
	*now_ms += APP_LIST_POLL_MS;
	app_list_tick(bridge->app_list, *now_ms);
	reply(bridge, lines);
	app_list_tick(bridge->app_list, *now_ms);
}

static enum app_list_verdict call(const struct fake_bridge *bridge, const char *name, uint64_t now_ms)
{
	return app_list_decide(bridge->app_list, name, app_list_begin_wait(bridge->app_list, now_ms), now_ms);
}

static void only_a_current_list_removes_an_instance(void **state)
{
	struct world *world = *state;
	struct fake_bridge bridge;
	uint64_t now_ms = START_MS;
	connect_bridge(&bridge, world);
	assert_int_equal(add(world, OPERATOR, "{'name':'db'}"), 0);
	app_list_tick(bridge.app_list, now_ms);
	assert_null(bridge.handler);
	assert_int_equal(add(world, "shop", PASSING_WEB), 0);
	static const char *const harmless[] = {NO_QUORUM, "OK", "APP blog\nAPP shop\nOK", NO_QUORUM, ("APP blog\n" NO_QUORUM)};
	for (size_t k = 0; k < sizeof harmless / sizeof *harmless; k++) {
		poll_once(&bridge, &now_ms, harmless[k]);
		assert_true(is_in_dns(world));
	}
	poll_once(&bridge, &now_ms, "APP blog\nOK");
	assert_false(is_in_dns(world));
	assert_non_null(registry_find(world->registry, "db"));
	app_list_free(bridge.app_list);
}

static void an_unlisted_caller_waits_for_a_query_that_is_sent_after_its_arrival(void **state)
{
	struct fake_bridge bridge;
	connect_bridge(&bridge, *state);
	assert_int_equal(call(&bridge, "blog", START_MS), APP_LIST_UNDECIDED);
	struct app_list_wait wait = app_list_begin_wait(bridge.app_list, START_MS);
	reply(&bridge, "APP blog\nOK");
	assert_int_equal(call(&bridge, "blog", START_MS), APP_LIST_ACCEPTED);
	assert_null(bridge.handler);
	assert_int_equal(app_list_decide(bridge.app_list, "shop", wait, START_MS), APP_LIST_UNDECIDED);
	reply(&bridge, "APP shop\nOK");
	assert_int_equal(app_list_decide(bridge.app_list, "shop", wait, START_MS), APP_LIST_ACCEPTED);
	assert_int_equal(app_list_decide(bridge.app_list, "blog", wait, START_MS), APP_LIST_REJECTED);

	wait = app_list_begin_wait(bridge.app_list, START_MS);
	assert_int_equal(app_list_decide(bridge.app_list, "blog", wait, START_MS + 999), APP_LIST_UNDECIDED);
	assert_int_equal(app_list_decide(bridge.app_list, "blog", wait, START_MS + 1000), APP_LIST_REJECTED);
	reply(&bridge, NO_QUORUM);
	assert_int_equal(call(&bridge, "shop", START_MS + 1000), APP_LIST_ACCEPTED);
	app_list_free(bridge.app_list);
}

static void without_a_list_every_application_is_accepted(void **state)
{
	struct fake_bridge bridge;
	uint64_t now_ms = START_MS;
	connect_bridge(&bridge, *state);
	assert_int_equal(call(&bridge, "shop", now_ms), APP_LIST_UNDECIDED);
	assert_int_equal(call(&bridge, "shop", now_ms + 1000), APP_LIST_ACCEPTED);
	reply(&bridge, NO_QUORUM);
	assert_int_equal(call(&bridge, "shop", now_ms), APP_LIST_ACCEPTED);
	app_list_free(bridge.app_list);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		WORLD_TEST(the_operator_wins_a_check_id),
		WORLD_TEST(only_the_operator_wins_and_only_against_applications),
		WORLD_TEST(a_failed_registration_displaces_nobody),
		WORLD_TEST(a_displaced_instance_does_not_return_after_a_crash),
		WORLD_TEST(the_operator_takes_over_an_identical_instance),
		WORLD_TEST(a_takeover_inherits_no_status),
		WORLD_TEST(the_drain_of_an_application_passes_to_no_other_owner),
		WORLD_TEST(a_drain_over_http_outlasts_a_reboot_but_not_its_instance),
		WORLD_TEST(a_drain_of_raftctl_outlasts_its_instance),
		WORLD_TEST(the_operator_ends_a_drain_of_raftctl),
		WORLD_TEST(a_registration_keeps_its_owner_through_a_reboot),
		WORLD_TEST(a_registration_that_a_file_has_replaced_does_not_return),
		WORLD_TEST(the_runtime_folder_wins_against_an_outdated_registration),
		WORLD_TEST(a_corrupt_file_of_registrations_is_moved_aside),
		WORLD_TEST(a_drain_that_0_8_has_saved_keeps_its_meaning),
		WORLD_TEST(the_file_has_the_reason_where_0_8_reads_it),
		WORLD_TEST(each_corrupt_file_is_kept_and_reported_until_it_is_deleted),
		WORLD_TEST(only_a_current_list_removes_an_instance),
		WORLD_TEST(an_unlisted_caller_waits_for_a_query_that_is_sent_after_its_arrival),
		WORLD_TEST(without_a_list_every_application_is_accepted),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
