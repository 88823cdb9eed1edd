/*
 * Fuzzes the files of `raftctl import` and `edit`: the text format, the JSON of raftctl, Consul and etcd, .env files, nested JSON and
 * directories. No parser may crash, leak, or read beyond the end of the text, and the following must hold:
 *
 * - A rejected file gets the status CTL_USAGE and exactly one error. All messages are UTF-8 that cannot control a terminal.
 * - The keys of an accepted file are sorted, unique, within the store's limits, and begin with the added prefix.
 * - The same text with the byte order mark and the line ends of Windows gives the same keys.
 * - The keys come back unchanged from what `export`, `export --json` and `sync` write, and a truncated export is rejected.
 * - A directory gives exactly its files, and is rejected if it has a symbolic link or a pipe.
 *
 * The first byte of the input selects a frame and a prefix. The other bytes are the middle of the file.
 */
#include "common/base/hash.h"
#include "common/base/utf8.h"
#include "daemon/raftctl/verbs/export/side_keys.h"
#include "bridge/sync/formats.h"

#include <ftw.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define TIMES_4(text) text text text text
#define TIMES_16(text) TIMES_4(TIMES_4(text))
#define TIMES_256(text) TIMES_16(TIMES_16(text))
#define ROUND_TRIP_SIZE_MAX 16384u /* Larger files would take most of the time, and reach no other code. */
#define DIRECTORY_SIZE_MAX 256u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size, unsigned seed);
size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t max_size);

/* The mutator appends these words. A dictionary cannot say which format a word belongs to, so it would waste most runs. */
static const char *const text_lines[] = {"put a 1\n",
					 "put b \"x y\" # note\n",
					 "put\t\"\\x00\\xff\\n\" \"\"\n",
					 "hold h v\n",
					 "hold -m detach -o 1 h v\n",
					 "delete a\n",
					 "put ",
					 "a ",
					 "\n",
					 "# raftctl export of a at revision 1\n",
					 "# raftctl export of a at revision 7 of cluster 5c0f\n",
					 "# raftctl export of a at revision 7 of cluster 5c0f (end)\n",
					 "put .raft-http/meta/a \"7 1 s 5\"\n",
					 "put .raft-http/lock/a s\n",
					 "put .raft-http/sync/a 1\n",
					 NULL};
static const char *const put_options[] = {
	"-t 10m ", "-t @1798761600000 ", "-t @1798761600 ", "-f 42 ", "-f ", "-i 0 ", "-o 1 ", "0 ", "\"a\\\"b\" ", NULL};
static const char *const entry_members[] = {",\"key\":\"Yg==\"",
					    ",\"Key\":\"b\"",
					    ",\"value\":\"MQ==\"",
					    ",\"value\":\"AP8=\"",
					    ",\"value\":1",
					    ",\"key_base64\":\"/w==\"",
					    ",\"value_base64\":\"AP8=\"",
					    ",\"flags\":1.0",
					    ",\"flags\":-1",
					    ",\"flags\":\"18446744073709551615\"",
					    ",\"expires_ms\":1.5e12",
					    ",\"expires_ms\":9223372036854775808",
					    ",\"expires_ms\":0",
					    ",\"expires_ms\":null",
					    ",\"lock_index\":0",
					    ",\"lease\":7",
					    ",\"mod_revision\":2",
					    "},\n{\"key\":\"Yg==\"",
					    "},1,{",
					    NULL};
static const char *const document_members[] = {",\"revision\":7",
					       ",\"cluster\":\"5c0f\"",
					       ",\"prefix\":\"a\"",
					       ",\"prefix_base64\":\"/w==\"",
					       ",\"keys\":[]",
					       ",\"kvs\":[]",
					       ",\"header\":{\"raft_term\":1}",
					       ",\"more\":true",
					       ",\"count\":2",
					       ",\"other\":1",
					       NULL};
static const char *const base64_groups[] = {"YWJj", "YQ==", "YWI=", "/+8A", "=", "\\n", NULL};
static const char *const nested_members[] = {",\"b\":{\"c\":[]}",
					     ",\"c\":[[1],{\"d\":null}]",
					     ",\"a/0\":true",
					     ",\"e\":-1.10e3",
					     ",\"f\":\"\\u0000\\\"\\ud83d\\ude00\"",
					     ",\"keys\":[],\"revision\":1",
					     ",\"g\":\"\\",
					     "/* c */",
					     "/*",
					     "// c\n",
					     ",",
					     NULL};
