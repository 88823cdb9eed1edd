/* ldns parses the query and converts names. The reply is appended record by record, because ldns cannot fit a packet to a size. */
#include "bridge/agent/dns/answer.h"

#include "common/base/minmax.h"
#include "kv/client/base/line.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <ldns/ldns.h>
#include <nettle/base16.h>

#define DOMAIN "consul"
#define NAME_SIZE (LDNS_MAX_DOMAINLEN + 1)
#define PLAIN_UDP_SIZE 512u
#define LARGE_UDP_SIZE 8192u
#define UDP_SIZE_MAX 65507u
#define OFFERED_UDP_SIZE 1232u
#define OPT_SIZE 11u
#define RECORD_HEAD_SIZE 12u /* a compressed owner, the type, the class, the TTL and the size */
#define SRV_HEAD_SIZE 6u
#define POINTER 0xc000u
#define POINTER_MAX 0x3fffu
#define QUESTION LDNS_HEADER_SIZE
#define RCODE_BADVERS 16u
#define ALIASES_MAX 4u /* The limit also ends a circle of aliases. */

struct dns_section {
	uint8_t *bytes;
	size_t size;
	uint16_t n_records;
};

struct dns_reply {
	struct dns_zone *zone;
	ldns_rr_type type;
	struct dns_section main, additional; /* `main` has the header, the question, and the answers or else the SOA. */
	size_t size_max;
	size_t domain_offset;
	size_t owner_offset; /* where the reply has the name that is being answered: in the question, or in the last CNAME */
	const char *alias;   /* the host name of a CNAME that was just added, or NULL */
	bool is_truncated, is_negative;
};

static void append_bytes(struct dns_section *section, const void *bytes, size_t size)
{
	raft_assert(section->size + size <= DNS_MESSAGE_SIZE_MAX);
	memcpy(section->bytes + section->size, bytes, size);
	section->size += size;
}

static void append_u16(struct dns_section *section, size_t number)
{
	append_bytes(section, &(uint16_t){htons((uint16_t)number)}, 2);
}

static void append_u32(struct dns_section *section, uint32_t number)
{
	append_bytes(section, &(uint32_t){htonl(number)}, 4);
}

/* Writes what comes between a record's owner and its data. */
static void append_head(struct dns_section *section, ldns_rr_type type, size_t data_size)
{
	append_u16(section, type);
	append_u16(section, LDNS_RR_CLASS_IN);
	append_u32(section, 0);
	append_u16(section, data_size);
	section->n_records++;
}

/* Begins an answer, unless the reply has no space for it and `additional_size` more bytes. */
static bool begin_answer(struct dns_reply *reply, ldns_rr_type type, size_t data_size, size_t additional_size)
{
	reply->is_truncated |= reply->main.size + reply->additional.size + RECORD_HEAD_SIZE + data_size + additional_size > reply->size_max;
	if (reply->is_truncated)
		return false;
	append_u16(&reply->main, POINTER | reply->owner_offset);
	append_head(&reply->main, type, data_size);
	return true;
}

static ldns_rr_type type_of(const struct ip_address *ip)
{
	return ip->size == 4 ? LDNS_RR_TYPE_A : LDNS_RR_TYPE_AAAA;
}

static bool asks_for_addresses(const struct dns_reply *reply)
{
	return reply->type == LDNS_RR_TYPE_A || reply->type == LDNS_RR_TYPE_AAAA;
}

static void add_address(struct dns_reply *reply, const struct ip_address *ip)
{
	bool is_wanted = ip->size > 0 && (reply->type == type_of(ip) || reply->type == LDNS_RR_TYPE_ANY);
	if (is_wanted && begin_answer(reply, type_of(ip), ip->size, 0))
		append_bytes(&reply->main, ip->bytes, ip->size);
}

