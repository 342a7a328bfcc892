/* Reports the node's state to the service manager with the sd_notify(3) protocol.
 *
 * Each notification is one datagram of NAME=VALUE lines, sent to a socket named in the environment.
 * It is implemented here because libsystemd would add five libraries to the image. Watchdog
 * messages are sent from the event loop, so they stop if it stalls. Sending never blocks;
 * undeliverable messages are dropped. */
#ifndef LIB_OS_SD_NOTIFY_H
#define LIB_OS_SD_NOTIFY_H

#include <stdint.h>

struct sd_notifier;
struct uv_loop_s;

/* Create a notifier for the service manager's Unix socket; a leading '@' selects the abstract
 * namespace. Unless watchdog_us is 0, it sends a watchdog message every watchdog_us / 2.
 *
 * Returns NULL if the path is NULL, invalid or too long, or if resources run out. The other
 * functions accept a NULL notifier and do nothing. */
struct sd_notifier *notify_open(struct uv_loop_s *uv, const char *socket, uint64_t watchdog_us);

/* Create a notifier from NOTIFY_SOCKET, WATCHDOG_USEC and WATCHDOG_PID. Returns NULL if
 * NOTIFY_SOCKET is unset or notify_open() fails. */
struct sd_notifier *notify_open_from_environment(struct uv_loop_s *uv);

/* Tell the service manager that the node is ready for operator commands (READY=1). n may be
 * NULL. */
void notify_ready(struct sd_notifier *n);

/* Set the status line shown by `systemctl status`. Long text is truncated. n may be NULL. */
void notify_status(struct sd_notifier *n, const char *text);

/* Report startup progress to the service manager: set the status line to text and extend the start
 * timeout to extend_us from now. n may be NULL. */
void notify_starting(struct sd_notifier *n, const char *text, uint64_t extend_us);

/* Withhold watchdog messages while healthy is false, so that the service manager restarts the node
 * unless it recovers in time. A node starts out healthy. n may be NULL. */
void notify_set_healthy(struct sd_notifier *n, bool healthy);

/* Tell the service manager that a graceful shutdown has begun (STOPPING=1), and extend the stop
 * timeout to extend_us from now. n may be NULL. */
void notify_stopping(struct sd_notifier *n, uint64_t extend_us);

/* Stop the watchdog messages and close the notifier. The event loop frees it later. n may be
 * NULL. */
void notify_close(struct sd_notifier *n);

#endif
