"""Changes a Samba domain's database in one transaction. It runs with the system's Python, which has Samba's modules.

Standard input: LDIF to add and, after a line with MODIFY, LDIF to modify. Arguments: smb.conf and, for a new domain,
the name and password of an account to create, which may only read.
"""

import sys

from samba.auth import system_session
from samba.param import LoadParm
from samba.samdb import SamDB


def main() -> None:
    parameters = LoadParm()
    parameters.load(sys.argv[1])
    database = SamDB(session_info=system_session(), lp=parameters, options=["batch_mode:1"])
    add, _, modify = sys.stdin.read().partition("MODIFY\n")
    database.transaction_start()
    if len(sys.argv) > 2:
        database.newuser(sys.argv[2], sys.argv[3])
    if add.strip():
        database.add_ldif(add)
    if modify.strip():
        database.modify_ldif(modify)
    database.transaction_commit()


main()
