#include "http_fixture.h"

TEST(however_many_requests_come_at_once_the_loop_gets_its_turns)
{
	const unsigned slice = HTTP_SLICE_US / COST_US + 1;
	struct scene s;
	int fd;

	scene_open(&s);
	fd = connected(&s);
	send_times(fd, FLOOD);
	turn_until_answered(&s, fd, FLOOD);
	assert_in_range(s.most, 1, slice);
	close(fd);
	scene_close(&s);
}

TEST(who_asks_once_does_not_wait_for_those_who_ask_thousands_of_times)
{
	struct scene s;
	int flood[4];
	int fd;

	scene_open(&s);
	for (unsigned i = 0; i < 4; i++) {
		flood[i] = connected(&s);
		send_times(flood[i], FLOOD);
	}
	turn_until_asked(&s, 8);
	fd = connected(&s);
	send_times(fd, 1);
	turn_until_answered(&s, fd, 1);
	assert_in_range(s.answered, 8, FLOOD);
	for (unsigned i = 0; i < 4; i++)
		close(flood[i]);
	close(fd);
	scene_close(&s);
}

TEST(what_was_asked_before_the_end_of_the_stream_is_answered)
{
	struct scene s;
	int fd;

	scene_open(&s);
	fd = connected(&s);
	send_times(fd, 10);
	assert_int_equal(shutdown(fd, SHUT_WR), 0);
	turn_until_answered(&s, fd, 10);
	close(fd);
	scene_close(&s);
}

/* Fill all connection slots with clients that each send the text `sent` the given number of times.
 * Assert that one more client is served by evicting exactly one of them. */
static void crowd_in(const char *sent, unsigned times)
{
	struct http_server_counts counts;
	int crowd[PLACES];
	struct scene s;
	int fd;

	scene_open(&s);
	for (unsigned i = 0; i < PLACES; i++) {
		crowd[i] = connected(&s);
		uv_run(&s.loop, UV_RUN_ONCE);
	}
	for (unsigned i = 0; i < PLACES; i++) {
		for (unsigned k = 0; k < times; k++)
			assert_int_equal(send(crowd[i], sent, strlen(sent), MSG_NOSIGNAL),
			                 strlen(sent));
	}
	/* Let the server read this input before the next client connects. */
	for (unsigned i = 0; i < PLACES; i++)
		uv_run(&s.loop, UV_RUN_NOWAIT);
	s.now_us += GRACE_US;
	fd = connected(&s);
	send_times(fd, 1);
	turn_until_answered(&s, fd, 1);
	http_server_counts(s.server, &counts);
	assert_int_equal(counts.connections, PLACES);
	assert_int_equal(counts.displaced, 1);
	assert_int_equal(counts.refused, 0);
	for (unsigned i = 0; i < PLACES; i++)
		close(crowd[i]);
	close(fd);
	scene_close(&s);
}

TEST(peers_that_only_stay_connected_make_room)
{
	crowd_in(get, 0);
}

TEST(heads_that_never_end_make_room_for_whole_ones)
{
	crowd_in("G", 1);
}

TEST(bodies_that_never_come_make_room)
{
	crowd_in("GET /a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n", 1);
}

TEST(the_last_answers_of_refused_peers_make_room)
{
	crowd_in("nonsense\r\n\r\n", 1);
}

TEST(peers_that_are_all_being_served_make_room_for_one_more)
{
	crowd_in(get, 16);
}

/* Discard pending input on fd. Returns false if the server has closed the connection. */
static bool is_open(int fd)
{
	char bytes[4096];
	ssize_t n;

	do
		n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);
	while (n > 0);
	return n < 0 && errno == EAGAIN;
}

