#!/bin/sh
# environment.sh FOLDER: installs the libraries of FOLDER/requirements.txt into /opt/watchword/.venv, for build.py.
# FOLDER/build-tools.txt pins setuptools. Run it only where /opt is thrown away afterward, as `make deb` does.
set -eu
umask 022
python=${PYTHON:-/usr/bin/python3}
"$python" -m venv /opt/builder
pip="/opt/builder/bin/pip --quiet --disable-pip-version-check --no-cache-dir"
$pip install --require-hashes -r "$1/build-tools.txt"
$pip wheel --no-build-isolation --require-hashes -r "$1/requirements.txt" --wheel-dir /opt/builder/wheels

"$python" -m venv --without-pip /opt/watchword/.venv
rm /opt/watchword/.venv/bin/[aA]ctivate*
$pip --python /opt/watchword/.venv/bin/python install --no-compile --no-index --no-deps /opt/builder/wheels/*.whl
rm -r /opt/builder/wheels
# Services can't write byte code, so it is shipped. It is checked by hash, since a package changes the files' times.
/opt/watchword/.venv/bin/python -m compileall -q -j0 --invalidation-mode checked-hash /opt/watchword/.venv/lib
