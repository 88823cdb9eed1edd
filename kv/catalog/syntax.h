/* Says which texts are valid as names of services, as host names and as addresses. */
#ifndef RAFT_KV_KV_CATALOG_SYNTAX_H
#define RAFT_KV_KV_CATALOG_SYNTAX_H

#include <stdbool.h>
#include <stddef.h>

#define DEFINITION_NAME_SIZE_MAX 63u /* a label in DNS */
#define DEFINITION_HOST_SIZE_MAX 253u
#define TEXT_ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

bool text_consists_of(const char *text, const char *characters, size_t size_max); /* An empty text does not count. */
bool text_is_optional_address(const char *text); /* Accepts an IP address, a host name, or an empty text. */
bool definition_is_name(const char *text);	 /* of a service */
bool definition_is_host(const char *text);	 /* a name that DNS can carry */

#endif
