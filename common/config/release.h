/* The releases of raft-kv with their feature levels (releases.def), and whether an earlier one can start with a configuration file. */
#ifndef RAFT_KV_COMMON_CONFIG_RELEASE_H
#define RAFT_KV_COMMON_CONFIG_RELEASE_H

#include <stdint.h>

/* Turns MAJOR.MINOR or MAJOR.MINOR.PATCH into a number that orders releases. Returns 0 for any other text. The patch is ignored, because
 * a patch release brings neither formats nor settings. */
uint32_t config_release_number(const char *version);

/* Returns the newest feature level that this version supports, or 0 if it is no version of raft-kv. */
unsigned config_release_level(const char *version);

/* Reports the sections and settings with which this version does not start, as config_read reports errors. Returns their number. */
int config_check_release(const char *path, const char *version, void (*report)(void *arg, const char *line), void *arg);

#endif
