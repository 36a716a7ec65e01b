"""Test machines from a shell. They keep running until they are stopped or removed.

python -m tests.install FOLDER new vpn-1 1 [12|13]      create and start 192.0.2.1; with a domain, as its member
python -m tests.install FOLDER domain                   create and start dc1
python -m tests.install FOLDER install vpn-1 FILE.deb
python -m tests.install FOLDER update vpn-1             copy this checkout's code and units into the machine
python -m tests.install FOLDER run vpn-1 'LINE'         run a line of shell
python -m tests.install FOLDER start|stop|kill vpn-1
python -m tests.install FOLDER remove [vpn-1]           without a name: all machines
"""

import os
import sys
from pathlib import Path

from tests.install import bases, domain
from tests.install.machines import Lab


def main(arguments: list[str]) -> None:
    if len(arguments) < 2:
        sys.exit(__doc__)
    lab = Lab(Path(arguments[0]))
    match arguments[1:]:
        case ["new", name, number, *release]:
            base = bases.server(*map(int, release))
            if lab.machine("dc1").home.exists():
                domain.member(lab, name, int(number), base)
            else:
                lab.new(name, int(number), base).start()
        case ["domain"]:
            domain.start(lab)
        case ["install", name, *files]:
            sys.stdout.write(lab.machine(name).install(*map(Path, files)))
        case ["update", name]:
            lab.machine(name).update_source()
        case ["run", name, *words]:
            command = lab.machine(name).command(" ".join(words))
            os.execvp(command[0], command)
        case ["start" | "stop" | "kill" | "remove" as action, name]:
            getattr(lab.machine(name), action)()
        case ["remove"]:
            lab.remove()
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1:])
