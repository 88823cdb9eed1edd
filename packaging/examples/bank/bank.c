/*
 * An example of libreplicator: a replicated bank. It shows requests on any member, snapshots, membership changes and backups.
 *
 *     cc bank.c -o bank $(pkg-config --cflags --libs libreplicator)
 *     ./bank 1 DIRECTORY 1=tcp://127.0.0.1:7401 2=tcp://127.0.0.1:7402 3=tcp://127.0.0.1:7403
 *
 * Each line of the input gets one reply, which begins with the number of that line:
 *
 *     move FROM TO AMOUNT    ok INDEX | poor INDEX | refused: WHY | unknown
 *                           applied                          the move arrived in a snapshot, so its result is not known
 *     balance ACCOUNT        balance AMOUNT | refused: WHY
 *     add ID PEER            begun INDEX | refused: WHY       on the leader; then start that member with bootstrap = no
 *     remove ID              begun INDEX | refused: WHY       on the leader
 *     backup FILE            saved | refused: WHY
 *
 * With --restore FILE or --recover before its arguments, the program only makes the member's directory that of a new cluster. See
 * replicator-recovery(7).
 *
 * Output lines that begin with 0 are not replies: they report the leader.
 *
 * Members on several hosts need credentials, in the environment variables BANK_CLUSTER_KEY, BANK_MEMBER_KEY and BANK_AUTHORIZED.
 * BANK_SETTINGS may contain the settings of replicator(3). Once the cluster exists, start every member with BANK_SETTINGS='bootstrap = no',
 * so that an empty member never creates a second bank. bank.py is the same program in Python.
 */
#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <replicator/replicator.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

#define ACCOUNTS 16u
#define OPENING 1000000u
#define LINE_SIZE 512u

/* The replicated state. Numbers in commands and snapshots are little-endian, because other hosts read them. */
static uint64_t balances[ACCOUNTS];

struct image {
	uint64_t balances_le[ACCOUNTS];
	size_t at; /* offset of the next byte to read or write */
};

static void reject(void *arg, uint64_t ticket, int why)
{
	(void)arg;
	if (why == REPLICATOR_E_UNKNOWN)
		printf("%" PRIu64 " unknown\n", ticket);
	else if (why == REPLICATOR_E_APPLIED)
		printf("%" PRIu64 " applied\n", ticket);
	else
		printf("%" PRIu64 " refused: %s\n", ticket, replicator_result_name(why));
}

/* Applies a committed transfer. This runs on every member, and again after a restart. `ticket` is 0 unless a local request awaits the
 * result. */
static void apply(void *arg, uint64_t index, uint64_t time_ms, const uint8_t *data, uint32_t size, uint64_t ticket)
{
	uint64_t words[3];
	(void)arg, (void)time_ms;
	if (size != sizeof words)
		return;
	memcpy(words, data, sizeof words);
	uint64_t from = le64toh(words[0]), to = le64toh(words[1]), amount = le64toh(words[2]);
	bool is_covered = from < ACCOUNTS && to < ACCOUNTS && balances[from] >= amount;
	if (is_covered) {
		balances[from] -= amount;
		balances[to] += amount;
	}
	if (ticket != 0)
		printf("%" PRIu64 " %s %" PRIu64 "\n", ticket, is_covered ? "ok" : "poor", index);
}

/* A backup begins with a read, so that it has every move that was acknowledged before. */
static struct {
	struct replicator *replicator;
	uint64_t line; /* the input line that has asked for the backup; 0: none is under way */
	char path[LINE_SIZE];
} backup;

static void backup_done(void *arg, int result, const char *message)
{
	(void)arg;
	printf("%" PRIu64 " %s%s\n", backup.line, result == 0 ? "saved" : "refused: ", result == 0 ? "" : message);
	backup.line = 0;
}

static int request_backup(struct replicator *replicator, uint64_t line, const char *path)
{
	int r = backup.line == 0 ? replicator_submit_read(replicator, line * ACCOUNTS) : REPLICATOR_E_BUSY;
	if (r == 0) {
		backup.replicator = replicator;
		backup.line = line;
		(void)snprintf(backup.path, sizeof backup.path, "%s", path);
	}
	return r;
}

static void unreadable(void *arg, uint64_t ticket, int why)
{
	if (ticket / ACCOUNTS == backup.line)
		backup.line = 0;
	reject(arg, ticket / ACCOUNTS, why);
}