static void add_alias(struct dns_reply *reply, const char *host)
{
	ldns_rdf *name = must_have(ldns_dname_new_frm_str(host));
	if (begin_answer(reply, LDNS_RR_TYPE_CNAME, ldns_rdf_size(name), 0)) {
		reply->owner_offset = reply->main.size;
		reply->alias = host;
		append_bytes(&reply->main, ldns_rdf_data(name), ldns_rdf_size(name));
	}
	ldns_rdf_deep_free(name);
}

/* The SOA's last number is the TTL of negative answers. It is 0, so that resolvers do not cache that a name does not exist. */
static void add_soa(struct dns_reply *reply)
{
	static const char names[] = "\002ns\006" DOMAIN "\000\012hostmaster\006" DOMAIN;
	static const uint32_t numbers[] = {1, 3600, 600, 86400, 0};
	append_u16(&reply->main, POINTER | reply->domain_offset);
	append_head(&reply->main, LDNS_RR_TYPE_SOA, sizeof names + sizeof numbers);
	append_bytes(&reply->main, names, sizeof names);
	for (size_t k = 0; k < sizeof numbers / sizeof *numbers; k++)
		append_u32(&reply->main, numbers[k]);
}

static ldns_rdf *target_of(const struct instance *instance, const char *datacenter)
{
	char name[NAME_SIZE], hex[2 * sizeof instance->ip.bytes + 1] = "";
	if (instance->ip.size == 0)
		return ldns_dname_new_frm_str(instance->address);
	if (instance->address[0] == '\0') {
		(void)snprintf(name, sizeof name, "%s.node.%s." DOMAIN, instance->node, datacenter);
	} else {
		base16_encode_update(hex, instance->ip.size, instance->ip.bytes);
		(void)snprintf(name, sizeof name, "%s.addr.%s." DOMAIN, hex, datacenter);
	}
	return ldns_dname_new_frm_str(name);
}

static void add_srv(struct dns_reply *reply, const struct instance *instance, bool with_address)
{
	ldns_rdf *target = must_have(target_of(instance, reply->zone->datacenter));
	size_t size = ldns_rdf_size(target), offset = reply->main.size + RECORD_HEAD_SIZE + SRV_HEAD_SIZE;
	size_t address_size = RECORD_HEAD_SIZE + instance->ip.size + (offset <= POINTER_MAX ? 0 : size);
	if (begin_answer(reply, LDNS_RR_TYPE_SRV, SRV_HEAD_SIZE + size, with_address ? address_size : 0)) {
		append_u16(&reply->main, 1);
		append_u16(&reply->main, instance->status == CHECK_PASSING ? instance->passing_weight : instance->warning_weight);
		append_u16(&reply->main, instance->port);
		append_bytes(&reply->main, ldns_rdf_data(target), size);
	}
	if (with_address && !reply->is_truncated) {
		if (offset <= POINTER_MAX)
			append_u16(&reply->additional, POINTER | offset);
		else
			append_bytes(&reply->additional, ldns_rdf_data(target), size);
		append_head(&reply->additional, type_of(&instance->ip), instance->ip.size);
		append_bytes(&reply->additional, instance->ip.bytes, instance->ip.size);
	}
	ldns_rdf_deep_free(target);
}

/* Services --------------------------------------------------------------------------------------------- */

static int compare_addresses(const struct instance *a, const struct instance *b)
{
	return memcmp(&a->ip, &b->ip, sizeof a->ip);
}

static int compare_targets(const struct instance *a, const struct instance *b)
{
	int order = compare_addresses(a, b);
	if (order == 0)
		order = strcmp(a->address, b->address);
	return order == 0 && a->address[0] == '\0' ? strcmp(a->node, b->node) : order;
}

static int compare_endpoints(const void *left, const void *right)
{
	const struct instance *a = *(const struct instance *const *)left, *b = *(const struct instance *const *)right;
	int order = compare_targets(a, b);
	return order != 0 ? order : a->port - b->port;
}

