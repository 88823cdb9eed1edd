/*
 * The tests of snapshots once more, over nodes of eight slots, as test_kv_store_small.c does it: a tree that is loaded
 * is then five or six levels high.
 */
#define KV_NODE_SLOTS 8u

#include "kv/store/tree/node.c"
#include "kv/store/tree/prefetch.c"
#include "kv/store/tree/tree.c"
#include "kv/store/tree/tree_build.c"
#include "kv/store/tree/tree_check.c"
#include "kv/store/snapshots/snapshot.c"
#include "kv/store/snapshots/snapshot_load.c"
#include "kv/store/snapshots/snapshot_stream.c"
#include "kv/store/deadlines.c"
#include "kv/store/executor/execute.c"
#include "kv/store/expire.c"
#include "kv/store/executor/growth.c"
#include "kv/store/result_cache.c"
#include "kv/store/store.c"

#include "tests/unit/kv/store/snapshots/test_kv_snapshot.c"
