"""A real file system on a disk with a volatile write cache, whose power a test can cut. It needs root and loop devices.

The disk is an image file on a second file system. A write to the disk, even with O_DIRECT, stays in the page cache of that file until the
disk is told to flush. Shutting down the outer file system therefore loses what a real disk's cache would lose.

A test that uses it needs the marker `alone`. A mount namespace of another test would keep the dead file system mounted."""

import errno
import fcntl
import os
import shutil
import struct
import subprocess

from cluster import Skip, wait_for

SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2  # This ioctl is EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN.


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"{command}: {result.stderr}"


def shut_down(mount_point):
    """Stops the file system at once, which loses whatever it has not written to its device."""
    try:
        root = os.open(mount_point, os.O_RDONLY)
    except OSError as error:
        if error.errno == errno.EIO:
            return  # xfs has stopped by itself, because its disk has failed.
        raise
    try:
        fcntl.ioctl(root, SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
    finally:
        os.close(root)


class FileSystem:
    def __init__(self, kind, image, root, megabytes):
        if os.geteuid() != 0 or shutil.which(f"mkfs.{kind}") is None:
            raise Skip(f"a power cut needs root, and mkfs.{kind}")
        self.image, self.root = image, root
        with open(image, "wb") as file:
            file.truncate(megabytes << 20)
        run(f"mkfs.{kind}", "-q", image)
        os.mkdir(root)
        try:
            self.mount()
        except AssertionError as error:
            raise Skip(f"{kind} cannot be mounted here: {error}") from error

    def mount(self):
        run("mount", "-o", "loop", self.image, self.root)

    def shut_down(self):
        shut_down(self.root)

    def try_unmount(self):
        return subprocess.run(["umount", self.root], capture_output=True, check=False).returncode == 0

    def discard(self):
        subprocess.run(["umount", "--lazy", self.root], capture_output=True, check=False)


class VolatileDisk:
    """The file system of this kind is mounted at `root` until `stack` closes. Other files get names that begin with `root`."""

    def __init__(self, stack, kind, root):
        self.root = root
        self.cache = FileSystem("ext4", f"{root}.image", f"{root}.cache", 1024)
        stack.callback(self.cache.discard)
        self.files = FileSystem(kind, f"{root}.cache/disk", root, 512)
        stack.callback(self.files.discard)
        os.mkdir(f"{root}/data")
        run("sync", "--file-system", root, self.cache.root)

    def cut_power(self):
        self.cache.shut_down()

    def boot(self):
        """No process may have files open on the disk."""
        self.files.shut_down()
        for layer in (self.files, self.cache):
            wait_for(layer.try_unmount, f"{layer.root} to be unmounted")  # The kernel detaches a loop device in the background.
        self.cache.mount()
        self.files.mount()
