/* Opens a D-Bus connection to systemd in the way that systemctl does. */
#include "common/host/systemd/bus.h"

#include "common/base/clock.h"

#include <errno.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#define PRIVATE_PATH "/run/systemd/private"

/* Reads a variable that holds one of systemd's words for true and false. Returns `otherwise` if the variable is unset or invalid. */
static bool read_switch(const char *variable, bool otherwise)
{
	static const char *const words[][2] = {{"0", "1"}, {"no", "yes"}, {"n", "y"}, {"false", "true"}, {"f", "t"}, {"off", "on"}};
	const char *value = getenv(variable);
	for (size_t k = 0; value != NULL && k < sizeof words / sizeof words[0]; k++) {
		if (strcasecmp(value, words[k][0]) == 0)
			return false;
		if (strcasecmp(value, words[k][1]) == 0)
			return true;
	}
	return otherwise;
}

static bool is_in_chroot(void)
{
	struct stat own_root, init_root;
	/* Only root may see the root directory of process 1. For other users, only a missing /proc reveals a chroot. */
	if (stat("/proc/1/root", &init_root) < 0 || stat("/", &own_root) < 0)
		return access("/proc/self", F_OK) < 0 && errno == ENOENT;
	return own_root.st_dev != init_root.st_dev || own_root.st_ino != init_root.st_ino;
}

bool systemd_is_offline(void)
{
	const bool detects_chroot = !read_switch("SYSTEMD_IGNORE_CHROOT", false) && is_in_chroot();
	return read_switch("SYSTEMD_OFFLINE", read_switch("SYSTEMD_IN_CHROOT", detects_chroot));
}

static int open_private_socket(sd_bus **ret)
{
	int r = sd_bus_new(ret);
	if (r >= 0)
		r = sd_bus_set_address(*ret, "unix:path=" PRIVATE_PATH);
	return r < 0 ? r : sd_bus_start(*ret);
}

/* A sandbox hides the socket behind one without any permissions, which also refuses connections. */
static bool is_private_socket_real(void)
{
	struct stat info;
	return stat(PRIVATE_PATH, &info) == 0 && S_ISSOCK(info.st_mode) && (info.st_mode & S_IRWXU) != 0;
}

/* systemd's private socket works without a D-Bus daemon, and so also early in the boot, but it admits only root. Returns -ECONNRESET if
 * systemd has closed that socket to execute itself again. */
static int open_bus(sd_bus **ret)
{
	const int private_result = geteuid() == 0 ? open_private_socket(ret) : -EPERM;
	if (private_result >= 0)
		return 0;
	*ret = sd_bus_close_unref(*ret);
	const bool is_closed = private_result == -ECONNREFUSED && is_private_socket_real();
	const int r = sd_bus_open_system(ret);
	return r < 0 && is_closed ? -ECONNRESET : r;
}

/* This function waits for the handshake, because a method call would wait for it for 90 seconds, whatever the call's timeout is. */
static int await_handshake(sd_bus *bus, uint64_t deadline_us)
{
	for (;;) {
		const uint64_t now_us = clock_us(CLOCK_MONOTONIC);
		if (now_us >= deadline_us)
			return -ETIMEDOUT;
		if (sd_bus_is_ready(bus) > 0)
			return sd_bus_set_method_call_timeout(bus, deadline_us - now_us);
		int r = sd_bus_process(bus, NULL);
		if (r == 0)
			r = sd_bus_wait(bus, deadline_us - now_us);
		if (r < 0 && r != -EINTR)
			return r;
	}
}

int systemd_connect(uint64_t deadline_us, sd_bus **ret, sd_bus_error *error)
{
	*ret = NULL;
	if (sd_booted() <= 0)
		return sd_bus_error_set_errnof(error, EHOSTDOWN, "this system has not been booted with systemd");
	int r = open_bus(ret);
	if (r < 0)
		return sd_bus_error_set_errnof(error, r, "cannot connect to D-Bus: %m");
	return await_handshake(*ret, deadline_us);
}
