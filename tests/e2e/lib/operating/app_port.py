"""A cluster whose bridge has the applications' port, and applications that have a password for it."""

import dataclasses
import pathlib

import resp
from cluster import free_ports
from operating.applications import AppCluster, app


def ask(connection, *words):
    """Sends a Redis command that must succeed, and returns the content of its reply."""
    reply = connection.ask(*words)
    assert reply.kind != b"-" and not connection.closed, (words, reply)
    return reply.content


def error_of(connection, *words):
    """Sends a Redis command that must fail, and returns the text of its error."""
    reply = connection.ask(*words)
    assert reply.kind == b"-", (words, reply)
    return reply.content.decode()


def read_databases(connection):
    """Returns {number: {key: value}} for the databases that have keys."""
    found = {}
    for number in range(16):
        ask(connection, "SELECT", number)
        if keys := [key.content for key in ask(connection, "KEYS", "*")]:
            found[number] = {key.decode(): ask(connection, "GET", key).decode() for key in keys}
    return found


def write_databases(connection, databases):
    """Writes keys in the form that read_databases returns."""
    for number, keys in databases.items():
        ask(connection, "SELECT", number)
        ask(connection, "MSET", *(word for pair in keys.items() for word in pair))


@dataclasses.dataclass
class Login:
    """What a client needs to reach an application at the applications' port."""

    name: str
    password_file: pathlib.Path
    port: int

    @property
    def password(self):
        return self.password_file.read_text(encoding="ascii").strip()

    @property
    def url(self):
        """Returns the address without the password."""
        return f"redis://{self.name}@127.0.0.1:{self.port}"

    def dial(self):
        return resp.Connection(("127.0.0.1", self.port))

    def is_accepted(self):
        with self.dial() as connection:
            return connection.ask("AUTH", self.name, self.password).kind == b"+"

    def connect(self, database=0):
        connection = self.dial()
        ask(connection, "AUTH", self.name, self.password)
        ask(connection, "SELECT", database)
        return connection

    def read(self):
        with self.connect() as connection:
            return read_databases(connection)

    def write(self, databases):
        with self.connect() as connection:
            write_databases(connection, databases)


class PortCluster(AppCluster):
    def __init__(self, env, bridge=None, **options):
        self.app_port, = free_ports(1)
        super().__init__(env, bridge={"app_listen": f"tcp://127.0.0.1:{self.app_port}", **(bridge or {})}, **options)

    def add_port_bridge(self, name, **settings):
        """Starts the bridge of another client host, with these further settings, and returns its applications' port."""
        port, = free_ports(1)
        usual, config = self.settings["bridge"], f"{self.dir}/{name}.conf"
        self.settings["bridge"] = usual | settings | {"app_listen": f"tcp://127.0.0.1:{port}"}
        self.write_config(config)
        self.settings["bridge"] = usual
        self.supervise(self.bridge_process(f"{name} bridge", config, f"{self.dir}/{name}.sock")).start()
        return port

    def add_password(self, name, file_name=None):
        path = pathlib.Path(self.dir, file_name or f"{name}.password")
        app(self, "password", name, path)
        return Login(name, path, self.app_port)

    def add_application(self, name, *options):
        """Adds an application with a password. The options are those of `raftctl app add`, such as "--cache", "1MiB"."""
        app(self, "add", name, *options)
        return self.add_password(name)
