#include "sim/environment/delivery.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "sim/environment/loop.h"

struct delivery {
	struct queue link;
	struct delivery_route route;
	delivery_cb *cb;
	void *arg;
	char text[];
};

struct delivery_route delivery_route_to(struct node *node)
{
	return (struct delivery_route){node->world, node, node->generation, 0};
}

void delivery_send(struct delivery_route *route, int64_t at_us, delivery_cb *cb, void *arg,
                   struct bytes_view text)
{
	struct delivery *delivery = calloc(1, sizeof *delivery + text.len + 1);

	assert(delivery != NULL);
	if (route->last_us < at_us)
		route->last_us = at_us;
	delivery->route = *route;
	delivery->cb = cb;
	delivery->arg = arg;
	if (text.len > 0)
		memcpy(delivery->text, text.at, text.len);
	world_schedule(route->world, route->last_us, EVENT_DELIVERY, (uintptr_t)delivery, 0);
}

void delivery_arrive(struct delivery *delivery)
{
	struct node *node = delivery->route.node;

	if (node == NULL) {
		delivery->cb(delivery->arg, delivery->text);
	} else if (node->generation == delivery->route.generation && node->http_loop != NULL) {
		queue_push(&node->http_loop->deliveries, &delivery->link);
		loop_wake(node->http_loop);
		return;
	}
	free(delivery);
}

void delivery_run_all(struct queue *deliveries)
{
	struct queue *front;

	while ((front = queue_front(deliveries)) != NULL) {
		struct delivery *delivery = CONTAINER_OF(front, struct delivery, link);

		queue_remove(front);
		delivery->cb(delivery->arg, delivery->text);
		free(delivery);
	}
}

void delivery_drop_all(struct queue *deliveries)
{
	struct queue *front;

	while ((front = queue_front(deliveries)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct delivery, link));
	}
}
