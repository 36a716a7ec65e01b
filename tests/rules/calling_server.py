"""A real FreeRADIUS that calls the user after a correct password, and answers only when the user has decided."""

import asyncio
from pathlib import Path
from string import Template

from tests.support.debian_packages import program
from tests.support.end_to_end.running import Process
from tests.support.radius.asking import SECRET, WAIT_S, free_udp_ports
from tests.support.radius.freeradius import PASSWORD

# FreeRADIUS ends a program after 30 seconds, so it waits in several parts. Removing the folder ends all calls.
PHONE = """
cd "$1" || exit 1
[ "$2" = ring ] && echo "$3" >> rings && exit
for _ in $(seq 400); do [ -e "$1/approved-$3" -o -e "$1/declined-$3" -o ! -d "$1" ] && break; sleep 0.05; done
[ "$2" = wait -o -e "$1/approved-$3" ]
"""
CONFIGURATION = Template("""
libdir = /usr/lib/freeradius
logdir = $folder
run_dir = $folder
pidfile = $folder/pid
name = radiusd
max_request_time = 120
security {
    reject_delay = 0
}
log {
    destination = stdout
}
thread pool {
    start_servers = 10
    max_spare_servers = 10
}
modules {
    pap {
    }
$programs
}
client watchword {
    ipaddr = 127.0.0.1
    secret = "$secret"
    require_message_authenticator = yes
}
server calling {
    listen {
        type = auth
        ipaddr = 127.0.0.1
        port = $port
    }
    authorize {
        update control {
            Cleartext-Password := "$password"
        }
        pap
    }
    authenticate {
        Auth-Type PAP {
            pap
            ring
            wait
            wait
            wait
            decide
        }
    }
    post-auth {
        update reply {
            Message-Authenticator := 0x00
        }
        Post-Auth-Type REJECT {
            update reply {
                Message-Authenticator := 0x00
            }
        }
    }
}
""")
PROGRAM = Template("""
    exec $name {
        wait = yes
        timeout = 30
        program = "/bin/sh $folder/phone.sh $folder/phones $name %{User-Name}"
    }
""")


class CallingServer:
    def __init__(self, folder: Path) -> None:
        self.port, self._phones = free_udp_ports(), folder / "phones"
        self._phones.mkdir(parents=True)
        (self._phones / "rings").touch()
        programs = "".join(PROGRAM.substitute(name=name, folder=folder) for name in ("ring", "wait", "decide"))
        (folder / "phone.sh").write_text(PHONE)
        (folder / "dictionary").write_text("$INCLUDE /usr/share/freeradius/dictionary\n")
        (folder / "radiusd.conf").write_text(
            CONFIGURATION.substitute(folder=folder, programs=programs, secret=SECRET, password=PASSWORD, port=self.port)
        )
        self._process = Process("-f", "-d", str(folder), "-l", "stdout", program=[program("freeradius", "freeradius")])
        try:
            self._process.says("Ready to process requests")
        except BaseException:
            self.close()
            raise

    @property
    def rings(self) -> list[str]:
        """The users who were called, once for each call."""
        return (self._phones / "rings").read_text().split()

    async def until_ringing(self, user: str) -> None:
        async with asyncio.timeout(WAIT_S):
            while user not in self.rings:  # noqa: ASYNC110  # another process writes the file
                await asyncio.sleep(0.02)

    def decide(self, user: str, *, approves: bool = True) -> None:
        """The decision also applies to later calls."""
        (self._phones / f"{'approved' if approves else 'declined'}-{user}").touch()

    def close(self) -> None:
        self._phones.rename(self._phones.with_name("ended"))
        self._process.close()