/* Replies to a balance query, or begins the backup. The ticket (request id) encodes both the input line's number and the account. */
static void readable(void *arg, uint64_t ticket)
{
	if (ticket / ACCOUNTS != backup.line) {
		printf("%" PRIu64 " balance %" PRIu64 "\n", ticket / ACCOUNTS, balances[ticket % ACCOUNTS]);
		return;
	}
	int r = replicator_backup(backup.replicator, backup.path, backup_done);
	if (r != 0)
		unreadable(arg, ticket, r);
}

static void leader_changed(void *arg, const struct replicator_member *leader)
{
	(void)arg;
	if (leader != NULL)
		printf("0 leader %" PRIu64 " %s\n", leader->id, leader->peer);
	else
		printf("0 no leader\n");
}

static void log_event(void *arg, const struct replicator_event *event)
{
	(void)arg;
	if (event->level <= LOG_INFO)
		(void)fprintf(stderr, "<%d>%s: %s\n", event->level, event->name, event->text);
}

/* Takes a snapshot by copying the state, which is small. A large state would use copy-on-write. */
static void *snapshot_take(void *arg)
{
	struct image *image = calloc(1, sizeof *image);
	(void)arg;
	for (unsigned k = 0; image != NULL && k < ACCOUNTS; k++)
		image->balances_le[k] = htole64(balances[k]);
	return image;
}

static size_t snapshot_read(void *arg, void *snapshot, uint8_t *buf, size_t capacity)
{
	struct image *image = snapshot;
	size_t left = sizeof image->balances_le - image->at, n = left < capacity ? left : capacity;
	(void)arg;
	memcpy(buf, (const uint8_t *)image->balances_le + image->at, n);
	image->at += n;
	return n;
}

static void snapshot_free(void *arg, void *snapshot)
{
	(void)arg;
	free(snapshot);
}

static struct image incoming;

static int restore_begin(void *arg, uint64_t index)
{
	(void)arg, (void)index;
	incoming.at = 0;
	return 0;
}

static int restore_feed(void *arg, const uint8_t *buf, size_t len)
{
	(void)arg;
	if (len > sizeof incoming.balances_le - incoming.at)
		return -EBADMSG;
	memcpy((uint8_t *)incoming.balances_le + incoming.at, buf, len);
	incoming.at += len;
	return 0;
}

static int restore_end(void *arg, bool success)
{
	(void)arg;
	if (success && incoming.at != sizeof incoming.balances_le)
		return -EBADMSG;
	for (unsigned k = 0; success && k < ACCOUNTS; k++)
		balances[k] = le64toh(incoming.balances_le[k]);
	return 0;
}

static uint64_t state_hash(void *arg)
{
	uint64_t hash = 0;
	(void)arg;
	for (unsigned k = 0; k < ACCOUNTS; k++)
		hash = (hash ^ balances[k]) * 1099511628211u;
	return hash;
}

/* Parses a decimal number from a word of an input line. Returns false if the word is NULL or not a number. */
static bool parse_number(const char *word, uint64_t *ret)
{
	char *end = NULL;
	if (word == NULL || *word < '0' || *word > '9')
		return false;
	errno = 0;
	*ret = strtoull(word, &end, 10);
	return errno == 0 && *end == '\0';
}

static int change(struct replicator *replicator, uint64_t line, uint64_t id, const char *peer)
{
	const struct replicator_change wanted = {
		.type = peer != NULL ? REPLICATOR_ADD : REPLICATOR_REMOVE, .id = id, .peer = peer, .client = ""};
	uint64_t index = 0;
	int r = replicator_change(replicator, &wanted, &index);
	if (r == 0)
		printf("%" PRIu64 " begun %" PRIu64 "\n", line, index);
	return r;
}

