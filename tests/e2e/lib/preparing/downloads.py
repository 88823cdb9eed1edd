"""Downloads base systems for booted hosts, and the programs and libraries of other projects."""

import filecmp
import hashlib
import pathlib
import platform
import re
import shutil
import tempfile

from booted.installed_package import package
from booted.package_builds import needs, run
from cluster import Skip
from machine import check_host, find_sources, output_of
from preparing.builds import link
from prerequisites import CACHE, ROOT
from third_party.conda_programs import install_conda_program

# Whatever the package needs comes from its own Depends.
BASE_PACKAGES = ["systemd-sysv", "dbus", "init-system-helpers", "netcat-openbsd"]
LIBRARIES = ["libzmq5", "libevent-dev", "libiniparser-dev", "libxxhash0", "libjansson4"]
# The second base system has the services that depend on the store, the libraries of all our packages, and rpm to install our rpms.
SERVICE_PACKAGES = [
    *BASE_PACKAGES, "patroni", "postgresql", "python3-consul", "nginx", "haproxy", "dnsmasq", "systemd-resolved", "bind9-dnsutils", "curl", "iproute2",
    *LIBRARIES, "ldnsutils", "unbound", "network-manager", "rpm",
]
SERVICE_HOOKS = [
    '''--essential-hook=d="$1/etc/postgresql-common/createcluster.d"; mkdir -p "$d"; echo create_main_cluster=false >"$d/none.conf"''',
    '''--customize-hook=chroot "$1" systemctl disable patroni postgresql nginx haproxy dnsmasq systemd-resolved''',
    '''--customize-hook=chroot "$1" systemctl disable unbound unbound-resolvconf NetworkManager''',
]


def host_codename():
    return platform.freedesktop_os_release().get("VERSION_CODENAME")


def bootstrap(path, codename, packages, hooks=(), variant="minbase", sources=None):
    """Makes a system with mmdebstrap from apt's mirrors, unless the cache has it."""
    sources = sources or find_sources(codename)
    key = hashlib.sha256("\n".join([*sources, *packages, *hooks]).encode()).hexdigest()[:12]
    tree = CACHE / f"base-{codename}-{key}"
    if not tree.exists():
        with tempfile.TemporaryDirectory(prefix="part-", dir=CACHE) as work:
            pathlib.Path(work).chmod(0o755)
            run("mmdebstrap", "--quiet", f"--variant={variant}", "--dpkgopt=force-unsafe-io", f"--include={','.join(packages)}", *hooks,
                codename, f"{work}/tree", *sources)
            pathlib.Path(work, "tree").rename(tree)
    link(path, tree)


def base_system(path, codename=None):
    """Makes a system in which raft-kv can be installed. It has the first alternative of everything that the package depends on."""
    check_host()
    depends = output_of("dpkg-deb", "--field", str(package()), "Depends")
    bootstrap(path, codename or host_codename(), sorted({*BASE_PACKAGES, *(re.match(r"\s*([^\s(|:]+)", word)[1] for word in depends.split(","))}))


def debian_13_system(path):
    if host_codename() not in ("bookworm", "trixie"):
        raise Skip("this is neither Debian 12 nor 13")
    base_system(path, "trixie")


def debian_11_systemd(path):
    """Unpacks the systemd of Debian 11 with its libraries. It comes from the release itself, because mirrors drop the updates of old releases."""
    check_host()
    if platform.freedesktop_os_release()["ID"] != "debian":
        raise Skip("this is not Debian")
    bootstrap(path, "bullseye", ["systemd"], variant="extract", sources=[line for line in find_sources("bullseye") if " bullseye " in line])


def services_system(path):
    """Makes a system with SERVICE_PACKAGES, whose services are disabled."""
    check_host()
    bootstrap(path, host_codename(), SERVICE_PACKAGES, SERVICE_HOOKS)


def monitoring_system(path):
    """Makes a system with the programs that the guide to monitoring uses. Only Prometheus itself is disabled, because one host runs it."""
    check_host()
    packages = [*BASE_PACKAGES, *LIBRARIES, "ldnsutils", "curl", "iproute2", "nginx", "prometheus", "prometheus-node-exporter"]
    bootstrap(path, host_codename(), packages, ['--customize-hook=chroot "$1" systemctl disable prometheus'])


def redis_libraries(path):
    """Makes a Debian 13 with the Redis libraries and web frameworks for Python, Ruby and PHP, and with MediaWiki."""
    check_host()
    if platform.freedesktop_os_release()["ID"] != "debian":
        raise Skip("this is not Debian")
    packages = ["python3-django-redis", "python3-flask-caching", "ruby", "ruby-redis", "ruby-activesupport", "php-cli", "php-redis", "php-laravel-framework"]
    bootstrap(path, "trixie", [*packages, "mediawiki", "php-sqlite3"])


def conda_program(path):
    link(path, pathlib.Path(install_conda_program(path.name)).parents[1])


def promtool(path):
    """Takes this host's promtool and Prometheus, or unpacks them from Debian's package prometheus, whose installation would start a service."""
    if (installed := shutil.which("promtool")) and pathlib.Path(installed).with_name("prometheus").exists():
        link(path, pathlib.Path(installed).parent)
    elif not (path / "prometheus").exists():
        needs("apt-get", "dpkg-deb")
        with tempfile.TemporaryDirectory(prefix="raft-promtool-") as work:
            run("sh", "-ec", "apt-get download -qq prometheus; dpkg-deb --extract prometheus_*.deb .", cwd=work)
            path.unlink(missing_ok=True)
            shutil.move(f"{work}/usr/bin", path)


def ansible_collections(path):
    """Unpacks the collection community.general from Debian's package ansible, which has hundreds of megabytes of other collections."""
    if (path / "ansible_collections").exists():
        return
    needs("apt-get", "dpkg-deb")
    with tempfile.TemporaryDirectory(prefix="raft-ansible-") as work:
        run("sh", "-ec", "apt-get download -qq ansible; dpkg-deb --fsys-tarfile ansible_*.deb | tar -x --wildcards '*/community/general/*'", cwd=work)
        shutil.move(f"{work}/usr/lib/python3/dist-packages", path)


def npm_clients(path):
    """Installs the libraries of the Node programs in tests/redis/clients, unless package-lock.json is unchanged."""
    needs("npm")
    clients, installed = ROOT / "tests/redis/clients", path / "installed.json"
    if installed.exists() and filecmp.cmp(installed, clients / "package-lock.json", shallow=False):
        return
    path.mkdir(exist_ok=True)
    for name in ("package.json", "package-lock.json"):
        shutil.copy(clients / name, path)
    run("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", cwd=path)
    shutil.copy(clients / "package-lock.json", installed)
