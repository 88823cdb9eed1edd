/*
 * The constants of the operations, which operations.def describes. Only code that names an operation includes this header, so that a new
 * row recompiles little. It is also all that the simulator's model may know of that table.
 */
#ifndef RAFT_KV_KV_FORMAT_OPERATION_NUMBERS_H
#define RAFT_KV_KV_FORMAT_OPERATION_NUMBERS_H

enum kv_step_operation {
#define OPERATION(constant, number, ...) constant = (number),
#include "kv/format/operations.def"
};

#endif
