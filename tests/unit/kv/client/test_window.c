/* The session's window: numbers, epochs, and what is known of every write's fate. */
#include "kv/client/engine/window.h"

#include "common/base/assert.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define N 200u

struct fixture {
	struct window window;
	struct window_write writes[N];
	unsigned n;
};

/* Aborts when a count or a position is wrong. */
static void window_check(const struct window *window)
{
	uint64_t in_flight = 0, n_waiting = 0;
	size_t numbered_bytes = 0, waiting_bytes = 0;
	raft_assert(window->next >= window->head && window->next <= window->tail);
	raft_assert(window->tail - window->head <= WRITES_SENT_MAX);
	raft_assert(window->tail - window->head == 0 || window_find(window, window->head) != NULL);
	for (uint64_t sequence = window->head; sequence < window->tail; sequence++) {
		const struct window_write *write = window_find(window, sequence);
		if (write == NULL)
			continue;
		raft_assert(write->sequence == sequence);
		raft_assert(!write->in_flight || (write->copies > 0 && sequence < window->next));
		in_flight += write->in_flight ? 1 : 0;
		numbered_bytes += write->size;
	}
	const struct window_write *write;
	TAILQ_FOREACH(write, &window->waiting, entry)
	{
		raft_assert(write->sequence == 0 && write->copies == 0 && !write->abandoned && !write->voided);
		waiting_bytes += write->size;
		n_waiting++;
	}
	raft_assert(in_flight == window->n_in_flight && n_waiting == window->n_waiting);
	raft_assert(numbered_bytes == window->numbered_bytes && waiting_bytes == window->waiting_bytes);
}

static int setup(void **state)
{
	struct fixture *fixture = calloc(1, sizeof *fixture);
	window_init(&fixture->window);
	*state = fixture;
	return fixture == NULL;
}

static int teardown(void **state)
{
	struct fixture *fixture = *state;
	window_check(&fixture->window);
	free(fixture);
	return 0;
}

static void push(struct fixture *fixture, unsigned n)
{
	for (unsigned k = 0; k < n; k++) {
		struct window_write *write = &fixture->writes[fixture->n++];
		write->size = 100;
		window_push(&fixture->window, write, false);
	}
	window_check(&fixture->window);
}

/* Takes and sends all that there is; returns how many. */
static unsigned send_all(struct fixture *fixture)
{
	struct window_write *write;
	unsigned n = 0;
	for (; (write = window_next(&fixture->window)) != NULL; n++)
		window_sent(&fixture->window, write);
	window_check(&fixture->window);
	return n;
}

static void reject(struct fixture *fixture, unsigned k, bool expect_current)
{
	bool current = window_reject(&fixture->window, &fixture->writes[k],
				     fixture->window.epoch);
	assert_int_equal(current, expect_current);
	window_check(&fixture->window);
}

static void done(struct fixture *fixture, unsigned k)
{
	window_done(&fixture->window, &fixture->writes[k]);
	window_check(&fixture->window);
}

static void expect_expiry(struct fixture *fixture, unsigned k, enum window_verdict verdict)
{
	assert_int_equal(window_expire(&fixture->window, &fixture->writes[k]), verdict);
	window_check(&fixture->window);
}

static void writes_are_numbered_in_order_when_first_sent(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 3);
	assert_int_equal(fixture->writes[0].sequence, 0);
	assert_int_equal(send_all(fixture), 3);
	for (unsigned k = 0; k < 3; k++) {
		assert_int_equal(fixture->writes[k].sequence, k + 1);
		assert_ptr_equal(window_find(&fixture->window, k + 1), &fixture->writes[k]);
	}
	assert_int_equal(send_all(fixture), 0);
	assert_null(window_find(&fixture->window, 0));
	assert_null(window_find(&fixture->window, 4));
}

static void an_urgent_write_goes_before_those_that_wait(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 1);
	assert_int_equal(send_all(fixture), 1);
	push(fixture, 2);
	fixture->writes[3].size = 100;
	window_push(&fixture->window, &fixture->writes[3], true);
	fixture->n = 4;
	assert_int_equal(send_all(fixture), 3);
	assert_int_equal(fixture->writes[3].sequence, 2);
	assert_int_equal(fixture->writes[1].sequence, 3);
	for (unsigned k = 0; k < 4; k++)
		done(fixture, k);
}

