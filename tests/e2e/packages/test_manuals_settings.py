"""The manual agrees with the table of settings, common/config/settings.def."""

import collections
import pathlib
import re

import manual
import pytest

ROOT = pathlib.Path(__file__).resolve().parents[3]

pytestmark = pytest.mark.quick

Setting = collections.namedtuple("Setting", "section key release default reloaded_by")
HEADINGS = {"CLUSTER": "[cluster]", "MEMBER": "[member N]", "RAFT": "[raft]", "BRIDGE": "[bridge]", "SOCKET": "[socket NAME]"}


def read_settings():
    text = (ROOT / "common/config/settings.def").read_text(encoding="utf-8")
    rows = re.findall(r'^\{SCHEMA_(\w+), "(\w+)", "([\d.]+)", (?:NULL|"(.*?)"), ([^,]+),', text, re.M)
    assert len(rows) == text.count("{SCHEMA_") > 0
    return [Setting(HEADINGS[section], *rest) for section, *rest in rows]


def test_reloaded_settings():
    """raft.conf(5) names exactly the settings that each program reloads."""
    text = " ".join(manual.section("raft.conf", "Description").split())
    for program, words in ("CONFIG_RAFTD", "applies changes to"), ("CONFIG_BRIDGE", "of the bridge applies"):
        sentence = re.search(rf"{words}(.*?)\.", text)[1]
        assert set(re.findall(r"`(\w+)`", sentence)) == {row.key for row in read_settings() if program in row.reloaded_by}


def test_defaults():
    """raft.conf(5) states the default of each setting that has a fixed one."""
    for row in read_settings():
        if not row.default:
            continue
        section = manual.section("raft.conf", f"Section {row.section}")
        entry = " ".join(section.split(f"### `{row.key} = ")[1].split("\n###")[0].split()).replace("`", "")
        value = re.escape(row.default)
        assert re.search(rf"default is {value}\b|\b{value},? \(?the default", entry), row


def test_defaults_in_raft_conf():
    """Each line `#key = value` of the packaged raft.conf shows the default."""
    defaults = {(row.section, row.key): row.default for row in read_settings()}
    text = (ROOT / "packaging/raft.conf").read_text(encoding="utf-8")
    shown = {(section, key): value for section, body in re.findall(r"^(\[.*\])\n((?:(?!\[).*\n)*)", text, re.M)
             for key, value in re.findall(r"^#(\w+) = (.*)$", body, re.M)}
    assert len(shown) >= 19 and shown == {setting: defaults[setting] for setting in shown}
