#include "bridge/http/model/read_options.h"

#include "bridge/http/model/validation.h"
#include "common/base/duration.h"
#include "common/base/minmax.h"

#define WAIT_DEFAULT_MS (5u * 60000u)
#define WAIT_MAX_MS (10u * 60000u)

static struct http_problem decode_option(const struct bytes *name, struct bytes value, struct read_options *options)
{
	options->consistent |= line_word_is(name, "consistent");
	options->stale |= line_word_is(name, "stale");
	if (value.size == 0)
		return NO_PROBLEM;
	if (line_word_is(name, "index") && !line_read_u64(&value, &options->index))
		return bad_request("index must be a number; use the X-Consul-Index of the previous reply");
	if (line_word_is(name, "wait") && !duration_parse(value.data, value.size, &options->wait_ms))
		return bad_request("wait must be a duration with a unit, such as 30s or 5m");
	if (line_word_is(name, "ns") || line_word_is(name, "partition"))
		return check_namespace(value);
	if (line_word_is(name, "filter"))
		return bad_request("filter is not supported");
	return NO_PROBLEM;
}

struct http_problem read_options_decode(const struct http_target *target, struct read_options *ret)
{
	struct http_problem problem = NO_PROBLEM;
	*ret = (struct read_options){0};
	for (unsigned k = 0; problem.status == 0 && k < target->n_options; k++)
		problem = decode_option(&target->options[k].name, target->options[k].value, ret);
	ret->wait_ms = ret->wait_ms == 0 ? WAIT_DEFAULT_MS : min_u64(ret->wait_ms, WAIT_MAX_MS);
	return problem;
}
