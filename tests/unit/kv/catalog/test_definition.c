/* The parser of service definitions. The texts use single quotes for JSON's double ones. */
#include "kv/catalog/definition.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

static struct error_message problem;

static int parse(const char *fields, struct service_definition *ret)
{
	char text[1024];
	json_t *json = NULL;
	(void)snprintf(text, sizeof text, "{'name':'web',%s}", fields);
	for (char *quote; (quote = strchr(text, '\'')) != NULL;)
		*quote = '"';
	assert_int_equal(definition_load(text, strlen(text), &json, &problem), 0);
	int r = definition_parse_service(json, ret, &problem);
	json_decref(json);
	return r;
}

static void all_spellings_and_defaults_apply(void **state)
{
	struct service_definition service;
	(void)state;
	assert_int_equal(parse("'ID':'pg/p1','enabletagoverride':true,'Proxy':{},'Kind':'','Check':null,'Checks':["
			       "{'HTTP':'http://[::1]:8008/master','interval':'10ms','DeregisterCriticalServiceAfter':'150.0s'},"
			       "{'unit':'php8.2-fpm','Interval':'0s','Timeout':0,'Header':{},'Method':'','TLSSkipVerify':false},"
			       "{'CheckID':'beat','ttl':5000000000,'status':'warning'}]",
			       &service),
			 0);
	assert_true(service.enable_tag_override);
	assert_int_equal(service.n_checks, 3);
	assert_string_equal(service.checks[0].id, "service:pg/p1:1");
	assert_int_equal(service.checks[0].interval_ms, 1000);
	assert_int_equal(service.checks[0].deregister_after_ms, 150000);
	assert_int_equal(service.checks[0].initial_status, CHECK_CRITICAL);
	assert_string_equal(service.checks[1].target, "php8.2-fpm.service");
	assert_string_equal(service.checks[2].id, "beat");
	assert_int_equal(service.checks[2].ttl_ms, 5000);
	for (unsigned k = 0; k < service.n_checks; k++) { /* The agent saves the normalised form. */
		struct check_definition again;
		assert_int_equal(definition_parse_check(service.checks[k].json, &again, &problem), 0);
		assert_true(json_equal(again.json, service.checks[k].json));
		definition_release_check(&again);
	}
	definition_release_service(&service);
}

static void fields_without_an_effect_are_accepted(void **state)
{
	static const char *const cases[] = {
		"'check':{'ttl':'1s','Timeout':'1s','Interval':'1s','TLSSkipVerify':true,'FailuresBeforeCritical':3}",
		"'check':{'tcp':':80','interval':'1s','Method':'GET','Header':{'A':['b']},'Body':'a','SuccessBeforePassing':1}",
		"'check':{'http':'http://:80','interval':'1s','TCPUseTLS':true,'TTL':'0s'}",
		"'check':{'unit':'a','Token':'secret'},'Token':'secret','Namespace':'default','Connect':{'Native':false}",
		"'check':{'ttl':'1s'},'Proxy':{'MeshGateway':{},'Expose':{}}",
	};
	(void)state;
	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		struct service_definition service = {0};
		if (parse(cases[k], &service) != 0)
			fail_msg("%s gave: %s", cases[k], problem.text);
		assert_int_equal(service.n_checks, 1);
		assert_null(json_object_get(service.json, "token"));
		assert_null(json_object_get(service.checks[0].json, "token"));
		definition_release_service(&service);
	}
}

