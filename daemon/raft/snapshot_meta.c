/* Encodes and decodes a snapshot's metadata. snapshot_meta.h describes the format. */
#include "daemon/raft/snapshot_meta.h"

#include "common/base/bytes.h"

#include <string.h>

#define RUNS_MARK 0u
#define RUNS_HEADER_SIZE 2u
#define RUN_SIZE 24u

/* These two functions advance *at past the number. */
static void put_u64(uint8_t **at, uint64_t number)
{
	put_le64(*at, number);
	*at += sizeof number;
}

static uint64_t read_u64(const uint8_t **at)
{
	uint64_t number = get_le64(*at);
	*at += sizeof number;
	return number;
}

uint32_t snapshot_meta_encode_with_runs(uint64_t time_ms, const struct snapshot_runs *runs, const struct raft_config *config, uint8_t *buf)
{
	uint8_t *at = buf;
	put_u64(&at, time_ms);
	if (runs->n > 0) {
		*at++ = RUNS_MARK;
		*at++ = (uint8_t)runs->n;
	}
	for (uint32_t k = 0; k < runs->n; k++) {
		put_u64(&at, runs->at[k].run);
		put_u64(&at, runs->at[k].number);
		put_u64(&at, runs->at[k].index);
	}
	if (config != NULL && config->n_members > 0)
		at += raft_config_encode(config, at);
	return (uint32_t)(at - buf);
}

uint32_t snapshot_meta_encode(uint64_t time_ms, const struct raft_config *config, uint8_t *buf)
{
	const struct snapshot_runs none = {0};
	return snapshot_meta_encode_with_runs(time_ms, &none, config, buf);
}

static bool read_runs(const uint8_t **at, const uint8_t *end, struct snapshot_runs *ret_runs)
{
	size_t len = (size_t)(end - *at);
	ret_runs->n = 0;
	if (len == 0 || **at != RUNS_MARK)
		return true;
	uint32_t n = len >= RUNS_HEADER_SIZE ? (*at)[1] : 0;
	if (n == 0 || n > SNAPSHOT_RUNS_MAX || len < RUNS_HEADER_SIZE + (size_t)n * RUN_SIZE)
		return false;
	*at += RUNS_HEADER_SIZE;
	for (uint32_t k = 0; k < n; k++) {
		ret_runs->at[k].run = read_u64(at);
		ret_runs->at[k].number = read_u64(at);
		ret_runs->at[k].index = read_u64(at);
	}
	ret_runs->n = n;
	return true;
}

bool snapshot_meta_decode_with_runs(const uint8_t *bytes, size_t len, uint64_t *ret_time_ms, struct snapshot_runs *ret_runs,
				    struct raft_config *ret_config)
{
	memset(ret_config, 0, sizeof *ret_config);
	if (len < SNAPSHOT_META_HEADER_SIZE)
		return false;
	const uint8_t *at = bytes, *end = bytes + len;
	*ret_time_ms = read_u64(&at);
	if (!read_runs(&at, end, ret_runs))
		return false;
	return at == end || raft_config_decode(at, (size_t)(end - at), ret_config) == RAFT_CONFIG_OK;
}

bool snapshot_meta_decode(const uint8_t *bytes, size_t len, uint64_t *ret_time_ms, struct raft_config *ret_config)
{
	struct snapshot_runs runs;
	return snapshot_meta_decode_with_runs(bytes, len, ret_time_ms, &runs, ret_config);
}
