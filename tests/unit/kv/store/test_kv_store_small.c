/*
 * The tests of the store once more, over nodes of eight slots: a tree of a few thousand keys is then five or six
 * levels high, and inner nodes are split, merged and evened out as often as leaves.
 *
 * The parts of the store that know the size of a node are compiled into this file; the linker takes the rest from
 * the library.
 */
#define KV_NODE_SLOTS 8u

#include "kv/store/tree/node.c"
#include "kv/store/tree/prefetch.c"
#include "kv/store/tree/tree.c"
#include "kv/store/tree/tree_check.c"
#include "kv/store/snapshots/snapshot.c"
#include "kv/store/deadlines.c"
#include "kv/store/executor/execute.c"
#include "kv/store/expire.c"
#include "kv/store/executor/growth.c"
#include "kv/store/result_cache.c"
#include "kv/store/store.c"

#include "tests/unit/kv/store/test_kv_store.c"
