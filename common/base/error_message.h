/* The message of an error, for callers that decide themselves whether it goes to a client, the journal or a status. */
#ifndef RAFT_KV_COMMON_BASE_ERROR_MESSAGE_H
#define RAFT_KV_COMMON_BASE_ERROR_MESSAGE_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

/* The text is valid UTF-8 without control characters, even if it quotes a user's input. It is empty while there is no error. */
struct error_message {
	char text[512];
};

/* Formats the message and returns `error`, so that a function can describe its failure in its return statement. */
int error_set(struct error_message *message, int error, const char *format, ...) __attribute__((format(printf, 3, 4)));
void error_vset(struct error_message *message, const char *format, va_list arguments) __attribute__((format(printf, 2, 0)));

/* Copies as many whole characters as fit into `size` bytes, even when escaped for JSON. Unprintable bytes become spaces. */
void copy_printable(char *buffer, size_t size, const char *text);

static inline bool error_is_set(const struct error_message *message)
{
	return message->text[0] != '\0';
}

static inline void error_clear(struct error_message *message)
{
	message->text[0] = '\0';
}

#endif