/* Clients of SRV choose by weight, and HAProxy replaces its servers if a truncated answer changes. So the order is fixed. */
static void add_srvs(struct dns_reply *reply, const struct instance **sorted, size_t count)
{
	for (size_t k = 0; k < count && !reply->is_truncated; k++) {
		bool is_new_target = k == 0 || compare_targets(sorted[k - 1], sorted[k]) != 0;
		if (is_new_target || sorted[k - 1]->port != sorted[k]->port)
			add_srv(reply, sorted[k], is_new_target && sorted[k]->ip.size > 0);
	}
}

/* Most clients use only the first address, so a random order spreads their load. glibc undoes that for its own subnet, by sorting. The
 * reply still has all addresses, because proxies such as HAProxy need them. */
static void add_addresses(struct dns_reply *reply, const struct instance **sorted, size_t count)
{
	/* A CNAME must be a name's only record, so it is used only if no instance has an IP address. Host names sort before addresses. */
	bool has_only_host_names = sorted[count - 1]->ip.size == 0;
	if (has_only_host_names) {
		add_alias(reply, sorted[(size_t)rand_r(&reply->zone->seed) % count]->address);
		return;
	}
	size_t n_distinct = 1;
	for (size_t k = 1; k < count; k++)
		if (compare_addresses(sorted[n_distinct - 1], sorted[k]) != 0)
			sorted[n_distinct++] = sorted[k];
	while (n_distinct > 0 && !reply->is_truncated) {
		size_t chosen = (size_t)rand_r(&reply->zone->seed) % n_distinct;
		add_address(reply, &sorted[chosen]->ip);
		sorted[chosen] = sorted[--n_distinct];
	}
}

/* Each of the answer_ functions returns false if the name does not exist. Here, `labels` is [TAG.]NAME or _NAME._TAG. */
static bool answer_service(struct dns_reply *reply, char *labels)
{
	const char *name = labels, *tag = NULL;
	char *dot = strrchr(labels, '.');
	if (dot != NULL && labels[0] == '_' && dot[1] == '_') {
		name = labels + 1;
		tag = strcmp(dot + 2, "tcp") == 0 ? NULL : dot + 2;
	} else if (dot != NULL) {
		name = dot + 1;
		tag = labels;
	}
	if (dot != NULL)
		*dot = '\0';
	struct instance_list service = copy_service(reply->zone->copy, name);
	const struct instance **healthy = must_have(malloc((service.count + 1) * sizeof(void *)));
	size_t count = copy_select(service, &tag, tag != NULL, CHECK_WARNING, healthy);
	qsort(healthy, count, sizeof(void *), compare_endpoints);
	if (reply->type == LDNS_RR_TYPE_SRV)
		add_srvs(reply, healthy, count);
	else if (count > 0)
		add_addresses(reply, healthy, count);
	free(healthy);
	return count > 0;
}

/* Names ------------------------------------------------------------------------------------------------ */

static bool answer_node(struct dns_reply *reply, const char *name)
{
	const struct catalog_node *node = copy_node(reply->zone->copy, name);
	if (node == NULL || (node->n_instances == 0 && !node->is_local))
		return false;
	struct ip_address ip = ip_address_parse(node->address);
	add_address(reply, &ip);
	return true;
}

static bool answer_hex(struct dns_reply *reply, const char *hex)
{
	size_t size = strspn(hex, "0123456789abcdef");
	struct ip_address ip = {.size = (uint8_t)(size / 2)};
	if (hex[size] != '\0' || (size != 8 && size != 32))
		return false;
	for (size_t k = 0; k < size; k++)
		ip.bytes[k / 2] = (uint8_t)(ip.bytes[k / 2] * 16 + line_hex_digit((uint8_t)hex[k]));
	add_address(reply, &ip);
	return true;
}

static bool strip_last_label(char *name, const char *label)
{
	char *dot = strrchr(name, '.');
	if (strcmp(dot != NULL ? dot + 1 : name, label) != 0)
		return false;
	*(dot != NULL ? dot : name) = '\0';
	return true;
}

/* A name such as _tcp.consul must not get NXDOMAIN, because a resolver may conclude that _web._tcp.consul does not exist either. */
static bool is_tag_label(const char *name)
{
	return name[0] == '_' && strchr(name, '.') == NULL;
}

