/* Answers questions about the settings of a sync. */
#include "bridge/sync/settings.h"

#include "kv/client/blocking/bridge_connection.h"

bool sync_has_main_socket(struct bridge_settings bridge)
{
	const struct bridge_settings without_socket = {.config_path = bridge.config_path};
	return bridge.socket_path == NULL || strcmp(bridge.socket_path, connection_path(without_socket)) == 0;
}
