/* See encoding.h. */
#include "daemon/raftctl/verbs/export/formats/encoding.h"

#include "common/base/minmax.h"
#include "common/host/fail.h"

#include <stdlib.h>

#define SAMPLE_SIZE 512u /* Binary formats have a zero byte this early. */

static bool begins_with(const struct key_file *file, const char *bytes, size_t size)
{
	return file->size >= size && memcmp(file->text, bytes, size) == 0;
}

static uint8_t *write_utf8(uint8_t *out, uint32_t character)
{
	static const uint8_t first_bytes[] = {0x00, 0xc0, 0xe0, 0xf0};
	unsigned n_more = (unsigned)((character >= 0x80) + (character >= 0x800) + (character >= 0x10000));
	*out++ = (uint8_t)(first_bytes[n_more] | character >> (6 * n_more));
	for (; n_more > 0; n_more--)
		*out++ = (uint8_t)(0x80 | (character >> (6 * (n_more - 1)) & 0x3f));
	return out;
}

static uint32_t code_unit(const struct key_file *file, size_t at)
{
	bool is_little_endian = file->text[0] == 0xff;
	return (uint32_t)file->text[at + is_little_endian] << 8 | file->text[at + !is_little_endian];
}

/* iconv would need a module of the C library for this, which small containers lack. */
static int convert_utf16(struct key_file *file)
{
	struct file_key where = {.line = 1};
	uint8_t *text = malloc(file->size / 2 * 3 + 1), *out = text;
	size_t at = 0;
	if (text == NULL)
		return ctl_out_of_memory();
	for (; at + 2 <= file->size; at += 2) {
		uint32_t character = code_unit(file, at), next = at + 4 <= file->size ? code_unit(file, at + 2) : 0;
		if ((character & 0xfc00) == 0xd800 && (next & 0xfc00) == 0xdc00) {
			character = 0x10000 + ((character & 0x3ff) << 10 | (next & 0x3ff));
			at += 2;
		} else if ((character & 0xf800) == 0xd800) {
			break;
		}
		where.line += character == '\n';
		out = write_utf8(out, character);
	}
	bool is_complete = at == file->size;
	free(file->text);
	file->text = text;
	file->size = (size_t)(out - text);
	return is_complete ? CTL_OK : key_file_reject(file, &where, "the file is truncated or corrupt: a UTF-16 character is incomplete");
}

/* Returns why the file cannot be read as text, or NULL. */
static const char *identify_binary(const struct key_file *file)
{
	const uint8_t *text = file->text;
	bool has_zero_byte = memchr(text, 0, min_u64(file->size, SAMPLE_SIZE)) != NULL;
	if (has_zero_byte && begins_with(file, "RKVB", 4)) /* A name in a .env file can begin with these letters, too. */
		return "this is a backup. Get its keys with 'raftctl export --backup FILE PREFIX'";
	if (begins_with(file, "\x1f\x8b", 2))
		return "the file is compressed. Unpack it with gunzip. If it is a snapshot of Consul, use 'consul kv export' instead";
	if (file->size >= 4 && (text[0] == 0) != (text[1] == 0) && (text[0] == 0) == (text[2] == 0) && (text[1] == 0) == (text[3] == 0))
		return "the file is in UTF-16 without a byte-order mark. Save it as UTF-8";
	if (has_zero_byte)
		return "the file is binary, as a snapshot or an archive is. Use the output of 'raftctl export', 'consul kv export' or "
		       "'etcdctl get -w json'";
	return NULL;
}

int encoding_normalize(struct key_file *file)
{
	if (begins_with(file, "\xff\xfe\0\0", 4) || begins_with(file, "\0\0\xfe\xff", 4))
		return key_file_reject(file, NULL, "the file is in UTF-32. Save it as UTF-8");
	int code = begins_with(file, "\xff\xfe", 2) || begins_with(file, "\xfe\xff", 2) ? convert_utf16(file) : CTL_OK;
	if (code != CTL_OK)
		return code;
	const char *problem = identify_binary(file);
	if (problem != NULL)
		return key_file_reject(file, NULL, "%s", problem);
	uint8_t *text = file->text;
	size_t at = begins_with(file, "\xef\xbb\xbf", 3) ? 3 : 0, size = 0;
	if (at == 0 && memchr(text, '\r', file->size) == NULL)
		at = size = file->size;
	for (; at < file->size; at++) {
		at += text[at] == '\r' && at + 1 < file->size && text[at + 1] == '\n';
		text[size++] = text[at] == '\r' ? '\n' : text[at];
	}
	text[size] = '\0';
	file->size = size;
	return CTL_OK;
}
