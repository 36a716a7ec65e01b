#!/bin/sh
# Makes .venv. `install.sh server` installs the packages that the server needs (requirements.txt), `install.sh
# development` also those for tests and checks (requirements-dev.txt). It may be run again at any time: it adds what is
# missing, and makes a new .venv only if the present one is incomplete, was moved, or has a Python that is too old.
set -eu
cd "$(dirname "$0")/.."
here=$(pwd -P)
python=${PYTHON:-python3}
case ${1:-development} in
    server) requirements=requirements.txt marks=.venv/.server ;;
    development) requirements=requirements-dev.txt marks='.venv/.server .venv/.installed' ;;
    *) echo "usage: install.sh [server|development]" >&2 && exit 2 ;;
esac

say() {
    echo "make: $*"
}

fail() {
    say "$*" >&2
    exit 1
}

is_suitable() {
    "$1" -c 'import sys; sys.exit(sys.version_info < (3, 14))'
}

[ "$(uname -s)" = Linux ] ||
    fail "Watchword runs only on Linux, and this is $(uname -s): use a virtual machine or a container with Linux"

# Some steps are silent for minutes on a slow machine, so a line every ten seconds shows that the work goes on.
(
    seconds=0
    while sleep 1 && kill -0 $$ 2>/dev/null; do
        seconds=$((seconds + 1))
        [ $((seconds % 10)) -ne 0 ] || echo "  still installing ($seconds s)"
    done
) &
trap "kill $! 2>/dev/null || true" EXIT

command -v "$python" >/dev/null 2>&1 ||
    fail "there is no '$python' on this machine: install Python 3.14 or newer, or name one with PYTHON=/path/to/python3"
is_suitable "$python" ||
    fail "'$python' is $("$python" -V 2>&1), but Watchword needs 3.14 or newer: name another one with PYTHON=/path/to/python3"

if ! "$python" -c 'import ensurepip, venv' >/dev/null 2>&1; then
    package=$("$python" -c 'import sys; print("python%d.%d-venv" % sys.version_info[:2])')
    [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null 2>&1 ||
        fail "this Python cannot make environments: install $package (as root: apt-get install $package), then run this again"
    say "installing $package, which this Python lacks"
    log=$(mktemp)
    { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y "$package"; } >"$log" 2>&1 || {
        cat "$log" >&2
        fail "$package could not be installed (see above): install it by hand, then run this again"
    }
    rm -f "$log"
fi

# An environment that was copied from another place still names that place. One without pip was never finished.
if [ -e .venv ]; then
    prefix=$(.venv/bin/python -c 'import sys; print(sys.prefix)' 2>/dev/null || true)
    if [ "$prefix" != "$here/.venv" ] || ! .venv/bin/python -m pip --version >/dev/null 2>&1 || ! is_suitable .venv/bin/python; then
        rm -rf .venv
    fi
fi
if [ ! -e .venv ]; then
    say "making the environment .venv"
    "$python" -m venv .venv
fi

# uv needs a tenth of the processor time that pip needs. It stays only in a developer's environment. Where uv can't
# install, as behind some proxies, pip does. One line for each package that takes a while shows that it goes on.
say "installing the packages of $requirements into .venv"
pip() {
    .venv/bin/python -m pip --disable-pip-version-check --no-input --quiet --quiet install --require-hashes --no-deps "$@"
}
by_uv() {
    sed -n '/^uv==/,/# via/p' requirements-dev.txt >.venv/uv.txt
    sed -n '/^setuptools==/,/# via/p' requirements-dev.txt >.venv/setuptools.txt
    pip --target .venv/installer --requirement .venv/uv.txt || return 1
    index=$(.venv/bin/python -m pip config list | sed -n "s/.*\.index.url='\(.*\)'$/\1/p" | tail -n 1)
    UV_DEFAULT_INDEX=${UV_DEFAULT_INDEX:-$index} .venv/installer/bin/uv pip install --system-certs \
        --python .venv/bin/python --require-hashes --no-deps --requirement "$requirements" \
        --build-constraints .venv/setuptools.txt
}
{ by_uv 2>&1 || echo failed; } | while read -r step package _; do
    case $step in
        Downloading | Building) echo "  ${package%%==*}" ;;
        failed) exit 1 ;;
    esac
done || pip --no-compile --requirement "$requirements" ||
    fail "the packages could not be installed (see above): check that this machine reaches a package index, then run this again"
rm -rf .venv/installer .venv/uv.txt .venv/setuptools.txt

# Compile the packages on all cores, except large ones that are rarely imported. Errors are ignored, because some
# packages contain files for other versions of Python.
.venv/bin/python -m compileall -qq -j 0 -x '/(geodata|carrierdata|lexers|mypyc?|moto|pip|wcwidth)/' \
    "$(.venv/bin/python -c 'import sysconfig; print(sysconfig.get_path("purelib"))')" || true

# This checkout itself: its folders are importable, and .venv/bin/watchword runs what they hold at that moment.
echo "$here" >"$(.venv/bin/python -c 'import sysconfig; print(sysconfig.get_path("purelib"))')/watchword.pth"
cat >.venv/bin/watchword <<END
#!/bin/sh
exec "$here/.venv/bin/python" -P -m tools.main "\$@"
END
chmod +x .venv/bin/watchword
touch $marks
