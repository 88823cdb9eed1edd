#include "bridge/engine/members.h"

#include "daemon/base/assert.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define PACE_MS_MIN 5u
/* the longest pause between two rounds of "who leads?" queries, while a client's request waits for a leader */
#define PACE_MS_MAX 50u
/* the longest pause between two rounds of "who leads?" queries, while no client's request waits for a leader */
#define PACE_IDLE_MS_MAX 1000u
#define MISSED_MS 3000u	       /* after this time without a known leader, the bridge logs why it finds no leader */
#define WITHOUT_DATA_MS 1000u  /* stale reads avoid a member for this long after it said that it has no data yet */
#define ASK_MS 500u	       /* the shortest time between two questions for the membership */
/* The longest interval between requests for the membership. It must be polled, because new members are not announced. */
#define ASK_AGAIN_MS 5000u
/* After this time without an answer from any member, the bridge switches between two member lists: the list in the configuration file,
 * and the list that the cluster last reported. */
#define OTHERS_MS 2000u
/* The limit for unanswered "who leads?" requests to one member. It keeps a stopped member's queue from filling up. */
#define UNANSWERED_MAX 3u
#define UNANSWERED_MS 1000u    /* a member that leaves too many "who leads?" queries unanswered is asked only once per this interval */
/* A member that claims to lead in a lower term is believed only after this time without a leader, as the cluster may then have been
 * founded again. An earlier claim may come from a leader that was paused and does not know that it was replaced. */
#define LOWER_TERM_MS 1000u
#define TEXT_MAX 4096u

/* The request ids of this module's own queries. ID_LEADER marks a "who leads?" query, and ID_MEMBERSHIP marks a query for the
 * membership. */
#define ID_LEADER 0u
#define ID_MEMBERSHIP 1u

struct leader_search {
	/* The leader's member number, or MEMBERS_NONE. It changes when that member says that it does not lead, when its connection ends,
	 * or when another member claims a higher term. */
	int leader;
	uint64_t term; /* the term of the most recent known leader */
	uint64_t lost_ms;  /* the time at which the bridge stopped regarding the last leader as leader */
	uint64_t round_ms; /* the time at which all members were last asked who leads */
	uint64_t pace_ms;  /* the pause between the last round of "who leads?" queries and the next round */
	struct {
		uint64_t asked_ms;
		unsigned unanswered;
	} members[RAFT_MEMBERS_MAX];
};

struct member {
	uint64_t id; /* 0: this array element is unused */
	char endpoint[KV_ENDPOINT_MAX + 1];
	struct kv_frame frame;	  /* requests that were added and not sent yet */
	uint64_t sent_ms;	  /* The time since which the bridge has waited for a reply from this member; 0: no reply is outstanding. */
	uint64_t follows;	  /* the id of the leader according to this member's last answer; 0: none */
	uint64_t without_data_ms; /* when the member last answered that it has not received the cluster's data yet; 0: never */
	uint64_t connection;	  /* the number of times that a connection to the member was established */
	bool up;
	bool refused; /* the last connection failed because the access keys were rejected */
};

struct members {
	const struct engine_options *options;
	uint32_t lost; /* a bit for each member whose connection has ended since the last call of members_take_lost */

	/* Who leads */
	struct leader_search search;
	uint64_t generation;
	uint64_t passed_over_id;      /* this member's claims to lead are ignored; 0: none */
	bool orders_reads;	      /* the leader supports the read flag KV_GET_ORDERED */
	uint64_t leaderless_since_ms; /* the time since which the bridge has known no leader; 0 while it knows a leader */
	bool leaderless_logged;

