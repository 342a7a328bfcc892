#include "node/feature/sign_in/code_limit.h"

#include <stddef.h>

#include "lib/base/address.h"
#include "telemetry/audit/allowance.h"

enum { CAPACITY = 20, MINUTE_US = 60000000, KNOWN_NETWORKS = 4093 /* a prime */ };

enum budget { PER_USER, PER_SIGN_IN, PER_NETWORK, FIRST_OF_NETWORK, ANYONE, ALL_FIRST, ALL_KNOWN };

/* Each divides CAPACITY. */
static const unsigned per_minute[] = {
    [PER_USER] = 5, [PER_SIGN_IN] = 5, [PER_NETWORK] = 20, [FIRST_OF_NETWORK] = 1,
    [ANYONE] = 20,  [ALL_FIRST] = 20,  [ALL_KNOWN] = 20};

static struct allowance budgets;
static uint64_t known_networks[KNOWN_NETWORKS]; /* a collision replaces the older one */

static bool take(struct code_charge *charge, enum budget budget, const char *name, int64_t now_us)
{
	const uint64_t key = allowance_key(name, budget);

	if (!allowance_take(&budgets, key, CAPACITY / per_minute[budget], now_us))
		return false;
	charge->keys[charge->n++] = key;
	return true;
}

/* Charge the first of the budgets shared by all networks that admits this one. */
static bool take_shared(struct code_charge *charge, const char *network, bool is_known,
                        int64_t now_us)
{
	if (take(charge, ANYONE, NULL, now_us))
		return true;
	if (is_known && take(charge, ALL_KNOWN, NULL, now_us))
		return true;
	return take(charge, FIRST_OF_NETWORK, network, now_us) &&
	       take(charge, ALL_FIRST, NULL, now_us);
}

bool code_limit_charge(struct code_charge *charge, const char *state, uint64_t network,
                       const char *user, int64_t now_us)
{
	const bool is_known = known_networks[network % KNOWN_NETWORKS] == network;
	char name[ADDRESS_NETWORK_TEXT_MAX];

	budgets.capacity = CAPACITY;
	budgets.refill_us = MINUTE_US;
	(void)address_network_text(network, name);
	if (user != NULL && take(charge, PER_USER, user, now_us))
		return true;
	if (take(charge, PER_NETWORK, name, now_us) && take(charge, PER_SIGN_IN, state, now_us) &&
	    take_shared(charge, name, is_known, now_us))
		return true;
	code_limit_refund(charge);
	return false;
}

void code_limit_refund(struct code_charge *charge)
{
	while (charge->n > 0) {
		const uint64_t key = charge->keys[--charge->n];

		allowance_refund(&budgets, key, CAPACITY / per_minute[key & UINT32_MAX]);
	}
}

void code_limit_add_known_network(uint64_t network)
{
	known_networks[network % KNOWN_NETWORKS] = network;
}
