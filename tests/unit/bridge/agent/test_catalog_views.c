/* DNS, the views of the API and their indexes agree with a model on which instances exist, after every step of random histories. */
#include "bridge/agent/api/views.h"
#include "bridge/agent/dns/answer.h"

#include <ldns/ldns.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define HOSTS 4u /* Host 0 is the local one. */
#define SERVICES 2u
#define SEEDS 40u
#define STEPS 120u
#define NAME_SIZE 64u
/* A set of instances is a number with one bit for each. An instance's port is the number of its bit. */
#define PORT_OF(service, host) ((service)*HOSTS + (host))
#define OF_SERVICE(service) (((1u << HOSTS) - 1) << PORT_OF(service, 0))
#define OF_HOST(host) (1u << PORT_OF(0, host) | 1u << PORT_OF(1, host))
#define EVERY_INSTANCE (OF_SERVICE(0) | OF_SERVICE(1))

static const char *const hosts[HOSTS] = {"h0", "h1", "h2", "h3"}, *const services[SERVICES] = {"web", "db"};
static const char *const tag_lists[] = {"", "\"a\"", "\"b\"", "\"a\",\"b\""};

/* A watcher stands for a blocking query, which the agent evaluates again only if the copy's observer has heard of a change. */
struct watcher {
	const struct api_view *view;
	const char *subject, *tag;
	unsigned covered; /* The view shows these instances, if they are visible. */
	uint64_t hash;
};

struct history {
	struct catalog_copy *copy;
	char records[HOSTS * SERVICES][256]; /* These are the latest records. They are empty if the store has none. */
	uint64_t leases[HOSTS], last_lease;
	struct watcher watchers[32];
	unsigned n_watchers, notified, visible, hidden;
	unsigned seed, random, n_hidden, n_fallbacks, n_returned;
};

