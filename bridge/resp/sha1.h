/* SHA-1, used only to identify scripts for EVALSHA. No security depends on it. */
#ifndef RAFT_KV_BRIDGE_RESP_SHA1_H
#define RAFT_KV_BRIDGE_RESP_SHA1_H

#include <stddef.h>
#include <stdint.h>

#define SHA1_SIZE 20u
void sha1(const uint8_t *data, size_t size, uint8_t ret_digest[SHA1_SIZE]);

#endif