static const char *const name_parts[] = {"a", TIMES_4(TIMES_256("n")), "/", "\\u001b", TIMES_16("€€"), "\":{\"", "\":1,\"", NULL};
static const char *const env_parts[] = {"A=1\n",      "export E = 2 # c\n",
					"F='a\nb'\n", "G=\"a\\tb\\$\"\n",
					"H=",	      "RKVB=1\n",
					"${A}",	      "${X}",
					"${A:-1}",    "$A",
					"$${",	      "\\\n",
					"\\\\",	      "'",
					"\"",	      "\\'",
					" ",	      "\n",
					"-x",	      "; c\n",
					NULL};
static const char *const path_parts[] = {"a", "/", "\n", "d/f\n", ".git/objects/f\n", "l@\n", "p|\n", TIMES_16("€€"), NULL};

/* A frame puts text around the input. jansson is not instrumented, so the fuzzer would hardly find a valid document without that help. */
struct frame {
	enum key_file_format format;
	int (*parse)(struct key_file *file);
	const char *const *words;
	const char *before, *after;
};

static const struct frame frames[] = {
	{KEY_FILE_DETECT, key_file_parse_text, text_lines, "", ""},
	{KEY_FILE_DETECT, key_file_parse_text, put_options, "put ", " k v\n"},
	{KEY_FILE_DETECT, key_file_parse_json, entry_members, "{\"keys\":[{\"key\":\"a\",\"value\":\"1\"", "}]}"},
	{KEY_FILE_DETECT, key_file_parse_json, entry_members, "{\"header\":{},\"kvs\":[{\"key\":\"YQ==\"", "}]}"},
	{KEY_FILE_DETECT, key_file_parse_json, entry_members, "[{\"key\":\"YQ==\"", "}]"},
	{KEY_FILE_DETECT, key_file_parse_json, document_members, "{\"keys\":[]", "}"},
	{KEY_FILE_DETECT, key_file_parse_json, document_members, "{\"kvs\":[]", "}"},
	{KEY_FILE_CONSUL, key_file_parse_json, entry_members, "", ""},
	{KEY_FILE_CONSUL, key_file_parse_json, base64_groups, "[{\"key\":\"a\",\"value\":\"", "\"}]"},
	{KEY_FILE_NESTED_JSON, key_file_parse_nested_json, nested_members, "", ""},
	{KEY_FILE_NESTED_JSON, key_file_parse_nested_json, nested_members, "{\"a\":[1]", "}"},
	{KEY_FILE_NESTED_JSON, key_file_parse_nested_json, name_parts, "{\"", "\":1}"},
	{KEY_FILE_ENV, key_file_parse_env, env_parts, "", ""},
	{KEY_FILE_ENV, key_file_parse_env, env_parts, "A=1\nB=", "\nC=3\n"},
	/* The variable C is one byte longer than a value may be, which no short input could achieve. */
	{KEY_FILE_ENV, key_file_parse_env, env_parts, "A=" TIMES_256("x") "\nB=" TIMES_16("${A}") "\nC=" TIMES_256("${B}") "x", ""},
	{KEY_FILE_DIRECTORY, NULL, path_parts, "", ""},
};
#define N_FRAMES (sizeof frames / sizeof frames[0])

static void require(bool condition)
{
	if (!condition)
		abort();
}

/* side_keys.c also reads the store. A file never makes it do so, and these three functions spare the link the rest of raftctl. */
int state_reader_next(struct state_reader *reader)
{
	(void)reader;
	abort();
}

int state_reader_seek(struct state_reader *reader, struct bytes key)
{
	(void)key;
	return state_reader_next(reader);
}

int state_reader_rewind(struct state_reader *reader, struct bytes key)
{
	return state_reader_seek(reader, key);
}

static struct bytes contents_of(const struct file_text *text)
{
	return (struct bytes){(const uint8_t *)text->bytes, text->len};
}

/* Reading --------------------------------------------------------------------------------------------- */

/* The parsers print to stderr, so that stream is replaced while they run. libFuzzer and the sanitizers do not use the variable. */
struct messages {
	FILE *real_stderr;
	struct file_text text;
};

static void capture_messages(struct messages *messages)
{
	messages->real_stderr = stderr;
	stderr = file_text_open(&messages->text);
}

