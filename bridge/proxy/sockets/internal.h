/*
 * The functions that the files of sockets/ share. Calls go one way, from top to bottom:
 *
 *     stop.c                     ends the connections when the bridge stops
 *     listen.c                   opens the Unix sockets, and accepts connections
 *     diagnosis.c                describes the TCP ports and the rejected Redis commands, for raftctl
 *     tcp_listen.c               opens the TCP ports
 *     admit.c                    admits a connection within the limits, or rejects it
 *     deadlock.c                 closes the connections of clients that keep sending and never read
 *     socket_events.c            handles the callbacks of libevent
 *     socket.c  socket_file.c    wrap the system calls
 */
#ifndef RAFT_KV_BRIDGE_PROXY_SOCKETS_INTERNAL_H
#define RAFT_KV_BRIDGE_PROXY_SOCKETS_INTERNAL_H

#include "bridge/proxy/connections/internal.h"
#include "bridge/proxy/sockets/sockets.h"

#define CHECK_INTERVAL_S 2u /* the interval between checks for deleted socket files and for deadlocked clients */

/* listen.c */
void sockets_stop(struct sockets *sockets); /* stops accepting connections */

/* deadlock.c */
/* Closes and logs the connections whose clients are deadlocked with the bridge. Call it every CHECK_INTERVAL_S seconds. */
void clients_end_deadlocks(struct bridge_clients *clients);

/* socket_file.c */
void socket_file_record(struct socket_file *file, int fd);
enum socket_file_state socket_file_check(const struct socket_file *file);

/* socket_events.c */
void client_on_socket_event(evutil_socket_t fd, short what, void *arg);

/* socket.c, which also defines most of connections/port.h */
void client_set_tcp_options(int fd);
/* Discards unread input before a close. Otherwise the client gets a connection reset, and nc then drops the replies that it has not read
 * yet. */
void client_drop_input(struct bridge_clients *clients, int fd);

#endif