static void a_rejection_names_its_cause(void **state)
{
	static const char *const cases[][2] = {
		{"'Name':'other'", "'name' twice"},
		{"'connect':{'sidecar_service':{}}", "'connect'"},
		{"'port':'80'", "without quotes"},
		{"'port':65536", "'port'"},
		{"'tags':'a'", "'tags' must be an array"},
		{"'tags':[1]", "'tags'"},
		{"'meta':{'version':2}", "'version'"},
		{"'weights':{'critical':2}", "'critical'"},
		{"'tagged_addresses':{'wan':'10.0.0.1'}", "a tagged address must be"},
		{"'tagged_addresses':{'wan':{'address':'a','port':65536}}", "'port'"},
		{"'tagged_addresses':{'wan':{'address':'a','zone':'b'}}", "'zone'"},
		{"'tagged_addresses':{'a':1,'b':1,'c':1,'d':1,'e':1,'f':1,'g':1,'h':1,'i':1}", "at most 8"},
		{"'id':'a\\nb'", "'a b'"},
		{"'address':'127.0.0.1:80'", "'address'"},
		{"'address':'127.0.0.256'", "'address'"},
		{"'address':'0.0.0.0'", "'address'"},
		{"'address':'a..b'", "'address'"},
		{"'checks':['x']", "a check must be"},
		{"'checks':[{},{},{},{},{},{},{},{},{}]", "at most 8"},
		{"'checks':[{'id':'a','ttl':'1s'},{'id':'a','ttl':'1s'}]", "two checks"},
		{"'check':{'id':'serfHealth','ttl':'1s'}", "reserved"},
		{"'check':{'id':'_node_maintenance','ttl':'1s'}", "reserved"},
		{"'check':{'id':'_service_maintenance:db','ttl':'1s'}", "reserved"},
		{"'check':{'grpc':':80'}", "'grpc'"},
		{"'check':{'ttl':10}", "with a unit"},
		{"'check':{'ttl':-1}", "with a unit"},
		{"'check':{'ttl':'1s','unit':'a'}", "exactly one"},
		{"'check':{'ttl':'1s','status':'up'}", "'status'"},
		{"'check':{'unit':'a b'}", "systemd unit"},
		{"'check':{'tcp':':80','interval':'1s','TCPUseTLS':true}", "'tcp_use_tls'"},
		{"'check':{'http':'http://:80','interval':'1s','Body':'a'}", "'body'"},
		{"'check':{'http':'http://:80','interval':'1s','FailuresBeforeCritical':2}", "'failures_before_critical'"},
		{"'check':{'unit':'a','SuccessBeforePassing':2}", "'success_before_passing'"},
		{"'check':{'ttl':'1s','Namespace':'team'}", "'namespace'"},
		{"'Partition':'team'", "'partition'"},
		{"'Kind':'connect-proxy'", "'kind'"},
		{"'Proxy':{'LocalServicePort':80}", "'proxy'"},
		{"'Connect':{'Native':true}", "'Native'"},
		{"'tagged_addresses':{'wan':{'address':1}}", "'address' must be a string"},
		{"'check':{'tcp':':80'}", "'interval'"},
		{"'check':{'tcp':'localhost'}", "must look like"},
		{"'check':{'tcp':'[::1:80'}", "must look like"},
		{"'check':{'tcp':'localhost:80/'}", "must look like"},
		{"'check':{'http':'http://localhost:/health'}", "must look like"},
		{"'check':{'http':'http://user:password@localhost/'}", "'header'"},
		{"'check':{'http':'http://localhost/a@b c'}", "must look like"},
		{"'check':{'http':'https://localhost'}", "https"},
		{"'check':{'http':'http://localhost/a\\r\\nb'}", "must look like"},
		{"'check':{'http':'http://:80','interval':'1s','header':{'A':['b\\nc']}}", "'header'"},
	};
	struct service_definition service;
	(void)state;
	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++)
		if (parse(cases[k][0], &service) == 0 || strstr(problem.text, cases[k][1]) == NULL)
			fail_msg("%s gave: %s", cases[k][0], problem.text);
}

/* The agent logs each rejection, and a definition can have passwords in its tags, headers and URLs. */
static void a_rejection_quotes_no_value(void **state)
{
	static const char *const texts[] = {
		"{\"token\" \"secret\"}",
		"{\"token\": secret}",
		"{\"token\": \"secret",
		"{\"token\": \"secret\\x\"}",
		"{\"token\": \"secret\n\"}",
		"{\"token\": \"secret\\ud800\"}",
		"{\"token\": \"secret\\u0000\"}",
		"{} secret",
		"{\"name\": \"web\", \"address\": \"user:secret@db\"}",
		"{\"name\": \"web\", \"check\": {\"http\": \"http://user:secret@localhost/\"}}",
	};
	(void)state;
	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++) {
		struct service_definition service;
		json_t *json = NULL;
		int r = definition_load(texts[k], strlen(texts[k]), &json, &problem);
		if (r == 0)
			r = definition_parse_service(json, &service, &problem);
		json_decref(json);
		if (r == 0 || strstr(problem.text, "secret") != NULL || strcasestr(problem.text, "d800") != NULL)
			fail_msg("%s gave: %s", texts[k], problem.text);
	}
}

static void a_copied_text_fits_when_escaped(void **state)
{
	char text[6];
	(void)state;
	copy_printable(text, sizeof text, "\"\\\"");
	assert_string_equal(text, "\"\\");
	copy_printable(text, sizeof text, "\n\xffää");
	assert_string_equal(text, "  ä");
}

static void endpoints_have_a_host_a_port_and_a_path(void **state)
{
	static const struct {
		const char *text, *host, *path;
		unsigned port;
	} urls[] = {{"http://localhost", "localhost", "", 80},
		    {"HTTP://:8080/up?a={b}#c", "", "/up?a={b}#c", 8080},
		    {"http://[::1]:81?a", "::1", "?a", 81},
		    {"http://[127.0.0.1]/", "127.0.0.1", "/", 80}};
	struct check_endpoint endpoint;
	(void)state;
	for (size_t k = 0; k < sizeof urls / sizeof *urls; k++) {
		assert_true(check_parse_url(urls[k].text, &endpoint));
		assert_string_equal(endpoint.host, urls[k].host);
		assert_string_equal(endpoint.path, urls[k].path);
		assert_int_equal(endpoint.port, urls[k].port);
	}
	assert_true(check_parse_host_and_port("[my_host]:5432", &endpoint));
	assert_string_equal(endpoint.host, "my_host");
	assert_int_equal(endpoint.port, 5432);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(endpoints_have_a_host_a_port_and_a_path), cmocka_unit_test(all_spellings_and_defaults_apply),
		cmocka_unit_test(fields_without_an_effect_are_accepted),   cmocka_unit_test(a_rejection_names_its_cause),
		cmocka_unit_test(a_copied_text_fits_when_escaped),	   cmocka_unit_test(a_rejection_quotes_no_value),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