static void check_messages(struct messages *messages, int code)
{
	static const char error_end[] = ". Nothing was changed\n";
	file_text_close(stderr);
	stderr = messages->real_stderr;
	const struct bytes text = contents_of(&messages->text);
	require(code == CTL_OK || code == CTL_USAGE);
	require(utf8_is_valid(text.data, text.size));
	for (size_t at = 0; at < text.size; at += utf8_length(text.data + at, text.size - at))
		require(text.data[at] == '\n' || !utf8_is_control(text.data + at));
	const char *first_error = strstr(messages->text.bytes, error_end);
	require(code == CTL_OK ? first_error == NULL : first_error != NULL);
	for (const char *line = messages->text.bytes; *line != '\0'; line = strchr(line, '\n') + 1) {
		require(strncmp(line, "raftctl: ", strlen("raftctl: ")) == 0);
		require(first_error == NULL || line < first_error);
	}
	free(messages->text.bytes);
}

static void check_keys(const struct key_file *file)
{
	for (size_t k = 0; k < file->n_keys; k++) {
		const struct file_key *key = &file->keys[k];
		require(key->key.size >= 1 && key->key.size <= KV_KEY_SIZE_MAX && key->value.size <= KV_VALUE_SIZE_MAX);
		require(file->added_prefix.size == 0 || key_has_prefix(key->key.data, key->key.size, file->added_prefix));
		require(k == 0 || line_compare(&file->keys[k - 1].key, &key->key) < 0);
		require(key_file_find(file, key->key) == key);
		require(!key_file_is_in_array(file, key->key) || file->format == KEY_FILE_NESTED_JSON);
		require(key->time <= KV_TIME_MAX);
		require(key->deadline == KV_DEADLINE_NONE ? key->time == 0 : file->has_ttls);
		require(key->flags == 0 || key->has_flags);
	}
}

static bool read_path(struct key_file *file, const char *path)
{
	struct messages messages;
	capture_messages(&messages);
	int code = key_file_read(file, path);
	check_messages(&messages, code);
	if (code == CTL_OK)
		check_keys(file);
	return code == CTL_OK;
}

static bool read_text(struct key_file *file, struct bytes text)
{
	FILE *real_stdin = stdin;
	stdin = fmemopen((void *)text.data, text.size, "r");
	require(stdin != NULL);
	bool is_accepted = read_path(file, "-");
	(void)fclose(stdin);
	stdin = real_stdin;
	return is_accepted;
}

/* key_file_read leaves free space after the text, where AddressSanitizer would not notice a read. This buffer ends with the NUL. */
static void parse_in_exact_buffer(const struct frame *frame, struct bytes text)
{
	struct key_file file = {.format = frame->format, .name = "the input", .text = malloc(text.size + 1), .size = text.size};
	struct messages messages;
	require(file.text != NULL);
	memcpy(file.text, text.data, text.size);
	capture_messages(&messages);
	int code = key_file_normalize(&file);
	if (code == CTL_OK && file.size > 0)
		code = frame->parse(&file);
	check_messages(&messages, code);
	key_file_free(&file);
}

static void check_side_keys(struct key_file *file)
{
	struct messages messages;
	capture_messages(&messages);
	require(side_keys_resolve_file(file) == CTL_OK);
	check_messages(&messages, CTL_OK);
	for (size_t k = 0; k < file->n_keys; k++)
		require(file->keys[k].is_skipped || !side_keys_is_reserved(file->keys[k].key));
}

/* Round trips ----------------------------------------------------------------------------------------- */

/* Reads the text into `copy`, and requires it to give the keys of `file`. */
static void require_same_keys(const struct key_file *file, struct key_file *copy, struct bytes text)
{
	require(read_text(copy, text) && copy->n_keys == file->n_keys);
	for (size_t k = 0; k < file->n_keys; k++) {
		const struct file_key *a = &file->keys[k], *b = &copy->keys[k];
		require(line_compare(&a->key, &b->key) == 0 && file_key_same_data(a, b));
		require(file_key_same_ttl(a, b) && a->is_lock == b->is_lock);
	}
}

static void check_windows(const struct key_file *file, struct bytes text)
{
	struct file_text converted;
	FILE *out = file_text_open(&converted);
	(void)fputs("\xef\xbb\xbf", out);
	for (size_t at = utf8_mark_size(text.data, text.size); at < text.size; at++) {
		if (text.data[at] == '\n' && (at == 0 || text.data[at - 1] != '\r'))
			(void)fputc('\r', out);
		(void)fputc(text.data[at], out);
	}
	file_text_close(out);
	struct key_file copy = {.format = file->format, .added_prefix = file->added_prefix};
	require_same_keys(file, &copy, contents_of(&converted));
	key_file_free(&copy);
	free(converted.bytes);
}

