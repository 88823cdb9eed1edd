#include "bridge/agent/checks/runners.h"

const struct check_runner *const check_runners[] = {
#define CHECK_KIND(constant, read, runner, ...) [CHECK_##constant] = &(runner),
#include "kv/catalog/check_kinds.def"
#undef CHECK_KIND
};
