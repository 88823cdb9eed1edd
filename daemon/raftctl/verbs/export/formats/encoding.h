/*
 * The character encodings of imported files.
 */
#ifndef RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_FORMATS_ENCODING_H
#define RAFT_KV_DAEMON_RAFTCTL_VERBS_EXPORT_FORMATS_ENCODING_H

#include "daemon/raftctl/verbs/export/formats/key_file.h"

/* Converts file->text from UTF-16 if it has that byte-order mark, removes the mark, and turns all line ends into LF. Rejects a file that is
 * not text, and says what it is. */
int encoding_normalize(struct key_file *file) __attribute__((warn_unused_result));

#endif
