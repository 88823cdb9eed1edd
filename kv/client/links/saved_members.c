/* See saved_members.h. The file is a reply frame with one item for each of the two lists. */
#include "kv/client/links/saved_members.h"

#include "common/files/atomic_file.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define FILE_SIZE_MAX 16384U /* This is enough for two lists of 15 members with the longest endpoints. */

static bool read_item(struct kv_frame_reader *reader, struct kv_membership *ret)
{
	struct kv_frame_item item;
	return kv_frame_next(reader, &item) && kv_membership_decode(item.body, item.size, ret) && ret->count > 0;
}

int saved_members_read(const char *path, const char *cluster_name, struct saved_members *ret)
{
	uint64_t data[FILE_SIZE_MAX / sizeof(uint64_t)];
	struct kv_frame_reader reader;
	*ret = (struct saved_members){0};
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return -errno;
	size_t size = fread(data, 1, sizeof data, file);
	(void)fclose(file);
	if (kv_frame_read((const uint8_t *)data, size, KV_FRAME_REPLIES, kv_cluster_id(cluster_name), &reader) != KV_FRAME_OK ||
	    !read_item(&reader, &ret->membership))
		return -EBADMSG;
	if (!read_item(&reader, &ret->configured))
		ret->configured.count = 0;
	return 0;
}

static bool add_item(struct kv_frame *frame, const struct kv_membership *membership)
{
	uint8_t *body = kv_frame_add(frame, 0, KV_REQUEST_MEMBERS, (uint32_t)kv_membership_size(membership));
	if (body != NULL)
		kv_membership_encode(body, membership);
	return body != NULL;
}

int saved_members_encode(const char *cluster_name, const struct saved_members *saved, struct kv_frame *frame)
{
	struct kv_membership listed = saved->configured;
	for (uint32_t k = 0; k < listed.count; k++)
		listed.members[k].role = KV_MEMBER_VOTER; /* The encoding needs a role, and the configuration file has none. */
	kv_frame_begin(frame);
	if (!add_item(frame, &saved->membership) || !add_item(frame, &listed))
		return -ENOMEM;
	kv_frame_finish(frame, KV_FRAME_REPLIES, kv_cluster_id(cluster_name));
	return 0;
}

int saved_members_write(const char *path, const char *cluster_name, const struct saved_members *saved)
{
	struct kv_frame frame = {0};
	int r = saved_members_encode(cluster_name, saved, &frame);
	if (r == 0)
		r = atomic_file_replace(path, &(struct atomic_file){.bytes = frame.buf, .size = frame.len});
	kv_frame_free(&frame);
	return r;
}

static bool has_address_of(const struct kv_member *found, const struct kv_member *member)
{
	return found != NULL && strcmp(found->client, member->client) == 0;
}

/* An edit that only follows the cluster, as those of `raftctl invite` and `init --from-cluster` do, is no contradiction. */
bool saved_members_are_outdated(const struct saved_members *saved, const struct kv_membership *configured)
{
	bool shares_member = false;
	if (saved->configured.count == 0)
		return false;
	for (uint32_t k = 0; k < saved->configured.count; k++) {
		uint64_t id = saved->configured.members[k].id;
		if (kv_membership_find(configured, id) == NULL && kv_membership_find(&saved->membership, id) != NULL)
			return true;
	}
	for (uint32_t k = 0; k < configured->count; k++) {
		const struct kv_member *member = &configured->members[k];
		const struct kv_member *before = kv_membership_find(&saved->configured, member->id);
		const struct kv_member *reported = kv_membership_find(&saved->membership, member->id);
		if (has_address_of(before, member) || has_address_of(reported, member))
			shares_member = true;
		else if (before != NULL || reported != NULL)
			return true;
	}
	return !shares_member;
}
