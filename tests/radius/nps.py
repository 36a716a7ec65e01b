"""A real FreeRADIUS in the place of an organisation's NPS. It checks CHAP, MS-CHAPv2 and EAP, and needs no password."""

from pathlib import Path
from string import Template

from tests.support.debian_packages import program
from tests.support.end_to_end.running import Process
from tests.support.radius.asking import SECRET, free_udp_ports

PASSWORD = "a password of the directory"
CONFIGURATION = Template("""
libdir = /usr/lib/freeradius
logdir = $directory
run_dir = $directory
pidfile = $directory/pid
name = radiusd
max_requests = 1024
security {
    reject_delay = 0
}
log {
    destination = stdout
}
modules {
    chap {
    }
    mschap {
        with_ntdomain_hack = yes
    }
    eap {
        default_eap_type = mschapv2
        mschapv2 {
        }
    }
}
client watchword {
    ipaddr = 127.0.0.1
    secret = "$secret"
    require_message_authenticator = yes
}
server nps {
    listen {
        type = auth
        ipaddr = 127.0.0.1
        port = $port
    }
    authorize {
        update control {
            Cleartext-Password := "$password"
        }
        if (&EAP-Message) {
            eap
        }
        elsif (&CHAP-Password) {
            chap
        }
        elsif (&MS-CHAP-Challenge) {
            mschap
        }
        elsif (&User-Name =~ /^stranger/) {
            update control {
                Auth-Type := Reject
            }
        }
        else {
            update control {
                Auth-Type := Accept
            }
        }
    }
    authenticate {
        Auth-Type CHAP {
            chap
        }
        Auth-Type MS-CHAP {
            mschap
        }
        eap
    }
    post-auth {
        Post-Auth-Type REJECT {
            update reply {
                Reply-Message := "by NPS"
                Message-Authenticator := 0x00
            }
        }
        update reply {
            Filter-Id := "from NPS"
            Message-Authenticator := 0x00
        }
    }
}
""")


class Nps:
    """`port`: where it listens."""

    def __init__(self, directory: Path) -> None:
        freeradius = program("freeradius", "freeradius")
        self.port = free_udp_ports()
        text = CONFIGURATION.substitute(directory=directory, secret=SECRET, password=PASSWORD, port=self.port)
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
