#!/bin/sh
# Installs or upgrades Watchword where there is no package. It needs a Python package index. As root, in the release:
#
#     sh packaging/install.sh [--uid NUMBER]
#
# --uid is the number of the new user `watchword`. The variable PYTHON names the Python to use.
# Nodes and other servers are neither started nor stopped.
set -eu
umask 022 # the services' users must be able to read the program
cd "$(dirname "$0")/.."
uid=
while [ $# -gt 0 ]; do
    case $1 in
        --connectors) ;; # accepted for existing scripts; every installation can run connectors
        --uid) uid=${2:?a number must follow --uid} && shift ;;
        *) sed -n '2,7s/^# \{0,1\}//p' packaging/install.sh >&2 && exit 2 ;;
    esac
    shift
done
[ "$(id -u)" -eq 0 ] || { echo "install.sh: only root can install a service: run it with sudo" >&2 && exit 1; }
if [ "$(readlink /usr/bin/watchword)" = /opt/watchword/.venv/bin/watchword ]; then
    echo "install.sh: this machine has the Debian package: upgrade it with apt install" >&2 && exit 1
fi

pip=/opt/watchword/.venv/bin/pip
# On some systems, such as RHEL 9, python3 is too old, and a newer one is installed beside it.
python=
for candidate in ${PYTHON:-python3 $(seq -f python3.%g 11 20)}; do
    if "$candidate" -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then python=$candidate && break; fi
done
if [ -z "$python" ]; then
    echo "install.sh: Watchword needs Python 3.11 or newer${PYTHON:+, which $PYTHON is not}." >&2
    echo "Install it (RHEL 9: dnf install python3.12), or name it with PYTHON=PATH." >&2 && exit 1
fi
if ! "$python" -c 'import ensurepip, venv' 2>/dev/null; then
    package=${python##*/}-venv
    command -v apt-get >/dev/null || { echo "install.sh: first install venv and pip for $python" >&2 && exit 1; }
    echo "installing $package"
    apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y "$package" >/dev/null
fi

echo "installing the packages of requirements.txt into /opt/watchword, which takes a minute"
install -d -m 0755 /opt/watchword/units /usr/local/bin /etc/systemd/system
# After an upgrade of the system's Python, the environment must be made anew, and so must one of a Python that is too old.
"$pip" --version 2>/dev/null | grep -Eq 'python 3\.(1[1-9]|[2-9][0-9])' || "$python" -m venv /opt/watchword/.venv --clear
"$pip" --quiet --disable-pip-version-check install --require-hashes -r requirements.txt
echo "installing Watchword"
"$pip" --quiet --disable-pip-version-check install --no-deps --force-reinstall .
for code in /opt/watchword/.venv/lib/python3*/site-packages/watchword_server; do
    [ ! -d "$code" ] || echo watchword_server >"$code.pth" # for units that run `python -m tools.NAME`
done
chmod -R go+rX /opt/watchword # an earlier release installed with root's umask
ln -sfn /opt/watchword/.venv/bin/watchword /usr/local/bin/watchword

id watchword >/dev/null 2>&1 ||
    useradd --system ${uid:+--uid "$uid"} --home-dir /var/lib/watchword --shell /usr/sbin/nologin watchword
install -d -m 0700 -o watchword -g watchword /var/lib/watchword
install -d -m 0711 /etc/watchword
install -d -m 0755 /etc/needrestart/conf.d
[ -e /etc/needrestart/conf.d/watchword.conf ] || cp packaging/watchword.needrestart /etc/needrestart/conf.d/watchword.conf
renews=no
[ -e /etc/systemd/system/watchword-renew.timer ] || renews=yes
for unit in packaging/*.service packaging/*.timer; do
    installed=/etc/systemd/system/$(basename "$unit")
    # As the last release had it. Units that the operator has changed since are kept.
    original=/opt/watchword/units/$(basename "$unit")
    if [ ! -e "$installed" ] || cmp -s "$original" "$installed"; then
        cp "$unit" "$installed"
    elif ! cmp -s "$unit" "$installed"; then
        echo "$installed differs from $unit: if you did not change it, copy the new one"
    fi
    cp "$unit" "$original"
done
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    if [ $renews = yes ]; then systemctl --quiet enable --now watchword-renew.timer; fi
fi
echo "done: $(/opt/watchword/.venv/bin/watchword --version)"
