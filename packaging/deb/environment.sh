#!/bin/sh
# environment.sh FOLDER: installs the libraries of FOLDER/requirements.txt into /opt/watchword/.venv, for build.py.
# FOLDER/build-tools.txt pins setuptools. Run it only in a throwaway system that has python3-venv, as `make deb` does.
set -eu
umask 022
python3 -m venv /opt/builder
pip="/opt/builder/bin/pip --quiet --disable-pip-version-check --no-cache-dir"
$pip install --require-hashes -r "$1/build-tools.txt"
$pip wheel --no-build-isolation --require-hashes -r "$1/requirements.txt" --wheel-dir /run/wheels

python3 -m venv --without-pip /opt/watchword/.venv
rm /opt/watchword/.venv/bin/[aA]ctivate*
$pip --python /opt/watchword/.venv/bin/python install --no-compile --no-index --no-deps /run/wheels/*.whl
# Services can't write byte code, so it is shipped. It is checked by hash, since a package changes the files' times.
/opt/watchword/.venv/bin/python -m compileall -q -j0 --invalidation-mode checked-hash /opt/watchword/.venv/lib