static void acknowledged_is_the_lowest_unanswered(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 3);
	assert_int_equal(send_all(fixture), 3);
	assert_int_equal(fixture->window.head, 1);
	done(fixture, 1);
	assert_int_equal(fixture->window.head, 1);
	done(fixture, 0);
	assert_int_equal(fixture->window.head, 3);
	done(fixture, 2);
	assert_int_equal(fixture->window.head, 4);
	assert_true(window_is_empty(&fixture->window));
}

static void a_restart_sends_everything_unanswered_again_once(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 5);
	assert_int_equal(send_all(fixture), 5);
	done(fixture, 0);
	done(fixture, 2);
	window_restart(&fixture->window);
	assert_int_equal(send_all(fixture), 3);
	assert_int_equal(fixture->writes[1].copies, 2);
	assert_int_equal(send_all(fixture), 0);
}

static void a_rejection_of_an_old_copy_is_no_cause_to_restart(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 2);
	assert_int_equal(send_all(fixture), 2);
	uint64_t old = fixture->window.epoch;
	window_restart(&fixture->window);
	assert_int_equal(send_all(fixture), 2);
	assert_false(window_reject(&fixture->window, &fixture->writes[0], old));
	assert_int_equal(fixture->writes[0].copies, 1);
	reject(fixture, 0, true);
	assert_int_equal(fixture->writes[0].copies, 0);
	reject(fixture, 0, false); /* a second answer to the same copy */
}

static void a_frame_that_could_not_be_sent_leaves_no_trace(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 2);
	assert_int_equal(send_all(fixture), 2);
	window_unsend(&fixture->window, 1);
	window_check(&fixture->window);
	expect_expiry(fixture, 0, WINDOW_FAILED);
	expect_expiry(fixture, 1, WINDOW_FAILED);
	assert_true(window_is_empty(&fixture->window));
}

static void a_write_never_sent_fails_and_takes_no_number(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 3);
	expect_expiry(fixture, 0, WINDOW_FAILED);
	expect_expiry(fixture, 1, WINDOW_FAILED);
	assert_int_equal(send_all(fixture), 1);
	assert_int_equal(fixture->writes[2].sequence, 1);
}

static void a_write_sent_and_unanswered_is_unknown_and_stays(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 1);
	assert_int_equal(send_all(fixture), 1);
	expect_expiry(fixture, 0, WINDOW_UNKNOWN);
	window_restart(&fixture->window);
	assert_int_equal(send_all(fixture), 1);
	done(fixture, 0);
	assert_true(window_is_empty(&fixture->window));
}

static void a_write_rejected_everywhere_fails_and_gives_its_number_back(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 3);
	assert_int_equal(send_all(fixture), 3);
	for (unsigned k = 0; k < 3; k++)
		reject(fixture, k, true);
	expect_expiry(fixture, 0, WINDOW_FAILED);
	expect_expiry(fixture, 1, WINDOW_FAILED);
	window_restart(&fixture->window);
	assert_int_equal(send_all(fixture), 1);
	assert_int_equal(fixture->writes[2].sequence, 1);
}

static void a_rejected_write_before_one_in_doubt_is_voided(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 2);
	assert_int_equal(send_all(fixture), 2);
	reject(fixture, 0, true);
	expect_expiry(fixture, 0, WINDOW_VOIDED);
	window_check(&fixture->window);
	expect_expiry(fixture, 1, WINDOW_UNKNOWN);
	window_restart(&fixture->window);
	assert_int_equal(send_all(fixture), 2); /* both numbers are used */
	assert_int_equal(fixture->writes[0].sequence, 1);
}

/* An older copy may be in a log although the newer one was rejected. */
static void one_rejection_does_not_clear_an_earlier_doubt(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 1);
	assert_int_equal(send_all(fixture), 1);
	window_restart(&fixture->window);
	assert_int_equal(send_all(fixture), 1);
	reject(fixture, 0, true);
	expect_expiry(fixture, 0, WINDOW_UNKNOWN);
}

static void an_answer_of_unknown_keeps_the_doubt(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 1);
	assert_int_equal(send_all(fixture), 1);
	assert_true(window_doubt(&fixture->window, &fixture->writes[0],
				 fixture->window.epoch));
	assert_false(window_doubt(&fixture->window, &fixture->writes[0],
				  fixture->window.epoch));
	expect_expiry(fixture, 0, WINDOW_UNKNOWN);
}