	struct kv_membership file;  /* the members that the configuration file lists, with their ids and client endpoints */
	/* The membership that the cluster last reported. It may have been saved by an earlier run of the bridge. */
	struct kv_membership known;
	struct kv_membership heard; /* the last received membership, which is not applied yet; valid only if has_heard is set */
	bool has_heard;
	int heard_from;
	/* The log index of the membership in use. While the index is 0, the bridge accepts any committed membership that a member
	 * reports. */
	uint64_t index;
	uint64_t asked_ms;  /* the time of the last request for the membership */
	bool wanted;	    /* the bridge must ask for the membership soon, without waiting for the regular poll */
	bool partial;	    /* a connection could not be opened; it is retried when a membership is next received */
	bool lacks_keys;    /* a connection failed because this host has no access keys */
	bool uses_known;    /* the bridge connects to the members that the cluster last reported, not to those in the configuration file */
	/* the configuration file has changed, and the bridge has not yet tried to connect to the members that it lists */
	bool file_is_new;
	/* the time of the last received frame, or of the last switch between the configured and the remembered members */
	uint64_t news_ms;
	uint64_t founding;  /* see members_founding */
	/* the value of `generation`, which counts leader changes, at the time when a leader last reported the membership */
	uint64_t confirmed;
	struct kv_membership confirmed_by; /* the membership that a leader reported last */

	unsigned n;
	struct member members[RAFT_MEMBERS_MAX];
};

void members_log(const struct members *members, int level, const char *event, const struct engine_note *about,
		 const char *format, ...)
{
	const struct engine_events *events = &members->options->events;
	struct engine_note note = about != NULL ? *about : (struct engine_note){0};
	char text[TEXT_MAX];
	va_list arguments;
	if (events->note == NULL)
		return;
	va_start(arguments, format);
	(void)vsnprintf(text, sizeof text, format, arguments);
	va_end(arguments);
	note.level = level;
	note.event = event;
	note.text = text;
	events->note(events->arg, &note);
}

/* The search for a leader: whom to ask, when, and whose claim to believe ------------------------------ */

static void leader_search_init(struct leader_search *search)
{
	*search = (struct leader_search){.leader = MEMBERS_NONE, .pace_ms = PACE_MS_MIN};
}

static uint64_t leader_search_due_ms(const struct leader_search *search)
{
	return search->round_ms + search->pace_ms;
}

/* Returns true if a round of questions to all members is due. The interval between rounds doubles up to `pace_max_ms`. */
static bool leader_search_begin_round(struct leader_search *search, uint64_t pace_max_ms, uint64_t now_ms)
{
	if (search->pace_ms > pace_max_ms)
		/* restart with the shortest pause, because a client's request has begun to wait for a leader */
		search->pace_ms = PACE_MS_MIN;
	if (now_ms < leader_search_due_ms(search))
		return false;
	search->round_ms = now_ms;
	search->pace_ms = search->pace_ms * 2 < pace_max_ms ? search->pace_ms * 2 : pace_max_ms;
	return true;
}

static bool leader_search_may_ask(const struct leader_search *search, unsigned member, uint64_t now_ms)
{
	return search->members[member].unanswered < UNANSWERED_MAX ||
	       now_ms >= search->members[member].asked_ms + UNANSWERED_MS;
}

static void leader_search_note_question(struct leader_search *search, unsigned member, bool sent, uint64_t now_ms)
{
	search->members[member].asked_ms = now_ms;
	search->members[member].unanswered += sent ? 1 : 0;
}

static void leader_search_deny(struct leader_search *search, unsigned member, uint64_t now_ms)
{
	if (search->leader != (int)member)
		return;
	search->leader = MEMBERS_NONE;
	search->lost_ms = now_ms;
	search->pace_ms = PACE_MS_MIN;
}

/* Handles the end of the connection to a member. The member no longer counts as leader, and no answers are expected from it. */
static void leader_search_forget(struct leader_search *search, unsigned member, uint64_t now_ms)
{
	search->members[member].asked_ms = 0;
	search->members[member].unanswered = 0;
	leader_search_deny(search, member, now_ms);
}

