/* The checker of call outcomes agrees with the examples that it shares with test/lab/outcomes.py.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/checkers/outcome.h"
#include "testing.h"

static unsigned index_of(const char *word, const char *const *words)
{
	unsigned i = 0;

	while (words[i] != NULL && strcmp(words[i], word) != 0)
		i++;
	assert_non_null(words[i]);
	return i;
}

static void check_example(char *line)
{
	static const char *const attempts[] = {"marked", "unmarked", "denied", NULL};
	static const char *const ids[] = {"own", "null", "other", NULL};
	char *rest;
	const char *expected = strtok_r(line, " ", &rest);
	const unsigned runs = (unsigned)strtoul(strtok_r(NULL, " ", &rest), NULL, 10);
	struct outcome_reply reply;
	const char *violation;

	reply.attempt = (enum outcome_attempt)index_of(strtok_r(NULL, " ", &rest), attempts);
	reply.status = (unsigned)strtoul(strtok_r(NULL, " ", &rest), NULL, 10);
	reply.id = (enum outcome_id)index_of(strtok_r(NULL, " ", &rest), ids);
	reply.ok = strcmp(strtok_r(NULL, " ", &rest), "tool") == 0;
	reply.text = rest;
	violation = outcome_violation(&reply, runs);
	assert_string_equal(violation == NULL ? "none" : violation, expected);
}

TEST(checker_agrees_with_the_examples)
{
	FILE *file = fopen("test/support/golden/outcomes.txt", "r");
	unsigned examples = 0;
	char line[256];

	assert_non_null(file);
	while (fgets(line, sizeof line, file) != NULL) {
		if (line[0] == '#' || line[0] == '\n')
			continue;
		check_example(line);
		examples++;
	}
	assert_int_equal(fclose(file), 0);
	assert_true(examples > 0);
}