TEST(the_oldest_of_the_address_with_most_places_makes_room_and_not_the_oldest_of_all)
{
	int crowd[PLACES];
	struct scene s;
	int fd;

	scene_open(&s);
	for (unsigned i = 0; i < PLACES; i++) {
		crowd[i] = connected_from(&s, INADDR_LOOPBACK + (i < 2));
		while (places(&s) <= i)
			uv_run(&s.loop, UV_RUN_ONCE);
		s.now_us++;
	}
	for (unsigned i = 0; i < PLACES; i++)
		send_times(crowd[i], 16);
	for (unsigned i = 0; i < PLACES; i++)
		uv_run(&s.loop, UV_RUN_NOWAIT);
	s.now_us += GRACE_US;
	fd = connected(&s);
	send_times(fd, 1);
	turn_until_answered(&s, fd, 1);
	for (unsigned i = 0; i < PLACES; i++) {
		assert_int_equal(is_open(crowd[i]), i != 2);
		close(crowd[i]);
	}
	close(fd);
	scene_close(&s);
}

TEST(whoever_reads_to_the_end_does_not_wait_for_it)
{
	static const char last[] = "GET /a HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
	char bytes[1024];
	struct scene s;
	ssize_t n = -1;
	int fd;

	scene_open(&s);
	fd = connected(&s);
	assert_int_equal(send(fd, last, sizeof last - 1, MSG_NOSIGNAL), sizeof last - 1);
	/* The fake clock does not advance here, so the EOF cannot be caused by a timeout. */
	for (unsigned i = 0; i < TURNS_MAX && n != 0; i++) {
		uv_run(&s.loop, UV_RUN_ONCE);
		n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);
	}
	assert_int_equal(n, 0);
	assert_int_equal(s.answered, 1);
	close(fd);
	scene_close(&s);
}

TEST(a_second_server_on_another_loop_answers_on_the_same_port)
{
	struct scene s;
	struct scene other = {0};
	const struct http_server_ops ops = ops_of(&other);
	struct http_server_counts counts;
	int first;
	int second;

	scene_open(&s);
	assert_int_equal(uv_loop_init(&other.loop), 0);
	assert_int_equal(http_server_share(s.server, &other.loop, &ops, &other.server), ST_OK);
	first = connected(&s);
	send_times(first, 1);
	turn_until_answered(&other, first, 1);
	assert_int_equal(s.answered, 0);
	/* The second server stops accepting, so the next connection goes to the first. */
	http_server_leave(other.server);
	second = connected(&s);
	send_times(second, 1);
	send_times(first, 1);
	turn_until_answered(&other, first, 2);
	turn_until_answered(&s, second, 1);
	http_server_counts(other.server, &counts);
	assert_int_equal(counts.connections, 1);
	http_server_close(other.server, on_closed, &other);
	assert_int_equal(uv_run(&other.loop, UV_RUN_DEFAULT), 0);
	assert_true(other.closed);
	http_server_free(other.server);
	assert_int_equal(uv_loop_close(&other.loop), 0);
	close(first);
	close(second);
	scene_close(&s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(however_many_requests_come_at_once_the_loop_gets_its_turns),
	    cmocka_unit_test(who_asks_once_does_not_wait_for_those_who_ask_thousands_of_times),
	    cmocka_unit_test(what_was_asked_before_the_end_of_the_stream_is_answered),
	    cmocka_unit_test(peers_that_only_stay_connected_make_room),
	    cmocka_unit_test(heads_that_never_end_make_room_for_whole_ones),
	    cmocka_unit_test(bodies_that_never_come_make_room),
	    cmocka_unit_test(the_last_answers_of_refused_peers_make_room),
	    cmocka_unit_test(peers_that_are_all_being_served_make_room_for_one_more),
	    cmocka_unit_test(
	        the_oldest_of_the_address_with_most_places_makes_room_and_not_the_oldest_of_all),
	    cmocka_unit_test(whoever_reads_to_the_end_does_not_wait_for_it),
	    cmocka_unit_test(a_second_server_on_another_loop_answers_on_the_same_port),
	};

	return RUN_TESTS(tests);
}
