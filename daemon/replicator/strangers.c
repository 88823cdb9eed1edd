/* What keys keep out: connections of strangers, frames in another member's name, and this member's own connections. */
#include "daemon/replicator/strangers.h"

#include "daemon/replicator/journal.h"
#include "daemon/replicator/receive.h"

#include "daemon/keys/guard.h"
#include "daemon/transport/wire.h"

void replica_note_refused(const struct replica *replica, const struct transport_event *refused)
{
	static const char *const reasons[] = {
		[TRANSPORT_REFUSAL_KEY] =
			"it does not accept this member's key. Run 'raftctl member list' on its host. If this member "
			"is "
			"not in the list, it was removed: disable its unit. Otherwise make that member accept the key",
		[TRANSPORT_REFUSAL_HANDSHAKE] = "only one of the two ports uses keys, or the two hosts have different "
						"cluster keys",
	};
	replica_log_lasting(replica, (struct replica_about){.peer = refused->peer}, 4, "refused-by-member",
			    "member %llu refuses the connection: %s", (unsigned long long)refused->peer,
			    reasons[refused->refusal]);
}

void replica_note_closed(const struct replica *replica, const struct transport_event *closed)
{
	if (closed->type == TRANSPORT_KEY_REMOVED)
		replica_log(replica, 5, "refused-key", "closed the connection of a member at %s: its key %s was removed",
			    closed->address, closed->text);
	else
		replica_log(replica, 4, "refused-handshake", "closed a connection from %s in its handshake: %s",
			    closed->address, closed->text);
}

void replica_refuse_sender(struct replica *replica, const struct wire_message *wire,
			   const struct transport_event *arrived)
{
	replica->frames->n_bad++;
	replica_log_about(
		replica, (struct replica_about){.peer = arrived->sender}, 3, "wrong-sender",
		"ignored a message from %s: it names member %llu as its sender, and came with the key of member "
		"%llu",
		arrived->address, (unsigned long long)wire->from, (unsigned long long)arrived->sender);
}

void replica_note_stranger(const struct replica *replica, const struct key_refused *refused)
{
	char text[KEY_TEXT_SIZE];
	replica_log(replica, 4, "refused-key", "refused a connection from %s to the members' port: key %s %s",
		    refused->address, key_format(&refused->key, text),
		    refused->has_line ? "is not a member's" : "is not in the list of access keys");
}