/* The export is cut at a position that depends on `seed`. Only its last line break may be missing. */
static void check_export(const struct key_file *file, const struct file_text *export, uint64_t seed)
{
	struct key_file copy = {0}, truncated = {0};
	require_same_keys(file, &copy, contents_of(export));
	require(copy.is_export && copy.origin.revision == file->origin.revision && copy.origin.cluster == file->origin.cluster);
	require(!read_text(&truncated, (struct bytes){contents_of(export).data, 1 + seed % (export->len - 2)}));
	key_file_free(&copy);
	key_file_free(&truncated);
}

static void check_text_export(const struct key_file *file, uint64_t seed)
{
	struct export_origin origin = file->origin;
	struct file_text export;
	FILE *out = file_text_open(&export);
	origin.prefix = file->n_keys > 0 ? file->keys[0].key : bytes_of("");
	key_file_write_header(out, &origin);
	for (size_t k = 0; k < file->n_keys; k++)
		key_file_write_line(out, &file->keys[k]);
	key_file_write_end(out, &origin);
	file_text_close(out);
	check_export(file, &export, seed);
	free(export.bytes);
}

static void check_json_export(const struct key_file *file, uint64_t seed)
{
	/* The store has neither relative TTLs nor the expiry time 0, so JSON cannot express them. */
	for (size_t k = 0; k < file->n_keys; k++)
		if (file->keys[k].deadline != (file->keys[k].time != 0 ? KV_DEADLINE_AT : KV_DEADLINE_NONE))
			return;
	struct file_text export;
	FILE *out = file_text_open(&export);
	(void)fprintf(out, "{\"revision\":%" PRIu64 ",\"cluster\":\"%016" PRIx64 "\",\"keys\":[", file->origin.revision,
		      file->origin.cluster);
	for (size_t k = 0; k < file->n_keys; k++) {
		(void)fputs(k > 0 ? ",\n" : "\n", out);
		key_file_write_json_entry(out, &file->keys[k]);
	}
	(void)fputs("\n]}\n", out);
	file_text_close(out);
	check_export(file, &export, seed);
	free(export.bytes);
}

/* Sync rejects the keys that a format cannot carry, and it writes only names and values. */
static void check_sync(const struct key_file *file, enum sync_format written_as, enum key_file_format read_as)
{
	struct sync_keys keys = {0};
	struct sync_contents contents;
	struct key_file copy = {.format = read_as};
	for (size_t k = 0; k < file->n_keys; k++)
		sync_keys_put(&keys, file->keys[k].key, file->keys[k].value);
	if (sync_contents_make(&contents, written_as, &keys, "", &(struct sync_problem){0}) == CTL_OK) {
		require(read_text(&copy, contents.document.value) && copy.n_keys == file->n_keys);
		for (size_t k = 0; k < file->n_keys; k++) {
			const struct file_key *a = &file->keys[k], *b = &copy.keys[k];
			require(line_compare(&a->key, &b->key) == 0 && line_compare(&a->value, &b->value) == 0);
		}
	}
	key_file_free(&copy);
	sync_contents_free(&contents);
	sync_keys_clear(&keys);
}

static void check_file(struct key_file *file, struct bytes text)
{
	if (!read_text(file, text))
		return;
	size_t size = text.size;
	for (size_t k = 0; k < file->n_keys; k++)
		size += file->keys[k].key.size + file->keys[k].value.size;
	if (size <= ROUND_TRIP_SIZE_MAX) {
		const uint64_t seed = hash_bytes(text.data, text.size);
		check_windows(file, text);
		check_text_export(file, seed);
		check_json_export(file, seed);
		check_sync(file, SYNC_FORMAT_ENV, KEY_FILE_ENV);
		check_sync(file, SYNC_FORMAT_JSON, KEY_FILE_NESTED_JSON);
	}
	check_side_keys(file);
}

/* Directories ----------------------------------------------------------------------------------------- */

/* Returns true if the path stays inside the directory, and is spelt as its key will be. */
static bool is_plain_path(const char *name)
{
	const struct fixed_string enclosed = string_format("/%s/", name);
	return strstr(enclosed.text, "//") == NULL && strstr(enclosed.text, "/./") == NULL && strstr(enclosed.text, "/../") == NULL;
}

