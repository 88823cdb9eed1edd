/* The rules of checks, as the registry applies them to the copy. The test reports the results and passes the time, so nothing waits. */
#include "bridge/agent/checks/http_reply.h"
#include "bridge/agent/checks/runners.h"
#include "bridge/agent/checks/unit.h"
#include "tests/unit/bridge/agent/agent_world.h"

#include <errno.h>

#define TTL_CHECK "{'ttl':'10s','deregister_critical_service_after':'2m'}"
#define TCP_CHECK "{'tcp':':80','interval':'5s'}"

static struct service_definition web_with(const char *checks)
{
	return parse_service("{'name':'web','checks':[%s]}", checks);
}

static struct local_check **register_web(struct world *world, const char *checks, uint64_t now_ms)
{
	struct error_message problem;
	struct service_definition definition = web_with(checks);
	assert_int_equal(registry_register(world->registry, "", &definition, true, now_ms, &problem), 0);
	definition_release_service(&definition);
	return registry_find(world->registry, "web")->checks;
}

static int send_heartbeat(struct world *world, enum check_status status, const char *note, uint64_t now_ms)
{
	struct error_message problem;
	return registry_update_ttl(world->registry, "", "service:web", status, note, now_ms, &problem);
}

/* Returns the status from which DNS answers. */
static enum check_status served_status(const struct world *world)
{
	const struct instance *instance = copy_instance(world->parts.copy, KEY);
	raft_assert(instance != NULL);
	return instance->status;
}

static bool survives_until(struct world *world, uint64_t now_ms)
{
	registry_tick(world->registry, now_ms);
	return copy_instance(world->parts.copy, KEY) != NULL;
}

/* Tests ------------------------------------------------------------------------------------------------ */

static void a_service_is_published_only_when_its_status_is_known(void **state)
{
	struct world *world = *state;
	struct local_check **checks = register_web(world, "{'unit':'web'}," TCP_CHECK, START_MS);
	unit_check_report(checks[0], "active", START_MS);
	assert_false(is_sent(world));
	assert_int_equal(served_status(world), CHECK_CRITICAL);
	check_report(checks[1], CHECK_PASSING, "connected", START_MS);
	assert_true(is_sent(world));
	assert_int_equal(served_status(world), CHECK_PASSING);
}

/* Other hosts take it for a withdrawal if a host holds its lease for COPY_REPUBLISH_MS without an instance. */
static void a_slow_first_check_does_not_withhold_a_healthy_service(void **state)
{
	struct world *world = *state;
	check_report(register_web(world, TCP_CHECK, START_MS)[0], CHECK_PASSING, "connected", START_MS);
	stop_agent(world);
	start_agent(world, START_MS + 60000);
	registry_tick(world->registry, START_MS + 61000);
	assert_false(is_sent(world));
	registry_tick(world->registry, START_MS + 60000 + COPY_REPUBLISH_MS - 2000);
	assert_true(is_sent(world));
}

static void a_slow_first_check_does_not_publish_an_assumed_failure(void **state)
{
	struct world *world = *state;
	register_web(world, TCP_CHECK, START_MS);
	registry_tick(world->registry, START_MS + 60000);
	assert_false(is_sent(world));
}

static void one_failed_check_settles_the_status(void **state)
{
	struct world *world = *state;
	unit_check_report(register_web(world, "{'unit':'web'}," TCP_CHECK, START_MS)[0], "failed", START_MS);
	assert_true(is_sent(world));
}

static void only_the_note_of_a_passing_heartbeat_is_not_published(void **state)
{
	static const struct {
		const char *note;
		enum check_status status;
		bool is_sent;
	} heartbeats[] = {{"12:00", CHECK_PASSING, true},
			  {"12:01", CHECK_PASSING, false},
			  {"slow", CHECK_WARNING, true},
			  {"slow", CHECK_WARNING, false},
			  {"slower", CHECK_WARNING, true}};
	struct world *world = *state;
	register_web(world, TTL_CHECK, START_MS);
	assert_true(is_sent(world));
	for (size_t k = 0; k < sizeof heartbeats / sizeof *heartbeats; k++) {
		assert_int_equal(send_heartbeat(world, heartbeats[k].status, heartbeats[k].note, START_MS), 0);
		assert_int_equal(is_sent(world), heartbeats[k].is_sent);
	}
}