static void a_write_in_doubt_whose_copies_are_all_rejected_keeps_its_number(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 2);
	assert_int_equal(send_all(fixture), 2);
	expect_expiry(fixture, 0, WINDOW_UNKNOWN);
	reject(fixture, 0, true);
	reject(fixture, 1, true);
	expect_expiry(fixture, 1, WINDOW_FAILED); /* gives number 2 back, past the abandoned one */
	assert_int_equal(fixture->writes[0].sequence, 1);
}

static void a_forgotten_session_hands_out_the_doubtful_and_keeps_the_others_in_order(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 6);
	assert_int_equal(send_all(fixture), 6);
	reject(fixture, 1, true);
	reject(fixture, 3, true);
	reject(fixture, 4, true);
	done(fixture, 2);
	push(fixture, 1);
	assert_ptr_equal(window_forget(&fixture->window), &fixture->writes[5]);
	assert_ptr_equal(window_forget(&fixture->window), &fixture->writes[0]);
	assert_null(window_forget(&fixture->window));
	window_check(&fixture->window);
	assert_int_equal(send_all(fixture), 4);
	assert_int_equal(fixture->writes[1].sequence, 1);
	assert_int_equal(fixture->writes[3].sequence, 2);
	assert_int_equal(fixture->writes[4].sequence, 3);
	assert_int_equal(fixture->writes[6].sequence, 4);
}

/* Any write may expire first: later protocols give each request a time of its own. */
static void writes_expire_in_any_order(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 5);
	expect_expiry(fixture, 3, WINDOW_FAILED);
	assert_int_equal(send_all(fixture), 4);
	expect_expiry(fixture, 2, WINDOW_UNKNOWN);
	reject(fixture, 4, true);
	reject(fixture, 1, true);
	expect_expiry(fixture, 4, WINDOW_FAILED); /* the last one: gives its number back */
	expect_expiry(fixture, 1, WINDOW_VOIDED);
	expect_expiry(fixture, 0, WINDOW_UNKNOWN);
	window_restart(&fixture->window);
	assert_int_equal(send_all(fixture), 3);
}

/* The members answered the second write, and so nothing after it was applied, whether that has been answered or not. */
static void an_expired_session_leaves_no_doubt_behind_a_write_that_was_not_applied(void **state)
{
	struct fixture *fixture = *state;
	push(fixture, 5);
	assert_int_equal(send_all(fixture), 5);
	reject(fixture, 1, true);
	expect_expiry(fixture, 3, WINDOW_UNKNOWN);
	window_settle(&fixture->window);
	window_check(&fixture->window);
	assert_ptr_equal(window_forget(&fixture->window), &fixture->writes[3]); /* answered already */
	assert_ptr_equal(window_forget(&fixture->window), &fixture->writes[0]);
	assert_null(window_forget(&fixture->window));
	assert_int_equal(send_all(fixture), 3);
	assert_int_equal(fixture->writes[1].sequence, 1);
	assert_int_equal(fixture->writes[2].sequence, 2);
	assert_int_equal(fixture->writes[4].sequence, 3);
}

static void a_session_without_numbers_left_is_done_when_all_fates_are_known(void **state)
{
	struct fixture *f = *state;
	struct window *w = &f->window;
	w->head = w->tail = w->next = SEQUENCE_END - 2;
	push(f, 5);
	assert_int_equal(send_all(f), 2);
	done(f, 1);
	assert_int_equal(send_all(f), 0);
	assert_true(w->head < SEQUENCE_END);
	done(f, 0);
	assert_true(w->head == SEQUENCE_END);
	assert_null(window_forget(w));
	assert_true(w->head < SEQUENCE_END);
	assert_int_equal(send_all(f), 3);
	assert_int_equal(f->writes[2].sequence, 1);
}

static void the_window_is_bounded_in_bytes_but_lets_one_of_any_size_through(void **state)
{
	struct fixture *fixture = *state;
	for (unsigned k = 0; k < 3; k++) {
		fixture->writes[k].size = WRITES_SENT_BYTES_MAX - 10;
		window_push(&fixture->window, &fixture->writes[k], false);
	}
	assert_int_equal(send_all(fixture), 1);
	done(fixture, 0);
	assert_int_equal(send_all(fixture), 1);
}

static void the_window_is_bounded_in_number(void **state)
{
	struct fixture *fixture = *state;
	struct window_write *writes = calloc(WRITES_SENT_MAX + 5, sizeof *writes);
	assert_non_null(writes);
	for (unsigned k = 0; k < WRITES_SENT_MAX + 5; k++)
		window_push(&fixture->window, &writes[k], false);
	assert_int_equal(send_all(fixture), WRITES_SENT_MAX);
	window_done(&fixture->window, &writes[1]); /* not the first: its place is not free yet */
	assert_int_equal(send_all(fixture), 0);
	window_done(&fixture->window, &writes[0]);
	assert_int_equal(send_all(fixture), 2);
	fixture->window = (struct window){0};
	window_init(&fixture->window);
	free(writes);
}

