/* Queries systemd-resolved and systemd-networkd on the system bus. */
#include "common/host/systemd/network.h"

#include "common/base/clock.h"

#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-bus.h>

/* From this version on, only a link that is a default route for names displaces the fallback servers. */
#define VERSION_THAT_KEEPS_FALLBACK 257

struct object {
	const char *service, *path, *interface;
};

static const struct object manager = {"org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager"};
static const struct object resolved = {"org.freedesktop.resolve1", "/org/freedesktop/resolve1", "org.freedesktop.resolve1.Manager"};

/* Returns a reply that is positioned at the property's value, or NULL. The caller releases the reply. */
static sd_bus_message *get_property(const struct object *object, const char *name, uint64_t deadline_us)
{
	sd_bus *bus = NULL;
	sd_bus_message *call = NULL, *reply = NULL;
	const uint64_t now_us = clock_us(CLOCK_MONOTONIC);
	if (now_us >= deadline_us)
		return NULL;
	int r = sd_bus_open_system(&bus);
	if (r >= 0)
		r = sd_bus_message_new_method_call(bus, &call, object->service, object->path, "org.freedesktop.DBus.Properties", "Get");
	if (r >= 0)
		r = sd_bus_message_set_auto_start(call, 0);
	if (r >= 0)
		r = sd_bus_message_append(call, "ss", object->interface, name);
	if (r >= 0)
		r = sd_bus_call(bus, call, deadline_us - now_us, NULL, &reply);
	if (r >= 0)
		r = sd_bus_message_enter_container(reply, 'v', NULL);
	sd_bus_message_unref(call);
	sd_bus_close_unref(bus);
	return r < 0 ? sd_bus_message_unref(reply) : reply;
}

/* Returns "" if the property cannot be read. */
static struct fixed_string get_text(const struct object *object, const char *name, uint64_t deadline_us)
{
	const char *value = "";
	sd_bus_message *reply = get_property(object, name, deadline_us);
	const bool has_value = reply != NULL && sd_bus_message_read(reply, "s", &value) > 0;
	const struct fixed_string text = string_format("%s", has_value ? value : "");
	sd_bus_message_unref(reply);
	return text;
}

/* Counts the servers in one of systemd-resolved's lists that do not belong to the link. Returns -1 if the list cannot be read. */
static int count_servers(const char *list, const char *link, uint64_t deadline_us)
{
	const unsigned link_index = if_nametoindex(link);
	sd_bus_message *reply = get_property(&resolved, list, deadline_us);
	int n = 0, r = reply == NULL ? -1 : sd_bus_message_enter_container(reply, 'a', "(iiay)");
	while (r > 0 && (r = sd_bus_message_enter_container(reply, 'r', "iiay")) > 0) {
		int32_t index = 0;
		r = sd_bus_message_read(reply, "i", &index);
		if (r > 0)
			r = sd_bus_message_skip(reply, "iay");
		if (r > 0)
			r = sd_bus_message_exit_container(reply);
		const bool is_global = index == 0;
		if (is_global || (unsigned)index != link_index)
			n++;
	}
	sd_bus_message_unref(reply);
	return r < 0 ? -1 : n;
}

bool systemd_link_displaces_fallback_dns(const char *link, uint64_t deadline_us)
{
	if (count_servers("DNS", link, deadline_us) != 0 || count_servers("FallbackDNS", link, deadline_us) <= 0)
		return false;
	/* systemd-resolved does not report its version, but it is always released together with systemd. */
	const struct fixed_string version = get_text(&manager, "Version", deadline_us);
	return strtol(version.text + strcspn(version.text, "0123456789"), NULL, 10) < VERSION_THAT_KEEPS_FALLBACK;
}

/* Reads the next entry of the property Domains. The name is valid for as long as the reply. */
static bool read_domain(sd_bus_message *reply, int32_t *ret_index, const char **ret_name)
{
	return sd_bus_message_read(reply, "(isb)", ret_index, ret_name, NULL) > 0;
}

static sd_bus_message *get_domains(uint64_t deadline_us)
{
	sd_bus_message *reply = get_property(&resolved, "Domains", deadline_us);
	return reply != NULL && sd_bus_message_enter_container(reply, 'a', "(isb)") > 0 ? reply : sd_bus_message_unref(reply);
}

static bool link_has_domain(const char *link, const char *domain, uint64_t deadline_us)
{
	const unsigned link_index = if_nametoindex(link);
	sd_bus_message *reply = link_index != 0 ? get_domains(deadline_us) : NULL;
	const char *name = "";
	bool is_found = false;
	for (int32_t index = 0; !is_found && reply != NULL && read_domain(reply, &index, &name);)
		is_found = (unsigned)index == link_index && strcasecmp(name, domain) == 0;
	sd_bus_message_unref(reply);
	return is_found;
}

bool systemd_find_foreign_domain(const char *link, bool (*matches)(const char *domain, const void *arg), const void *arg,
				 uint64_t deadline_us, struct systemd_domain *ret)
{
	sd_bus_message *reply = get_domains(deadline_us);
	const char *name = "";
	int32_t index = 0;
	bool is_found = false;
	while (!is_found && reply != NULL && read_domain(reply, &index, &name))
		is_found = matches(name, arg) && !link_has_domain(link, name, deadline_us);
	*ret = (struct systemd_domain){.name = string_format("%s", name)};
	if (is_found && index != 0)
		(void)if_indextoname((unsigned)index, ret->link);
	sd_bus_message_unref(reply);
	return is_found;
}

bool systemd_networkd_manages(const char *link, uint64_t deadline_us)
{
	/* An object path escapes the first digit of a number, which is 0x30 to 0x39 in ASCII. */
	const struct fixed_string path = string_format("/org/freedesktop/network1/link/_3%u", if_nametoindex(link));
	const struct object object = {"org.freedesktop.network1", path.text, "org.freedesktop.network1.Link"};
	const struct fixed_string state = get_text(&object, "AdministrativeState", deadline_us);
	return strcmp(state.text, "configuring") == 0 || strcmp(state.text, "configured") == 0 || strcmp(state.text, "failed") == 0;
}