static void a_changing_note_is_published_once_a_minute(void **state)
{
	struct world *world = *state;
	register_web(world, "{'ttl':'10m','status':'warning'}", START_MS);
	assert_int_equal(send_heartbeat(world, CHECK_WARNING, "1 waiting", START_MS), 0);
	assert_true(is_sent(world));
	assert_int_equal(send_heartbeat(world, CHECK_WARNING, "2 waiting", START_MS + 1000), 0);
	registry_tick(world->registry, START_MS + 59999);
	assert_false(is_sent(world));
	registry_tick(world->registry, START_MS + 60000);
	assert_true(is_sent(world));
	assert_string_equal(copy_instance(world->parts.copy, KEY)->checks[0].output, "2 waiting");
	assert_int_equal(send_heartbeat(world, CHECK_CRITICAL, "3 waiting", START_MS + 60001), 0);
	assert_true(is_sent(world));
}

static void a_reason_that_the_agent_finds_itself_is_published_at_once(void **state)
{
	static const char *const unit_states[] = {"activating", "deactivating", "failed", "inactive"};
	struct world *world = *state;
	struct local_check *check = register_web(world, "{'unit':'web'}", START_MS)[0];
	for (size_t k = 0; k < sizeof unit_states / sizeof *unit_states; k++) {
		unit_check_report(check, unit_states[k], START_MS);
		assert_true(is_sent(world));
	}
}

static void a_ttl_counts_from_the_last_heartbeat_or_a_restart_of_the_agent(void **state)
{
	struct world *world = *state;
	struct local_check **checks = register_web(world, TTL_CHECK, START_MS);
	assert_int_equal(checks[0]->expires_ms, START_MS + 10000);
	assert_int_equal(send_heartbeat(world, CHECK_PASSING, "", START_MS + 4000), 0);
	assert_int_equal(checks[0]->expires_ms, START_MS + 14000);
	stop_agent(world);
	start_agent(world, START_MS + 60000);
	assert_int_equal(registry_find(world->registry, "web")->checks[0]->expires_ms, START_MS + 70000);
	assert_int_equal(served_status(world), CHECK_PASSING);
}

static void a_check_begins_critical_after_a_boot_whatever_its_initial_status(void **state)
{
	static const char probe[] = "{'tcp':'localhost:80','interval':'10s','status':'passing'}", ttl[] = "{'ttl':'1h','status':'passing'}";
	struct world *world = *state;
	check_report(register_web(world, probe, START_MS)[0], CHECK_PASSING, "connected", START_MS);
	reboot(world);
	assert_int_equal(served_status(world), CHECK_CRITICAL);
	check_report(registry_find(world->registry, "web")->checks[0], CHECK_PASSING, "connected", START_MS);
	assert_int_equal(served_status(world), CHECK_PASSING);

	register_web(world, ttl, START_MS);
	reboot(world);
	assert_int_equal(served_status(world), CHECK_CRITICAL);
	assert_true(is_sent(world));
	register_web(world, ttl, START_MS);
	assert_int_equal(served_status(world), CHECK_PASSING);
}

static void only_a_check_with_a_ttl_accepts_heartbeats(void **state)
{
	struct world *world = *state;
	register_web(world, TCP_CHECK, START_MS);
	assert_int_equal(send_heartbeat(world, CHECK_PASSING, "", START_MS), -EINVAL);
	assert_int_equal(served_status(world), CHECK_CRITICAL);
}

static void a_service_is_removed_after_it_was_critical_without_a_break(void **state)
{
	struct world *world = *state;
	register_web(world, TTL_CHECK, START_MS);
	assert_true(survives_until(world, START_MS + 119999));
	assert_int_equal(send_heartbeat(world, CHECK_WARNING, "", START_MS + 119999), 0);
	assert_true(survives_until(world, START_MS + 500000));
	assert_int_equal(send_heartbeat(world, CHECK_CRITICAL, "first", START_MS + 500000), 0);
	assert_int_equal(send_heartbeat(world, CHECK_CRITICAL, "second", START_MS + 600000), 0);
	assert_true(survives_until(world, START_MS + 619999));
	assert_false(survives_until(world, START_MS + 620000));
}

