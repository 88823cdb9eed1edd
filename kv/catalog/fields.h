/* Reads the fields of a JSON object in a definition. After the first problem, the results are only defaults. */
#ifndef RAFT_KV_KV_CATALOG_FIELDS_H
#define RAFT_KV_KV_CATALOG_FIELDS_H

#include "kv/catalog/definition.h"

struct field_reader {
	json_t *json; /* the object with normalised names, and without its empty fields */
	struct error_message *problem;
	int error;
};

/* `known` lists the supported fields, and ends with NULL. `what` names the object in messages. The caller releases reader.json. */
struct field_reader fields_open(json_t *json, const char *what, const char *const *known, struct error_message *problem);
/* Records a problem unless the condition holds. */
void fields_require(struct field_reader *reader, bool condition, const char *format, ...) __attribute__((format(printf, 3, 4)));
void fields_default(struct field_reader *reader, const char *name, const char *text);
bool fields_has(const struct field_reader *reader, const char *name);
json_t *fields_get(struct field_reader *reader, const char *name, json_type type); /* JSON_TRUE stands for a boolean. */
const char *fields_text(struct field_reader *reader, const char *name);
const char *fields_id(struct field_reader *reader, const char *name);
uint16_t fields_u16(struct field_reader *reader, const char *name);
uint64_t fields_duration_ms(struct field_reader *reader, const char *name);
bool text_has_control(const char *text);

#endif
