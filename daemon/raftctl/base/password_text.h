/* Recognises an application's password in an argument, so that no message repeats a password that was typed by mistake. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_PASSWORD_TEXT_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_PASSWORD_TEXT_H

#include "kv/format/app_password.h"

#include <string.h>

#define PASSWORD_TEXT_DIGITS "0123456789abcdefABCDEF"

/* Returns the first sequence of hexadecimal digits that has exactly the length of a password, or NULL. */
static inline const char *password_text_find(const char *word)
{
	for (size_t n_digits = 0; *word != '\0'; word += n_digits) {
		word += strcspn(word, PASSWORD_TEXT_DIGITS);
		n_digits = strspn(word, PASSWORD_TEXT_DIGITS);
		if (n_digits == KV_APP_PASSWORD_LENGTH)
			return word;
	}
	return NULL;
}

#endif
