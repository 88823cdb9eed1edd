"""A file system that accepts every request and never replies, as a disk or a file server that hangs."""

import contextlib
import os
import select
import struct
import subprocess
import threading

from cluster import Skip
from deadline import DEADLINE_S

FUSE_INIT = 26
FUSE_VERSION = (7, 22)
REQUEST_SIZE_MAX = 1 << 20


def swallow_requests(device, stop):
    """Replies only to FUSE_INIT. Once a request has been read, the kernel lets not even SIGKILL end the process that waits for it."""
    poller = select.poll()
    poller.register(device, select.POLLIN)
    while not stop.is_set():
        if not poller.poll(20):
            continue
        try:
            _, opcode, unique = struct.unpack_from("=IIQ", os.read(device, REQUEST_SIZE_MAX))
        except OSError:
            stop.wait(0.02)  # The file system is not mounted yet, or not any more.
            continue
        if opcode == FUSE_INIT:
            reply = struct.pack("=IIIIHHI", *FUSE_VERSION, 0, 0, 0, 0, 4096)
            os.write(device, struct.pack("=IiQ", 16 + len(reply), 0, unique) + reply)


@contextlib.contextmanager
def served_device():
    """Closing the device fails all requests, which releases the processes that still wait."""
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        raise Skip("a file system that hangs needs root and /dev/fuse")
    device, stop = os.open("/dev/fuse", os.O_RDWR | os.O_NONBLOCK), threading.Event()
    server = threading.Thread(target=swallow_requests, args=(device, stop))
    server.start()
    try:
        yield device
    finally:
        stop.set()
        server.join()
        os.close(device)


def run_with_hung_disk(directory, command, prepare=":", timeout=DEADLINE_S):
    """Runs the command in a mount namespace of its own, in which the directory hangs. The shell commands of `prepare` run there first."""
    with served_device() as device:
        mount = f'mount -i -t fuse -o fd={device},rootmode=40000,user_id=0,group_id=0 hung "$0"'
        script = f'{prepare}; {mount}; exec "$@" {device}<&-'
        process = subprocess.Popen(["unshare", "--mount", "bash", "-ec", script, directory, *command], pass_fds=[device],
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        try:
            stdout, stderr = process.communicate(timeout=timeout)
        finally:
            process.kill()
    return subprocess.CompletedProcess(command, process.returncode, stdout, stderr)
