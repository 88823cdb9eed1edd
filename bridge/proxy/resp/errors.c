/* Writes the errors of the cluster, and those of failed operations. */
#include "bridge/proxy/resp/internal.h"

#include "common/base/byte_slice.h"

/* Client libraries decide by an error's first word whether to retry or throw. README.md has the rules. */
static const struct {
	const char *code;
	const char *text; /* If this is NULL, the problem's own text is used. */
} problems[LINE_ERRORS] = {
	[LINE_E_NO_QUORUM] = {"NOMAJORITY", "no leader with a quorum replied in time"},
	[LINE_E_UNKNOWN] =
		{"UNKNOWN",
		 "no reply in time; the write may have been applied, or may still be applied. See WHEN A HOST FAILS in raft-redis(7)"},
	[LINE_E_BUSY] = {"OVERLOADED", NULL},
	[LINE_E_DISK_FULL] = {"DISKFULL", "the leader's disk is full, or its data was deleted; nothing was written"},
	[LINE_E_STORE_FULL] = {"OOM", "the store has reached its memory limit; nothing was written"},
	[LINE_E_QUOTA] = {"QUOTA", NULL},
	[LINE_E_DENIED] = {"NOPERM", NULL},
	[LINE_E_COMPACTED] = {"COMPACTED", NULL},
	[LINE_E_LOST] = {"LOST", NULL},
	[LINE_E_LOCKED] = {"LOCKED", NULL},
	[LINE_E_TOO_BIG] = {"LIMIT", NULL},
	[LINE_E_PARTIAL] = {"LIMIT", NULL},
};

void resp_write_problem_as(const char *code, const struct answer *answer, struct resp_writer *writer)
{
	enum line_error error = answer->problem->error;
	bool keeps_text = problems[error].text == NULL || bytes_begin_with(bytes_of(answer->problem->text), bytes_of(LINE_OVERDUE_TEXT)) ||
			  bytes_begin_with(bytes_of(answer->problem->text), bytes_of(LINE_LEVEL_TEXT));
	resp_put_error(writer, "%s %s%s", code, keeps_text ? answer->problem->text : problems[error].text,
		       error == LINE_E_NO_QUORUM && answer->request_kind == REQUEST_WRITE ? "; nothing was written" : "");
}

const char *resp_problem_code(const struct line_problem *problem)
{
	const char *code = problems[problem->error].code;
	return code != NULL ? code : "UNSUPPORTED";
}

void resp_write_problem(const struct answer *answer, struct resp_writer *writer)
{
	resp_write_problem_as(resp_problem_code(answer->problem), answer, writer);
}

/* The error replaces all results. It is not put inside an array, because client libraries would then return it as if it were a value. */
bool resp_write_skipped(struct resp_writer *writer, struct kv_results results, bool only_gets)
{
	static const char text[] = RESP_SIZE_LIMITS;
	struct kv_result result;
	uint32_t n = 0, n_skipped = 0;
	for (; kv_results_next(&results, &result); n++)
		n_skipped += result.status == KV_STEP_LIMIT;
	if (n_skipped == 0)
		return false;
	if (only_gets)
		resp_put_error(writer, "LIMIT the values have more than 1 MiB together; read fewer keys in one request");
	else if (n == 1) /* A single operation can exceed the limits only together with the other commands of an EXEC. */
		resp_put_error(writer, "LIMIT the operation was skipped: " RESP_SIZE_RULES ". " RESP_MULTI_ADVICE);
	else if (n_skipped == n)
		resp_put_error(writer, "LIMIT nothing was written by this command: %s", text);
	else
		resp_put_error(writer, "LIMIT %u of %u keys were skipped, and all others were processed: %s", n_skipped, n, text);
	return true;
}

/* KV_STEP_LIMIT is missing here, because resp_write_skipped has already reported it. */
bool resp_write_failure(struct resp_writer *writer, const struct kv_result *result)
{
	if (result->status == KV_STEP_NO_NUMBER)
		resp_put_error(writer, RESP_NO_INTEGER);
	else if (result->status == KV_STEP_OVERFLOW)
		resp_put_error(writer, "ERR increment or decrement would overflow");
	else if (result->status == KV_STEP_VALUE_SIZE)
		resp_put_error(writer, RESP_VALUE_TOO_LONG);
	else if (kv_result_is_leased(result))
		resp_put_error(writer, "ERR " KV_KEY_IS_LEASED_TEXT);
	else
		return false;
	return true;
}
