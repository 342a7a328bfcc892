#include "replication/cluster/quorum.h"
#include "testing.h"

TEST(quorum_size_can_only_raise_quorum)
{
	assert_int_equal(quorum_needed(1, 1), 1);
	assert_int_equal(quorum_needed(3, 3), 2);
	assert_int_equal(quorum_needed(3, 5), 3); /* a smaller setting has no effect */
	assert_int_equal(quorum_needed(5, 3), 3);
	assert_int_equal(quorum_needed(9, 3), 5); /* unattainable; reported elsewhere */
	assert_int_equal(quorum_needed(4, 4), 3);
	assert_int_equal(quorum_needed(2, 2), 2);
}

TEST(quorum_value_is_kth_largest)
{
	int64_t three[] = {10, 30, 20};
	int64_t five[] = {5, 1, 4, 2, 3};
	int64_t one[] = {7};

	assert_int_equal(quorum_value(three, 3, 2, 0), 20);
	assert_int_equal(quorum_value(three, 3, 3, 0), 10);
	assert_int_equal(quorum_value(five, 5, 3, 0), 3);
	assert_int_equal(quorum_value(one, 1, 1, 0), 7);
	assert_int_equal(quorum_value(one, 1, 2, -1), -1);
	assert_int_equal(quorum_value(one, 0, 1, -1), -1);
}
