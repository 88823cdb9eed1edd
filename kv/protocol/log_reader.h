/*
 * The number of entries that raftctl asks for in a KV_REQUEST_LOG.
 *
 * In release 0.7, `history` and `export --at` skip the entries that they cannot decode, and so print a state that never existed. A request
 * has no version, and older members reject any new field. Members therefore recognise these commands by the size of their pages, and refuse
 * them the marked entries of feature level 8. Later releases ask for another size, and fail by themselves at an unknown entry.
 */
#ifndef RAFT_KV_KV_PROTOCOL_LOG_READER_H
#define RAFT_KV_KV_PROTOCOL_LOG_READER_H

#define KV_LOG_PAGE_ENTRIES_OF_0_7 4096U
#define KV_LOG_PAGE_ENTRIES 4000U

#endif
