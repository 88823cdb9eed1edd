/*
 * The passwords of applications. The cluster stores only their SHA-256 hashes (app_table.h). A password is random and long, so its hash
 * needs neither a salt nor a slow function.
 */
#ifndef RAFT_KV_KV_FORMAT_APP_PASSWORD_H
#define RAFT_KV_KV_FORMAT_APP_PASSWORD_H

#include "kv/format/app_table.h"

#define KV_APP_PASSWORD_LENGTH 48U /* A password is 192 bits, written as lowercase hexadecimal digits. */

bool kv_app_password_is_valid(const uint8_t *text, size_t size);
struct kv_password_hash kv_app_password_hash(const uint8_t *text, size_t size);

/* Both functions compare in constant time. The second returns the application that has this password, or NULL. */
bool kv_app_has_password(const struct kv_app *app, const struct kv_password_hash *hash);
const struct kv_app *kv_app_table_find_password(const struct kv_app_table *table, const struct kv_password_hash *hash);

#endif
