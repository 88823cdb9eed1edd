/*
 * Answers the request `diagnose`, from which `raftctl health` and `raftctl app listen` learn the state of the TCP ports, and which clients
 * keep using keys after a rejected SELECT. docs/reference/line-protocol.md has the format.
 */
#ifndef RAFT_KV_BRIDGE_FRONT_DIAGNOSIS_H
#define RAFT_KV_BRIDGE_FRONT_DIAGNOSIS_H

#include "bridge/front/client.h"

extern const struct clients_diagnosis diagnosis_functions;

#endif
