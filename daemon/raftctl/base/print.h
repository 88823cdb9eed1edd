/* Prints sizes and JSON in the forms that several commands share. The caller checks ferror. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_BASE_PRINT_H
#define RAFT_KV_DAEMON_RAFTCTL_BASE_PRINT_H

#include <stdint.h>

struct json; /* jansson and common/json/json.h cannot be included together. */

#define CTL_BYTES_TEXT_SIZE 16U
/* Writes a size such as "1.5 MiB". */
void ctl_format_bytes(char text[CTL_BYTES_TEXT_SIZE], uint64_t bytes);
/* These two functions enclose a JSON object that is one line on stdout. */
struct json ctl_json_begin(void);
void ctl_json_end(struct json *json);
/* Prints compact JSON from jansson, and escapes the control characters that jansson leaves in its strings. */
void ctl_print_json_text(const char *document);

#endif