#define require(history, condition)                                                                                                        \
	do {                                                                                                                               \
		if (!(condition))                                                                                                          \
			fail_msg("seed %u: %s", (history)->seed, #condition);                                                              \
	} while (0)

static unsigned draw(struct history *history, unsigned count)
{
	return (unsigned)rand_r(&history->random) % count;
}

static void observe(void *arg, const struct instance *before, const struct instance *after)
{
	((struct history *)arg)->notified |= 1u << (after != NULL ? after : before)->port;
}

/* Changes ---------------------------------------------------------------------------------------------- */

static const char *key_of(unsigned port)
{
	static char key[NAME_SIZE];
	(void)snprintf(key, sizeof key, "%s/%s/id-%u", services[port / HOSTS], hosts[port % HOSTS], port);
	return key;
}

static void report_record(struct history *history, unsigned port)
{
	const char *record = history->records[port];
	copy_apply_record(history->copy, key_of(port), record[0] != '\0' ? history->leases[port % HOSTS] : 0, record, strlen(record));
}

static void report_anchor(struct history *history, unsigned host)
{
	copy_apply_anchor(history->copy, hosts[host], history->leases[host]);
}

static void publish(struct history *history, unsigned port)
{
	unsigned host = port % HOSTS, tags = draw(history, 4);
	const char *status = check_status_name((enum check_status)draw(history, 3));
	char *record = history->records[port];
	(void)snprintf(record, sizeof history->records[port],
		       "{\"name\":\"%s\",\"node\":\"%s\",\"id\":\"id-%u\",\"port\":%u,\"node_address\":\"::1\",\"tags\":[%s],"
		       "\"checks\":[{\"status\":\"%s\"}]}",
		       services[port / HOSTS], hosts[host], port, port, tag_lists[tags], status);
	if (host == 0)
		copy_put_local(history->copy, instance_decode(record, strlen(record)));
	if (history->leases[host] == 0)
		history->leases[host] = ++history->last_lease;
	report_anchor(history, host);
	report_record(history, port);
}

static void withdraw(struct history *history, unsigned port)
{
	if (port % HOSTS == 0 && copy_instance(history->copy, key_of(port)) != NULL)
		copy_remove_local(history->copy, key_of(port));
	copy_apply_record(history->copy, key_of(port), history->leases[port % HOSTS], RECORD_GONE, strlen(RECORD_GONE));
	history->records[port][0] = '\0';
}

static void expire_lease(struct history *history, unsigned host)
{
	history->leases[host] = 0;
	report_anchor(history, host);
	for (unsigned port = host; port < HOSTS * SERVICES; port += HOSTS) {
		history->records[port][0] = '\0';
		report_record(history, port);
	}
}

static void pass_time(struct history *history)
{
	static const uint64_t times_ms[] = {500, 2500, 5000, 5000, 15000, 300000};
	uint64_t ms = times_ms[draw(history, sizeof times_ms / sizeof *times_ms)];
	copy_age(history->copy, ms);
}

/* Reads ------------------------------------------------------------------------------------------------ */

/* Returns the set of these instances, except for those with a status beyond `worst`. */
static unsigned set_of(const struct instance *const *instances, size_t count, enum check_status worst)
{
	unsigned set = 0;
	for (size_t k = 0; k < count; k++)
		set |= (unsigned)(instances[k]->status <= worst) << instances[k]->port;
	return set;
}

/* A confirmed healthy instance hides the overdue ones of its service. They stay hidden only while a healthy one is not overdue. */
static unsigned model_hidden(const struct history *history)
{
	struct instance_list all = copy_instances(history->copy);
	unsigned healthy = set_of(all.items, all.count, CHECK_WARNING), overdue = 0, confirmed = 0, hidden = 0;
	for (size_t k = 0; k < all.count; k++) {
		overdue |= (unsigned)(all.items[k]->absent_ms > all.items[k]->grace_ms) << all.items[k]->port;
		confirmed |= (unsigned)all.items[k]->is_confirmed << all.items[k]->port;
	}
	for (unsigned k = 0; k < SERVICES; k++) {
		if ((OF_SERVICE(k) & healthy & confirmed) != 0)
			hidden |= OF_SERVICE(k) & overdue;
		else if ((OF_SERVICE(k) & healthy & ~overdue) != 0)
			hidden |= OF_SERVICE(k) & overdue & history->hidden;
	}
	return hidden;
}

static unsigned resolve(const struct history *history, const char *service, const char *tag)
{
	static uint8_t reply[DNS_MESSAGE_SIZE_MAX];
	char name[NAME_SIZE];
	uint8_t *query;
	size_t size;
	ldns_pkt *packet;
	(void)snprintf(name, sizeof name, "_%s._%s.service.consul", service, tag != NULL ? tag : "tcp");
	assert_int_equal(ldns_pkt_query_new_frm_str(&packet, name, LDNS_RR_TYPE_SRV, LDNS_RR_CLASS_IN, 0), LDNS_STATUS_OK);
	assert_int_equal(ldns_pkt2wire(&query, packet, &size), LDNS_STATUS_OK);
	ldns_pkt_free(packet);
	size = dns_answer(&(struct dns_zone){.copy = history->copy, .datacenter = "dc1"}, query, size, true, reply);
	free(query);
	assert_int_equal(ldns_wire2pkt(&packet, reply, size), LDNS_STATUS_OK);
	unsigned set = 0;
	for (size_t k = 0; k < ldns_pkt_ancount(packet); k++)
		set |= 1u << ldns_rdf2native_int16(ldns_rr_rdf(ldns_rr_list_rr(ldns_pkt_answer(packet), k), 2));
	ldns_pkt_free(packet);
	return set;
}

struct result {
	uint64_t hash;
	unsigned instances, hosts; /* Each is the set of those that the text names. */
};

static struct result read_view(const struct history *history, const struct watcher *watcher)
{
	const struct view_request request = {"dc1", watcher->subject, &watcher->tag, watcher->tag != NULL, CHECK_CRITICAL};
	struct evbuffer *buffer = evbuffer_new();
	struct result result = {.hash = view_render(watcher->view, history->copy, &request, buffer)};
	evbuffer_add(buffer, "", 1);
	const char *text = (const char *)evbuffer_pullup(buffer, -1);
	for (const char *id = text; (id = strstr(id, "\"id-")) != NULL; id++)
		result.instances |= 1u << (id[strlen("\"id-")] - '0');
	for (unsigned host = 0; host < HOSTS; host++)
		result.hosts |= (unsigned)(strstr(text, hosts[host]) != NULL) << host;
	evbuffer_free(buffer);
	return result;
}

static unsigned hosts_of(unsigned instances)
{
	return (instances | instances >> HOSTS) & OF_SERVICE(0);
}

/* A query with a tag may also show instances that others have replaced, but only while it has no other healthy result. */
static void check_tagged_view(struct history *history, const struct watcher *watcher, unsigned shown, unsigned visible)
{
	struct instance_list all = copy_instances(history->copy);
	unsigned healthy = set_of(all.items, all.count, CHECK_WARNING), tagged = 0;
	for (size_t k = 0; k < all.count; k++)
		tagged |= (unsigned)instance_has_tag(all.items[k], watcher->tag) << all.items[k]->port;
	tagged &= watcher->covered;
	require(history, shown == ((tagged & visible & healthy) != 0 ? tagged & visible : tagged));
	require(history, resolve(history, watcher->subject, watcher->tag) == (shown & healthy));
	history->n_fallbacks += (shown & ~visible) != 0;
}

static void check_watcher(struct history *history, struct watcher *watcher, unsigned visible, unsigned retained)
{
	const struct result result = read_view(history, watcher);
	bool has_changed = result.hash != watcher->hash;
	if (watcher->tag != NULL)
		check_tagged_view(history, watcher, result.instances, visible);
	else if (watcher->view == &view_summary)
		require(history, result.instances == retained);
	else if (watcher->view != &view_services && watcher->view != &view_nodes)
		require(history, result.instances == (visible & watcher->covered));
	if (watcher->view->scope == VIEW_OF_CATALOG && watcher->view != &view_services)
		require(history, result.hosts == ((hosts_of(visible) | 1u) & hosts_of(watcher->covered)));
	if (watcher->view == &view_services)
		require(history, has_changed || visible == history->visible);
	unsigned observed = watcher->view->scope == VIEW_OF_SERVICE ? watcher->covered : EVERY_INSTANCE;
	require(history, !has_changed || (history->notified & observed) != 0);
	watcher->hash = result.hash;
}

static void check_views(struct history *history)
{
	struct instance_list all = copy_instances(history->copy);
	unsigned retained = set_of(all.items, all.count, CHECK_CRITICAL), healthy = set_of(all.items, all.count, CHECK_WARNING);
	unsigned hidden = model_hidden(history), visible = retained & ~hidden;
	for (unsigned k = 0; k < SERVICES; k++) {
		unsigned resolved = resolve(history, services[k], NULL);
		require(history, resolved != 0 || (healthy & OF_SERVICE(k)) == 0); /* The last healthy instance stays. */
		require(history, resolved == (visible & healthy & OF_SERVICE(k)));
	}
	for (unsigned k = 0; k < history->n_watchers; k++)
		check_watcher(history, &history->watchers[k], visible, retained);
	history->n_hidden += retained != visible;
	for (size_t k = 0; k < all.count; k++)
		history->n_returned += !all.items[k]->is_confirmed && (history->hidden & visible & 1u << all.items[k]->port) != 0;
	history->visible = visible;
	history->hidden = hidden;
	history->notified = 0;
}

/* Histories -------------------------------------------------------------------------------------------- */

/* A new watch lists the store. Clients can read while the listing is incomplete. */
static void list_store(struct history *history)
{
	copy_begin_listing(history->copy);
	check_views(history);
	for (unsigned host = 0; host < HOSTS; host++)
		report_anchor(history, host);
	for (unsigned port = 0; port < HOSTS * SERVICES; port++)
		report_record(history, port);
	copy_end_listing(history->copy);
}

static void watch(struct history *history, const struct api_view *view, const char *subject, const char *tag, unsigned covered)
{
	assert_true(history->n_watchers < sizeof history->watchers / sizeof *history->watchers);
	struct watcher *watcher = &history->watchers[history->n_watchers++];
	*watcher = (struct watcher){.view = view, .subject = subject, .tag = tag, .covered = covered};
	watcher->hash = read_view(history, watcher).hash;
}

static void watch_all_views(struct history *history)
{
	watch(history, &view_nodes, "", NULL, EVERY_INSTANCE);
	watch(history, &view_services, "", NULL, EVERY_INSTANCE);
	watch(history, &view_checks_in_state, "any", NULL, EVERY_INSTANCE);
	watch(history, &view_summary, "", NULL, EVERY_INSTANCE);
	for (unsigned host = 0; host < HOSTS; host++) {
		watch(history, &view_node, hosts[host], NULL, OF_HOST(host));
		watch(history, &view_node_checks, hosts[host], NULL, OF_HOST(host));
	}
	for (unsigned k = 0; k < SERVICES; k++) {
		watch(history, &view_service, services[k], NULL, OF_SERVICE(k));
		watch(history, &view_service_health, services[k], NULL, OF_SERVICE(k));
		watch(history, &view_service_checks, services[k], NULL, OF_SERVICE(k));
		watch(history, &view_service, services[k], "a", OF_SERVICE(k));
		watch(history, &view_service_health, services[k], "b", OF_SERVICE(k));
	}
}

static void all_views_and_indexes_agree(void **state)
{
	unsigned n_hidden = 0, n_fallbacks = 0, n_returned = 0;
	(void)state;
	for (unsigned seed = 1; seed <= SEEDS; seed++) {
		struct history history = {.copy = copy_new(hosts[0], "::1"), .seed = seed, .random = seed};
		copy_set_observer(history.copy, observe, &history);
		watch_all_views(&history);
		for (unsigned k = 0; k < STEPS; k++) {
			unsigned choice = draw(&history, 11);
			if (choice < 4)
				publish(&history, draw(&history, HOSTS * SERVICES));
			else if (choice < 6)
				expire_lease(&history, draw(&history, HOSTS));
			else if (choice < 9)
				pass_time(&history);
			else if (choice < 10)
				withdraw(&history, draw(&history, HOSTS * SERVICES));
			else
				list_store(&history);
			check_views(&history);
		}
		n_hidden += history.n_hidden;
		n_fallbacks += history.n_fallbacks;
		n_returned += history.n_returned;
		copy_free(history.copy);
	}
	assert_true(n_hidden > SEEDS && n_fallbacks > SEEDS && n_returned > SEEDS / 4);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(all_views_and_indexes_agree)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