static int handle_line(struct replicator *replicator, char *text, uint64_t line)
{
	const char *words[4];
	uint64_t a = 0, b = 0, c = 0;
	for (unsigned k = 0; k < 4; k++)
		words[k] = strtok(k == 0 ? text : NULL, " \n");
	if (words[1] != NULL && words[2] == NULL && strcmp(words[0], "backup") == 0)
		return request_backup(replicator, line, words[1]);
	if (!parse_number(words[1], &a))
		return -EINVAL;
	if (strcmp(words[0], "move") == 0 && parse_number(words[2], &b) && parse_number(words[3], &c) && a < ACCOUNTS && b < ACCOUNTS) {
		const uint64_t bytes[3] = {htole64(a), htole64(b), htole64(c)};
		const struct replicator_command command = {(const uint8_t *)bytes, sizeof bytes};
		return replicator_submit(replicator, &command, 1, line);
	}
	if (strcmp(words[0], "balance") == 0 && a < ACCOUNTS)
		return replicator_submit_read(replicator, line * ACCOUNTS + a);
	if (strcmp(words[0], words[2] != NULL ? "add" : "remove") == 0)
		return change(replicator, line, a, words[2]);
	return -EINVAL;
}

static int serve(struct replicator *replicator)
{
	struct pollfd polled[2] = {{.fd = replicator_fd(replicator), .events = POLLIN}, {.fd = 0, .events = POLLIN}};
	char text[LINE_SIZE];
	uint64_t line = 0;
	int r;
	(void)setvbuf(stdin, NULL, _IONBF, 0); /* unbuffered, because poll() cannot see lines in stdio's buffer */
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	while ((r = replicator_process(replicator)) == 0) {
		if (poll(polled, 2, -1) <= 0 || polled[1].revents == 0)
			continue;
		if (fgets(text, sizeof text, stdin) == NULL)
			break;
		int why = handle_line(replicator, text, ++line);
		if (why != 0)
			reject(NULL, line, why);
	}
	return r;
}

static const struct replicator_machine machine = {
	.size = sizeof machine,
	.apply = apply,
	.dropped = reject,
	.readable = readable,
	.unreadable = unreadable,
	.log = log_event,
	.snapshot_take = snapshot_take,
	.snapshot_read = snapshot_read,
	.snapshot_free = snapshot_free,
	.restore_begin = restore_begin,
	.restore_feed = restore_feed,
	.restore_end = restore_end,
	.state_hash = state_hash,
	.leader_changed = leader_changed,
};

int main(int argc, char **argv)
{
	const struct replicator_keys keys = {.cluster_private = getenv("BANK_CLUSTER_KEY"),
					     .member_private = getenv("BANK_MEMBER_KEY"),
					     .authorized = getenv("BANK_AUTHORIZED")};
	struct replicator_address members[RAFT_MEMBERS_MAX] = {{0}};
	struct replicator_config config = {.size = sizeof config,
					   .cluster = "bank",
					   .members = members,
					   .keys = keys.authorized != NULL ? &keys : NULL,
					   .settings = getenv("BANK_SETTINGS")};
	const char *restored = argc > 2 && strcmp(argv[1], "--restore") == 0 ? argv[2] : NULL;
	const int n_options = restored != NULL ? 2 : argc > 1 && strcmp(argv[1], "--recover") == 0;
	argc -= n_options;
	argv += n_options;
	bool is_usage = argc > 3 && argc - 3 <= (int)RAFT_MEMBERS_MAX && parse_number(argv[1], &config.id);
	for (int k = 3; is_usage && k < argc; k++) {
		struct replicator_address *member = &members[config.n_members++];
		is_usage = parse_number(strtok(argv[k], "="), &member->id);
		member->peer = strtok(NULL, "");
	}
	if (!is_usage) {
		(void)fprintf(stderr, "usage: bank [--restore FILE | --recover] ID DIRECTORY ID=PEER ...\n");
		return 2;
	}
	config.directory = argv[2];
	for (unsigned k = 0; k < ACCOUNTS; k++)
		balances[k] = OPENING;
	struct replicator *replicator = NULL;
	char message[REPLICATOR_MESSAGE_MAX];
	if (n_options > 0) {
		int result = restored != NULL ? replicator_restore(&config, restored, message) : replicator_recover(&config, message);
		(void)fprintf(result == 0 ? stdout : stderr, "%s\n", message);
		return result == 0 ? 0 : 1;
	}
	if (replicator_open(&config, &machine, NULL, &replicator, message) != 0) {
		(void)fprintf(stderr, "%s\n", message);
		return 1;
	}
	int r = serve(replicator);
	if (r != 0)
		(void)fprintf(stderr, "stopped: %s\n", replicator_result_name(r));
	replicator_free(replicator);
	return r == 0 ? 0 : 1;
}