/* Takes a member's answer to KV_REQUEST_LEADER. Returns true if that makes the member the new leader. */
static bool leader_search_take(struct leader_search *search, unsigned member, const struct kv_answer_body *answer,
			       uint64_t now_ms)
{
	search->members[member].unanswered = 0;
	if (answer->answer == KV_ANSWER_NOT_LEADER)
		leader_search_deny(search, member, now_ms);
	if (answer->answer != KV_ANSWER_OK)
		return false;
	bool newer = answer->term > search->term;
	if (search->leader == (int)member) {
		search->term = newer ? answer->term : search->term;
		return false;
	}
	bool believable = answer->term == search->term || now_ms >= search->lost_ms + LOWER_TERM_MS;
	if (!newer && (search->leader != MEMBERS_NONE || !believable))
		return false;
	search->leader = (int)member;
	search->term = answer->term;
	search->pace_ms = PACE_MS_MIN;
	return true;
}

/* Connections ------------------------------------------------------------------------------------------ */

static struct member *find_slot(struct members *members)
{
	for (unsigned k = 0; k < members->n; k++)
		if (members->members[k].id == 0)
			return &members->members[k];
	return members->n < RAFT_MEMBERS_MAX ? &members->members[members->n++] : NULL;
}

static int open_member(struct members *members, const struct kv_member *told)
{
	const struct engine_links *links = &members->options->links;
	struct member *member = find_slot(members);
	if (member == NULL)
		return -E2BIG;
	int r = links->connect(links->arg, (unsigned)(member - members->members), told->id, told->client);
	if (r < 0)
		return r;
	member->id = told->id;
	memcpy(member->endpoint, told->client, sizeof member->endpoint);
	return 0;
}

static void lose_link(struct members *members, unsigned k, uint64_t now_ms)
{
	struct member *member = &members->members[k];
	member->up = false;
	member->sent_ms = member->follows = 0;
	members->lost |= 1u << k;
	leader_search_forget(&members->search, k, now_ms);
}

static void close_member(struct members *members, unsigned k, uint64_t now_ms)
{
	const struct engine_links *links = &members->options->links;
	lose_link(members, k, now_ms);
	links->disconnect(links->arg, k);
	kv_frame_free(&members->members[k].frame);
	members->members[k] = (struct member){0};
}

unsigned members_count(const struct members *members)
{
	return members->n;
}

uint64_t members_id(const struct members *members, unsigned member)
{
	return members->members[member].id;
}

struct engine_member members_describe(const struct members *members, unsigned k, uint64_t now_ms)
{
	if (k >= members->n || members->members[k].id == 0)
		return (struct engine_member){0};
	const struct member *member = &members->members[k];
	return (struct engine_member){.id = member->id,
				      .endpoint = member->endpoint,
				      .connection = member->connection,
				      .up = member->up,
				      .refused = member->refused,
				      .silent = members_is_silent(members, k, now_ms),
				      .leads = members->search.leader == (int)k};
}

bool members_is_up(const struct members *members, unsigned member)
{
	return members->members[member].up;
}

bool members_is_silent(const struct members *members, unsigned member, uint64_t now_ms)
{
	uint64_t sent_ms = members->members[member].sent_ms;
	return sent_ms != 0 && now_ms >= sent_ms + members->options->silence_ms;
}

uint64_t members_silence_ms(const struct members *members)
{
	return members->options->silence_ms;
}

void members_link(struct members *members, unsigned k, enum engine_link link, uint64_t now_ms)
{
	struct member *member = &members->members[k];
	const struct engine_note about = {.peer = member->id};
	switch (link) {
	case ENGINE_LINK_REFUSED:
		member->refused = true;
		return;
	case ENGINE_LINK_UP:
		member->up = true;
		member->connection++;
		member->refused = false;
		member->sent_ms = 0;
		if (members->search.leader == MEMBERS_NONE) { /* without a leader, ask all members again at once */
			members->search.round_ms = 0;
			members->search.pace_ms = PACE_MS_MIN;
		}
		members_log(members, 7, "member-connected", &about, "connected to member %llu",
			    (unsigned long long)member->id);
		break;
	case ENGINE_LINK_DOWN:
		lose_link(members, k, now_ms);
		members_log(members, 7, "member-disconnected", &about, "lost the connection to member %llu",
			    (unsigned long long)member->id);
		break;
	}
	members->wanted = true;
}

