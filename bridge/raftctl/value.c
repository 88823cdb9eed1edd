/*
 * Values on the command line of put and txn. "-" stands for standard input, which has the bytes of one value.
 */
#include "bridge/raftctl/raftctl.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool is_dash(const char *text)
{
	return strcmp(text, "-") == 0;
}

int ctl_read_value(const struct ctl *ctl, int argument, struct ctl_value *ret_value)
{
	const char *text = ctl->arguments[argument];
	bool reads = is_dash(text);
	uint8_t *data = malloc(KV_VALUE_SIZE_MAX + 1u);
	*ret_value = (struct ctl_value){.argument = argument};
	if (data == NULL)
		return ctl_fail(CTL_FAILED, "out of memory");
	size_t size = reads ? fread(data, 1, KV_VALUE_SIZE_MAX + 1u, stdin) : strlen(text);
	int code = CTL_OK;
	if (reads && ferror(stdin) != 0)
		code = ctl_fail(CTL_FAILED, "cannot read the value from standard input: %s", strerror(errno));
	else if (size > KV_VALUE_SIZE_MAX)
		code = ctl_fail(CTL_USAGE, "the value is too long: at most %u bytes are allowed", KV_VALUE_SIZE_MAX);
	else if (!reads)
		memcpy(data, text, size);
	if (code != CTL_OK) {
		free(data);
		return code;
	}
	ret_value->data = data;
	ret_value->size = (uint32_t)size;
	return CTL_OK;
}

/* The number of the argument with the value of the step that begins at *at, which moves to the next step. 0: the step has none, or is not one:
 * reading the steps reports that. */
static int next_value(const struct ctl *ctl, int *at)
{
	const char *step = ctl->arguments[*at];
	bool puts = strcmp(step, "put") == 0;
	int key = *at + 1;
	if (puts && key < ctl->n_arguments && strcmp(ctl->arguments[key], "-t") == 0)
		key += 2;
	if (puts && key < ctl->n_arguments && strcmp(ctl->arguments[key], "--") == 0)
		key++;
	bool has_value = puts || strcmp(step, "equal") == 0;
	*at = key + (has_value || strcmp(step, "if") == 0 ? 2 : 1);
	return has_value && key + 1 < ctl->n_arguments ? key + 1 : 0;
}

int ctl_read_step_value(const struct ctl *ctl, struct ctl_value *ret_value)
{
	int from_input = 0;
	*ret_value = (struct ctl_value){.argument = 0};
	for (int at = 0; at < ctl->n_arguments;) {
		int argument = next_value(ctl, &at);
		if (argument == 0 || !is_dash(ctl->arguments[argument]))
			continue;
		if (from_input != 0)
			return ctl_fail(CTL_USAGE,
					"two values are '-', but standard input has only one value. Nothing was "
					"written");
		from_input = argument;
	}
	return from_input != 0 ? ctl_read_value(ctl, from_input, ret_value) : CTL_OK;
}
