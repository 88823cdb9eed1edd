"""Plays systemd on the private bus whose address is the argument. It has one unit, nginx.service, with the alias www.service."""

import sys

import dbus.mainloop.glib
import dbus.service
from gi.repository import GLib

SYSTEMD = "org.freedesktop.systemd1"
PATH = "/org/freedesktop/systemd1"
NGINX = f"{PATH}/unit/nginx_2eservice"


class Manager(dbus.service.Object):
    state, system_state, has_subscriber = "inactive", "running", False
    n_queries = n_polls = 0

    @dbus.service.method(f"{SYSTEMD}.Manager")
    def Subscribe(self):
        self.has_subscriber = True

    @dbus.service.method(f"{SYSTEMD}.Manager", "as", "a(ssssssouso)")
    def ListUnitsByNames(self, names):
        if names[0] in ("nginx.service", "www.service"):
            self.n_queries += 1
            return [("nginx.service", "", "loaded", self.state, "", "", NGINX, 0, "", "/")]
        return [(names[0], "", "not-found", "inactive", "", "", f"{PATH}/unit/other", 0, "", "/")]

    @dbus.service.method(dbus.PROPERTIES_IFACE, "ss", "v")
    def Get(self, _interface, name):
        return {"SystemState": self.system_state}[name]

    @dbus.service.method(f"{SYSTEMD}.Manager", "", "a(usssoo)")
    def ListJobs(self):
        self.n_polls += 1
        states = {"raft-agent.service": "running", "raft-bridge.service": "waiting"}
        if self.state == "deactivating":
            states["nginx.service"] = "running"
        return [(1, unit, "stop", state, "/", "/") for unit, state in states.items()]

    @dbus.service.method("test.Mock", "", "u")
    def CountQueries(self):
        return self.n_queries

    @dbus.service.method("test.Mock", "", "u")
    def CountPolls(self):
        return self.n_polls

    @dbus.service.method("test.Mock", "s")
    def SetSystem(self, state):
        self.system_state = state

    @dbus.service.method("test.Mock", "s")
    def SetUnit(self, state):
        self.state = state
        signal = dbus.lowlevel.SignalMessage(NGINX, dbus.PROPERTIES_IFACE, "PropertiesChanged")
        signal.append(f"{SYSTEMD}.Unit", {"ConditionResult": True, "ActiveState": state}, [], signature="sa{sv}as")
        if self.has_subscriber:
            self.connection.send_message(signal)


if __name__ == "__main__":
    bus = dbus.bus.BusConnection(sys.argv[1], mainloop=dbus.mainloop.glib.DBusGMainLoop())
    manager = Manager(dbus.service.BusName(SYSTEMD, bus), PATH)
    print("the mock is ready", flush=True)
    GLib.MainLoop().run()