uint32_t members_take_lost(struct members *members)
{
	uint32_t lost = members->lost;
	members->lost = 0;
	return lost;
}

/* Frames ----------------------------------------------------------------------------------------------- */

uint8_t *members_add(struct members *members, unsigned k, uint64_t id, uint8_t type, uint32_t size)
{
	struct kv_frame *frame = &members->members[k].frame;
	if (frame->n_items == 0)
		kv_frame_begin(frame);
	return kv_frame_add(frame, id, type, size);
}

int members_send(struct members *members, unsigned k, uint64_t now_ms)
{
	const struct engine_links *links = &members->options->links;
	struct member *member = &members->members[k];
	if (member->frame.n_items == 0)
		return 0;
	kv_frame_finish(&member->frame, KV_FRAME_REQUESTS, members->options->cluster);
	int r = links->send(links->arg, k, member->frame.buf, member->frame.len);
	kv_frame_begin(&member->frame);
	if (r == 0 && member->sent_ms == 0)
		member->sent_ms = now_ms;
	return r;
}

bool members_ask(struct members *members, unsigned k, uint64_t id, uint8_t type, const uint8_t *body, uint32_t size,
		 uint64_t now_ms)
{
	uint8_t *room = members_add(members, k, id, type, size);
	if (room != NULL && size > 0)
		memcpy(room, body, size);
	return room != NULL && members_send(members, k, now_ms) == 0;
}

bool members_read_frame(struct members *members, unsigned k, const uint8_t *frame, size_t size,
			struct kv_frame_reader *ret_replies, uint64_t now_ms)
{
	struct member *member = &members->members[k];
	int r = kv_frame_read(frame, size, KV_FRAME_REPLIES, members->options->cluster, ret_replies);
	if (r != KV_FRAME_OK) {
		members_log(members, 4, "bad-reply-frame", &(struct engine_note){.lasting = true, .peer = member->id},
			    "dropped an answer of %zu bytes from member %llu at %s: %s; check that both are of "
			    "the same cluster and version",
			    size, (unsigned long long)member->id, member->endpoint, kv_frame_result_name(r));
		return false;
	}
	member->sent_ms = 0;
	members->news_ms = now_ms;
	return true;
}

/* The leader that is known ------------------------------------------------------------------------------ */

int members_leader(const struct members *members, uint64_t now_ms)
{
	int leader = members->search.leader;
	if (leader == MEMBERS_NONE || members_is_silent(members, (unsigned)leader, now_ms))
		return MEMBERS_NONE;
	raft_assert(members->members[leader].up);
	return leader;
}

uint64_t members_leader_id(const struct members *members)
{
	return members->search.leader == MEMBERS_NONE ? 0 : members->members[members->search.leader].id;
}

uint64_t members_generation(const struct members *members)
{
	return members->generation;
}

bool members_orders_reads(const struct members *members)
{
	return members->orders_reads;
}

static bool is_without_data(const struct member *member, uint64_t now_ms)
{
	return member->without_data_ms != 0 && now_ms < member->without_data_ms + WITHOUT_DATA_MS;
}

void members_note_without_data(struct members *members, unsigned member, uint64_t now_ms)
{
	raft_assert(member < members->n);
	members->members[member].without_data_ms = now_ms;
}

int members_any(const struct members *members, uint64_t now_ms)
{
	int best = members_leader(members, now_ms);
	for (unsigned k = 0; k < members->n && best == MEMBERS_NONE; k++)
		if (members->members[k].up && !members_is_silent(members, k, now_ms) &&
		    !is_without_data(&members->members[k], now_ms))
			best = (int)k;
	for (unsigned k = 0; k < members->n && best == MEMBERS_NONE; k++)
		if (members->members[k].up && !members_is_silent(members, k, now_ms))
			best = (int)k;
	for (unsigned k = 0; k < members->n && best == MEMBERS_NONE; k++)
		if (members->members[k].up)
			best = (int)k;
	return best;
}

/* Finding the leader ---------------------------------------------------------------------------------- */

