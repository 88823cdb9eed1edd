/* See writer.h. */
#include "writer.h"

#include "daemon/base/assert.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

static int send_command(struct ctl_call *call, const struct kv_command *command, struct kv_answer_body *ret_answer)
{
	size_t size = kv_command_size(command);
	raft_assert(size <= KV_COMMAND_SIZE_MAX);
	uint8_t *body = malloc(size);
	if (body == NULL)
		return ctl_fail(CTL_FAILED, "out of memory");
	kv_command_encode(command, body);
	struct ctl_question question = {.type = KV_REQUEST_COMMAND,
					.body = body,
					.size = (uint32_t)size,
					.write = command->operation != KV_REGISTER,
					.prepares = command->operation == KV_REGISTER};
	int code = ctl_call_leader(call, &question, ret_answer);
	free(body);
	call->wrote = call->wrote || (question.write && code == CTL_OK && ret_answer->answer == KV_ANSWER_OK);
	if (code != CTL_OK || ret_answer->answer == KV_ANSWER_OK)
		return code;
	if (ret_answer->answer == KV_ANSWER_DISK_FULL && ret_answer->size > 0)
		return ctl_fail(CTL_FAILED,
				"the write does not fit the quota of [socket %.*s]. Nothing was changed. Delete keys with "
				"its prefix, or raise its max in raft.conf",
				(int)ret_answer->size, (const char *)ret_answer->data);
	if (ret_answer->answer == KV_ANSWER_DISK_FULL)
		return ctl_fail(CTL_FAILED,
				"the store has reached its memory limit. Nothing was changed. Delete keys, or "
				"raise store_max in raft.conf");
	if (ret_answer->answer == KV_ANSWER_BAD_REQUEST && command->operation == KV_TRANSACTION)
		return ctl_call_refused_new();
	return ctl_call_refused(ret_answer);
}

int ctl_writer_open(const struct ctl *ctl, struct ctl_writer *ret_writer)
{
	struct ctl_writer *writer = ret_writer;
	struct kv_answer_body answer = {0};
	struct kv_command command = {.operation = KV_REGISTER};
	*writer =
		(struct ctl_writer){.ctl = ctl, .call.links = &writer->links, .call.deadline_us = ctl_deadline_us(ctl)};
	if (getrandom(&command.expected, sizeof command.expected, 0) != (ssize_t)sizeof command.expected)
		return ctl_fail(CTL_FAILED, "cannot get random numbers: %s", strerror(errno));
	if (ctl_open(ctl, 0, &writer->links) != 0)
		return CTL_FAILED;
	int code = send_command(&writer->call, &command, &answer);
	if (code == CTL_OK && answer.status != KV_OK)
		return ctl_fail(CTL_FAILED, "the store refused a new session: %s", kv_status_name(answer.status));
	if (code == CTL_OK)
		writer->session = answer.number;
	return code;
}

void ctl_writer_close(struct ctl_writer *writer)
{
	ctl_links_close(&writer->links);
}

int ctl_writer_send(struct ctl_writer *writer, struct kv_command *command, struct kv_answer_body *ret_answer)
{
	raft_assert(writer->session != 0);
	command->session = writer->session;
	command->sequence = command->acknowledged = ++writer->sequence;
	if (writer->sequence > 1)
		writer->call.deadline_us = ctl_deadline_us(writer->ctl);
	return send_command(&writer->call, command, ret_answer);
}
