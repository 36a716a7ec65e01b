"""A real FreeRADIUS: a proxy in front of Watchword's servers, and upstream servers for passwords and accounting."""

import re
import subprocess
from collections.abc import Sequence
from pathlib import Path
from string import Template

from tests.support.debian_packages import program
from tests.support.end_to_end.running import Process
from tests.support.radius.asking import SECRET, free_udp_ports

PASSWORD = "upstream password"
# The upstream server's attributes for people whose names end with "well-known". They don't fit into a State.
CLASSES = [bytes([number]) * 250 for number in range(1, 10)]
# The upstream server challenges people whose names begin with "questioned", after the password.
ANSWER = "an answer"
UPSTREAM_STATE = bytes(range(250))
SEND_KEY, RECEIVE_KEY = bytes(range(32)), bytes(range(32, 64))
MUCH = [
    *(f"Class += 0x{each.hex()}" for each in CLASSES),
    *(f'Cisco-AVPair += "ip:route#{number}=192.0.2.0 255.255.255.0"' for number in range(9)),
    f"MS-MPPE-Send-Key := 0x{SEND_KEY.hex()}",
    f"MS-MPPE-Recv-Key := 0x{RECEIVE_KEY.hex()}",
    'Tunnel-Password:1 := "the password of a tunnel"',
]
CONFIGURATION = Template("""
libdir = /usr/lib/freeradius
logdir = $directory
run_dir = $directory
pidfile = $directory/pid
name = radiusd
max_requests = 65536
proxy_requests = yes
security {
    reject_delay = 0
    status_server = yes
}
log {
    destination = stdout
}
modules {
    pap {
    }
    expr {
    }
    always handled {
        rcode = handled
    }
    detail {
        filename = $directory/detail
    }
}
instantiate {
    expr
}
$home_servers
home_server_pool watchword {
    type = fail-over
$pool
}
realm watchword {
    auth_pool = watchword
    nostrip
}
client gateway {
    ipaddr = 127.0.0.1
    secret = "$secret"
    require_message_authenticator = yes
}
server proxy {
    listen {
        type = auth
        ipaddr = 127.0.0.1
        port = $proxy
    }
    authorize {
        update control {
            Proxy-To-Realm := "watchword"
        }
    }
}
server accounting {
    listen {
        type = acct
        ipaddr = 127.0.0.1
        port = $accounting
    }
    accounting {
        detail
    }
}
server passwords {
    listen {
        type = auth
        ipaddr = 127.0.0.1
        port = $passwords
    }
    authorize {
        update control {
            Cleartext-Password := "$password"
        }
        if (&User-Name =~ /^questioned/ && &User-Password == "$password" && !&State) {
            update reply {
                Reply-Message += "A question of its own."
                Reply-Message += "The answer?"
                Prompt := No-Echo
                State := $state
                Message-Authenticator := 0x00
            }
            update control {
                Response-Packet-Type := Access-Challenge
            }
            handled
        }
        if (&User-Name =~ /^questioned/ && &State == $state) {
            update control {
                Cleartext-Password := "$answer"
            }
        }
        pap
    }
    authenticate {
        Auth-Type PAP {
            pap
        }
    }
    post-auth {
        Post-Auth-Type REJECT {
            update reply {
                Message-Authenticator := 0x00
            }
        }
        update reply {
            User-Name := "%{tolower:%{User-Name}}"
            Filter-Id := "from upstream"
            Class := 0x0102
            Reply-Message := "welcome"
            Message-Authenticator := 0x00
        }
        if (&User-Name =~ /well-known$$/) {
            update reply {
$much
            }
        }
    }
}
""")
HOME_SERVER = Template("""
home_server watchword-$port {
    type = auth
    ipaddr = 127.0.0.1
    port = $port
    secret = "$secret"
    require_message_authenticator = yes
    response_window = 20
    status_check = status-server
}
""")


class FreeRadius:
    """`proxy`, `passwords`, `accounting`: its ports. `watchword`: ports of Watchword's servers, in order of use."""

    def __init__(self, directory: Path, watchword: Sequence[int]) -> None:
        freeradius = program("freeradius", "freeradius")
        self.proxy = free_udp_ports()
        self.passwords = self.proxy + 1
        self.accounting = self.proxy + 3
        self.records = directory / "detail"
        text = CONFIGURATION.substitute(
            directory=directory,
            secret=SECRET,
            password=PASSWORD,
            proxy=self.proxy,
            passwords=self.passwords,
            accounting=self.accounting,
            much="\n".join(MUCH),
            answer=ANSWER,
            state=f"0x{UPSTREAM_STATE.hex()}",
            home_servers="".join(HOME_SERVER.substitute(port=port, secret=SECRET) for port in watchword),
            pool="\n".join(f"    home_server = watchword-{port}" for port in watchword),
        )
        (directory / "radiusd.conf").write_text(text)
        (directory / "dictionary").write_text("$INCLUDE /usr/share/freeradius/dictionary\n")
        self._process = Process("-f", "-d", str(directory), "-l", "stdout", program=[freeradius])
        try:
            self._process.says("Ready to process requests")
        except BaseException:
            self._process.close()
            raise

    def close(self) -> None:
        self._process.close()


def radclient(port: int, kind: str, *attributes: str) -> str:
    """The output of FreeRADIUS' client. Its exit code is ignored: only an Access-Accept counts as success there."""
    done = subprocess.run(
        [program("radclient", "freeradius-utils"), "-x", "-t", "60", "-r", "1", f"127.0.0.1:{port}", kind, SECRET],
        input=",".join([*attributes, "Message-Authenticator = 0x00"]) + "\n",
        capture_output=True,
        text=True,
        timeout=90,
        check=False,
    )
    return done.stdout


def state_in(said: str) -> str:
    """The State in an answer, which stands behind that of the request."""
    return re.findall(r"State = (0x[0-9a-f]+)", said)[-1]
