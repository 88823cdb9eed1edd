/* Reads histories from files and strings, for tests of the linearizability checker. */
#ifndef RAFT_KV_TESTS_UNIT_TESTS_LINEARIZABILITY_HISTORY_FILES_H
#define RAFT_KV_TESTS_UNIT_TESTS_LINEARIZABILITY_HISTORY_FILES_H

#include "tests/linearizability/formats/history_file.h"

#define HISTORIES "tests/linearizability/histories/"

/* Asserts that every history in the folder gets the wanted verdict with each set of options. With options[0], the explanation of a
 * violation must contain both `explained` strings. */
void check_histories(const char *folder, enum lin_verdict wanted, const struct lin_options *options, unsigned n_options,
		     const char *const explained[2]);

/* Parses the text with lin_read() and returns its result. */
int read_history(const char *text, char message[LIN_MESSAGE_SIZE], const struct lin_options *options);

#endif