void members_deny(struct members *members, unsigned member, uint64_t now_ms)
{
	leader_search_deny(&members->search, member, now_ms);
}

void members_pass_over(struct members *members, uint64_t id, uint64_t now_ms)
{
	members->passed_over_id = id;
	if (id != 0 && members_leader_id(members) == id)
		members_deny(members, (unsigned)members->search.leader, now_ms);
}

static void note_new_leader(struct members *members, uint64_t term_before)
{
	const struct member *leader = &members->members[members->search.leader];
	struct engine_note fields = {.term = members->search.term, .leader = leader->id, .peer = leader->id};
	if (members->search.term < term_before)
		/* A leader with a lower term belongs to a new cluster with a new log, so the log index of the old membership means
		 * nothing. */
		members->index = 0;
	if (!members->leaderless_logged) /* if the lack of a leader was logged, note_leader logs the new leader instead */
		members_log(members, 6, "leader-found", &fields, "member %llu leads in term %llu",
			    (unsigned long long)leader->id, (unsigned long long)members->search.term);
	members->generation++;
	members->wanted = true;
	members->asked_ms = 0; /* ask at once, because writes wait for the membership */
}

static void take_claim(struct members *members, unsigned k, const struct kv_answer_body *answer, uint64_t now_ms)
{
	struct member *member = &members->members[k];
	uint64_t term = members->search.term;
	if (!member->up || member->id == members->passed_over_id)
		return;
	member->follows = answer->answer == KV_ANSWER_NOT_LEADER ? answer->number : 0;
	if (!leader_search_take(&members->search, k, answer, now_ms))
		return;
	members->orders_reads = (answer->status & KV_LEADER_ORDERS_READS) != 0;
	note_new_leader(members, term);
}

static void ask_who_leads(struct members *members, unsigned k, uint64_t now_ms)
{
	if (members->members[k].id == 0 || !leader_search_may_ask(&members->search, k, now_ms))
		return;
	raft_assert(members->members[k].frame.n_items == 0);
	bool sent = members_ask(members, k, ID_LEADER, KV_REQUEST_LEADER, NULL, 0, now_ms);
	leader_search_note_question(&members->search, k, sent, now_ms);
}

void members_poke(struct members *members, unsigned k, uint64_t now_ms)
{
	raft_assert(k < members->n);
	if (now_ms >= members->search.members[k].asked_ms + members->options->silence_ms / 2)
		ask_who_leads(members, k, now_ms);
}

/* Why there is no leader ------------------------------------------------------------------------------ */

const char *members_unreachable_leader(const struct members *members, uint64_t *ret_id)
{
	for (unsigned k = 0; k < members->n; k++) {
		uint64_t id = members->members[k].up ? members->members[k].follows : 0;
		for (unsigned j = 0; id != 0 && j < members->n; j++) {
			if (members->members[j].id != id || members->members[j].up)
				continue;
			*ret_id = id;
			return members->members[j].endpoint;
		}
	}
	return NULL;
}

bool members_refuse(const struct members *members)
{
	bool refuse = members->lacks_keys;
	for (unsigned k = 0; k < members->n; k++) {
		if (members->members[k].id != 0 && members->members[k].up)
			return false;
		refuse = refuse || (members->members[k].id != 0 && members->members[k].refused);
	}
	return refuse;
}

static void __attribute__((format(printf, 3, 4))) add_text(char *text, size_t *len, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	int n = vsnprintf(text + *len, TEXT_MAX - *len, format, arguments);
	va_end(arguments);
	raft_assert(n >= 0);
	*len = *len + (size_t)n < TEXT_MAX ? *len + (size_t)n : TEXT_MAX - 1; /* text that does not fit is truncated */
}

/* Returns true if the member that other members name as leader is connected to this bridge, but does not answer it. */
static bool is_stuck_to_leader(const struct members *members, uint64_t now_ms)
{
	for (unsigned k = 0; k < members->n; k++) {
		const struct member *silent = &members->members[k];
		if (silent->id == 0 || !silent->up || !members_is_silent(members, k, now_ms))
			continue;
		for (unsigned j = 0; j < members->n; j++)
			if (members->members[j].up && !members_is_silent(members, j, now_ms) &&
			    members->members[j].follows == silent->id)
				return true;
	}
	return false;
}

