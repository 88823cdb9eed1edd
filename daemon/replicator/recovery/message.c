/* See message.h. */
#include "daemon/replicator/recovery/message.h"

#include "daemon/storage/storage.h"

#include <stdarg.h>
#include <stdio.h>

int recovery_report(char *message, int result, const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	(void)vsnprintf(message, REPLICATOR_MESSAGE_MAX, format, arguments);
	va_end(arguments);
	return result;
}

int replica_result_from_storage(int result)
{
	switch (result) {
	case STORAGE_E_CORRUPT:
		return REPLICATOR_E_DAMAGED;
	case STORAGE_E_WRONG_CLUSTER:
		return REPLICATOR_E_CLUSTER;
	case STORAGE_E_VERSION:
		return REPLICATOR_E_LEVEL;
	case STORAGE_E_FULL:
		return REPLICATOR_E_DISK_FULL;
	default:
		return result;
	}
}
