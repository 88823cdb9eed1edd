#include "tests/unit/bridge/agent/agent_world.h"

#include <ftw.h>
#include <glob.h>
#include <unistd.h>

/* Runners that only count their restarts --------------------------------------------------------------- */

static void *start(const struct check_environment *environment, struct local_check *check, const char *address, uint64_t now_ms)
{
	(void)environment;
	(void)check;
	(void)address;
	(void)now_ms;
	return calloc(1, sizeof(unsigned));
}

static void count_restart(void *n_restarts)
{
	++*(unsigned *)n_restarts;
}

static void ignore_heartbeat(void *run, uint64_t now_ms)
{
	(void)run;
	(void)now_ms;
}

static const struct check_runner fake_unit = {.start = start, .stop = free};
static const struct check_runner fake_probe = {.start = start, .stop = free, .restart = count_restart};
static const struct check_runner fake_ttl = {.start = start, .stop = free, .heartbeat = ignore_heartbeat};
static const struct check_runner *const fake_runners[] = {
	[CHECK_UNIT] = &fake_unit, [CHECK_TCP] = &fake_probe, [CHECK_HTTP] = &fake_probe, [CHECK_TTL] = &fake_ttl};

/* A host whose store accepts everything ---------------------------------------------------------------- */

static struct evbuffer *request(void *arg, link_reply_handler handler, void *context)
{
	struct world *world = arg;
	assert_true(world->n_pending < sizeof world->pending / sizeof *world->pending);
	world->pending[world->n_pending].handler = handler;
	world->pending[world->n_pending++].context = context;
	return world->requests;
}

static void ignore_schedule(void *arg, uint64_t delay_ms)
{
	(void)arg;
	(void)delay_ms;
}

bool is_sent(struct world *world)
{
	publisher_send_batch(world->parts.publisher);
	for (unsigned k = 0; k < world->n_pending; k++)
		world->pending[k].handler(world->pending[k].context, &(struct reply_line){.kind = REPLY_OK});
	world->n_pending = 0;
	bool has_record = evbuffer_search(world->requests, KEY, strlen(KEY), NULL).pos >= 0;
	evbuffer_drain(world->requests, evbuffer_get_length(world->requests));
	return has_record;
}

void start_agent(struct world *world, uint64_t now_ms)
{
	const struct agent_host *host = world->environment.host;
	world->parts = (struct registry_parts){
		.checks = &world->environment,
		.drains = drains_load(world->folder),
		.copy = copy_new(host->node, host->address),
		.publisher = publisher_new(host, "token",
					   (struct publisher_port){.request = request, .schedule = ignore_schedule, .arg = world}),
		.runtime_folder = world->folder,
		.state_folder = world->folder,
	};
	world->registry = registry_new(world->parts, now_ms);
}

void stop_agent(struct world *world)
{
	registry_free(world->registry);
	publisher_free(world->parts.publisher);
	copy_free(world->parts.copy);
	drains_free(world->parts.drains);
}

void delete_files(const struct world *world, const char *pattern)
{
	char path[PATH_MAX];
	glob_t found = {0};
	(void)snprintf(path, sizeof path, "%s/%s", world->folder, pattern);
	(void)glob(path, 0, NULL, &found);
	for (size_t k = 0; k < found.gl_pathc; k++)
		assert_int_equal(unlink(found.gl_pathv[k]), 0);
	globfree(&found);
}

void reboot(struct world *world)
{
	stop_agent(world);
	delete_files(world, "*.service.json");
	start_agent(world, START_MS);
}

int create_world(void **state)
{
	static const struct agent_host host = {.node = "host", .address = "192.0.2.1", .datacenter = "dc1"};
	struct world *world = must_have(malloc(sizeof *world));
	*world = (struct world){
		.folder = "/tmp/agent-world-XXXXXX", .environment = {.runners = fake_runners, .host = &host}, .requests = evbuffer_new()};
	assert_non_null(mkdtemp(world->folder));
	start_agent(world, START_MS);
	*state = world;
	return 0;
}

static int remove_file(const char *path, const struct stat *status, int type, struct FTW *position)
{
	(void)status;
	(void)type;
	(void)position;
	return remove(path);
}

int free_world(void **state)
{
	struct world *world = *state;
	stop_agent(world);
	evbuffer_free(world->requests);
	int r = nftw(world->folder, remove_file, 2, FTW_DEPTH | FTW_PHYS);
	free(world);
	return r;
}

struct service_definition parse_service(const char *format, ...)
{
	char text[512];
	struct service_definition definition;
	struct error_message problem;
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(text, sizeof text, format, arguments);
	va_end(arguments);
	for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;)
		*quote = '"';
	json_t *json = json_loads(text, 0, NULL);
	assert_int_equal(definition_parse_service(json, &definition, &problem), 0);
	json_decref(json);
	return definition;
}
