/* Builds the table of options from the rows of options.def. */
#include "daemon/raftctl/base/options.h"

#include "common/keys/invitation.h"
#include "install_paths.inc"

/* clang-format off */
#define OPTION(c_type, member, ...) \
	[OPTION_##member] = {.type = _Generic((c_type){0}, bool: OPTION_TYPE_FLAG, uint64_t: OPTION_TYPE_NUMBER, \
					      const char *: OPTION_TYPE_TEXT, struct ctl_words: OPTION_TYPE_WORDS), \
			     .offset = offsetof(struct ctl_options, member), __VA_ARGS__},
/* clang-format on */
const struct option_row option_rows[OPTION_END] = {
#include "daemon/raftctl/base/options.def"
};
#undef OPTION

/* `connect` can pass on only flags and texts. */
#define OPTION(c_type, member, ...) _Generic((c_type){0}, bool : OPTION_##member, const char * : OPTION_##member),
const enum option_id sync_option_ids[] = {
#include "daemon/raftctl/base/sync_options.def"
	OPTION_NONE};
#undef OPTION

static const void *field_of(const struct ctl_options *options, enum option_id id)
{
	return (const char *)options + option_rows[id].offset;
}

bool option_flag(const struct ctl_options *options, enum option_id id)
{
	return option_rows[id].type == OPTION_TYPE_FLAG && *(const bool *)field_of(options, id);
}

const char *option_text(const struct ctl_options *options, enum option_id id)
{
	return option_rows[id].type == OPTION_TYPE_TEXT ? *(const char *const *)field_of(options, id) : NULL;
}