static void explain(const struct members *members, uint64_t now_ms, char text[TEXT_MAX])
{
	size_t len = 0;
	text[0] = '\0';
	for (unsigned k = 0; k < members->n; k++) {
		const struct member *member = &members->members[k];
		if (member->id == 0)
			continue;
		add_text(text, &len, "%smember %llu at %s ", len > 0 ? "; " : "", (unsigned long long)member->id,
			 member->endpoint);
		if (member->refused)
			add_text(text, &len, "refuses the keys of this host");
		else if (!member->up)
			add_text(text, &len, "cannot be reached");
		else if (members_is_silent(members, k, now_ms))
			add_text(text, &len, "does not answer");
		else if (member->follows != 0)
			add_text(text, &len, "says that member %llu leads", (unsigned long long)member->follows);
		else
			add_text(text, &len, "knows no leader");
	}
	if (is_stuck_to_leader(members, now_ms))
		add_text(text, &len, ". If this follows large writes, large packets get lost on the way there (MTU)");
}

/* Logs once that there is no leader, and once that there is a leader again. */
static void note_leader(struct members *members, int leader, uint64_t now_ms)
{
	char why[TEXT_MAX];
	if (leader != MEMBERS_NONE) {
		if (members->leaderless_logged)
			members_log(members, 5, "leader-found",
				    &(struct engine_note){.leader = members_leader_id(members)},
				    "member %llu leads, after %llu s without a leader",
				    (unsigned long long)members_leader_id(members),
				    (unsigned long long)(now_ms - members->leaderless_since_ms) / 1000);
		members->leaderless_logged = false;
		members->leaderless_since_ms = 0;
		return;
	}
	if (members->leaderless_since_ms == 0)
		members->leaderless_since_ms = now_ms;
	if (members->leaderless_logged || now_ms < members->leaderless_since_ms + MISSED_MS)
		return;
	members->leaderless_logged = true;
	explain(members, now_ms, why);
	members_log(members, 4, "leader-missing", NULL, "no leader for %u s: %s", MISSED_MS / 1000, why);
}

/* Who belongs to the cluster --------------------------------------------------------------------------- */

static bool is_open(const struct members *members, uint64_t id)
{
	for (unsigned k = 0; k < members->n; k++)
		if (members->members[k].id == id)
			return true;
	return false;
}

/* Connects to these members and disconnects from the rest. Returns 0, or the negative errno of the last connection that failed. */
static int connect_to(struct members *members, const struct kv_membership *membership, bool quiet, uint64_t now_ms)
{
	int result = 0;
	for (unsigned k = 0; k < members->n; k++) {
		struct member *member = &members->members[k];
		const struct kv_member *now = kv_membership_find(membership, member->id);
		bool moved = now != NULL && now->client[0] != '\0' && strcmp(now->client, member->endpoint) != 0;
		if (member->id == 0 || (now != NULL && !moved))
			continue;
		if (!quiet)
			members_log(members, 6, "member-left", NULL, "member %llu at %s %s",
				    (unsigned long long)member->id, member->endpoint,
				    moved ? "moved" : "left the cluster");
		close_member(members, k, now_ms);
	}
	for (uint32_t k = 0; k < membership->count; k++) {
		const struct kv_member *member = &membership->members[k];
		if (is_open(members, member->id) || (member->client[0] == '\0' && !members->options->only_configured))
			continue;
		int r = open_member(members, member);
		if (r < 0)
			result = r;
		/* Only the first failure is logged. Missing access keys are not logged here, because the program reports them itself. */
		if (r < 0 && r != -ENOKEY && !members->partial)
			members_log(members, 3, "member-unreachable", NULL,
				    "cannot connect to member %llu at %s: %s; trying again",
				    (unsigned long long)member->id, member->client, strerror(-r));
		else if (r == 0 && !quiet)
			members_log(members, 6, "member-joined", NULL, "member %llu at %s belongs to the cluster",
				    (unsigned long long)member->id, member->client);
	}
	members->lacks_keys = result == -ENOKEY;
	return result;
}

