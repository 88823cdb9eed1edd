"""Packs and unpacks tests/data/KIND/VERSION.tar.xz. Each archive has files of that release, and in report.json what the release said of them."""

import json
import pathlib
import subprocess

from operating.releases import numbers
from prerequisites import ROOT

DATA = ROOT / "tests/data"
SUFFIX = ".tar.xz"
FIRST_RELEASE = {"clusters": (0, 1), "exports": (0, 1), "agents": (0, 8), "syncs": (0, 8), "setups": (0, 9), "lags": (2, 0)}


def versions(kind):
    """Returns the names of the archives of one kind, oldest first."""
    return sorted((path.name.removesuffix(SUFFIX) for path in (DATA / kind).glob(f"*{SUFFIX}")), key=lambda name: (numbers(name), name))


def pack(kind, version, folder, names, report):
    """Packs the report, and those of the names that exist in the folder."""
    folder = pathlib.Path(folder)
    (folder / "report.json").write_text(json.dumps(report, indent=1) + "\n", encoding="ascii")
    (DATA / kind).mkdir(exist_ok=True)
    present = [name for name in names if (folder / name).exists()]
    subprocess.run(["tar", "--sort=name", "-cJf", DATA / kind / f"{version}{SUFFIX}", "-C", folder, "report.json", *present], check=True)


def unpack(kind, version, folder):
    """Returns the report."""
    pathlib.Path(folder).mkdir(exist_ok=True)
    subprocess.run(["tar", "--no-same-owner", "--warning=no-timestamp", "-xf", DATA / kind / f"{version}{SUFFIX}", "-C", folder], check=True)
    return json.loads(pathlib.Path(folder, "report.json").read_text(encoding="ascii"))
