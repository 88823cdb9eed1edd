/* Looks up the feature level of a release in releases.def, and checks whether an earlier release accepts a configuration file. */
#ifndef RAFT_KV_COMMON_CONFIG_RELEASE_H
#define RAFT_KV_COMMON_CONFIG_RELEASE_H

#include <stdint.h>

/* Turns MAJOR.MINOR or MAJOR.MINOR.PATCH into a number that orders releases. Returns 0 for any other text. The patch is ignored, because
 * a patch release brings neither formats nor settings. */
uint32_t config_release_number(const char *version);

/* Returns the newest feature level that `version` supports, or 0 if the text is malformed or names a version before 0.1. */
unsigned config_release_level(const char *version);

/* Calls `report` with an error message for each section or setting of the file that `version` rejects. Returns the number of errors. */
int config_check_release(const char *path, const char *version, void (*report)(void *arg, const char *line), void *arg);

#endif
