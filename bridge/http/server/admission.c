#include "bridge/http/server/admission.h"

#include "bridge/http/server/router.h"
#include "bridge/http/server/tokens.h"
#include "kv/client/base/line.h"

#include <arpa/inet.h>
#include <strings.h>

const struct http_problem admission_no_token = {403, "Permission denied: send the token in the header X-Consul-Token"};

/* A web site can make its own name resolve to 127.0.0.1 (DNS rebinding), but the browser then sends that name as the host. */
static bool is_own_host(const char *header)
{
	struct in6_addr address;
	char host[INET6_ADDRSTRLEN] = "";
	bool is_ipv6 = header[0] == '[';
	size_t size = strcspn(header + is_ipv6, is_ipv6 ? "]" : ":/?");
	if (size >= sizeof host)
		return false;
	memcpy(host, header + is_ipv6, size);
	return strcasecmp(host, "localhost") == 0 || inet_pton(is_ipv6 ? AF_INET6 : AF_INET, host, &address) == 1;
}

static struct bytes choose_token(struct bytes header, struct bytes authorization, struct bytes option)
{
	size_t scheme_size = strlen("Bearer ");
	bool is_bearer = authorization.size >= scheme_size && strncasecmp((const char *)authorization.data, "Bearer ", scheme_size) == 0;
	return header.size > 0 ? header : is_bearer ? bytes_after(authorization, scheme_size) : option;
}

static struct http_problem check_token(struct bytes given)
{
	if (!tokens_exist() || tokens_contain(given))
		return NO_PROBLEM;
	return given.size == 0 ? admission_no_token : (struct http_problem){403, "Permission denied: the token is wrong"};
}

struct http_problem admission_check_early(const struct request_preview *preview)
{
	struct arena arena = {0};
	struct http_target target = {0};
	struct bytes header = preview_header(preview, "X-Consul-Token");
	if (header.size == 0 && tokens_exist())
		(void)target_decode(&arena, (const char *)arena_copy(&arena, preview_target(preview)).data, &target);
	struct http_problem problem =
		check_token(choose_token(header, preview_header(preview, "Authorization"), target_option(&target, "token")));
	arena_release(&arena);
	return problem;
}

static struct bytes find_header(const struct http_call *call, const char *name)
{
	const char *value = evhttp_find_header(evhttp_request_get_input_headers(call->request), name);
	return value != NULL ? bytes_of(value) : (struct bytes){0};
}

static struct bytes find_token(const struct http_call *call)
{
	return choose_token(find_header(call, "X-Consul-Token"), find_header(call, "Authorization"), target_option(&call->target, "token"));
}

/* A page cannot forge either header. Sec-Fetch-Site decides if the browser sends it, because it stays right behind a proxy. */
static bool is_same_origin(struct http_call *call, const char *host)
{
	struct bytes site = find_header(call, "Sec-Fetch-Site"), origin = find_header(call, "Origin");
	if (site.data != NULL)
		return line_word_is(&site, "same-origin");
	return origin.data == NULL || (host != NULL && bytes_equal(origin, arena_join(&call->arena, "http://", bytes_of(host))));
}

/* A browser reaches a Unix socket only through a tunnel or a proxy, where the socket's permissions protect nothing. */
static struct http_problem check_browser(struct http_call *call, const char *host)
{
	if (!is_same_origin(call, host))
		return (struct http_problem){403, "Permission denied: web browsers are served only through the page /ui/"};
	if (!tokens_exist())
		return (struct http_problem){403, "Permission denied: browsers need a token, but this gateway has none; use --token-file"};
	if (target_has(&call->target, "token"))
		return (struct http_problem){403, "Permission denied: a browser must send the token in a header, and not in the URL"};
	return check_token(find_token(call));
}

static struct http_problem check_client(struct http_call *call, enum http_audience audience)
{
	/* The token would give a monitoring system access to all keys. */
	if (audience == AUDIENCE_MONITORING)
		return NO_PROBLEM;
	struct bytes token = find_token(call);
	/* A watcher without a token must get an error, because it would otherwise wait for ever on an empty list. */
	bool is_plain_read = call->method == EVHTTP_REQ_GET && !target_has(&call->target, "index");
	call->is_anonymous = audience == AUDIENCE_ANONYMOUS && is_plain_read && tokens_exist() && token.size == 0;
	return call->is_anonymous ? NO_PROBLEM : check_token(token);
}

struct http_problem admission_check(struct http_call *call, bool is_tcp)
{
	const char *uri = evhttp_request_get_uri(call->request), *host = (const char *)find_header(call, "Host").data;
	/* The host in an absolute target replaces the Host header (RFC 9112, section 3.2.2). */
	if (strncasecmp(uri, "http://", strlen("http://")) == 0) {
		host = uri + strlen("http://");
		uri = host + strcspn(host, "/?");
	}
	struct http_problem problem = target_decode(&call->arena, uri, &call->target);
	if (problem.status != 0)
		return problem;
	enum http_audience audience = router_audience(call->target.path);
	bool is_browser = find_header(call, "Origin").data != NULL || find_header(call, "Sec-Fetch-Site").data != NULL ||
			  audience == AUDIENCE_BROWSERS || audience == AUDIENCE_PUBLIC;
	if (audience != AUDIENCE_PUBLIC)
		problem = is_browser ? check_browser(call, host) : check_client(call, audience);
	/* DNS rebinding gives a web page no token, so a request with a valid one may have any host. */
	bool is_foreign = (is_tcp || is_browser) && host != NULL && !is_own_host(host);
	if (problem.status == 0 && is_foreign && !tokens_contain(find_token(call)))
		return (struct http_problem){403,
					     "Permission denied: without a token, the Host header must be localhost or an IP address; a "
					     "proxy must replace it"};
	return problem;
}
