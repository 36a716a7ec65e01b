#!/bin/sh
# Installs or upgrades Watchword where there is no package. As root:
#
#     sh install.sh [--uid NUMBER]              in the unpacked archive, which needs no network
#     sh packaging/install.sh [--uid NUMBER]    in a checkout, which needs a Python package index
#
# --uid is the number of the new user `watchword`. The variable PYTHON names the Python to use.
# Nodes and other servers are neither started nor stopped.
set -eu
umask 022 # the services' users must be able to read the program
cd "$(dirname "$0")"
uid=
while [ $# -gt 0 ]; do
    case $1 in
        --connectors) ;; # accepted for existing scripts; every installation can run connectors
        --uid) uid=${2:?a number must follow --uid} && shift ;;
        *) sed -n '2,8s/^# \{0,1\}//p' install.sh >&2 && exit 2 ;;
    esac
    shift
done
[ "$(id -u)" -eq 0 ] || { echo "install.sh: only root can install a service: run it with sudo" >&2 && exit 1; }
if [ "$(readlink /usr/bin/watchword)" = /opt/watchword/.venv/bin/watchword ]; then
    echo "install.sh: this machine has the Debian package: upgrade it with apt install" >&2 && exit 1
fi

environment=/opt/watchword/.venv
if [ -d environment ]; then . environment/libexec/python.sh; else . libexec/python.sh; fi
find_python "${PYTHON:-}"

# The name of the folder in which a Python looks for its libraries.
library_folder() {
    "$1" -IBc 'import sys; print("lib/python%d.%d" % sys.version_info[:2])'
}

# The present installation stays in place until the new one is complete, and has run.
install_from_archive() {
    echo "installing Watchword into /opt/watchword, which takes a minute"
    rm -rf $environment.new $environment.old
    trap 'rm -rf $environment.new' EXIT
    mkdir -p /opt/watchword
    cp -R --preserve=links environment $environment.new
    chmod -R go+rX $environment.new
    ln -sfn "$python" $environment.new/bin/python
    if ! $environment.new/bin/python -Ic 'import cryptography.x509, grpc'; then
        echo "install.sh: the libraries don't run here, so nothing was changed." >&2
        echo "You need the archive for this processor ($(uname -m)), glibc 2.34 or newer, and libstdc++." >&2 && exit 1
    fi
    $environment.new/bin/compile-byte-code
    link_python
    ln -sfn $python_link $environment.new/bin/python
    [ ! -e $environment ] || mv $environment $environment.old
    mv $environment.new $environment
    rm -rf $environment.old
}

pip_install() {
    $environment/bin/pip --quiet --disable-pip-version-check install "$@"
}

install_from_source() (
    cd ..
    if ! "$python" -c 'import ensurepip, venv' 2>/dev/null; then
        package=${python##*/}-venv
        command -v apt-get >/dev/null || { echo "install.sh: first install venv and pip for $python" >&2 && exit 1; }
        echo "installing $package"
        apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y "$package" >/dev/null
    fi
    echo "installing the packages of requirements.txt into /opt/watchword, which takes a minute"
    # With another Python, the environment is made anew. Running programs keep the libraries of another version.
    libraries=$environment/$(library_folder "$python")
    if [ "$(realpath -m $environment/bin/python)" != "$(realpath "$python")" ] ||
        ! $environment/bin/pip --version >/dev/null 2>&1; then
        rm -rf $environment/bin "$libraries"
        "$python" -m venv $environment
    fi
    # The pinned setuptools builds Watchword, and the two libraries that have no wheels.
    for names in setuptools 'http-ece|pysyncobj'; do
        sed -En "/^($names)==/,/# via/p" requirements-dev.txt >$environment/pins.txt
        pip_install --require-hashes --no-deps --no-build-isolation --use-pep517 -r $environment/pins.txt
    done
    rm $environment/pins.txt
    pip_install --require-hashes -r requirements.txt
    echo "installing Watchword"
    pip_install --no-deps --no-build-isolation --force-reinstall .
    echo watchword_server >"$libraries/site-packages/watchword_server.pth" # for units that run `python -m tools.NAME`
    cp packaging/sitecustomize.py "$libraries/site-packages"
    link_python
)

if [ -d environment ]; then install_from_archive; else install_from_source; fi
install -d -m 0755 /opt/watchword/units /usr/local/bin /etc/systemd/system
chmod -R go+rX /opt/watchword # an earlier release installed with root's umask
ln -sfn /opt/watchword/.venv/bin/watchword /usr/local/bin/watchword

id watchword >/dev/null 2>&1 ||
    useradd --system ${uid:+--uid "$uid"} --home-dir /var/lib/watchword --shell /usr/sbin/nologin watchword
install -d -m 0700 -o watchword -g watchword /var/lib/watchword
install -d -m 0711 /etc/watchword
install -d -m 0755 /etc/needrestart/conf.d
[ -e /etc/needrestart/conf.d/watchword.conf ] || cp watchword.needrestart /etc/needrestart/conf.d/watchword.conf
renews=no
[ -e /etc/systemd/system/watchword-renew.timer ] || renews=yes
for unit in *.service *.timer; do
    installed=/etc/systemd/system/$unit
    # As the last release had it. Units that the operator has changed since are kept.
    original=/opt/watchword/units/$unit
    if [ ! -e "$installed" ] || cmp -s "$original" "$installed"; then
        cp "$unit" "$installed"
    elif ! cmp -s "$unit" "$installed"; then
        echo "$installed differs from $PWD/$unit: if you did not change it, copy the new one"
    fi
    cp "$unit" "$original"
done
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
    if [ $renews = yes ]; then systemctl --quiet enable --now watchword-renew.timer; fi
fi
echo "done: $(/opt/watchword/.venv/bin/watchword --version)"
