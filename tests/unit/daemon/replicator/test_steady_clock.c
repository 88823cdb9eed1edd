/* Tests the steady clock on a played host, which NTP slews, which is suspended, and whose process is paused between two readings. */
#include "daemon/replicator/state.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

#define SECOND_US UINT64_C(1000000)
#define CHRONY_PPM 83333

static struct replicator replica;
static struct host {
	uint64_t raw_us, monotonic_ns, boot_ns;
	int64_t slew_ppm;
	unsigned n_readings;
	unsigned paused_reading; /* the process is paused for pause_us before the reading with this number */
	uint64_t pause_us;
} host;

static void pass(uint64_t us)
{
	uint64_t slewed_ns = us * (uint64_t)(1000000 + host.slew_ppm) / 1000;
	host.raw_us += us;
	host.monotonic_ns += slewed_ns;
	host.boot_ns += slewed_ns;
}

static uint64_t read_clock_us(void *arg, clockid_t clock)
{
	(void)arg;
	if (++host.n_readings == host.paused_reading)
		pass(host.pause_us);
	return clock == CLOCK_MONOTONIC_RAW ? host.raw_us : (clock == CLOCK_MONOTONIC ? host.monotonic_ns : host.boot_ns) / 1000;
}

static uint64_t read_steady_us(void)
{
	replica_read_now(&replica);
	return steady_clock_us(&replica.steady, replica.now_us);
}

/* The clocks have unrelated origins, as in a time namespace. Returns the steady time. */
static uint64_t start(int64_t slew_ppm)
{
	host = (struct host){.raw_us = SECOND_US, .monotonic_ns = 900000 * SECOND_US, .boot_ns = 5000 * SECOND_US, .slew_ppm = slew_ppm};
	replica.steady = (struct steady_clock){0};
	replica.now_us = 0;
	replica.options.read_clock_us = read_clock_us;
	assert_int_equal(read_steady_us(), 5 * SECOND_US);
	return 5 * SECOND_US;
}

/* Reads the steady clock for ten seconds, checks that it never goes back, and returns how far it has advanced. */
static uint64_t run_ten_seconds(uint64_t interval_us)
{
	uint64_t first_us = read_steady_us(), last_us = first_us;
	for (uint64_t us = 0; us < 10 * SECOND_US; us += interval_us) {
		pass(interval_us);
		uint64_t steady_us = read_steady_us();
		assert_true(steady_us >= last_us);
		last_us = steady_us;
	}
	return last_us - first_us;
}

static void a_fast_slew_is_discarded_however_often_the_clock_is_read(void **state)
{
	(void)state;
	for (uint64_t interval_us = 100; interval_us <= 10 * SECOND_US; interval_us *= 10) {
		start(CHRONY_PPM);
		assert_in_range(run_ten_seconds(interval_us), 10 * SECOND_US, 10031000);
	}
}

static void the_correction_of_an_ordinary_oscillator_is_kept(void **state)
{
	(void)state;
	start(1000);
	assert_int_equal(run_ten_seconds(1000), 10010000);
}

static void a_slow_clock_is_followed_and_may_not_catch_up(void **state)
{
	(void)state;
	start(-80000);
	assert_int_equal(run_ten_seconds(100000), 9200000);
	host.slew_ppm = CHRONY_PPM;
	assert_in_range(run_ten_seconds(100000), 10 * SECOND_US, 10031000);
}

static void suspended_time_counts(void **state)
{
	(void)state;
	uint64_t first_us = start(CHRONY_PPM);
	host.boot_ns += 60 * SECOND_US * 1000;
	assert_int_equal(read_steady_us() - first_us, 60 * SECOND_US);
}

static void check_pause(int64_t slew_ppm, unsigned reading, uint64_t pause_us)
{
	uint64_t first_us = start(slew_ppm), first_raw_us = host.raw_us;
	host.paused_reading = host.n_readings + reading;
	host.pause_us = pause_us;
	for (unsigned k = 0; k < 2; k++) {
		pass(SECOND_US);
		uint64_t steady_us = read_steady_us() - first_us, raw_us = host.raw_us - first_raw_us;
		assert_in_range(steady_us, raw_us, raw_us + (raw_us / 250));
	}
}

static void a_pause_between_readings_neither_hides_nor_imitates_a_slew(void **state)
{
	(void)state;
	for (unsigned reading = 1; reading <= 5; reading++) {
		check_pause(CHRONY_PPM, reading, 10 * SECOND_US);
		check_pause(0, reading, 5000);
	}
}

static void a_busy_member_reads_hardly_more_than_one_clock_per_call(void **state)
{
	(void)state;
	start(0);
	run_ten_seconds(100);
	assert_in_range(host.n_readings, 100000, 105000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_fast_slew_is_discarded_however_often_the_clock_is_read),
		cmocka_unit_test(the_correction_of_an_ordinary_oscillator_is_kept),
		cmocka_unit_test(a_slow_clock_is_followed_and_may_not_catch_up),
		cmocka_unit_test(suspended_time_counts),
		cmocka_unit_test(a_pause_between_readings_neither_hides_nor_imitates_a_slew),
		cmocka_unit_test(a_busy_member_reads_hardly_more_than_one_clock_per_call),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
