/* Prints raftctl's errors, warnings and notes, and replaces the control characters in them. */
#include "common/host/fail.h"

#include "common/base/printable.h"
#include "common/host/progress.h"

#include <inttypes.h>
#include <unistd.h>

/* The buffers are static, because a message may have to report that memory is short. A longer text is truncated. */
#define TEXT_SIZE_MAX 65536U

/* The text is formatted twice. The second format has no line feeds, so those in its result come from the arguments. */
void ctl_vprint_text(FILE *file, const char *format, va_list arguments)
{
	static char text[TEXT_SIZE_MAX], flat_format[TEXT_SIZE_MAX], flat_text[TEXT_SIZE_MAX];
	va_list copy;
	va_copy(copy, arguments);
	(void)vsnprintf(text, sizeof text, format, arguments);
	(void)snprintf(flat_format, sizeof flat_format, "%s", format);
	for (char *at = flat_format; (at = strchr(at, '\n')) != NULL;)
		*at = ' ';
	(void)vsnprintf(flat_text, sizeof flat_text, flat_format, copy);
	va_end(copy);
	for (const char *at = flat_text; (at = strchr(at, '\n')) != NULL; at++)
		text[at - flat_text] = '?';
	replace_controls(text, "\n\t");
	(void)fputs(text, file);
}

void ctl_print_text(FILE *file, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	ctl_vprint_text(file, format, arguments);
	va_end(arguments);
}

static void __attribute__((format(printf, 1, 0))) print_line(const char *format, va_list arguments)
{
	progress_clear();
	(void)fputs("raftctl: ", stderr);
	ctl_vprint_text(stderr, format, arguments);
	(void)fputc('\n', stderr);
}

void ctl_note(const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	print_line(format, arguments);
	va_end(arguments);
}

int ctl_fail(enum ctl_exit code, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	print_line(format, arguments);
	va_end(arguments);
	return (int)code;
}

void ctl_warn_ignored(const char *command, const char *option)
{
	ctl_note("warning: '%s' ignores --%s", command, option);
}

void ctl_warn_unread(uint64_t member, const char *what)
{
	ctl_note("warning: cannot read the %s of member %" PRIu64 ", so the result is incomplete", what, member);
}

static char memory_explanation[1024];

void ctl_explain_out_of_memory(const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(memory_explanation, sizeof memory_explanation, format, arguments);
	va_end(arguments);
}

int ctl_out_of_memory(void)
{
	return ctl_fail(CTL_FAILED, "out of memory%s%s", memory_explanation[0] != '\0' ? ": " : "", memory_explanation);
}

int ctl_unreadable_answer(void)
{
	return ctl_fail(CTL_FAILED, "the member sent data that this version of raftctl cannot read");
}

int ctl_too_slow(const char *what, unsigned tries)
{
	return ctl_fail(CTL_FAILED,
			"the %s was too slow: in each of %u attempts, too many writes arrived before it finished. Try again when there "
			"is less load",
			what, tries);
}

void ctl_print_error(void *arg, const char *line)
{
	(void)arg;
	ctl_print_text(stderr, "%s\n", line);
}

void ctl_ignore_error(void *arg, const char *line)
{
	(void)arg;
	(void)line;
}

/* Ends the output with a marker that shows the failure, because a pipe hides the exit status. The marker has an unclosed quote and no line
 * feed, so that no program takes it for an item: `while read` skips it, and xargs and the line protocol reject it. */
int ctl_mark_incomplete(int code)
{
	(void)fputs(isatty(STDOUT_FILENO) ? "" : CTL_INCOMPLETE_MARKER, stdout);
	return code;
}