static void registering_again_restarts_the_ttl_and_the_time_until_removal(void **state)
{
	static const char *const second_definitions[] = {TTL_CHECK, "{'ttl':'10s','deregister_critical_service_after':'2m','notes':'new'}"};
	struct world *world = *state;
	for (uint64_t k = 0, start_ms = START_MS; k < 2; k++, start_ms += 1000000) {
		register_web(world, TTL_CHECK, start_ms);
		assert_int_equal(register_web(world, second_definitions[k], start_ms + 9000)[0]->expires_ms, start_ms + 19000);
		assert_true(survives_until(world, start_ms + 128999));
		assert_false(survives_until(world, start_ms + 129000));
	}
}

static void registering_again_keeps_the_status_unless_the_ttl_has_expired(void **state)
{
	struct world *world = *state;
	register_web(world, "{'ttl':'10s','status':'passing'}", START_MS);
	assert_int_equal(send_heartbeat(world, CHECK_CRITICAL, "no disk", START_MS), 0);
	struct local_check *check = register_web(world, "{'ttl':'10s','status':'passing'}", START_MS + 9000)[0];
	assert_int_equal(served_status(world), CHECK_CRITICAL);
	check_expire(check, START_MS + 69000);
	stop_agent(world);
	start_agent(world, START_MS + 70000);
	register_web(world, "{'ttl':'1h','status':'passing'}", START_MS + 70000);
	assert_int_equal(served_status(world), CHECK_PASSING);
	register_web(world, "{'ttl':'1h','status':'critical'}", START_MS + 71000);
	assert_int_equal(served_status(world), CHECK_PASSING);
}

/* A program that repeats the registration of a service must not hide that the heartbeats of another check have stopped. */
static void a_ttl_restarts_only_if_the_registration_has_its_check(void **state)
{
	struct world *world = *state;
	struct error_message problem;
	struct service_definition with_check = web_with(TTL_CHECK), without_check = web_with("");
	register_web(world, TTL_CHECK, START_MS);
	assert_int_equal(registry_register(world->registry, "", &without_check, false, START_MS + 5000, &problem), 0);
	assert_int_equal(registry_find(world->registry, "web")->checks[0]->expires_ms, START_MS + 10000);
	assert_true(survives_until(world, START_MS + 124999));
	assert_int_equal(registry_register_check(world->registry, "", &with_check.checks[0], START_MS + 124999, &problem), 0);
	assert_int_equal(registry_find(world->registry, "web")->checks[0]->expires_ms, START_MS + 134999);
	assert_true(survives_until(world, START_MS + 200000));
	definition_release_service(&with_check);
	definition_release_service(&without_check);
}

static void a_changed_check_keeps_its_status_only_for_the_same_target(void **state)
{
	struct world *world = *state;
	check_report(register_web(world, TCP_CHECK, START_MS)[0], CHECK_PASSING, "connected", START_MS);
	register_web(world, "{'tcp':':80','interval':'9s'}", START_MS);
	assert_int_equal(served_status(world), CHECK_PASSING);
	register_web(world, "{'tcp':':81','interval':'9s'}", START_MS);
	assert_int_equal(served_status(world), CHECK_CRITICAL);
}

static void a_unit_that_starts_again_is_healthy_only_after_a_new_probe(void **state)
{
	struct world *world = *state;
	struct local_check **checks = register_web(world, "{'unit':'web'}," TCP_CHECK, START_MS);
	const unsigned *n_restarts = checks[1]->run;
	check_report(checks[1], CHECK_PASSING, "connected", START_MS);
	unit_check_report(checks[0], "active", START_MS);
	unit_check_report(checks[0], "reloading", START_MS);
	assert_int_equal(served_status(world), CHECK_PASSING);
	assert_int_equal(*n_restarts, 0);
	unit_check_report(checks[0], "activating", START_MS);
	unit_check_report(checks[0], "active", START_MS);
	assert_int_equal(served_status(world), CHECK_CRITICAL);
	assert_int_equal(*n_restarts, 1);
	check_report(checks[1], CHECK_PASSING, "connected", START_MS);
	assert_int_equal(served_status(world), CHECK_PASSING);
}

