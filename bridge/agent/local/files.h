/* Keeps the registry in line with the folder of definitions. */
#ifndef RAFT_KV_BRIDGE_AGENT_LOCAL_FILES_H
#define RAFT_KV_BRIDGE_AGENT_LOCAL_FILES_H

#include <jansson.h>

/* Reads all files. What a rejected file defined before stays registered. */
void service_files_reload(void);
/* Returns a borrowed object that maps the name of each file that the last reload rejected to the reason. */
json_t *service_files_problems(void);

#endif
