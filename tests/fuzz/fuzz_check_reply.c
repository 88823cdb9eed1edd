/* Fuzzes the replies to HTTP checks. The status must not depend on how the network has split the reply. */
#include "bridge/agent/checks/http_reply.h"
#include "common/base/assert.h"
#include "common/base/minmax.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int read_in_chunks(const uint8_t *data, size_t size, size_t chunk_size)
{
	struct evbuffer *input = evbuffer_new();
	int status = HTTP_REPLY_INCOMPLETE;
	for (size_t at = 0; at < size; at += chunk_size) {
		int before = status;
		evbuffer_add(input, data + at, min_u64(chunk_size, size - at));
		status = http_reply_read_status(input);
		raft_assert(before == HTTP_REPLY_INCOMPLETE || status == before);
	}
	evbuffer_free(input);
	return status;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size == 0)
		return 0;
	int status = read_in_chunks(data, size, size);
	/* The last byte selects the size of the chunks. They grow with the input, so that a run stays quick. */
	raft_assert(read_in_chunks(data, size, 1 + data[size - 1] % 16 + size / 64) == status);
	if (status != HTTP_REPLY_INCOMPLETE && status != HTTP_REPLY_INVALID)
		raft_assert((http_reply_check_status(status) == CHECK_PASSING) == (status / 100 == 2));
	return 0;
}
