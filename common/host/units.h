/* Changes this host's groups, and the drop-ins of its units. The functions print their errors, and return an exit status. */
#ifndef RAFT_KV_COMMON_HOST_UNITS_H
#define RAFT_KV_COMMON_HOST_UNITS_H

#include "common/host/files.h"

#define UNITS_FOLDER "/etc/systemd/system/"
#define UNITS_RUNTIME_FOLDER "/run/systemd/system/"

/* Runs a program with a NULL-terminated list of arguments for at most a minute, and discards its output. */
int units_run(const char *program, const char *const *arguments);
/* Creates a system group if it is missing, and then sets *changed. */
int units_ensure_group(const char *group, bool *changed) __attribute__((warn_unused_result));
/* Sets or clears a marker in /run which says that the unit still needs a "reload" or a "restart". A command sets it before it writes a
 * file, so that a rerun after an interruption performs the missing action. A reboot clears the markers, and makes them unnecessary. */
void units_set_owed(const char *action, const char *unit, bool is_owed);
bool units_is_owed(const char *action, const char *unit);
/* Returns the text of the unit's drop-in with this file name, or "". */
struct fixed_string units_read_drop_in(const char *unit, const char *name);
/* Gives the drop-in the text, or removes it if the text is "". If that changes it, sets *changed and makes systemd read it. */
int units_write_drop_in(const char *unit, const char *name, const char *text, bool *changed);
/* Writes the drop-in at this path, or removes it if the text is "", and always reloads systemd. */
int units_replace_drop_in(const char *path, const char *text);

#endif
