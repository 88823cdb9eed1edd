"""The services whose connections each release has stored."""

from booted.scripted_services import RUNS, Service
from operating.releases import numbers

FAILED = ("failed", "halted")  # A halted service has failed in a rolling change, and keeps the turn.


def cases(version):
    """Release 0.9 has introduced --rolling, and the marker of a failed service."""
    return ["plain", "command", *(["rolling", *FAILED] if numbers(version) >= (0, 9) else [])]


def define(host, version, case):
    """Creates the unit. The service exits at once if MODE is bad."""
    return Service(host, f"stored-{version.replace('.', '-')}-{case}", f"test $MODE = bad || {RUNS}")


def current_files(service):
    """Returns the version that sync has made current, and its files."""
    current = service.directory / "current"
    return [str(current.readlink()), {path.name: path.read_text() for path in current.iterdir()}]
