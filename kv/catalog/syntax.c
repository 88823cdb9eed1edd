#include "kv/catalog/syntax.h"

#include <arpa/inet.h>
#include <stdint.h>
#include <string.h>

bool text_consists_of(const char *text, const char *characters, size_t size_max)
{
	size_t size = strspn(text, characters);
	return size > 0 && size <= size_max && text[size] == '\0';
}

bool definition_is_name(const char *text)
{
	return text_consists_of(text, TEXT_ALPHANUMERIC "-_.:#@", DEFINITION_NAME_SIZE_MAX);
}

bool definition_is_host(const char *text)
{
	for (const char *label = text; *label != '\0';) {
		size_t size = strcspn(label, ".");
		if (size == 0 || size > DEFINITION_NAME_SIZE_MAX)
			return false;
		label += size + (label[size] == '.');
	}
	return text_consists_of(text, TEXT_ALPHANUMERIC "-_.", DEFINITION_HOST_SIZE_MAX);
}

bool text_is_optional_address(const char *text)
{
	struct in6_addr address;
	if (text_consists_of(text, "0123456789.", SIZE_MAX))
		return inet_pton(AF_INET, text, &address) == 1;
	return text[0] == '\0' || definition_is_host(text) || inet_pton(AF_INET6, text, &address) == 1;
}