static bool is_srv_form(const char *name)
{
	const char *dot = strchr(name, '.');
	return name[0] == '_' && dot != NULL && is_tag_label(dot + 1);
}

/* Names such as service.consul exist without records, because a resolver may conclude from NXDOMAIN that nothing below them exists. */
static bool answer_name(struct dns_reply *reply, char *name)
{
	if (name[0] == '\0' && reply->type == LDNS_RR_TYPE_SOA)
		add_soa(reply);
	(void)strip_last_label(name, reply->zone->datacenter);
	if (strip_last_label(name, "service")) {
		bool has_names_below = name[0] == '\0' || is_tag_label(name);
		return answer_service(reply, name) || has_names_below;
	}
	if (strip_last_label(name, "node"))
		return name[0] == '\0' || answer_node(reply, name);
	if (strip_last_label(name, "addr"))
		return name[0] == '\0' || answer_hex(reply, name);
	if (is_srv_form(name)) /* Consul answers _NAME._TAG.consul like _NAME._TAG.service.consul. */
		return answer_service(reply, name);
	return name[0] == '\0' || is_tag_label(name);
}

/* glibc and dnsmasq expect the server that sends a CNAME to send its address too. The agent can do that only for its own domain. */
static void follow_aliases(struct dns_reply *reply)
{
	for (unsigned n_aliases = 1; asks_for_addresses(reply) && reply->alias != NULL && n_aliases <= ALIASES_MAX; n_aliases++) {
		char name[NAME_SIZE] = "";
		size_t size = strlen(reply->alias);
		size -= reply->alias[size - 1] == '.';
		for (size_t k = 0; k < size; k++)
			name[k] = (char)tolower((uint8_t)reply->alias[k]);
		reply->alias = NULL;
		if (strip_last_label(name, DOMAIN))
			(void)answer_name(reply, name); /* If the target does not exist, the reply has only the CNAME. */
	}
}

/* Joins the labels with dots, in lowercase. Unlike ldns it escapes nothing, because a tag may have any character. */
static void name_to_text(const ldns_rdf *name, char text[NAME_SIZE])
{
	size_t size = 0;
	for (const uint8_t *label = ldns_rdf_data(name); label[0] != 0; label += 1 + label[0]) {
		if (size > 0)
			text[size++] = '.';
		for (unsigned k = 1; k <= label[0]; k++)
			text[size++] = (char)(label[k] == '.' || label[k] == '\0' ? '\1' : tolower(label[k]));
	}
	text[size] = '\0';
}

/* Returns the reply's code. */
static unsigned answer_question(struct dns_reply *reply, const ldns_pkt *query)
{
	char name[NAME_SIZE] = "";
	const ldns_rr *question = ldns_rr_list_rr(ldns_pkt_question(query), 0);
	const ldns_rdf *owner = ldns_rr_owner(question);
	reply->type = ldns_rr_get_type(question);
	append_bytes(&reply->main, ldns_rdf_data(owner), ldns_rdf_size(owner));
	reply->domain_offset = reply->main.size - sizeof "." DOMAIN;
	append_u16(&reply->main, reply->type);
	append_u16(&reply->main, ldns_rr_get_class(question));
	ldns_write_uint16(reply->main.bytes + LDNS_QDCOUNT_OFF, 1);
	if (ldns_pkt_edns_version(query) != 0)
		return RCODE_BADVERS;
	name_to_text(owner, name);
	bool is_transfer = reply->type == LDNS_RR_TYPE_AXFR || reply->type == LDNS_RR_TYPE_IXFR;
	if (ldns_rr_get_class(question) != LDNS_RR_CLASS_IN || is_transfer || !strip_last_label(name, DOMAIN))
		return LDNS_RCODE_REFUSED;
	if (reply->zone->copy == NULL)
		return LDNS_RCODE_SERVFAIL;
	bool exists = answer_name(reply, name);
	if (!exists && !copy_is_known(reply->zone->copy))
		return LDNS_RCODE_SERVFAIL;
	follow_aliases(reply);
	LDNS_AA_SET(reply->main.bytes);
	reply->is_negative = reply->main.n_records == 0 && !reply->is_truncated;
	if (reply->is_negative)
		add_soa(reply);
	return exists ? LDNS_RCODE_NOERROR : LDNS_RCODE_NXDOMAIN;
}

