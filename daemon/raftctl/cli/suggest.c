/* Finds the known name that is closest to a mistyped word. */
#include "daemon/raftctl/cli/suggest.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#define COMPARED_SIZE_MAX 64U
#define SHORT_WORD_SIZE 5U /* Up to this size, two errors make another word. */
#define ABBREVIATION_SIZE_MIN 3U

static bool is_same(char a, char b)
{
	return tolower((unsigned char)a) == tolower((unsigned char)b);
}

static void lower_to(size_t *cost, size_t other)
{
	if (other < *cost)
		*cost = other;
}

/* Counts the insertions, deletions, substitutions and swaps of neighbours that turn one word into the other. */
static size_t edit_distance(const char *a, size_t a_size, const char *b, size_t b_size)
{
	size_t cost[COMPARED_SIZE_MAX + 1][COMPARED_SIZE_MAX + 1] = {{0}};
	for (size_t i = 0; i <= a_size; i++) {
		for (size_t j = 0; j <= b_size; j++) {
			cost[i][j] = i + j;
			if (i == 0 || j == 0)
				continue;
			lower_to(&cost[i][j], cost[i - 1][j] + 1);
			lower_to(&cost[i][j], cost[i][j - 1] + 1);
			lower_to(&cost[i][j], cost[i - 1][j - 1] + !is_same(a[i - 1], b[j - 1]));
			if (i > 1 && j > 1 && is_same(a[i - 1], b[j - 2]) && is_same(a[i - 2], b[j - 1]))
				lower_to(&cost[i][j], cost[i - 2][j - 2] + 1);
		}
	}
	return cost[a_size][b_size];
}

bool suggestion_offer(struct suggestion *suggestion, const char *name)
{
	size_t size = strlen(suggestion->typed);
	if (size > COMPARED_SIZE_MAX || strlen(name) > COMPARED_SIZE_MAX)
		return false;
	size_t distance = edit_distance(suggestion->typed, size, name, strlen(name));
	bool is_similar = distance <= (size <= SHORT_WORD_SIZE ? 1U : 2U);
	bool is_abbreviation = size >= ABBREVIATION_SIZE_MIN && strncasecmp(suggestion->typed, name, size) == 0;
	bool is_better = suggestion->best == NULL || distance < suggestion->distance;
	if (!is_better || !(is_similar || is_abbreviation))
		return false;
	suggestion->best = name;
	suggestion->distance = distance;
	return true;
}
