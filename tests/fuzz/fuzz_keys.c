/*
 * Fuzzes the parser of authorized_keys, and also keyring_decode, key_view_decode and key_trade_decode. None of them may crash.
 * If the input is accepted, every key in it must be found by a lookup. Otherwise the parser must print a well-formed line for each
 * mistake that it counts, up to its limit for messages.
 */
#include "common/keys/view.h"

#include "common/config/mistake.h"
#include "common/keys/invitation.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(int condition)
{
	if (!condition)
		abort();
}

static void check_line(void *arg, const char *line)
{
	int *shown = arg;

	++*shown;
	require(strncmp(line, "/proc/self/fd/", 14) == 0);
	for (const char *c = line; *c != '\0'; c++)
		require((unsigned char)*c >= 0x20 && *c != 0x7f);
}

static void check_ring(const struct keyring *ring)
{
	struct key cluster[KEYRING_CLUSTER_KEYS_MAX], key;
	char text[KEY_TEXT_SIZE];

	require(keyring_cluster_keys(ring, cluster) >= 1);
	for (size_t k = 0; k < keyring_size(ring); k++) {
		const struct key_line *line = keyring_at(ring, k);
		require(keyring_find(ring, &line->key) == line);
		require(key_role_has_member(line->role) == (line->member != 0));
		require(strlen(line->comment) <= KEY_COMMENT_MAX);
		require(key_parse(key_format(&line->key, text), KEY_TEXT_SIZE - 1, &key) && key_equal(&key, &line->key));
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct keyring *ring = NULL;
	char path[64];
	int shown = 0;

	struct key_view view;
	if (key_view_decode(data, size, &view)) {
		check_ring(view.list);
		key_view_fini(&view);
	}
	struct key_trade trade;
	uint8_t encoded[KEY_TRADE_SIZE_MAX];
	if (key_trade_decode(data, size, &trade))
		require(key_trade_encode(&trade, encoded) == size && memcmp(encoded, data, size) == 0);
	if (keyring_decode(data, size, &ring) == 0) {
		check_ring(ring);
		require(keyring_encoded_size(ring) == size);
		ring = keyring_free(ring);
	}
	int fd = memfd_create("fuzz", MFD_CLOEXEC);
	require(fd >= 0 && write(fd, data, size) == (ssize_t)size);
	(void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	int count = keyring_read(path, &ring, check_line, &shown);
	if (count == 0)
		check_ring(ring);
	else
		require(count <= CONFIG_MISTAKES_SHOWN_MAX ? shown == count : shown == CONFIG_MISTAKES_SHOWN_MAX + 1);
	(void)keyring_free(ring);
	(void)close(fd);
	return 0;
}