/* A name that ends in @ becomes a symbolic link to itself, and one that ends in | a pipe. Any other file contains its own name. */
static bool create_file(const char *root, const char *name)
{
	struct fixed_string path = string_format("%s/%s", root, name);
	for (char *slash = path.text + strlen(root); (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
		*slash = '\0';
		(void)mkdir(path.text, 0700); /* The folder may exist already. After any other error, the file is not created either. */
	}
	if (name[strlen(name) - 1] == '@')
		return symlink(path.text, path.text) == 0;
	if (name[strlen(name) - 1] == '|')
		return mkfifo(path.text, 0600) == 0;
	FILE *out = fopen(path.text, "wxe");
	require(out == NULL || (fputs(name, out) >= 0 && fclose(out) == 0));
	return out != NULL;
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk)
{
	(void)status;
	(void)type;
	(void)walk;
	return remove(path);
}

/* Each line of the text is the path of a file. */
static void check_directory(struct key_file *file, char *text)
{
	char root[] = "/tmp/fuzz_import-XXXXXX";
	const size_t prefix_size = file->added_prefix.size;
	const bool may_skip_files = strstr(text, ".git/objects") != NULL;
	size_t n_files = 0;
	bool has_unfit_file = false;
	require(mkdtemp(root) != NULL);
	for (const char *name; (name = strsep(&text, "\n")) != NULL;) {
		if (!is_plain_path(name) || !create_file(root, name))
			continue;
		n_files++;
		has_unfit_file |= strchr("@|", name[strlen(name) - 1]) != NULL || prefix_size + strlen(name) > KV_KEY_SIZE_MAX;
	}
	bool is_accepted = read_path(file, root);
	require(nftw(root, remove_entry, 16, FTW_DEPTH | FTW_PHYS) == 0);
	require(may_skip_files || is_accepted == !has_unfit_file);
	require(may_skip_files || !is_accepted || file->n_keys == n_files);
	for (size_t k = 0; is_accepted && k < file->n_keys; k++) {
		const struct file_key *key = &file->keys[k];
		require(line_compare(&(struct bytes){key->key.data + prefix_size, key->key.size - prefix_size}, &key->value) == 0);
	}
}

/* The input ------------------------------------------------------------------------------------------- */

/* The longest prefix lets short names reach the limit of a key. */
static struct bytes select_prefix(size_t choice)
{
	static const char longest[] = TIMES_4(TIMES_256("p"));
	static const size_t sizes[] = {0, 0, 1, KV_KEY_SIZE_MAX - 4};
	return (struct bytes){(const uint8_t *)longest, sizes[choice % (sizeof sizes / sizeof sizes[0])]};
}

static size_t random_below(unsigned *seed, size_t limit)
{
	return (size_t)rand_r(seed) % limit;
}

/* Most of libFuzzer's mutations destroy the syntax of a file, so every second mutation appends a word instead. Some of those begin a new
 * input, because libFuzzer applies several mutations in a row, and no word repairs an earlier error. */
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size, unsigned seed)
{
	if (random_below(&seed, 2) == 0)
		return LLVMFuzzerMutate(data, size, max_size);
	if (size == 0 || random_below(&seed, 3) == 0) {
		data[0] = (uint8_t)rand_r(&seed);
		size = 1;
	}
	const char *const *words = frames[data[0] % N_FRAMES].words;
	size_t n_words = 1;
	while (words[n_words] != NULL)
		n_words++;
	const struct bytes word = bytes_of(words[random_below(&seed, n_words)]);
	if (word.size > max_size - size)
		return size;
	memcpy(data + size, word.data, word.size);
	return size + word.size;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size == 0)
		return 0;
	const struct frame *frame = &frames[data[0] % N_FRAMES];
	struct key_file file = {.format = frame->format, .added_prefix = select_prefix(data[0] / N_FRAMES)};
	struct file_text text;
	FILE *out = file_text_open(&text);
	(void)fputs(frame->before, out);
	(void)fwrite(data + 1, 1, size - 1, out);
	(void)fputs(frame->after, out);
	file_text_close(out);
	if (frame->format != KEY_FILE_DIRECTORY) {
		parse_in_exact_buffer(frame, contents_of(&text));
		check_file(&file, contents_of(&text));
	} else if (text.len <= DIRECTORY_SIZE_MAX) {
		check_directory(&file, text.bytes);
	}
	key_file_free(&file);
	free(text.bytes);
	return 0;
}