/* The configured and the remembered members ---------------------------------------------------------- */

void members_configure(struct members *members, const struct kv_membership *configured)
{
	members->file = *configured;
	members->file_is_new = true;
}

/* Switches to the other member list when no member answers, because either list may be out of date. One list comes from the
 * configuration file, and the other is the membership that the cluster last reported. */
static void try_others(struct members *members, uint64_t now_ms)
{
	if (members->news_ms == 0)
		members->news_ms = now_ms; /* the timeout OTHERS_MS starts at the first call of this function */
	if ((members->known.count == 0 && !members->file_is_new) || now_ms < members->news_ms + OTHERS_MS)
		return;
	members->news_ms = now_ms;
	members->uses_known = !members->uses_known && !members->file_is_new;
	members->file_is_new = false;
	members->index = 0; /* accept the next reported membership, whatever its log index */
	members->partial =
		connect_to(members, members->uses_known ? &members->known : &members->file, true, now_ms) < 0;
}

/* The membership that the members report ----------------------------------------------------------------- */

/* Returns true if some member has the same id and incarnation in both memberships. A cluster that was founded again has no such member,
 * because all its incarnations are new. */
static bool is_same_cluster(const struct kv_membership *before, const struct kv_membership *now)
{
	for (uint32_t k = 0; k < now->count; k++) {
		const struct kv_member *member = kv_membership_find(before, now->members[k].id);
		if (member != NULL && member->incarnation == now->members[k].incarnation)
			return true;
	}
	return before->index == 0; /* if no earlier membership is known, the cluster counts as the same */
}

static void confirm(struct members *members)
{
	if (!is_same_cluster(&members->confirmed_by, &members->heard)) {
		members->founding++;
		members_log(members, 4, "cluster-replaced", NULL,
			    "the members belong to a cluster that was founded, restored or recovered since they were "
			    "last heard; writes that were not answered may be lost");
	}
	members->confirmed_by = members->heard;
	members->confirmed = members->generation;
}

static bool is_same(const struct kv_membership *a, const struct kv_membership *b)
{
	bool same = a->index == b->index && a->count == b->count && a->n_cluster_keys == b->n_cluster_keys &&
		    memcmp(a->cluster_keys, b->cluster_keys, sizeof a->cluster_keys) == 0;
	for (uint32_t k = 0; same && k < a->count; k++) {
		const struct kv_member *one = &a->members[k];
		const struct kv_member *other = &b->members[k];
		same = one->id == other->id && one->incarnation == other->incarnation && one->role == other->role &&
		       strcmp(one->peer, other->peer) == 0 && strcmp(one->client, other->client) == 0;
	}
	return same;
}

void members_follow(struct members *members, uint64_t now_ms)
{
	const struct kv_membership *heard = &members->heard;
	bool again = members->partial && heard->index == members->index;
	if (!members->has_heard)
		return;
	members->has_heard = false;
	if (members->heard_from == members->search.leader)
		confirm(members);
	if (!heard->committed || (heard->index <= members->index && !again))
		return;
	members->index = heard->index;
	members->partial = connect_to(members, heard, false, now_ms) < 0;
	members->uses_known = true;
	if (is_same(&members->known, heard))
		return;
	members->known = *heard;
	if (members->options->events.learned != NULL)
		members->options->events.learned(members->options->events.arg, heard);
}

/* Stores a received membership for members_follow to apply later. Applying it here could close the connection whose frame is being read. */
static void take_membership(struct members *members, unsigned k, const struct kv_answer_body *answer)
{
	struct kv_membership heard = {0};
	if (answer->answer != KV_ANSWER_OK || !kv_membership_decode(answer->data, answer->size, &heard) ||
	    heard.count == 0) {
		if (members->search.leader == (int)k)
			/* The leader's release is too old to report the membership, so do not wait for it. */
			members->confirmed = members->generation;
		return;
	}
	if (members->has_heard && members->heard_from == members->search.leader)
		return; /* a membership from the leader still waits to be applied, and must not be overwritten */
	members->heard = heard;
	members->heard_from = (int)k;
	members->has_heard = true;
}

