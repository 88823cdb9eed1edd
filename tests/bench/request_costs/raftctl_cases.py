"""The cases of raftctl, except those of services."""
import base64
import json
import shutil

from kvclient import split
from request_costs import surroundings
from request_costs.case import (ALL_KEYS, APPLICATIONS, BATCH, CLIENTS, LEASED, LEASES, ONE_KEY_DELETED, ONE_KEY_WRITTEN, SCRATCH_IS_EMPTY, SESSIONS, SETTINGS,
                                STORE, TREE, VALUE, Case, clear_scratch, copy_tree, counted, expires, grant_large_lease, grant_lease, lease_ends, needing,
                                reset_key, store_batch, stored)
from request_costs.data import N_FEW

HEALTH_STATUSES = (0, 1)  # A busy machine can raise an alarm.


def ctl(text, grows, check, prepare=None, *, more=None, data=None, statuses=(0,), remark="", bridge=False):
    """`text` has the arguments. `more` returns further ones, and `data` the standard input."""

    def run(site):
        words = [*(("--socket", site.cluster.socket) if bridge else ()), *text.split(), *(more(site) if more else ())]
        return site.raftctl(*words, data=data(site) if data else b"", statuses=statuses)

    return Case(" ".join(filter(None, ["raftctl", text, remark, "(bridge)" if bridge else ""])), grows, run, check, prepare)


def both(*arguments, **options):
    """Returns a case that asks the members, and one that asks the bridge."""
    return [ctl(*arguments, **options, bridge=bridge) for bridge in (False, True)]


def says(text):
    return lambda _site, output: text.encode() in output


def mentions(text, size):
    return lambda site, output: output.count(text.encode()) == site.n(size)


def lists(name):
    """Checks lines that end with a key and its value against a dictionary of the site's data."""

    def check(site, output):
        lines = (split(line) for line in output.split(b"\n") if line and not line.startswith((b"#", b"AT ")))
        return [tuple(words[-2:]) for words in lines] == list(getattr(site.data, name).items())

    return check


def lists_as_json(site, output):
    def exact(item, name):
        return base64.b64decode(item[f"{name}_base64"]) if f"{name}_base64" in item else item[name].encode()

    document = json.loads(output)
    return {exact(item, "key"): exact(item, "value") for item in (document["keys"] if isinstance(document, dict) else document)} == site.data.tree


def prints(name):
    return lambda site, output: output in (getattr(site.data, name), getattr(site.data, name) + b"\n")


def has_all_keys(site, output):
    return output.count(b"\n") >= len(site.data.initial_keys())


def remove_folder(site):
    shutil.rmtree(site.dir / "folder", ignore_errors=True)


def has_files(size):
    return lambda site, _output: sum(path.is_file() for path in (site.dir / "folder/current").rglob("*")) == site.n(size)


def has_settings_file(site, _output):
    return sum(path.read_bytes().count(b"NAME_") for path in (site.dir / "folder/current").iterdir()) == site.n(SETTINGS)


def exported(*words):
    """Returns a preparation that saves an export in the site's memo, and empties scratch/."""

    def prepare(site):
        if site.memo.get("export of") != words:
            site.memo |= {"export of": words, "export": site.raftctl("export", *words)}
        clear_scratch(site)

    return prepare


def the_export(site):
    return site.memo["export"]


def settings_of(site):
    return {key.decode().removeprefix("settings/"): value.decode() for key, value in site.data.settings.items()}


def env_file(site):
    return "".join(f'{name}="{value}"\n' for name, value in settings_of(site).items()).encode()


def consul_export(site):
    return json.dumps([{"key": key.decode(), "flags": 0, "value": base64.b64encode(value).decode()} for key, value in site.data.tree.items()]).encode()


def write_files(site):
    clear_scratch(site)
    if (site.dir / "files").exists():
        return
    (site.dir / "files").mkdir()
    for name, value in settings_of(site).items():
        (site.dir / "files" / name).write_text(value, encoding="utf-8")


def export_and_change(site):
    """Exports a copy of the tree, and then changes, deletes and adds keys, so that an import has something to undo."""
    clear_scratch(site)
    copy_tree(site)
    site.memo |= {"export of": None, "export": site.raftctl("export", "scratch/")}
    keys = [b"scratch/" + key for key in site.data.tree]
    site.store(dict.fromkeys(keys[::3], b"changed") | {key + b".new": b"" for key in keys[1::3]})
    site.transact([("delete", key) for key in keys[2::3]])


def copy_settings(site):
    clear_scratch(site)
    site.store({b"scratch/" + key: value for key, value in site.data.settings.items()})


