/* Reads and tests the addresses of `raftctl app listen`, `app http` and `monitor`, and formats them for raft.conf. */
#ifndef RAFT_KV_DAEMON_RAFTCTL_LOCAL_PORT_ADDRESS_H
#define RAFT_KV_DAEMON_RAFTCTL_LOCAL_PORT_ADDRESS_H

#include "common/base/fixed_string.h"
#include "common/config/config.h"

struct port_kind {
	uint16_t default_port;
	const char *risk; /* the danger of a non-loopback address, for the error message */
	const char *hint; /* text to append to the error about a malformed address */
};

extern const struct port_kind port_for_applications;

/* Returns app_listen, or the default address if that setting is off. */
struct config_listen port_address_or_default(const struct config *config);
/* Parses HOST:PORT, HOST or PORT. Prints an error if the text is none of these, or if other hosts could reach it without `may_be_open`. */
int port_address_parse(const struct port_kind *kind, const char *text, bool may_be_open, struct config_listen *ret)
	__attribute__((warn_unused_result));
bool port_address_is_loopback(const struct config_listen *address);
/* Prints an error if the address cannot be bound. A port that is in use must be rejected, because systemd would bind it first at the next
 * boot, and lock out the program that has it now. */
int port_address_check_free(const struct config_listen *address) __attribute__((warn_unused_result));
/* Returns the value of app_listen for the address. */
struct fixed_string port_address_setting(const struct config_listen *address);

#endif
