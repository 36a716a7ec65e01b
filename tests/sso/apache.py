"""Debian's Apache on loopback, with TLS and one page that shows what a module has learned about the user."""

import sys
from contextlib import closing, contextmanager

from tests.support.debian_packages import program
from tests.support.end_to_end.running import Process, wait_for

PAGE = "/private/page.html"
MODULES = ("mpm_event", "authn_core", "authz_core", "authz_user", "include", "ssl")
CONFIGURATION = """
ServerRoot {directory}
DefaultRuntimeDir {directory}
ServerName https://127.0.0.1:{port}
PidFile apache.pid
ErrorLog error.log
Listen 127.0.0.1:{port}
StartServers 1
SSLEngine on
SSLCertificateFile {tls}/cert.pem
SSLCertificateKeyFile {tls}/key.pem
DocumentRoot {directory}/pages
<Files page.html>
Options +Includes
SetOutputFilter INCLUDES
ForceType "text/html; charset=utf-8"
Require valid-user
</Files>
"""


@contextmanager
def apache(directory, port, tls, configuration, variables, decoding="none"):
    """Yields the URL of PAGE, which shows these environment variables with `|` between them."""
    page = directory / f"pages{PAGE}"
    page.parent.mkdir(parents=True, exist_ok=True)
    page.write_text("|".join(f'<!--#echo decoding="{decoding}" var="{each}" -->' for each in variables))
    loads = "".join(f"LoadModule {each}_module /usr/lib/apache2/modules/mod_{each}.so\n" for each in MODULES)
    file, log = directory / "apache.conf", directory / "error.log"
    file.write_text(loads + CONFIGURATION.format(directory=directory, port=port, tls=tls) + configuration)
    log.write_text("")
    with closing(Process("-f", str(file), "-DFOREGROUND", program=(program("apache2", "apache2-bin"),))) as process:
        try:
            wait_for(lambda: "resuming" in log.read_text() or process.process.poll() is not None, "Apache")
            assert process.process.poll() is None, process.output
            yield f"https://127.0.0.1:{port}{PAGE}"
        finally:
            process.end()
            sys.stderr.write(log.read_text())  # pytest shows it after a failure