def sync_and_change(site):
    copy_settings(site)
    remove_folder(site)
    site.raftctl("--socket", site.cluster.socket, "sync", "--once", "scratch/", "folder")
    site.store({b"scratch/settings/NAME_000000": b"changed"})


def is_edited(site, _output):
    return site.count("scratch/settings/EDITED") == 1


def change_batch(site):
    clear_scratch(site)
    site.memo["revision"] = site.revision()
    store_batch(site)


def last_entries(site):
    return "--from", site.revision() - 4


def batch_of_puts(site):
    return [word for k in range(site.n(BATCH)) for word in ("put", f"scratch/{k}", k)]


def remove_application(site):
    site.raftctl("app", "remove", "guest", statuses=(0, 1, 2, 4))


def add_application(site):
    remove_application(site)
    site.raftctl("app", "add", "guest")


def has_application(is_expected):
    return lambda site, _output: (b'"guest"' in site.raftctl("app", "list", "--json")) == is_expected


def revoke_lease(site):
    site.ask("lease", "revoke", "scratch-lease")


def has_snapshot(site, _output):
    site.cluster.wait_quiet()
    return site.cluster.snapshot_index(1) > 0


IMPORT = "import --allow-parts --prefix scratch/"

CASES = [
    *needing(
        surroundings.backup,
        ctl("log --id 1", ALL_KEYS, says("few/")),
        ctl("log --id 1", STORE, lambda _site, output: output, more=last_entries, remark="--from LAST"),
        ctl("history one", STORE, says("one")),
        ctl("history -p tree/", TREE, mentions("tree/0", TREE)),
        ctl("export few/ --at", STORE, lists("few"), more=lambda site: [site.revision()], remark="NOW"),
        ctl("dump --id 1", ALL_KEYS, has_all_keys),
        ctl("dump site.backup", ALL_KEYS, has_all_keys),
        ctl("dump site.backup few/", STORE, lists("few")),
        ctl("export --backup site.backup few/", STORE, lists("few")),
        ctl("backup --force new.backup", ALL_KEYS, lambda site, _: (site.dir / "new.backup").stat().st_size >= (site.dir / "site.backup").stat().st_size),
        ctl("check --json site.backup", ALL_KEYS, lambda site, output: json.loads(output)["keys"] >= len(site.data.initial_keys())),
        ctl("restore --id 1 --yes --no-wait --data folder site.backup", ALL_KEYS, lambda site, _: any((site.dir / "folder").iterdir()),
            lambda site: remove_folder(site) or (site.dir / "folder").mkdir()),
        ctl("snapshot --id 1", ALL_KEYS, has_snapshot, reset_key),
    ),
    ctl("status", STORE, says("leader"), statuses=HEALTH_STATUSES),
    ctl("health", STORE, says("member 1"), statuses=HEALTH_STATUSES),
    ctl("verify", STORE, lambda _site, output: output),
    ctl("member list", STORE, says("voter")),
    *both("get one", STORE, prints("one")),
    *both("get large/text", VALUE, prints("text")),
    *both("get large/binary", VALUE, prints("binary")),
    *both("inspect few-locks/report", STORE, says("lease")),
    *both("scan few/", STORE, lists("few")),
    *both("scan tree/", TREE, lists("tree")),
    *both("scan --json tree/", TREE, lists_as_json),
    *both("scan -k tree/", TREE, mentions("\n", TREE)),
    *both("range tree/ tree0", TREE, lists("tree")),
    *both("count tree/", TREE.around(), lambda site, output: int(output) == site.n(TREE)),
    *both("put scratch/key new", STORE, ONE_KEY_WRITTEN, reset_key),
    *both("put scratch/key -", VALUE, stored("scratch/key", lambda site: site.data.binary), reset_key, data=lambda site: site.data.binary),
    *both("expire scratch/key 1h", STORE, expires, reset_key),
    *both("ttl one", STORE, says("never")),
    *both("delete scratch/key", STORE, ONE_KEY_DELETED, reset_key),
    *both("delete -p scratch/", TREE, SCRATCH_IS_EMPTY, copy_tree),
    *both("delete --dry-run -p tree/", TREE, mentions("tree/0", TREE)),
    *both("txn", BATCH, counted("scratch/", BATCH), clear_scratch, more=batch_of_puts),
    ctl("watch --count", BATCH, mentions("PUT ", BATCH), change_batch, more=lambda site: [site.n(BATCH), "scratch/", site.memo["revision"]], bridge=True),
    ctl("watch -i --count", TREE, lists("tree"), more=lambda site: [site.n(TREE), "tree/"], bridge=True),
    ctl("lock scratch/lock -- echo locked", STORE, says("locked"), bridge=True),
    *both("locks", STORE, says("few-locks/report")),
    *both("lease list", STORE, says("few-leases/web")),
    *both("lease grant scratch-lease 1h", STORE, counted("scratch-lease", 1), revoke_lease),
    *both("lease renew scratch-lease", LEASED.around(), counted("scratch/", LEASED), grant_large_lease),
    *both("lease lock scratch-lease scratch/key new", STORE, ONE_KEY_WRITTEN, grant_lease),
    *both("lease show scratch-lease", LEASED, mentions("scratch/", LEASED), grant_large_lease),
    *both("lease revoke scratch-lease", LEASED, lease_ends, grant_large_lease),
    ctl("export few/", STORE, lists("few")),
    ctl("export tree/", TREE, lists("tree")),
    ctl("export --json tree/", TREE, lists_as_json),
    ctl(f"{IMPORT} -", STORE, counted("scratch/", N_FEW), exported("few/"), data=the_export, remark="of few keys"),
    ctl(f"{IMPORT} -", TREE, counted("scratch/", TREE), exported("tree/"), data=the_export),
    ctl("import -", TREE, counted("tree/", TREE), exported("tree/"), data=the_export, remark="without changes"),
    ctl(f"{IMPORT} -", TREE, counted("scratch/", TREE), exported("--json", "tree/"), data=the_export, remark="of JSON"),
    ctl(f"{IMPORT} --format consul -", TREE, counted("scratch/", TREE), clear_scratch, data=consul_export),
    ctl(f"{IMPORT} --format env -", SETTINGS, counted("scratch/", SETTINGS), clear_scratch, data=env_file),
    ctl(f"{IMPORT} --format json -", SETTINGS, counted("scratch/", SETTINGS), clear_scratch, data=lambda site: json.dumps(settings_of(site)).encode()),
    ctl("import --allow-parts --revert --yes --delete scratch/ -", TREE, counted("scratch/", TREE), export_and_change, data=the_export),
    ctl(f"{IMPORT} files", SETTINGS, counted("scratch/", SETTINGS), write_files),
    ctl("import --dry-run --format json --prefix tree/ -", TREE.around(), says("zone"), data=lambda _site: b'{"+": 1, "zone": 2}', statuses=(0, 1)),
    ctl("edit --yes scratch/", SETTINGS, is_edited, copy_settings),
    ctl("sync --once few/ folder", STORE, has_files(N_FEW), remove_folder, bridge=True),
    ctl("sync --once settings/ folder", SETTINGS, has_files(SETTINGS), remove_folder, bridge=True),
    ctl("sync --once scratch/ folder", SETTINGS.around(), has_files(SETTINGS), sync_and_change, remark="after one change", bridge=True),
    ctl("sync --once --format env settings/ folder", SETTINGS, has_settings_file, remove_folder, bridge=True),
    ctl("sync --once --format json settings/ folder", SETTINGS, has_settings_file, remove_folder, bridge=True),
    ctl("connect --list", STORE, lambda _site, _output: True),
    ctl("app list", STORE, says("shop")),
    ctl("app add guest", STORE, has_application(True), remove_application),
    ctl("app set guest --quota 1GiB", STORE, has_application(True), add_application),
    ctl("app password guest guest.password", STORE, lambda site, _: (site.dir / "guest.password").exists(),
        lambda site: add_application(site) or (site.dir / "guest.password").unlink(missing_ok=True)),
    ctl("app remove guest", STORE, has_application(False), add_application),
    *needing(
        surroundings.leases,
        *both("locks locks/", LEASES, mentions("locks/", LEASES)),
        *both("locks few-locks/", LEASES.around(), mentions("locks/", 1)),
        *both("lease list leases/", LEASES, mentions("leases/", LEASES)),
        *both("lease show leases/0", LEASES.around(), says("locks/0")),
        ctl("health", LEASES, says("member 1"), statuses=HEALTH_STATUSES, remark="of leases"),
    ),
    *needing(surroundings.sessions, *both("locks session-locks/", SESSIONS, mentions("session-locks/", SESSIONS))),
    *needing(surroundings.clients, *both("locks held/", CLIENTS, mentions("held/", CLIENTS))),
    *needing(
        surroundings.applications,
        ctl("app list --json", APPLICATIONS, lambda site, output: len(json.loads(output)["applications"]) == site.n(APPLICATIONS)),
        ctl("health", APPLICATIONS, says("member 1"), statuses=HEALTH_STATUSES, remark="of applications"),
    ),
]
