#include "kv/format/app_password.h"

#include <sodium/crypto_hash_sha256.h>
#include <sodium/utils.h>

_Static_assert(sizeof(struct kv_password_hash) == crypto_hash_sha256_BYTES, "a row holds whole hashes");

bool kv_app_password_is_valid(const uint8_t *text, size_t size)
{
	for (size_t k = 0; k < size; k++)
		if ((text[k] < '0' || text[k] > '9') && (text[k] < 'a' || text[k] > 'f'))
			return false;
	return size == KV_APP_PASSWORD_LENGTH;
}

struct kv_password_hash kv_app_password_hash(const uint8_t *text, size_t size)
{
	struct kv_password_hash hash;
	(void)crypto_hash_sha256(hash.bytes, text, size); /* The function cannot fail. */
	return hash;
}

bool kv_app_has_password(const struct kv_app *app, const struct kv_password_hash *hash)
{
	bool matches = false;
	for (unsigned k = 0; k < app->n_passwords; k++)
		matches |= sodium_memcmp(app->passwords[k].bytes, hash->bytes, sizeof hash->bytes) == 0;
	return matches;
}

const struct kv_app *kv_app_table_find_password(const struct kv_app_table *table, const struct kv_password_hash *hash)
{
	const struct kv_app *found = NULL;
	for (const struct kv_app *app = table->rows; app < table->rows + table->n; app++)
		if (kv_app_has_password(app, hash))
			found = app;
	return found;
}