/* A model beside the window: which copies exist, and what has become of each. The window may say "failed" only when
 * the model knows that no copy can be applied. */
struct model {
	unsigned doubtful; /* copies unanswered or answered "unknown" */
	bool answered;
	bool gone; /* out of the window */
};

static void expire(struct fixture *fixture, struct model *model, struct window_write *write)
{
	if (write >= fixture->writes + fixture->n || model->answered || model->gone)
		return;
	enum window_verdict verdict = window_expire(&fixture->window, write);
	assert_int_equal(verdict == WINDOW_UNKNOWN, model->doubtful > 0);
	model->answered = true;
	model->gone = verdict == WINDOW_FAILED;
}

static void step(struct fixture *fixture, struct model *models, unsigned *seed)
{
	struct window *window = &fixture->window;
	unsigned k = (unsigned)rand_r(seed) % N;
	struct window_write *write = &fixture->writes[k];
	switch ((unsigned)rand_r(seed) % 8) {
	case 0:
	case 1:
		if (fixture->n < N)
			push(fixture, 1);
		break;
	case 2:
		for (unsigned n = 0; n < 4 && (write = window_next(window)) != NULL; n++) {
			window_sent(window, write);
			if (rand_r(seed) % 4 == 0) {
				window_unsend(window, write->sequence);
				break;
			}
			models[write - fixture->writes].doubtful++;
		}
		break;
	case 3:
		if (write->sequence != 0 && write->in_flight && !write->voided) {
			assert_true(window_reject(window, write, window->epoch));
			models[k].doubtful--;
		}
		break;
	case 4:
		if (write->sequence != 0 && models[k].doubtful > 0 && rand_r(seed) % 2 == 0) {
			window_done(window, write);
			models[k].gone = true;
		}
		break;
	case 5:
		window_restart(window);
		break;
	case 6:
		expire(fixture, &models[k], write);
		break;
	case 7:
		if (rand_r(seed) % 16 == 0)
			while ((write = window_forget(window)) != NULL) {
				struct model *model = &models[write - fixture->writes];
				assert_true(model->doubtful > 0 || model->answered);
				model->gone = true;
			}
		break;
	}
	window_check(window);
}

static void random_histories_never_call_a_doubtful_write_failed(void **state)
{
	unsigned seed = 7;
	(void)state;
	for (unsigned round = 0; round < 300; round++) {
		struct fixture *fixture;
		struct model models[N] = {0};
		assert_int_equal(setup((void **)&fixture), 0);
		for (unsigned n = 0; n < 600; n++)
			step(fixture, models, &seed);
		teardown((void **)&fixture);
	}
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(writes_are_numbered_in_order_when_first_sent),
		TEST(an_urgent_write_goes_before_those_that_wait),
		TEST(acknowledged_is_the_lowest_unanswered),
		TEST(a_restart_sends_everything_unanswered_again_once),
		TEST(a_rejection_of_an_old_copy_is_no_cause_to_restart),
		TEST(a_frame_that_could_not_be_sent_leaves_no_trace),
		TEST(a_write_never_sent_fails_and_takes_no_number),
		TEST(a_write_sent_and_unanswered_is_unknown_and_stays),
		TEST(a_write_rejected_everywhere_fails_and_gives_its_number_back),
		TEST(a_rejected_write_before_one_in_doubt_is_voided),
		TEST(one_rejection_does_not_clear_an_earlier_doubt),
		TEST(an_answer_of_unknown_keeps_the_doubt),
		TEST(a_write_in_doubt_whose_copies_are_all_rejected_keeps_its_number),
		TEST(a_forgotten_session_hands_out_the_doubtful_and_keeps_the_others_in_order),
		TEST(writes_expire_in_any_order),
		TEST(an_expired_session_leaves_no_doubt_behind_a_write_that_was_not_applied),
		TEST(a_session_without_numbers_left_is_done_when_all_fates_are_known),
		TEST(the_window_is_bounded_in_bytes_but_lets_one_of_any_size_through),
		TEST(the_window_is_bounded_in_number),
		cmocka_unit_test(random_histories_never_call_a_doubtful_write_failed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