static void a_unit_keeps_its_status_while_systemd_cannot_be_asked(void **state)
{
	struct world *world = *state;
	struct local_check *check = register_web(world, "{'unit':'web'}", START_MS)[0];
	unit_check_report(check, NULL, START_MS);
	assert_string_equal(check->output, "cannot ask systemd over D-Bus");
	unit_check_report(check, "active", START_MS);
	unit_check_report(check, NULL, START_MS);
	assert_int_equal(served_status(world), CHECK_PASSING);
	assert_string_equal(check->output, "unit web.service is active");
}

static void a_probe_may_name_only_this_host(void **state)
{
	static const struct {
		const char *check;
		int result;
	} cases[] = {{TCP_CHECK, 0},
		     {"{'http':'http://HOST.example.org/','interval':'1s'}", 0},
		     {"{'http':'http://elsewhere.invalid/','interval':'1s'}", -EINVAL},
		     {"{'tcp':'elsewhere.invalid:80','interval':'1s'}", -EINVAL}};
	const struct world *world = *state;
	const struct check_environment real = {.runners = check_runners, .host = world->environment.host};
	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		struct error_message problem;
		struct service_definition definition = web_with(cases[k].check);
		assert_int_equal(check_validate(&real, &definition.checks[0], "", &problem), cases[k].result);
		definition_release_service(&definition);
	}
}

static void the_final_status_of_an_http_reply_decides(void **state)
{
	static const struct {
		const char *text;
		int status;
	} replies[] = {{"HTTP/1.1 204", 204},
		       {"HTTP/1.0 503 Service Unavailable\r\n", 503},
		       {"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n", 200},
		       {"HTTP/1.1 100 Continue\r\n", HTTP_REPLY_INCOMPLETE},
		       {"HTTP/1.1 20", HTTP_REPLY_INCOMPLETE},
		       {"HTTP/1.1 OK!", HTTP_REPLY_INVALID},
		       {"SSH-2.0- 200\r\n", HTTP_REPLY_INVALID}};
	(void)state;
	for (size_t k = 0; k < sizeof replies / sizeof *replies; k++) {
		struct evbuffer *input = evbuffer_new();
		evbuffer_add(input, replies[k].text, strlen(replies[k].text));
		assert_int_equal(http_reply_read_status(input), replies[k].status);
		evbuffer_free(input);
	}
	assert_int_equal(http_reply_check_status(299), CHECK_PASSING);
	assert_int_equal(http_reply_check_status(300), CHECK_CRITICAL);
	assert_int_equal(http_reply_check_status(429), CHECK_WARNING);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		WORLD_TEST(a_service_is_published_only_when_its_status_is_known),
		WORLD_TEST(a_slow_first_check_does_not_withhold_a_healthy_service),
		WORLD_TEST(a_slow_first_check_does_not_publish_an_assumed_failure),
		WORLD_TEST(one_failed_check_settles_the_status),
		WORLD_TEST(only_the_note_of_a_passing_heartbeat_is_not_published),
		WORLD_TEST(a_changing_note_is_published_once_a_minute),
		WORLD_TEST(a_reason_that_the_agent_finds_itself_is_published_at_once),
		WORLD_TEST(a_ttl_counts_from_the_last_heartbeat_or_a_restart_of_the_agent),
		WORLD_TEST(a_check_begins_critical_after_a_boot_whatever_its_initial_status),
		WORLD_TEST(only_a_check_with_a_ttl_accepts_heartbeats),
		WORLD_TEST(a_service_is_removed_after_it_was_critical_without_a_break),
		WORLD_TEST(registering_again_restarts_the_ttl_and_the_time_until_removal),
		WORLD_TEST(registering_again_keeps_the_status_unless_the_ttl_has_expired),
		WORLD_TEST(a_ttl_restarts_only_if_the_registration_has_its_check),
		WORLD_TEST(a_changed_check_keeps_its_status_only_for_the_same_target),
		WORLD_TEST(a_unit_that_starts_again_is_healthy_only_after_a_new_probe),
		WORLD_TEST(a_unit_keeps_its_status_while_systemd_cannot_be_asked),
		WORLD_TEST(a_probe_may_name_only_this_host),
		cmocka_unit_test(the_final_status_of_an_http_reply_decides),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
