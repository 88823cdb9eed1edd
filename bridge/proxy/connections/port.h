/* The functions through which the connections reach the operating system. socket.c and stop.c of sockets/ define them for the bridge, and
 * the simulator has its own. */
#ifndef RAFT_KV_BRIDGE_PROXY_CONNECTIONS_PORT_H
#define RAFT_KV_BRIDGE_PROXY_CONNECTIONS_PORT_H

#include "bridge/proxy/resp/resp.h"

#include <sys/types.h>

struct bridge_client;

/* Returns a time that never jumps and that keeps counting during suspend. The engine requires both properties. */
uint64_t clock_now_ms(void);
uint64_t clock_wall_us(void); /* Returns the microseconds since 1970. Use it only for times that clients see. */

/* Sets a TCP timeout while the client holds a lock, so that the bridge soon notices if the client's host dies. */
void client_limit_silence(const struct bridge_client *client);
/* Sets the events for which the client's socket is polled. `what` is a mask of EV_READ and EV_WRITE, or WATCH_GONE. Returns false if out
 * of memory. */
bool client_socket_watch(struct bridge_client *client, short what);
/* client_socket_receive and client_socket_send work like recv and send, and never block. */
ssize_t client_socket_receive(struct bridge_client *client, uint8_t *bytes, size_t size);
ssize_t client_socket_send(struct bridge_client *client, const uint8_t *bytes, size_t size);
/* Returns true if the client has disconnected, even if some of its input is unread. */
bool client_socket_has_left(const struct bridge_client *client);
/* Formats a TCP address as Redis does. Leaves the text unchanged for other sockets. */
void client_socket_address(int fd, bool is_peer, char text[RESP_ADDRESS_SIZE]);
void client_socket_close(struct bridge_client *client);
/* Ends the client's connection as soon as its protocol allows. Called while the bridge is stopping. */
void client_socket_leave(struct bridge_client *client);
/* Logs the user and the process whose request on a Unix socket was rejected. Each user is logged at most once in ten minutes. `name` is the
 * name of the socket's section in raft.conf, or "". */
void client_log_rejection(int fd, const char *name, const char *why);

#endif
