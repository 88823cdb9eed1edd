#include "bridge/http/session/codec.h"

#include "common/json/json.h"

void encode_session(struct json *json, const char *name, const struct http_session *session)
{
	json_begin_object(json, name);
	json_text(json, "ID", session->id.data, session->id.size);
	json_text(json, "Name", session->name.data, session->name.size);
	json_text(json, "Node", session->node.data, session->node.size);
	json_text(json, "TTL", session->ttl.data, session->ttl.size);
	json_u64(json, "LockDelay", session->delay_ms * 1000000);
	json_string(json, "Behavior", session->deletes ? "delete" : "release");
	json_begin_array(json, "NodeChecks");
	json_end_array(json);
	json_null(json, "ServiceChecks");
	json_u64(json, "CreateIndex", session->create_index);
	json_u64(json, "ModifyIndex", session->create_index);
	json_end_object(json);
}
