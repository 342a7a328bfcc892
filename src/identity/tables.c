#include "identity/tables.h"

const struct table api_keys_table = {.name = "api_keys", .rows_max = 10000, .bytes_max = 16 << 20};

const struct table blocked_users_table = {
    .name = "blocked_users", .rows_max = 10000, .bytes_max = 4 << 20};

const struct table browser_sessions_table = {
    .name = "browser_sessions", .rows_max = 10000, .bytes_max = 8 << 20};

const struct table provider_users_table = {
    .name = "provider_users", .rows_max = 10000, .bytes_max = 8 << 20};
