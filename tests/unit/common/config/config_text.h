/* Fixture that writes a text to a temporary file and parses it with config_read(). */
#ifndef RAFT_KV_TESTS_UNIT_COMMON_CONFIG_CONFIG_TEXT_H
#define RAFT_KV_TESTS_UNIT_COMMON_CONFIG_CONFIG_TEXT_H

#include "common/config/config.h"

#include <stddef.h>

struct config_text {
	char path[64]; /* the temporary configuration file */
	struct config config;
	char lines[64][1024]; /* error messages from the last config_read() */
	int n_lines;
};

int config_text_set_up(void **state);
int config_text_tear_down(void **state);
/* Returns the number of errors that config_read() found in the text. */
int config_text_read(struct config_text *file, const char *text);
int config_text_read_bytes(struct config_text *file, const void *bytes, size_t len);
/* Error callback for config_read(). `arg` is a struct config_text. */
void config_text_collect(void *arg, const char *line);

#endif