void members_reply(struct members *members, unsigned member, uint64_t id, const struct kv_answer_body *answer,
		   uint64_t now_ms)
{
	if (id == ID_MEMBERSHIP)
		take_membership(members, member, answer);
	else
		take_claim(members, member, answer, now_ms);
}

bool members_is_confirmed(const struct members *members)
{
	return members->confirmed == members->generation || members->options->only_configured;
}

uint64_t members_founding(const struct members *members)
{
	return members->founding;
}

/* Asking ------------------------------------------------------------------------------------------------ */

static uint64_t membership_due_ms(const struct members *members)
{
	return members->asked_ms + (members->wanted ? ASK_MS : ASK_AGAIN_MS);
}

/* Asks the leader for the membership. Without a leader all members are asked, because the leader may be a member that this bridge does
 * not know. */
static void ask_membership(struct members *members, int leader, uint64_t now_ms)
{
	members->wanted |= leader == MEMBERS_NONE || !members_is_confirmed(members);
	if (now_ms < membership_due_ms(members))
		return;
	members->asked_ms = now_ms;
	members->wanted = leader == MEMBERS_NONE;
	for (unsigned k = 0; k < members->n; k++)
		if (members->members[k].up && (leader == MEMBERS_NONE || leader == (int)k))
			members->wanted |= !members_ask(members, k, ID_MEMBERSHIP, KV_REQUEST_MEMBERS,
							(const uint8_t[]){KV_MEMBERS_WITH_KEYS}, 1, now_ms);
}

/* Time ------------------------------------------------------------------------------------------------- */

void members_tick(struct members *members, uint64_t now_ms, bool wanted)
{
	int leader = members_leader(members, now_ms);
	if (members->options->only_configured && !wanted)
		return;
	if (!members->options->only_configured)
		ask_membership(members, leader, now_ms);
	note_leader(members, leader, now_ms);
	if (leader != MEMBERS_NONE)
		return;
	try_others(members, now_ms);
	if (!leader_search_begin_round(&members->search, wanted ? PACE_MS_MAX : PACE_IDLE_MS_MAX, now_ms))
		return;
	for (unsigned k = 0; k < members->n; k++)
		ask_who_leads(members, k, now_ms);
}

uint64_t members_due_ms(const struct members *members, uint64_t now_ms, bool wanted)
{
	int leader = members_leader(members, now_ms);
	if (members->options->only_configured && !wanted)
		return UINT64_MAX;
	if (leader == MEMBERS_NONE)
		return leader_search_due_ms(&members->search);
	uint64_t sent_ms = members->members[leader].sent_ms;
	uint64_t due_ms = members->options->only_configured ? UINT64_MAX : membership_due_ms(members);
	if (wanted && sent_ms != 0 && sent_ms + members->options->silence_ms < due_ms)
		due_ms = sent_ms + members->options->silence_ms;
	return due_ms;
}

/* Life ------------------------------------------------------------------------------------------------- */

int members_new(const struct engine_options *options, struct members **ret_members)
{
	struct members *members = memory_zero(1, sizeof *members);
	if (members == NULL)
		return -ENOMEM;
	members->options = options;
	members->file = *options->configured;
	if (options->remembered != NULL)
		members->known = *options->remembered;
	leader_search_init(&members->search);
	*ret_members = members;
	int r = connect_to(members, &members->file, true, 0);
	/* missing access keys are not fatal for the bridge, because a reload may supply them */
	return r == -ENOKEY && !options->only_configured ? 0 : r;
}

struct members *members_free(struct members *members)
{
	for (unsigned k = 0; members != NULL && k < members->n; k++)
		if (members->members[k].id != 0)
			close_member(members, k, 0);
	memory_free(members);
	return NULL;
}
