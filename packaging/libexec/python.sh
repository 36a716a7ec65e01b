# Finds the Python on which Watchword runs. The package's scripts, install.sh and the image share these functions.
pythons="3.14 3.15" # the builder bundles libraries for each
python_link=/opt/watchword/python

# Runs a command with the rights of a service, which has no access to /root, /home and /tmp.
run_as_service() {
    if [ -d /run/systemd/system ]; then
        systemd-run --quiet --collect -p Type=oneshot -p DynamicUser=yes -p ProtectHome=yes "$@"
    else
        setpriv --reuid=65534 --regid=65534 --clear-groups "$@"
    fi
}

# A Python that was built from source may lack these modules. A free-threaded one can't load the bundled libraries.
is_suitable() {
    [ -x "$1" ] && run_as_service "$1" -IBc "import ctypes, pyexpat, sqlite3, ssl, sys, zlib
sys.exit('{}.{}{}'.format(*sys.version_info[:2], sys.abiflags) not in '$pythons'.split())" </dev/null 2>/dev/null
}

# find_python [PATH] sets $python. Without a path, it prefers the present choice, and then the distribution's Python.
find_python() {
    candidates=$(readlink $python_link) || true
    for folder in /usr/bin /usr/local/bin; do
        for version in 3 $(printf '%s\n' $pythons | sort -rV); do candidates="$candidates $folder/python$version"; done
    done
    for python in ${1:-$candidates}; do
        python=$(command -v "$python") && python=$(realpath --no-symlinks "$python") || continue
        if is_suitable "$python"; then return; fi
    done
    cat >&2 <<END
watchword: ${1:+$1 is not suitable. }Watchword needs Python $(echo $pythons | sed 's/ / or /g') in /usr/bin or /usr/local/bin.
It must have the whole standard library, and every user must be able to run it, so it can't link to /root or /home.
Install it, and try again. See docs/install.md#install-python
END
    return 1
}

# Makes $python the choice. The environment's bin/python points to this link, which no package contains.
link_python() {
    install -d -m 0755 /opt/watchword
    ln -sfn "$python" $python_link
}
