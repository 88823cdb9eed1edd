/*
 * Strict parsers of single values that config.h does not show to others.
 *
 * What this must not know: files, sections, keys.
 */
#ifndef RAFT_KV_CONFIG_PARSE_H
#define RAFT_KV_CONFIG_PARSE_H

#include "common/config/config.h"

#include <stdbool.h>
#include <stdint.h>

/* "0660": one to four octal digits, at most max. */
bool config_parse_octal(const char *text, uint32_t max, uint32_t *ret);

/* 1 … CONFIG_NAME_MAX letters, digits, '-', '_', '.'. */
bool config_parse_name(const char *text);

/* The next six functions return NULL, or a static text that says what is wrong. *ret is unchanged then. */

/* Absolute, no control characters, at most max bytes, not ending in '/' unless it is "/". */
const char *config_check_path(const char *text, uint32_t max);
const char *config_check_socket_path(const char *text);

/* "off"; an absolute path; tcp://address:port with a loopback address, or any after "open-to-network ". %i stands for
 * the id; 0: there is none. */
const char *config_parse_listen(const char *text, uint64_t id, struct config_listen *ret);
extern const char config_not_loopback[]; /* config_parse_listen returns this text if an address lacks the word open-to-network. */

/* "*" for all keys, else the bytes that keys begin with. */
const char *config_parse_prefix(const char *text, char ret[CONFIG_PREFIX_MAX + 1]);

/* "all", "none", or ports and ranges of ports. */
const char *config_parse_ports(const char *text, struct config_ports *ret);

/* What holds without the key: all ports if a file authorized_keys is beside raft.conf, otherwise none. */
void config_set_default_ports(const char *config_path, struct config_ports *ports);

/* A checked endpoint in the one spelling by which two that mean the same are equal: host names in lower case, IPv6
 * addresses shortened. */
void config_endpoint_normal(const char *text, char ret[CONFIG_ENDPOINT_MAX + 64]);

/* Parses a numeric IPv4 or IPv6 address, and puts the latter in brackets. Returns NULL, or what is wrong. */
const char *config_parse_address(const char *text, char ret[CONFIG_LISTEN_HOST_MAX + 3]);

#endif
