/* See local.h. */
#include "common/metrics/local.h"

#include "common/base/bytes.h"
#include "common/service/service.h"

#include <errno.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <syslog.h>

#define READER "raft-monitor"

/* Appends an entry in the kernel's format, and returns the end. Only the tag ACL_USER has an id. */
static uint8_t *put_entry(uint8_t *at, uint16_t tag, uint16_t permissions, uint32_t id)
{
	put_le16(at, tag);
	put_le16(at + 2, permissions);
	put_le32(at + 4, id);
	return at + sizeof(struct posix_acl_xattr_entry);
}

/* An access control list admits the reader. A group would not do, because the programs' sandbox forbids chown. */
static void admit_reader(const char *path)
{
	const struct passwd *reader = getpwnam(READER);
	if (reader == NULL)
		return;
	const uint16_t use = ACL_READ | ACL_WRITE;
	uint8_t acl[sizeof(struct posix_acl_xattr_header) + 5 * sizeof(struct posix_acl_xattr_entry)];
	put_le32(acl, POSIX_ACL_XATTR_VERSION);
	uint8_t *at = put_entry(acl + sizeof(struct posix_acl_xattr_header), ACL_USER_OBJ, use, 0);
	at = put_entry(at, ACL_USER, use, reader->pw_uid);
	at = put_entry(at, ACL_GROUP_OBJ, 0, 0);
	at = put_entry(at, ACL_MASK, use, 0);
	at = put_entry(at, ACL_OTHER, 0, 0);
	if (lsetxattr(path, "system.posix_acl_access", acl, (size_t)(at - acl), 0) < 0)
		service_log(LOG_WARNING, "monitor-socket", "cannot give the user " READER " access to %s: %s", path, strerror(errno));
}

struct metrics_endpoint *metrics_local_open(struct metrics_endpoint_options options)
{
	struct metrics_endpoint *endpoint = NULL;
	char message[METRICS_MESSAGE_MAX];
	options.path = getenv("RAFT_MONITOR_SOCKET");
	options.mode = 0600;
	if (options.path == NULL || options.path[0] == '\0')
		return NULL;
	if (metrics_endpoint_open(&options, &endpoint, message) < 0)
		service_log(LOG_WARNING, "monitor-socket", "%s", message);
	else
		admit_reader(options.path);
	return endpoint;
}