/* HAProxy discards a reply with addresses if it has the flag TC, and so would lose all servers of a large service. It offers 512 bytes
 * through EDNS by default, and is often set to 8192, which hold 500 addresses. Other clients get the flag, because they then
 * fetch all addresses over TCP. */
static bool accepts_a_part(const struct dns_reply *reply, const ldns_pkt *query)
{
	bool has_addresses = asks_for_addresses(reply) && reply->main.n_records > 0;
	size_t offered_size = ldns_pkt_edns_udp_size(query); /* The size is 0 without EDNS. */
	return has_addresses && (offered_size == PLAIN_UDP_SIZE || offered_size >= LARGE_UDP_SIZE);
}

static void add_opt(struct dns_section *section, unsigned code, bool dnssec_ok)
{
	append_bytes(section, "", 1);
	append_u16(section, LDNS_RR_TYPE_OPT);
	append_u16(section, OFFERED_UDP_SIZE);
	append_u16(section, code >> 4 << 8);
	append_u16(section, dnssec_ok ? 0x8000 : 0);
	append_u16(section, 0);
	section->n_records++;
}

size_t dns_answer(struct dns_zone *zone, const uint8_t *query, size_t size, bool is_tcp, uint8_t ret_reply[DNS_MESSAGE_SIZE_MAX])
{
	uint8_t additional[DNS_MESSAGE_SIZE_MAX];
	struct dns_reply reply = {
		.zone = zone, .owner_offset = QUESTION, .main = {.bytes = ret_reply}, .additional = {.bytes = additional}};
	ldns_pkt *packet = NULL;
	if (size < LDNS_HEADER_SIZE || LDNS_QR_WIRE(query))
		return 0;
	uint8_t header[LDNS_HEADER_SIZE] = {query[0], query[1], (uint8_t)(LDNS_QR_MASK | (query[2] & (LDNS_OPCODE_MASK | LDNS_RD_MASK)))};
	append_bytes(&reply.main, header, sizeof header);
	unsigned code = LDNS_RCODE_FORMERR;
	bool is_plausible = LDNS_QDCOUNT(query) == 1 && LDNS_ANCOUNT(query) + LDNS_NSCOUNT(query) + LDNS_ARCOUNT(query) <= 2;
	if (LDNS_OPCODE_WIRE(query) != LDNS_PACKET_QUERY) {
		code = LDNS_RCODE_NOTIMPL;
	} else if (is_plausible && ldns_wire2pkt(&packet, query, size) == LDNS_STATUS_OK) {
		bool has_edns = ldns_pkt_edns(packet);
		size_t udp_size = min_u64(max_u64(ldns_pkt_edns_udp_size(packet), PLAIN_UDP_SIZE), UDP_SIZE_MAX);
		reply.size_max = (is_tcp ? DNS_MESSAGE_SIZE_MAX : udp_size) - (has_edns ? OPT_SIZE : 0);
		code = answer_question(&reply, packet);
		if (reply.is_truncated && !is_tcp && !accepts_a_part(&reply, packet))
			LDNS_TC_SET(ret_reply);
		if (has_edns)
			add_opt(&reply.additional, code, ldns_pkt_edns_do(packet));
		ldns_pkt_free(packet);
	}
	ret_reply[3] = code & LDNS_RCODE_MASK;
	ldns_write_uint16(ret_reply + (reply.is_negative ? LDNS_NSCOUNT_OFF : LDNS_ANCOUNT_OFF), reply.main.n_records);
	ldns_write_uint16(ret_reply + LDNS_ARCOUNT_OFF, reply.additional.n_records);
	append_bytes(&reply.main, additional, reply.additional.size);
	return reply.main.size;
}
